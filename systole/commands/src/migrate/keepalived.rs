//! Converts the `keepalived.conf` of several nodes, as keepalived.conf(5) describes it, to one configuration.
//!
//! `files` reads, `lines` and `syntax` parse, `router` makes sense of one node's file, `services` matches the nodes' instances, and
//! `resources` builds the result. The cluster gets the addresses, never the servers behind them, which keepalived did not manage either.

mod addresses;
mod balancer;
mod commands;
mod fates;
mod files;
mod lines;
mod notify;
mod peers;
mod placement;
mod resources;
mod router;
mod services;
mod syntax;
mod trackers;

pub(super) use files::{Given, given, of_this_node};

use super::{
    document,
    found::Found,
    installation::{Installation, Stack},
    scripts::Scripts,
};
use cib::{Element, options::cluster};
use client::Failure;
use router::Router;
use std::{collections::BTreeSet, path::Path};

/// Reads the files of these nodes. The hosts file is that below `root`.
///
/// # Errors
/// The main file of a node cannot be read.
pub(super) fn read(nodes: &[Given], root: &Path) -> Result<Installation, Failure> {
    let (mut found, mut read, mut routers) = (Found::default(), Vec::new(), Vec::new());
    let known = BTreeSet::from_iter(nodes.iter().map(|node| node.config_id.as_str()));
    for node in nodes {
        let (main, report) = (node.main()?, &mut found.report);
        let mut include = |pattern: &str, from: &Path| node.included(pattern, from);
        let expanded = lines::expand(&main, &node.config_id, &mut include, report);
        for (id, place) in &expanded.config_ids {
            if !known.contains(id.as_str()) {
                report.wrong(format!(
                    "{place}: no node is called '{id}'; if a node's keepalived runs with that --config-id, write --keepalived NODE@{id}=PATH"
                ));
            }
        }
        for file in expanded.files {
            if !read.contains(&file) {
                read.push(file);
            }
        }
        let statements = syntax::parse(&expanded.lines, report);
        let router = router::read(&node.name, &statements, report);
        commands::check(&router, node, report);
        routers.push(router);
    }
    let document = convert(&routers, &mut found);
    Ok(Installation {
        files: read,
        stack: Stack::Keepalived,
        runs_on: false,
        document,
        scripts: Scripts::default(),
        hosts: cib::store::read_text(root.join("etc/hosts")).unwrap_or_default(),
        sbd: None,
        found,
    })
}

fn convert(routers: &[Router], found: &mut Found) -> Element {
    found.machines = peers::machines(routers, &mut found.report);
    let services = services::of(routers, &mut found.report);
    let mut document = resources::document(routers, &services, &mut found.report);
    // The node that waits longest is a backup.
    let patience = |router: &Router| router.instances.iter().map(|it| it.silence_ms).min();
    if let Some(ms) = routers.iter().filter_map(patience).max() {
        let setting = "the silence of a master that was always ridden out (advert_int)";
        found.tolerates(setting.to_owned(), Some(ms));
    }
    let configuration = document.child_or_insert("configuration");
    let fencing = cluster::FENCING_ENABLED;
    for (option, value) in [
        (fencing.other.unwrap_or(fencing.name), "false"),
        (cluster::NO_QUORUM_POLICY.name, "ignore"),
    ] {
        document::set_option(configuration, option, value);
    }
    found.report.taken(
        "no fencing and no quorum, as stonith-enabled=false and no-quorum-policy=ignore: nodes that lose each other all take the \
         addresses, so set up fencing before you add a service with data",
    );
    found.report.changed(
        "a node that was shut down cleanly and boots alone waits for another node (docs/missing-node.md#without-fencing)",
    );
    document
}
