//! Chooses the first primary of a new MariaDB service from the data that the nodes have, and objects if other data is in the way.

use crate::{
    inspection::database::{Adoption, Verdict},
    inspection::findings::Finding,
};
use ocf_agents::mariadb::{ACCEPT_LOSS, ADOPTS, Survey, first_tables};
use serde::{Deserialize, Serialize};

/// The server of a new resource on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::inspection::database) struct Server {
    pub(super) resource: String,
    /// The node that `--from` names.
    pub(super) chosen_node: Option<String>,
    pub(super) survey: Survey,
}

/// A node with its server.
type Node<'n> = (&'n str, &'n Server);

impl Server {
    fn follows(&self, primary: &Self) -> bool {
        let source_id = self.survey.source_id.filter(|id| *id != 0);
        source_id.is_some() && source_id == primary.survey.server_id
    }

    /// Whether our agent has run this data directory before, in a service that has been removed.
    fn was_a_copy(&self) -> bool {
        self.survey.last_record.is_some()
    }

    /// The release series, such as `10.11`.
    fn series(&self) -> Option<String> {
        let numbers = self.survey.version.as_ref()?.split('.');
        Some(Vec::from_iter(numbers.take(2)).join("."))
    }
}

pub(super) fn judge(nodes: &[Node]) -> Verdict {
    let Some((_, any)) = nodes.first() else {
        return Verdict::default();
    };
    let mut findings = Vec::from_iter(mixed_releases(nodes));
    let primary = match &any.chosen_node {
        Some(chosen) => nodes.iter().find(|it| it.0 == chosen).copied(),
        None => only_primary(nodes).unwrap_or_else(|ambiguity| {
            findings.push(ambiguity);
            None
        }),
    };
    let others = nodes
        .iter()
        .filter(|it| primary.is_none_or(|primary| primary.0 != it.0));
    let (replicas, others): (Vec<Node>, Vec<Node>) =
        others.partition(|it| primary.is_some_and(|primary| it.1.follows(primary.1)));
    if let Some(primary) = primary {
        findings.extend(of_primary(primary));
        findings.extend(of_tables(primary));
        findings.extend(of_former_replica(primary, nodes));
        findings.extend(others.iter().filter_map(|other| of_other(*other, primary)));
    }
    let adoption = Adoption {
        resource: any.resource.clone(),
        primary: primary.map(|it| it.0.to_owned()),
        parameters: Vec::from_iter(
            (!replicas.is_empty()).then(|| (ADOPTS, names(&replicas).join(" "))),
        ),
        summary: summary(nodes, &replicas),
    };
    Verdict {
        findings,
        adoption: Some(adoption),
    }
}

/// The only node that has data or replicas, and is not the replica of another node. It is `None` if no node has any.
fn only_primary<'n>(nodes: &[Node<'n>]) -> Result<Option<Node<'n>>, Finding> {
    let are_linked =
        |replica: &Node, primary: &Node| replica.0 != primary.0 && replica.1.follows(primary.1);
    let used = nodes
        .iter()
        .filter(|it| it.1.survey.has_data || nodes.iter().any(|other| are_linked(other, it)));
    let used = Vec::from_iter(used.copied());
    let mut primaries = used.clone();
    primaries.retain(|it| !nodes.iter().any(|other| are_linked(it, other)));
    match *primaries {
        [only] => Ok(Some(only)),
        _ if used.is_empty() => Ok(None),
        _ => Err(on(
            &used,
            Finding::failure(
                format!(
                    "MariaDB has data on {}, and those nodes do not run as one primary with its replicas.",
                    names(&used).join(", ")
                ),
                match last_primary(nodes) {
                    Some(node) => format!("to go on with the data of the last primary, add --from {node}"),
                    None => "if they are a primary and its replicas, start their servers and the replication; or else name the node whose data counts with --from".to_owned(),
                },
            ),
        )),
    }
}

fn of_primary(primary: Node) -> Option<Finding> {
    let (node, source) = (primary.0, primary.1.survey.source.as_ref()?);
    let finding = Finding::failure(
        format!("MariaDB on {node} is a replica of {source}, so it may lack commits."),
        format!(
            "if that primary is on a node, name that node with --from; or else end the writes there, let {node} catch up, and run on {node}: STOP SLAVE; RESET SLAVE ALL"
        ),
    );
    Some(on(&[primary], finding))
}

