//! Tells the core which secrets this node lacks, before a resource or a fence device fails for want of one.
//!
//! Must never pass on anything but the names of parameters and resources.

use crate::{events::Snapshot, local_server::Client};
use cib::{Element, remote::SecretFileParameter, secrets, store::read_secret};
use protocol::{
    ids::NodeName,
    request::{PRIVATE, Request, Response},
    view::MISSING_SECRETS,
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// Pause between two checks. A secret counts as missing after two in a row, because a new one takes a moment to arrive.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The parameters of fence devices that name a file with a secret.
const FILES: [&str; 4] = [
    "password_file",
    "passwd_file",
    "token_file",
    "identity_file",
];

/// The most secrets that are named.
const NAMED: usize = 5;

/// A parameter that refers to a secret.
#[derive(Debug)]
struct Needed {
    resource: String,
    name: String,
    value: String,
}

/// Runs as long as the daemon does.
pub(crate) async fn tell(own: NodeName, dir: PathBuf, client: Client) {
    let mut published = client.published.clone();
    let (mut seen, mut said, mut read) = (None, None, None);
    let mut wanted = Vec::new();
    loop {
        let Snapshot {
            document,
            configuration,
            ..
        } = published.borrow().clone();
        if read.replace(configuration) != Some(configuration) {
            wanted = needed(&document, &own);
        }
        drop(document);
        let now = missing(&dir, &wanted);
        let lasts = seen.replace(now.clone()) == Some(now.clone());
        if lasts && said.as_ref() != Some(&now) {
            let request = Request::Attribute {
                node: own.clone(),
                name: format!("{PRIVATE}{MISSING_SECRETS}"),
                value: now.clone(),
            };
            match client.calls.call(request, None).await {
                Ok(Response::Refused(_)) => {}
                Ok(_) => said = Some(now),
                Err(_) => return,
            }
        }
        if wanted.is_empty() && said == Some(None) {
            let changed = published.wait_for(|now| now.configuration != configuration);
            if changed.await.is_err() {
                return;
            }
        } else {
            sleep(LOOK_EVERY).await;
        }
    }
}

/// The secrets that resources and alerts may need on this node.
fn needed(document: &Element, own: &str) -> Vec<Needed> {
    let section = |name| document.child("configuration").and_then(|c| c.child(name));
    let is_banned = |id: &str| {
        let mut constraints = section("constraints")
            .into_iter()
            .flat_map(Element::children);
        constraints.any(|c| {
            [c.attr("rsc"), c.attr("node"), c.attr("score")]
                == [Some(id), Some(own), Some("-INFINITY")]
        })
    };
    let mut needed = Vec::new();
    let owners = ["resources", "alerts"].into_iter().filter_map(section);
    for resource in owners.flat_map(Element::descendants) {
        // Whether a set with a rule applies here is not known.
        let sets = resource.children_named("instance_attributes");
        let pairs = sets.flat_map(|set| {
            set.children()
                .map(move |pair| (set.child("rule").is_some(), pair))
        });
        let pairs = pairs.filter_map(|(has_rule, pair)| {
            Some((has_rule, pair.attr("name")?, pair.attr("value")?))
        });
        let id = resource.id().unwrap_or_default();
        let fences_others = || {
            let mut all = resource
                .descendants()
                .filter(|pair| pair.attr("name") == Some(cib::options::fencing::HOST_LIST.name));
            resource.attr("class") == Some("stonith")
                && !all.any(|pair| pair.attr("value") == Some(own))
                && !is_banned(id)
        };
        for (has_rule, name, value) in pairs {
            let is_own_file = match value == secrets::PREFIX {
                true => resource.name() == "primitive" && !is_banned(id),
                false => FILES.contains(&name) && fences_others(),
            };
            if secrets::Secret::of(name, value).is_some() || is_own_file && !has_rule {
                needed.push(Needed {
                    resource: id.to_owned(),
                    name: name.to_owned(),
                    value: value.to_owned(),
                });
            }
        }
    }
    for file in SecretFileParameter::read_all_from_cib(document) {
        let is_named = |it: &Needed| it.resource == file.resource && it.name == file.name;
        if secrets::Secret::of(file.name, file.value).is_some() && !needed.iter().any(is_named) {
            needed.push(Needed {
                resource: file.resource.to_owned(),
                name: file.name.to_owned(),
                value: file.value.to_owned(),
            });
        }
    }
    needed
}

/// Names those that are not here, if any.
fn missing(dir: &Path, needed: &[Needed]) -> Option<String> {
    let is_missing = |n: &&Needed| match read_secret(dir, &n.resource, &n.name, &n.value) {
        Some(read) => read.is_err(),
        None => matches!(Path::new(&n.value).try_exists(), Ok(false)),
    };
    let missing = needed.iter().filter(is_missing).take(NAMED);
    let names: Vec<String> = missing
        .map(|n| format!("{} of {}", n.name, n.resource))
        .collect();
    (!names.is_empty()).then(|| names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_this_node_may_need_and_does_not_have_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let (secret, content) = secrets::Secret::seal("password", "open sesame", "salt");
        let file = dir.path().join("bmc");
        let device = |target: &str| {
            format!(
                r#"<primitive id="off-{target}" class="stonith"><instance_attributes><nvpair name="pcmk_host_list" value="{target}"/>
                <nvpair name="password_file" value="{}"/></instance_attributes></primitive>"#,
                file.display()
            )
        };
        let document = format!(
            r#"<cib><configuration><resources><primitive id="db" class="ocf"><instance_attributes>
            <nvpair name="password" value="{}"/></instance_attributes></primitive>{}{}</resources></configuration></cib>"#,
            secret.reference(),
            device("alpha"),
            device("beta")
        );
        let needed = needed(&Element::parse(&document).unwrap(), "alpha");
        let lacks = || missing(dir.path(), &needed);
        assert_eq!(
            lacks().unwrap(),
            "password of db, password_file of off-beta"
        );
        std::fs::write(&file, "word").unwrap();
        std::fs::write(dir.path().join(secret.file()), "damaged").unwrap();
        assert_eq!(lacks().unwrap(), "password of db");
        std::fs::write(dir.path().join(secret.file()), content).unwrap();
        assert_eq!(lacks(), None);
    }
}
