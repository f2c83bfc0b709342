//! Chooses the node whose files new mirrors get, and their sizes, from what the two nodes have. It is pure.

use bytesize::ByteSize;
use ocf_agents::mirror::site::{Content, Site};
use std::collections::BTreeMap;

const LEAST_BYTES: u64 = 1 << 30;
/// What a file system needs for itself, besides a tenth of its size.
const OVERHEAD_BYTES: u64 = 16 << 20;

pub(super) struct Situation<'s> {
    pub(super) directories: &'s [String],
    pub(super) sites: &'s BTreeMap<String, Site>,
    /// The node that the user has named.
    pub(super) from: Option<String>,
    /// A resource with which the service must run, and its node.
    pub(super) bound_to: Option<(String, String)>,
    /// Where the service runs now, or will run.
    pub(super) running_on: Option<String>,
    pub(super) own_node: String,
    /// The size that the user has named.
    pub(super) bytes: Option<u64>,
}

impl Situation<'_> {
    /// Returns the node, and the size for each directory.
    pub(super) fn decide(&self) -> Result<(String, Vec<u64>), String> {
        self.sites
            .iter()
            .try_for_each(|(node, site)| can_mirror(node, site))?;
        let node = self.first_node()?;
        let site = self
            .sites
            .get(&node)
            .ok_or_else(|| format!("{node} is not one of the two nodes of the mirror"))?;
        if let Some((other, there)) = self.bound_to.as_ref().filter(|(_, there)| *there != node) {
            return Err(format!(
                "the files are on {node}, but the service must run with {other}, which is on {there}. Move that to {node} first"
            ));
        }
        let mut sizes = Vec::new();
        for (directory, content) in self
            .directories
            .iter()
            .filter_map(|it| Some((it, site.directories.get(it)?)))
        {
            if let Some((volume, note)) = &content.earlier {
                return Err(format!(
                    "{node} still has the volume of an earlier mirror of {directory}, which may have newer files. Mount {volume}, copy what you need, and then delete {}",
                    note.display()
                ));
            }
            if self.sites.values().all(|it| {
                it.directories
                    .get(directory)
                    .is_some_and(|it| it.is_missing)
            }) {
                return Err(format!(
                    "neither node has the directory {directory}. If the name is right, create it first"
                ));
            }
            self.have_same_owners((&node, site), directory, content)?;
            sizes.push(self.size(directory, content, sizes.iter().sum())?);
        }
        Ok((node, sizes))
    }

    fn first_node(&self) -> Result<String, String> {
        if let Some(node) = &self.from {
            return Ok(node.clone());
        }
        let has_data = |it: &Content| it.has_data || it.earlier.is_some();
        let with_data = Vec::from_iter(
            self.sites
                .iter()
                .filter(|(_, site)| site.directories.values().any(has_data)),
        );
        let is_same = |one: &Site, other: &Site| {
            let mut pairs = one.directories.values().zip(other.directories.values());
            pairs.all(|(one, other)| {
                one.digest.is_some()
                    && one.digest == other.digest
                    && one.earlier.is_none()
                    && other.earlier.is_none()
            })
        };
        match with_data[..] {
            [(only, _)] if self.running_on.as_ref().is_none_or(|it| it == only) => Ok(only.clone()),
            [(only, _)] => Err(format!(
                "only {only} has files in {}, but the service is on another node. To take those files: --from {only}",
                self.directories.join(", ")
            )),
            [(one, its), (other, others)] if !is_same(its, others) => {
                let directories = self.directories.join(", ");
                Err(
                    match self
                        .running_on
                        .as_ref()
                        .filter(|it| self.sites.contains_key(*it))
                    {
                        Some(node) => format!(
                            "{one} and {other} have different files in {directories}. To keep those of {node}, which is the service's node: --from {node}. \
                         The files of the node that you do not name are set aside"
                        ),
                        None => format!(
                            "{one} and {other} have different files in {directories}. Choose whose files count with --from {one} or --from {other}. The others are set aside"
                        ),
                    },
                )
            }
            _ => {
                let mut liked = self
                    .running_on
                    .iter()
                    .chain([&self.own_node])
                    .chain(self.sites.keys());
                Ok(liked
                    .find(|it| self.sites.contains_key(*it))
                    .cloned()
                    .unwrap_or_default())
            }
        }
    }

    /// A file system knows its owners only by their numbers.
    fn have_same_owners(
        &self,
        (node, site): (&str, &Site),
        directory: &str,
        content: &Content,
    ) -> Result<(), String> {
        for ((other, theirs), owner) in self
            .sites
            .iter()
            .flat_map(|it| content.owners.iter().map(move |owner| (it, owner)))
        {
            let (id, their_id) = (site.accounts.get(owner), theirs.accounts.get(owner));
            if let Some(id) = id.filter(|_| id != their_id) {
                let state = their_id.map_or_else(
                    || "does not exist".to_owned(),
                    |it| format!("has the id {it}"),
                );
                return Err(format!(
                    "the {owner} owns files in {directory}, and has the id {id} on {node}, but {state} on {other}. Give it the same id on both nodes"
                ));
            }
        }
        Ok(())
    }

    /// `planned` bytes go to the other new mirrors.
    fn size(&self, directory: &str, content: &Content, planned: u64) -> Result<u64, String> {
        let devices = self
            .sites
            .values()
            .filter_map(|it| it.device.clone()?.ok())
            .min()
            .map(|it| it >> 20 << 20);
        let bytes = devices.or(self.bytes).unwrap_or_else(|| {
            (2 * content.bytes)
                .next_multiple_of(LEAST_BYTES)
                .max(LEAST_BYTES)
        });
        if bytes - bytes / 10 < content.bytes + OVERHEAD_BYTES {
            return Err(format!(
                "{directory} has {} of files, which do not fit into a mirror of {}",
                ByteSize(content.bytes),
                ByteSize(bytes)
            ));
        }
        let mut rooms = self.sites.iter().filter_map(|(node, it)| {
            Some((
                node,
                it.directories
                    .get(directory)?
                    .room_bytes
                    .saturating_sub(planned),
            ))
        });
        match rooms.find(|(_, room)| devices.is_none() && *room < bytes) {
            Some((node, room)) => Err(format!(
                "the mirror of {directory} needs {}, and {node} has only {} free. Choose a size with --mirror-size, or another disk with --mirror-device",
                ByteSize(bytes),
                ByteSize(room)
            )),
            None => Ok(bytes),
        }
    }
}