/// Only the first primary's tables count, because all other data is replaced.
fn of_tables(primary: Node) -> Option<Finding> {
    let (node, survey) = (primary.0, &primary.1.survey);
    if survey.unsafe_tables.is_empty() {
        return None;
    }
    let what = format!(
        "A crash or a failover can lose writes to these tables on {node}, because they are not InnoDB: {}.",
        first_tables(&survey.unsafe_tables)
    );
    // The command of release 0.7.0 on that node names only the tables.
    let statements = match survey.conversions.is_empty() {
        true => "ALTER TABLE name ENGINE=InnoDB".to_owned(),
        false => survey.conversions.join("; "),
    };
    let finding = match survey.accepts_loss {
        true => Finding::warning(what, format!("nothing, because {ACCEPT_LOSS} accepts that")),
        false => Finding::failure(
            what,
            format!(
                "accept that with -p {ACCEPT_LOSS}=true, or convert the tables in the running server on {node}: {statements}"
            ),
        ),
    };
    Some(on(&[primary], finding))
}

/// The last primary of a service that has been removed.
fn last_primary<'n>(nodes: &[Node<'n>]) -> Option<&'n str> {
    let records = nodes
        .iter()
        .filter_map(|it| it.1.survey.last_record.as_ref());
    records.max().map(|(_, primary)| primary.as_str())
}

fn of_former_replica(primary: Node, nodes: &[Node]) -> Option<Finding> {
    let last = last_primary(nodes).filter(|last| *last != primary.0 && primary.1.was_a_copy())?;
    let finding = Finding::failure(
        format!(
            "The data on {} was a replica in an earlier service, so it may lack commits. The last primary was on {last}.",
            primary.0
        ),
        format!("add --from {last}; or, if that data is gone, accept the loss with --force"),
    );
    Some(on(&[primary], finding))
}

/// Judges a node that does not follow the primary.
fn of_other(other: Node, (first, primary): Node) -> Option<Finding> {
    let (node, server) = other;
    let (datadir, from_there) = (
        &server.survey.datadir,
        format!("to start from the data of {node}, add --from {node}"),
    );
    let finding = match server.survey.has_data {
        false => return None,
        true if server.was_a_copy() && primary.was_a_copy() && primary.survey.has_data => {
            Finding::warning(
                format!(
                    "{datadir} on {node} is a copy from an earlier service. It will be set aside and replaced by a copy of the data on {first}."
                ),
                format!("nothing, unless you want that data; {from_there}"),
            )
        }
        true => Finding::failure(
            format!(
                "{datadir} on {node} has data, and its server is not a running replica of the one on {first}."
            ),
            format!(
                "stop that server and move the directory away, or let the server replicate from {first}; or, {from_there}"
            ),
        ),
    };
    Some(on(&[other], finding))
}

/// `mariadb-backup` makes copies only for servers of its own release series.
fn mixed_releases(nodes: &[Node]) -> Option<Finding> {
    let known = Vec::from_iter(
        nodes
            .iter()
            .filter_map(|(node, it)| Some((node, it.series()?))),
    );
    let (_, first) = known.first()?;
    known.iter().any(|it| it.1 != *first).then(|| {
        let all = Vec::from_iter(known.iter().map(|(node, series)| format!("{series} on {node}")));
        let what = format!("The nodes have different releases of MariaDB, so they cannot copy from each other: {}.", all.join(", "));
        on(nodes, Finding::failure(what, "install the same release series on every node"))
    })
}

fn summary(nodes: &[Node], replicas: &[Node]) -> String {
    let running = Vec::from_iter(nodes.iter().copied().filter(|it| it.1.survey.is_running));
    let restarts = (!running.is_empty()).then(|| {
        format!(
            "MariaDB runs on {}, and is restarted once.",
            names(&running).join(", ")
        )
    });
    let follow = (!replicas.is_empty()).then(|| {
        format!(
            "On {}, the replica gets a new copy, and its present data is set aside.",
            names(replicas).join(", ")
        )
    });
    Vec::from_iter(restarts.into_iter().chain(follow)).join(" ")
}

fn names<'n>(nodes: &[Node<'n>]) -> Vec<&'n str> {
    nodes.iter().map(|it| it.0).collect()
}

