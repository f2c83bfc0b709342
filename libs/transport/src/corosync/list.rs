//! The cluster's name and its nodes, as `corosync.conf` gives them.

use super::syntax::{self, Setting};
use crate::config::bad_name;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::{IpAddr, ToSocketAddrs as _},
    path::Path,
};

/// The name of a cluster that has none in its file.
const UNNAMED: &str = "systole";

/// The cluster that a `corosync.conf` describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeList {
    /// Its name.
    pub cluster: String,
    /// At least one node, in the order of their ids. The first creates the cluster.
    pub nodes: Vec<Listed>,
}

/// A `node` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its name. A node that is listed only by its address takes the name of its host.
    pub name: Option<String>,
    /// For each link, what is written and the address that it stands for, if the name service knows one.
    links: Vec<(String, Option<IpAddr>)>,
}

impl Listed {
    /// Returns one address for each link.
    ///
    /// # Errors
    /// A host name has none.
    pub fn addresses(&self) -> Result<Vec<IpAddr>, String> {
        let address = |(written, address): &(String, Option<IpAddr>)| {
            address.ok_or_else(|| format!("'{written}' is unknown to /etc/hosts and the name service, or has only a loopback address"))
        };
        self.links.iter().map(address).collect()
    }

    /// Returns whether one of its links has this address.
    #[must_use]
    pub fn has(&self, address: IpAddr) -> bool {
        self.links.iter().any(|(_, own)| *own == Some(address))
    }
}

impl fmt::Display for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.links.first().map(|(written, _)| written);
        f.write_str(self.name.as_ref().or(first).map_or("", String::as_str))
    }
}

/// Returns the text of a file, and its nodes.
pub(super) fn read(file: &Path) -> Result<(String, NodeList), String> {
    let in_file = |reason| format!("{}: {reason}", file.display());
    let text = cib::store::read_text(file).map_err(|e| in_file(e.to_string()))?;
    let list = NodeList::parse(&text, &look_up).map_err(in_file)?;
    Ok((text, list))
}

impl NodeList {
    /// Reads a file. Looking up host names may take long.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(file: &Path) -> Result<Self, String> {
        read(file).map(|(_, list)| list)
    }

    /// Reads the text of a file. `look_up` returns the addresses of a host name.
    ///
    /// # Errors
    /// Why no cluster can form from it.
    pub fn parse(text: &str, look_up: &dyn Fn(&str) -> Vec<IpAddr>) -> Result<Self, String> {
        let mut mistakes = Vec::new();
        let settings = syntax::settings(text, &mut mistakes);
        if let Some(mistake) = mistakes.into_iter().next() {
            return Err(mistake);
        }
        let of_totem = |name| {
            let mut all = settings.iter().rev();
            all.find(|s| s.section == "totem" && s.name == name)
                .map(|s| s.value)
        };
        let prefers_ipv6 = of_totem("ip_version").is_some_and(|it| it.starts_with("ipv6"));
        let resolve = |written: &str| {
            let found = || look_up(written).into_iter().filter(|ip| !ip.is_loopback());
            written
                .parse()
                .ok()
                .or_else(|| found().min_by_key(|ip| (ip.is_ipv6() != prefers_ipv6, *ip)))
        };
        let mut sections = BTreeMap::<_, Vec<&Setting<'_>>>::new();
        for setting in settings.iter().filter(|s| s.section == "nodelist.node") {
            sections.entry(&setting.within).or_default().push(setting);
        }
        let nodes = sections.values().map(|section| node(section, &resolve));
        let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        nodes.sort_by_key(|(id, _)| *id);
        let list = Self {
            cluster: of_totem("cluster_name").unwrap_or(UNNAMED).to_owned(),
            nodes: nodes.into_iter().map(|(_, node)| node).collect(),
        };
        list.check()?;
        Ok(list)
    }

    fn check(&self) -> Result<(), String> {
        if self.nodes.is_empty() {
            return Err("it has no nodelist, and nodes are not searched for by multicast: list each with its name and ring0_addr".into());
        }
        let names = self.nodes.iter().filter_map(|node| node.name.as_ref());
        if let Some(reason) = names.chain([&self.cluster]).find_map(|name| bad_name(name)) {
            return Err(format!("the name {reason}"));
        }
        let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        for node in &self.nodes {
            if !names.insert(node.to_string().to_ascii_lowercase()) {
                return Err(format!("the node {node} is listed twice"));
            }
            let mut own = node.links.iter().filter_map(|(_, address)| *address);
            if let Some(address) = own.find(|address| !addresses.insert(*address)) {
                return Err(format!("the address {address} of {node} is listed twice"));
            }
        }
        Ok(())
    }

    /// Returns the node with the host's name, or else with one of the host's addresses.
    #[must_use]
    pub fn find(&self, host: &str, addresses: &[IpAddr]) -> Option<&Listed> {
        let short = |name: &str| name.split('.').next().map(str::to_ascii_lowercase);
        let only = |fits: &dyn Fn(&Listed) -> bool| {
            let mut found = self.nodes.iter().filter(|node| fits(node));
            found.next().filter(|_| found.next().is_none())
        };
        only(&|node| node.to_string().eq_ignore_ascii_case(host))
            .or_else(|| only(&|node| addresses.iter().any(|own| node.has(*own))))
            .or_else(|| only(&|node| node.name.as_deref().and_then(short) == short(host)))
    }

    /// Returns a text that is the same on two nodes only if they mean the same cluster and agree on who creates it.
    #[must_use]
    pub fn summary(&self) -> String {
        let nodes = Vec::from_iter(self.nodes.iter().map(ToString::to_string));
        format!("{} ({})", self.cluster, nodes.join(", "))
    }
}

