//! `status`: shows the daemons of this node and the members that crmd sees.

use super::{Failure, call, output::say};
use crate::{report::Report, version};
use cib::options::cluster::HOLD_FEATURE_LEVEL;
use diagnosis::status::feature_level::{is_held, too_low};
use protocol::view::NodeView;
use serde_json::{Map, json};
use std::path::Path;
use supervise::SUPERVISOR;
use transport::{config::Config, lock};

pub(super) const DAEMONS: [&str; 3] = [SUPERVISOR, "crmd", "stonithd"];

pub(super) async fn run(config: &Config) -> Result<(), Failure> {
    let (cluster, node) = (&config.cluster, &config.node.name);
    say(format_args!(
        "cluster '{}' (id {}), node '{node}'",
        cluster.name, cluster.id
    ));
    say(format_args!("  {:<10} {}", "version", version::text()));
    for daemon in DAEMONS {
        match lock::holder(&config.paths.lock_file(daemon))? {
            Some(pid) => say(format_args!("  {daemon:<10} process {pid}")),
            None => say(format_args!("  {daemon:<10} not running")),
        }
    }
    let view = call::state(config).await?;
    let is_held = is_level_held(config).await;
    let low_level = too_low(&view, is_held);
    // `packaging/level-check` reads the lines about the versions, the members and the level.
    if view.version != version::NUMBER {
        let next = match low_level {
            Some(_) => "see the problem below",
            None => "to replace it, run `systole cluster restart`",
        };
        say(format_args!(
            "crmd still runs version {}: {next}",
            view.version
        ));
    }
    let coordinator = view.coordinator.as_deref().unwrap_or("none");
    let quorum = if view.quorate { "with" } else { "WITHOUT" };
    say(format_args!("coordinator {coordinator}, {quorum} quorum"));
    for member in &view.members {
        let silent = match member.silent_ms {
            0 => String::new(),
            ms => format!(", last heard {ms} ms ago"),
        };
        let (name, state, life) = (&member.node, &member.state, member.life);
        let kind = if member.is_remote() {
            "remote node, "
        } else {
            ""
        };
        say(format_args!(
            "  {name:<16} {state} ({kind}life {life}{silent})"
        ));
    }
    if let Some(line) = feature_level(&view) {
        say(line);
    }
    if let Some(problem) = low_level {
        say(format_args!("PROBLEM: {problem}"));
    } else if is_held {
        let name = HOLD_FEATURE_LEVEL.name;
        say(format_args!(
            "the option {name} holds that level; to let it rise: crm_attribute --name {name} --delete"
        ));
    }
    Ok(())
}

pub(super) async fn is_level_held(config: &Config) -> bool {
    let now_s = client::time::now_s();
    let document = call::document(config).await;
    document.is_ok_and(|cib| is_held(&cib, now_s))
}

/// Describes the feature level, and who holds it back.
fn feature_level(view: &NodeView) -> Option<String> {
    let level = view.feature_level?;
    let holders = holders(view).into_iter();
    let holders = holders.map(|(node, is_heard)| match is_heard {
        true => format!("{node} (runs an older version)"),
        false => format!("{node} (not heard: start it, or remove it)"),
    });
    Some(match holders.collect::<Vec<_>>().join(", ") {
        holders if holders.is_empty() => format!("feature level {level}"),
        holders => format!("feature level {level}, held back by {holders}"),
    })
}

/// The members that keep the cluster below a feature level that another supports, and whether each is heard.
fn holders(view: &NodeView) -> Vec<(&str, bool)> {
    let best = view.members.iter().filter_map(|m| m.supports).max();
    let members = view.members.iter().filter(|_| best > view.feature_level);
    let holders = members.filter(|m| m.supports <= view.feature_level);
    holders.map(|m| (&*m.node, m.supports.is_some())).collect()
}

/// The same for programs. If crmd does not answer, the daemons are printed all the same.
pub(super) async fn as_json(path: &Path, report: &mut Report) -> Result<(), Failure> {
    report.set("version", json!(version::NUMBER));
    report.set("commit", json!(version::commit()));
    report.set("configured", json!(path.exists()));
    let config = &Config::load(path)?;
    let mut daemons = Map::new();
    for daemon in DAEMONS {
        let pid = lock::holder(&config.paths.lock_file(daemon))?;
        daemons.insert(daemon.to_owned(), json!(pid));
    }
    let view = call::state(config).await;
    let seen = view.as_ref().ok();
    let members = seen.iter().flat_map(|view| &view.members).map(
        |m| json!({"node": m.node, "state": m.state, "life": m.life, "silent_ms": m.silent_ms}),
    );
    let held_back_by = seen
        .iter()
        .flat_map(|view| holders(view))
        .map(|(node, _)| node);
    let is_held = seen.is_some() && is_level_held(config).await;
    let fields = json!({
        "cluster": config.cluster.name,
        "id": config.cluster.id,
        "node": config.node.name,
        "daemons": daemons,
        "daemon_version": seen.map(|view| &view.version),
        "coordinator": seen.map(|view| &view.coordinator),
        "quorate": seen.is_some_and(|view| view.quorate),
        "feature_level": seen.and_then(|view| view.feature_level),
        "feature_level_held_back_by": held_back_by.collect::<Vec<_>>(),
        "feature_level_is_held": is_held,
        "feature_level_problem": seen.and_then(|view| too_low(view, is_held)),
        "members": members.collect::<Vec<_>>(),
    });
    for (name, value) in fields.as_object().into_iter().flatten() {
        report.set(name, value.clone());
    }
    view.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::view::MemberView;

    #[test]
    fn it_names_who_holds_the_feature_level_back() {
        let line = |level, supports: [Option<u32>; 3]| {
            let members = ["a", "b", "c"].into_iter().zip(supports);
            let members = members.map(|(node, supports)| MemberView {
                node: node.into(),
                supports,
                ..MemberView::default()
            });
            feature_level(&NodeView {
                feature_level: level,
                members: members.collect(),
                ..NodeView::default()
            })
        };
        assert_eq!(
            line(Some(1), [Some(2), Some(1), None]).unwrap(),
            "feature level 1, held back by b (runs an older version), c (not heard: start it, or remove it)"
        );
        assert_eq!(
            line(Some(2), [Some(2), Some(2), None]).unwrap(),
            "feature level 2"
        );
        assert_eq!(line(None, [None; 3]), None);
    }
}
