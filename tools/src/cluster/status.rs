//! `status`: shows the daemons of this node and the members that crmd sees.

use super::{Failure, call, output::say};
use serde_json::{Map, json};
use supervise::SUPERVISOR;
use transport::{config::Config, lock};

const DAEMONS: [&str; 3] = [SUPERVISOR, "crmd", "stonithd"];

pub(super) async fn run(config: &Config) -> Result<(), Failure> {
    let (cluster, node) = (&config.cluster, &config.node.name);
    say(format_args!(
        "cluster '{}' (id {}), node '{node}'",
        cluster.name, cluster.id
    ));
    for daemon in DAEMONS {
        match lock::holder(&config.paths.lock_file(daemon))? {
            Some(pid) => say(format_args!("  {daemon:<10} process {pid}")),
            None => say(format_args!("  {daemon:<10} not running")),
        }
    }
    let view = call::state(config).await?;
    let coordinator = view.coordinator.as_deref().unwrap_or("none");
    let quorum = if view.quorate { "with" } else { "WITHOUT" };
    say(format_args!("coordinator {coordinator}, {quorum} quorum"));
    for member in view.members {
        let silent = match member.silent_ms {
            0 => String::new(),
            ms => format!(", last heard {ms} ms ago"),
        };
        let (name, state, life) = (&member.node, &member.state, member.life);
        say(format_args!("  {name:<16} {state} (life {life}{silent})"));
    }
    Ok(())
}

/// The same for programs. If crmd does not answer, the daemons are printed all the same.
pub(super) async fn as_json(config: &Config) -> Result<(), Failure> {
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
    let report = json!({
        "cluster": config.cluster.name,
        "id": config.cluster.id,
        "node": config.node.name,
        "daemons": daemons,
        "coordinator": seen.map(|view| &view.coordinator),
        "quorate": seen.is_some_and(|view| view.quorate),
        "members": members.collect::<Vec<_>>(),
    });
    say(format_args!("{report:#}"));
    view.map(drop)
}
