//! Compares the orders that real fence agents get when a node freezes, in a pair and among three nodes.

use super::{
    both,
    sequence::Item,
    side::{Kind, Setup, Side, wait},
};
use crate::tally::Tally;
use std::{path::Path, time::Duration};
use tests::{
    cluster::NODES,
    fence_agents::{Agents, INSTALL, REAL, real_devices},
};

/// The node that freezes. The first one is left to give commands.
const VICTIM: &str = NODES[1];
/// The time for a fencing, and for the node's return.
const LIMIT: Duration = Duration::from_secs(180);
/// The agents that we verify. They get "off" and "on" where Pacemaker gives them "reboot".
const VERIFIED: [&str; 1] = ["fence_redfish"];
const FENCING: &str = r#"<cluster_property_set id="fencing"><nvpair id="fencing-on" name="stonith-enabled" value="true"/></cluster_property_set>"#;

/// Runs the agents whose names contain one of these texts, or all.
pub(super) fn compare(program: &Path, names: &[String], tally: &mut Tally) {
    let is_wanted = |agent: &&str| names.is_empty() || names.iter().any(|n| agent.contains(n));
    let agents: Vec<&str> = REAL.into_iter().filter(is_wanted).collect();
    for nodes in [&NODES[..2], &NODES[..]] {
        let count = nodes.len();
        let play = |kind| play(kind, program, nodes, &agents).map_err(|e| format!("{kind:?}: {e}"));
        let (peer, ours) = match both(|| play(Kind::Peer), || play(Kind::Ours)) {
            (Ok(peer), Ok(ours)) => (peer, ours),
            (Err(e), _) | (_, Err(e)) => {
                return tally.check(&format!("fence agents, {count} nodes: {e}"), false);
            }
        };
        for ((agent, peer), ours) in agents.iter().zip(peer).zip(ours) {
            let text =
                format!("{agent}, {count} nodes: Pacemaker orders {peer:?}, and we {ours:?}");
            let is_same = match VERIFIED.contains(agent) {
                true => actions(&peer) == ["reboot"] && actions(&ours) == ["off", "on"],
                false => peer == ours,
            };
            tally.check(&text, is_same);
        }
    }
}

fn actions(orders: &[String]) -> Vec<&str> {
    orders
        .iter()
        .filter_map(|order| order.split(' ').next())
        .collect()
}

/// Returns the orders that each agent gets.
fn play(
    kind: Kind,
    program: &Path,
    nodes: &'static [&'static str],
    names: &[&str],
) -> Result<Vec<Vec<String>>, String> {
    let dir = format!("beside-{}-{kind:?}-{}", std::process::id(), nodes.len());
    let setup = Setup {
        nodes,
        ..Setup::USUAL
    };
    let side = Side::up_with(kind, program, &std::env::temp_dir().join(dir), false, setup)?;
    let agents = Agents::of(side.dir());
    agents.add_real()?;
    let item = |section, xml| Item {
        section,
        id: String::new(),
        xml,
    };
    let fail_over = |agent: &&str| {
        for node in nodes {
            side.run(node, INSTALL).output("installing the agents")?;
        }
        side.load(&[
            item("crm_config", FENCING.to_owned()),
            item("resources", real_devices(agent, nodes)),
        ])?;
        side.rest()?;
        let earlier = agents.orders().len();
        side.lab(&["pause", VICTIM])?;
        let is_back =
            || agents.orders().len() > earlier && side.run(VICTIM, "crm_mon -1").code == Some(0);
        if !wait(LIMIT, is_back) || !wait(LIMIT, || side.everybody_is_there()) {
            return Err(format!("{agent} has not rebooted {VICTIM}"));
        }
        Ok(agents.orders().split_off(earlier))
    };
    names.iter().map(fail_over).collect()
}