fn can_mirror(node: &str, site: &Site) -> Result<(), String> {
    if !site.missing_packages.is_empty() {
        return Err(format!(
            "{node} lacks programs that a mirror needs. Install these packages there: {}",
            site.missing_packages.join(" ")
        ));
    }
    if !site.missing_modules.is_empty() {
        return Err(format!(
            "the kernel of {node} lacks modules that a mirror needs: {}. Debian's linux-image-amd64 has them, and a container has none. \
             Without them, a service can use a shared disk with --device, or have small files copied with --copy",
            site.missing_modules.join(", ")
        ));
    }
    let mut obstacles = site
        .directories
        .values()
        .filter_map(|it| it.obstacle.as_ref())
        .chain(site.device.iter().filter_map(|it| it.as_ref().err()));
    obstacles
        .next()
        .map_or(Ok(()), |obstacle| Err(format!("on {node}, {obstacle}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decides for two nodes whose directories have these digests. An empty one stands for no data. The command is typed on b.
    fn decide(
        digests: [&str; 2],
        from: Option<&str>,
        change: impl Fn(&str, &mut Site),
    ) -> Result<(String, Vec<u64>), String> {
        let sites = ["a", "b"].into_iter().zip(digests).map(|(node, digest)| {
            let content = Content {
                has_data: !digest.is_empty(),
                digest: Some(digest.to_owned()),
                bytes: 700 << 20,
                room_bytes: 9 << 30,
                owners: ["user mail".to_owned()].into(),
                ..Content::default()
            };
            let mut site = Site {
                directories: [("/srv".to_owned(), content)].into(),
                accounts: [("user mail".to_owned(), 8)].into(),
                ..Site::default()
            };
            change(node, &mut site);
            (node.to_owned(), site)
        });
        let (directories, sites) = (&["/srv".to_owned()], &sites.collect());
        Situation {
            directories,
            sites,
            from: from.map(str::to_owned),
            bound_to: None,
            running_on: None,
            own_node: "b".to_owned(),
            bytes: None,
        }
        .decide()
    }

    #[test]
    fn a_person_chooses_only_between_different_files() {
        let node = |digests, from| decide(digests, from, |_, _| {}).map(|it| it.0);
        assert_eq!(
            decide(["1", ""], None, |_, _| {}),
            Ok(("a".to_owned(), vec![2 << 30]))
        );
        assert_eq!(
            [node(["1", "1"], None), node(["", ""], None)].map(Result::unwrap),
            ["b", "b"]
        );
        assert!(
            node(["1", "2"], None)
                .unwrap_err()
                .contains("--from a or --from b")
        );
        assert_eq!(node(["1", "2"], Some("a")).unwrap(), "a");
    }

    #[test]
    fn a_mistyped_directory_is_refused() {
        let missing_on = |nodes: &str| {
            decide(["", ""], None, |node, site| {
                site.directories
                    .values_mut()
                    .for_each(|it| it.is_missing = nodes.contains(node))
            })
        };
        assert!(missing_on("ab").unwrap_err().contains("neither node has"));
        assert!(missing_on("a").is_ok());
    }

    #[test]
    fn files_that_would_belong_to_another_user_after_a_move_are_refused() {
        let refusal = decide(["1", ""], None, |node, site| {
            site.accounts
                .extend((node == "b").then(|| ("user mail".to_owned(), 9)))
        });
        assert!(
            refusal
                .unwrap_err()
                .contains("has the id 8 on a, but has the id 9 on b")
        );
    }

    #[test]
    fn an_empty_directory_does_not_replace_the_volume_of_an_earlier_mirror() {
        let refusal = decide(["", ""], None, |node, site| {
            site.directories.values_mut().for_each(|it| {
                it.earlier = (node == "a").then(|| ("/old.img".to_owned(), "/old.json".into()))
            });
        });
        assert!(refusal.unwrap_err().contains("Mount /old.img"));
    }
}