/// Reads one section. Nodes without an id stay in the order of the file.
fn node(
    section: &[&Setting<'_>],
    resolve: &dyn Fn(&str) -> Option<IpAddr>,
) -> Result<(u32, Listed), String> {
    let named = |name| section.iter().rfind(|setting| setting.name == name);
    let links = section.iter().filter_map(|s| Some((s.link()?, s.value)));
    let links: BTreeMap<u8, &str> = links.collect();
    let Some(first) = links.values().next() else {
        let line = section.first().map_or(0, |setting| setting.line);
        return Err(format!("line {line}: this node has no ring0_addr"));
    };
    let id = named("nodeid").map(|Setting { line, value, .. }| {
        value
            .parse()
            .map_err(|_| format!("line {line}: the nodeid '{value}' is not a number"))
    });
    let host_name = Some(*first).filter(|first| first.parse::<IpAddr>().is_err());
    let listed = Listed {
        name: named("name")
            .map(|setting| setting.value)
            .or(host_name)
            .map(str::to_owned),
        links: links
            .values()
            .map(|it| ((*it).to_owned(), resolve(it)))
            .collect(),
    };
    Ok((id.transpose()?.unwrap_or(u32::MAX), listed))
}

pub(super) fn look_up(name: &str) -> Vec<IpAddr> {
    let found = (name, 0).to_socket_addrs().into_iter().flatten();
    found.map(|address| address.ip()).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::corosync) fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// Each node is the content of a section, with `;` for the ends of lines.
    pub(in crate::corosync) fn listing(nodes: &[&str]) -> Result<NodeList, String> {
        let nodes = String::from_iter(nodes.iter().map(|node| format!("node {{;{node};}};")));
        let text = format!("totem {{;cluster_name: shop;}};nodelist {{;{nodes}}}");
        let look_up = |name: &str| match name {
            "beta.example" => ["127.0.1.1", "2001:db8::2", "192.0.2.2"].map(ip).into(),
            _ => vec![ip("127.0.1.1")],
        };
        NodeList::parse(&text.replace(';', "\r\n"), &look_up)
    }

    #[test]
    fn nodes_are_ordered_by_id_and_named_as_pacemaker_names_them() {
        let list = listing(&[
            "ring0_addr: beta.example;nodeid: 10",
            "ring1_addr: 198.51.100.1;ring0_addr: 192.0.2.1;name: alpha;nodeid: 9",
            "ring0_addr: 192.0.2.3",
        ]);
        let list = list.unwrap();
        assert_eq!(list.summary(), "shop (alpha, beta.example, 192.0.2.3)");
        let addresses = |at: usize| list.nodes[at].addresses().unwrap();
        assert_eq!(addresses(0), [ip("192.0.2.1"), ip("198.51.100.1")]);
        assert_eq!(addresses(1), [ip("192.0.2.2")]);
        assert_eq!(list.nodes[2].name, None);

        let find = |host, address| list.find(host, &[ip(address)]).map(ToString::to_string);
        assert_eq!(find("Alpha", "192.0.2.9").unwrap(), "alpha");
        assert_eq!(find("beta", "192.0.2.9").unwrap(), "beta.example");
        assert_eq!(find("gamma", "192.0.2.3").unwrap(), "192.0.2.3");
        assert_eq!(find("gamma", "192.0.2.9"), None);
    }

    #[test]
    fn what_cannot_form_a_cluster_is_named() {
        let alpha = "name: alpha;ring0_addr: 192.0.2.1";
        for (nodes, words) in [
            (&[][..], "no nodelist"),
            (&["name: alpha"], "line 6: this node has no ring0_addr"),
            (
                &["ring0_addr: 192.0.2.1;nodeid: one"],
                "'one' is not a number",
            ),
            (
                &[alpha, "name: ALPHA;ring0_addr: 192.0.2.2"],
                "ALPHA is listed twice",
            ),
            (&[alpha, "ring0_addr: 192.0.2.1"], "the address 192.0.2.1"),
            (&["name: a b;ring0_addr: 192.0.2.1"], "the name"),
            (&["ring0_addr"], "line 6: write"),
        ] {
            let error = listing(nodes).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
        let local = listing(&["ring0_addr: alpha"]).unwrap().nodes[0].addresses();
        assert!(local.unwrap_err().contains("only a loopback address"));
    }
}
