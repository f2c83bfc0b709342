//! `corosync-cmapctl`: the keys that other programs (fence_scsi, crmsh, pcs) read to find the cluster's name, its nodes
//! and its members.

use super::{Cluster, tell};
use clap::Parser;
use client::exit;
use protocol::view::MemberView;
use std::{ffi::OsString, process::ExitCode};

/// Shows the keys that Corosync would have in its map.
#[derive(Debug, Parser)]
#[command(name = "corosync-cmapctl", version)]
pub struct Keys {
    /// Show only the keys with exactly these names.
    #[arg(short = 'g')]
    get: bool,
    /// Show binary values too (there are none here).
    #[arg(short = 'b')]
    binary: bool,
    /// With -g: show only the values.
    #[arg(short = 'q', requires = "get")]
    quiet: bool,
    /// Show only keys that start with this.
    #[arg(value_name = "KEY")]
    keys: Vec<String>,
}

/// A name, its type and its value.
type Key = (String, &'static str, String);

/// Runs `corosync-cmapctl`.
pub fn cmapctl(args: Vec<OsString>) -> ExitCode {
    match client::arguments::<Keys>("corosync-cmapctl", args) {
        Ok(wanted) => tell("corosync-cmapctl", |cluster| wanted.answer(&all(cluster))),
        Err(code) => code,
    }
}

impl Keys {
    fn answer(&self, all: &[Key]) -> (String, u8) {
        let line = |(name, kind, value): &Key| match self.quiet {
            true => format!("{value}\n"),
            false => format!("{name} ({kind}) = {value}\n"),
        };
        if !self.get {
            let is_wanted = |name: &str| {
                self.keys.is_empty() || self.keys.iter().any(|key| name.starts_with(key.as_str()))
            };
            let found = all.iter().filter(|(name, ..)| is_wanted(name));
            return (found.map(line).collect(), exit::OK);
        }
        let (mut text, mut code) = (String::new(), exit::OK);
        for key in &self.keys {
            match all.iter().find(|(name, ..)| name == key) {
                Some(found) => text.push_str(&line(found)),
                None => {
                    text.push_str(&format!("Can't get key {key}. Error CS_ERR_NOT_EXIST\n"));
                    code = exit::ERROR;
                }
            }
        }
        (text, code)
    }
}

fn all(cluster: &Cluster) -> Vec<Key> {
    let view = &cluster.view;
    let mut keys = Vec::new();
    let mut add = |name: String, kind, value: String| keys.push((name, kind, value));
    for (by_name, member) in (0..).zip(&view.members) {
        let position = *view.positions.get(&member.node).unwrap_or(&by_name);
        let node = format!("nodelist.node.{position}");
        add(format!("{node}.name"), "str", member.node.to_string());
        let id = cluster.id(&member.node).to_owned();
        add(format!("{node}.nodeid"), "u32", id);
        for (link, address) in member.addresses.iter().enumerate() {
            add(format!("{node}.ring{link}_addr"), "str", address.clone());
        }
        if *member.node == *view.node {
            add(
                "nodelist.local_node_pos".to_owned(),
                "u32",
                position.to_string(),
            );
        }
    }
    for member in view.members.iter().filter(|m| m.is_here()) {
        let id = cluster.id(&member.node);
        let place = format!("runtime.totem.pg.mrp.srp.members.{id}");
        add(format!("{place}.ip"), "str", links(member));
        add(format!("{place}.status"), "str", "joined".to_owned());
        let short = format!("runtime.members.{id}.status");
        add(short, "str", "joined".to_owned());
    }
    let own = cluster.id(&view.node).to_owned();
    for (name, kind, value) in [
        ("quorum.provider", "str", "corosync_votequorum".to_owned()),
        ("runtime.votequorum.this_node_id", "u32", own),
        (
            "runtime.votequorum.wait_for_all_status",
            "u8",
            "0".to_owned(),
        ),
        (
            "totem.cluster_name",
            "str",
            cluster.config.cluster.name.clone(),
        ),
        ("totem.transport", "str", "knet".to_owned()),
        ("totem.version", "u32", "2".to_owned()),
    ] {
        add(name.to_owned(), kind, value);
    }
    keys.sort();
    keys
}

/// Formats addresses as Corosync does: `r(0) ip(192.0.2.1) r(1) ip(198.51.100.1)`.
fn links(member: &MemberView) -> String {
    let links = member.addresses.iter().enumerate();
    let links: Vec<String> = links.map(|(n, a)| format!("r({n}) ip({a})")).collect();
    links.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(words: &[&str]) -> (String, u8) {
        let name = ("totem.cluster_name".to_owned(), "str", "web".to_owned());
        let node = ("nodelist.node.0.name".to_owned(), "str", "alpha".to_owned());
        let words = std::iter::once("corosync-cmapctl").chain(words.iter().copied());
        Keys::try_parse_from(words).unwrap().answer(&[node, name])
    }

    #[test]
    fn keys_are_found_by_name_and_by_beginning() {
        let name = "totem.cluster_name (str) = web\n".to_owned();
        assert_eq!(answer(&["totem"]), (name.clone(), 0));
        assert_eq!(answer(&["-b", "-g", "totem.cluster_name"]), (name, 0));
        assert_eq!(
            answer(&["-q", "-g", "totem.cluster_name"]),
            ("web\n".to_owned(), 0)
        );
        assert_eq!(answer(&[]).0.lines().count(), 2);
        let (text, code) = answer(&["-g", "totem.token"]);
        assert!(text.contains("CS_ERR_NOT_EXIST") && code == 1, "{text}");
    }
}
