//! Judges the servers of Redis that already run, and that a new service would take over with their roles.

use crate::inspection::findings::Finding;
use serde::{Deserialize, Serialize};

/// The server of a new resource on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::inspection::database) struct Server {
    pub(super) resource: String,
    pub(super) run_id: String,
    pub(super) is_primary: bool,
    /// It has the data of a primary, and gets its writes.
    pub(super) is_linked: bool,
    /// It has data, or a part in a replication.
    pub(super) is_in_use: bool,
    /// Its replication id.
    pub(super) history: String,
    /// Whether it admits clients without a password, if it says.
    pub(super) is_open: Option<bool>,
}

/// Each node with its server, and the nodes that have data on their disks but no server.
pub(super) fn findings(servers: &[(&str, &Server)], stopped: &[&str]) -> Vec<Finding> {
    let on = |nodes: Vec<&str>, what: String, next: &str| Finding {
        nodes: nodes.into_iter().map(str::to_owned).collect(),
        ..Finding::failure(what, next)
    };
    let those = |is_meant: &dyn Fn(&Server) -> bool| {
        Vec::from_iter(servers.iter().filter(|it| is_meant(it.1)).map(|it| it.0))
    };
    let mut primaries = servers
        .iter()
        .filter(|it| it.1.is_primary && it.1.is_in_use);
    let (Some((node, primary)), None) = (primaries.next(), primaries.next()) else {
        let (all, leading) = (those(&|_| true), those(&|it| it.is_primary && it.is_in_use));
        let what = match leading.is_empty() {
            true => format!(
                "Redis runs on {}, but its primary is on no node.",
                all.join(", ")
            ),
            false => format!("Redis has several primaries, on {}.", leading.join(", ")),
        };
        let next = "let the servers follow one primary on a node of this cluster, or stop them";
        return vec![on(all, what, next)];
    };
    let follows = |it: &Server| it.is_linked && it.history == primary.history;
    let apart = those(&|it| it.run_id != primary.run_id && !follows(it));
    let apart = (!apart.is_empty()).then(|| {
        let what = format!(
            "Redis on {} does not follow the primary on {node}.",
            apart.join(", ")
        );
        on(apart, what, "let it follow and catch up, or stop it")
    });
    let stopped = (!stopped.is_empty()).then(|| {
        let what = format!(
            "Redis does not run on {}, but has data there, which that of {node} would replace.",
            stopped.join(", ")
        );
        on(
            stopped.to_vec(),
            what,
            "start it there as a replica, or move its files away",
        )
    });
    apart.into_iter().chain(stopped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each server is `primary`, `empty` for a primary that was never used, `cut` for a replica without a link, or the history that it follows.
    fn objections(kinds: &[&str], stopped: &[&str]) -> Vec<String> {
        let servers = Vec::from_iter(kinds.iter().zip(["a", "b", "c"]).map(|(kind, node)| {
            let is_special = ["primary", "empty", "cut"].contains(kind);
            let server = Server {
                run_id: node.to_owned(),
                is_primary: ["primary", "empty"].contains(kind),
                is_linked: !is_special,
                is_in_use: *kind != "empty",
                history: if is_special { "own" } else { kind }.to_owned(),
                ..Server::default()
            };
            (node, server)
        }));
        let found = findings(
            &Vec::from_iter(servers.iter().map(|it| (it.0, &it.1))),
            stopped,
        );
        found.into_iter().map(|it| it.nodes.join(" ")).collect()
    }

    #[test]
    fn only_one_primary_and_the_replicas_that_follow_it_are_adopted() {
        assert!(objections(&["own", "primary", "own"], &[]).is_empty());
        assert!(objections(&["primary"], &[]).is_empty());
        assert_eq!(objections(&["primary", "primary"], &[]), ["a b"]);
        assert_eq!(objections(&["own", "own"], &[]), ["a b"]);
        assert_eq!(objections(&["primary", "other", "cut"], &[]), ["b c"]);
        assert_eq!(objections(&["empty", "primary"], &["c"]), ["a", "c"]);
    }
}