fn on(nodes: &[Node], finding: Finding) -> Finding {
    Finding {
        nodes: names(nodes).into_iter().map(str::to_owned).collect(),
        ..finding
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node's server in words: `data`, `copy` of an earlier service whose primary was b, `id=N` if it runs, `source=N` if it is a replica, `version=V`,
    /// and `myisam` for such a table, whose loss may be `accepted`.
    fn server(words: &str, chosen: Option<&str>) -> Server {
        let value = |name: &str| {
            words
                .split(' ')
                .find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
        };
        let mut survey = Survey::default();
        survey.has_data = words.contains("data");
        survey.server_id = value("id").map(|it| it.parse().unwrap());
        survey.is_running = survey.server_id.is_some();
        survey.source_id = value("source").map(|it| it.parse().unwrap());
        survey.source = survey.source_id.map(|id| format!("192.0.2.{id}:3306"));
        survey.version = value("version").map(str::to_owned);
        survey.last_record = words.contains("copy").then(|| (1, "b".to_owned()));
        if words.contains("myisam") {
            survey.unsafe_tables = vec!["shop.notes (MyISAM)".to_owned()];
        }
        survey.accepts_loss = words.contains("accepted");
        Server {
            chosen_node: chosen.map(str::to_owned),
            survey,
            ..Server::default()
        }
    }

    /// The verdict on the nodes a, b and c: the primary, the adopted replicas, and the nodes of each finding.
    fn verdict(nodes: &[&str], chosen: Option<&str>) -> String {
        let servers = Vec::from_iter(nodes.iter().map(|words| server(words, chosen)));
        let verdict = judge(&Vec::from_iter(["a", "b", "c"].into_iter().zip(&servers)));
        let adoption = verdict.adoption.unwrap();
        let primary = adoption.primary.map(|node| format!("primary {node}"));
        let replicas = adoption
            .parameters
            .iter()
            .map(|(name, nodes)| format!("{name} {nodes}"));
        let findings = verdict.findings.iter().map(|it| {
            format!(
                "{} {}",
                if it.fails { "refuses" } else { "warns" },
                it.nodes.join(" ")
            )
        });
        Vec::from_iter(primary.into_iter().chain(replicas).chain(findings)).join(", ")
    }

    #[test]
    fn the_only_node_with_data_is_the_first_primary() {
        assert_eq!(verdict(&["", "id=1"], None), "");
        assert_eq!(verdict(&["id=1", "data", ""], None), "primary b");
        assert_eq!(verdict(&["", ""], Some("b")), "primary b");
    }

    #[test]
    fn a_running_primary_is_adopted_with_its_replicas() {
        let three = ["data id=1 source=2", "data id=2", "data id=3 source=2"];
        assert_eq!(verdict(&three, None), "primary b, adopts a c");
        assert_eq!(verdict(&three, Some("b")), "primary b, adopts a c");
        assert_eq!(
            verdict(&["id=1 source=2", "id=2"], None),
            "primary b, adopts a"
        );
    }

    #[test]
    fn no_replica_becomes_the_first_primary() {
        let pair = ["data id=1 source=2", "data id=2"];
        assert_eq!(verdict(&pair, Some("a")), "primary a, refuses a, refuses b");
        assert_eq!(
            verdict(&["data id=1 source=9", ""], None),
            "primary a, refuses a"
        );
        let ring = ["data id=1 source=2", "data id=2 source=1"];
        assert_eq!(verdict(&ring, None), "refuses a b");
    }

    #[test]
    fn other_data_is_never_replaced() {
        assert_eq!(verdict(&["data", "data"], None), "refuses a b");
        assert_eq!(
            verdict(&["data", "data"], Some("a")),
            "primary a, refuses b"
        );
        assert_eq!(
            verdict(&["", "data copy"], Some("a")),
            "primary a, refuses b"
        );
        let unconnected = ["data id=1", "data id=2 source=0"];
        assert_eq!(verdict(&unconnected, Some("a")), "primary a, refuses b");
        let chain = ["data id=1", "data id=2 source=1", "data id=3 source=2"];
        assert_eq!(verdict(&chain, None), "primary a, adopts b, refuses c");
    }

    #[test]
    fn the_copies_of_a_removed_service_need_a_choice() {
        let pair = ["data copy", "data copy"];
        assert_eq!(verdict(&pair, None), "refuses a b");
        assert_eq!(verdict(&pair, Some("b")), "primary b, warns a");
        assert_eq!(verdict(&pair, Some("a")), "primary a, refuses a, warns b");
    }

    #[test]
    fn tables_of_the_first_primary_that_are_not_innodb_need_consent() {
        assert_eq!(verdict(&["data myisam", ""], None), "primary a, refuses a");
        assert_eq!(
            verdict(&["data myisam accepted", ""], None),
            "primary a, warns a"
        );
        let pair = ["data id=1", "data id=2 source=1 myisam"];
        assert_eq!(verdict(&pair, None), "primary a, adopts b");
    }

    #[test]
    fn all_nodes_need_the_same_release_series() {
        assert_eq!(verdict(&["version=10.11.9", "version=10.11.19"], None), "");
        assert_eq!(
            verdict(&["version=10.11.9", "version=11.8.3"], None),
            "refuses a b"
        );
    }
}
