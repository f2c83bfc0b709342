//! `bench pair`: how long a pair takes to fail over when the node that serves is lost, for Systole and Debian's Pacemaker.
//!
//! After a pulled cable, both nodes of a pair are alive and able to fence. Systole gives the node that serves a head start of 10 s
//! by default, so Pacemaker gets the same through `priority-fencing-delay`.

use super::{
    super::{sequence::Item, side::Setup},
    Cluster, Contender, FAULTS, Fault, NODES, configuration, print_table, program, summary,
};
use std::{path::Path, process::ExitCode};

/// A name, the cluster manager, and whether each node has been fenced before the measurement.
const PAIRS: [(&str, Contender, bool); 3] = [
    ("Systole", Contender::Systole(None), false),
    ("Systole, fencing tested", Contender::Systole(None), true),
    ("Pacemaker", Contender::Pacemaker(None), true),
];

const HEAD_START: [(&str, &str); 2] = [
    (
        "crm_config",
        r#"<cluster_property_set id="race"><nvpair id="delay" name="priority-fencing-delay" value="10s"/></cluster_property_set>"#,
    ),
    (
        "rsc_defaults",
        r#"<meta_attributes id="matters"><nvpair id="priority" name="priority" value="1"/></meta_attributes>"#,
    ),
];

/// Prints the rows of the table whose names contain `only`.
pub(crate) fn pair(runs: u32, only: &str) -> ExitCode {
    let Some(program) = program() else {
        return ExitCode::FAILURE;
    };
    let losses = FAULTS.into_iter().filter_map(|(row, fault)| match fault {
        Fault::Loss(command, event) if row.contains(only) => Some((row, (command, event))),
        _ => None,
    });
    let columns = PAIRS.map(|(name, contender, is_tested)| (name, (contender, is_tested)));
    print_table(&columns, losses, |(contender, is_tested), loss, dir| {
        let up = || up(contender, &program, dir);
        let times_ms = match is_tested {
            true => after_tests(&up()?, loss, runs),
            false => (0..runs)
                .map(|_| up()?.failover_ms(loss.0, loss.1))
                .collect(),
        };
        times_ms.map(summary)
    })
}

/// Two failovers fence each node once, as `systole fence test` would.
fn after_tests(cluster: &Cluster, loss: (&str, &str), runs: u32) -> Result<Vec<u64>, String> {
    let failover_ms = |(command, event)| {
        let took_ms = cluster.failover_ms(command, event)?;
        cluster.recover().map(|()| took_ms)
    };
    for _ in 0..2 {
        failover_ms(("silence", "silence"))?;
    }
    (0..runs).map(|_| failover_ms(loss)).collect()
}

fn up(contender: Contender, program: &Path, dir: &Path) -> Result<Cluster, String> {
    let mut items = configuration(None);
    if matches!(contender, Contender::Pacemaker(_)) {
        items.extend(HEAD_START.map(|(section, xml)| Item {
            section,
            id: String::new(),
            xml: xml.to_owned(),
        }));
    }
    let setup = Setup {
        nodes: &NODES[..2],
        ..Setup::USUAL
    };
    Cluster::up_with(contender, program, dir, setup, &items)
}
