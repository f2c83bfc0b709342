//! Measures a cluster whose resources run on remote nodes: forming, a failover, and memory.

use super::{
    Figures, rest,
    size::{self, LIMIT, now_ms},
};
use crate::{
    cluster::Cluster,
    error::{LabError, said},
};
use clap::Args;
use std::{collections::BTreeSet, fmt::Write as _};

#[derive(Args)]
pub(super) struct Options {
    /// Number of resources on each remote node. Each may also run on the next one, and is looked for nowhere else.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    each: u32,
}

pub(super) fn measure(cluster: &Cluster<'_>, options: &Options) -> Result<Figures, LabError> {
    let lab = cluster.lab;
    let remotes: Vec<String> = lab.spec().remotes().cloned().collect();
    let [first, _, ..] = &*remotes else {
        return said("this needs two remote nodes or more: add --remotes");
    };
    let mut figures = Figures::default();
    cluster.settle()?;
    let earlier = lab.events()?.len();

    let (ids, sections) = configuration(&remotes, options.each);
    println!("  {} resources are starting", ids.len());
    let began = now_ms();
    cluster
        .coordinator()?
        .modify("configuration", &sections, LIMIT)?;
    figures.set(
        "starting_ms",
        size::wait_all(cluster, "started", &ids, began)?.last_ms,
    );

    let mib = |nodes: &[String]| {
        let daemons = rest::processes(lab.layout(), nodes).into_values();
        daemons.map(|daemon| daemon.pss_kib).sum::<u64>() as f64 / 1024.0 / nodes.len() as f64
    };
    figures.set("remote_mib", mib(&remotes));
    figures.set("member_mib", mib(&lab.spec().nodes));
    size::fail_over(cluster, first, &mut figures)?;
    cluster.settle()?;

    let began = now_ms();
    figures.set("forming_ms", size::form(cluster)?);
    figures.set(
        "forming_and_starting_ms",
        size::wait_all(cluster, "started", &ids, began)?.last_ms,
    );

    let doubles = lab.audit()?.doubles;
    figures.expect(doubles.is_empty(), || format!("active twice: {doubles:?}"));
    let events = lab.events()?.into_iter().skip(earlier);
    let fenced = events
        .filter(|e| e.event == "fence-request" && e.detail != "by operator" && e.node != *first);
    let fenced: BTreeSet<String> = fenced.map(|e| e.node).collect();
    figures.expect(fenced.is_empty(), || {
        format!("fenced without a fault: {fenced:?}")
    });
    Ok(figures)
}

/// Returns the ids of the resources, and a `<configuration>` with them.
fn configuration(remotes: &[String], each: u32) -> (Vec<String>, String) {
    let (mut ids, mut resources, mut constraints) = (Vec::new(), String::new(), String::new());
    for (home, spare) in remotes.iter().zip(remotes.iter().cycle().skip(1)) {
        for id in (0..each).map(|n| format!("bench-{home}-{n}")) {
            // Writing to a string never fails.
            let _ = write!(
                resources,
                r#"<primitive id="{id}" class="ocf" provider="systole" type="Audited"><operations><op id="{id}-monitor" name="monitor" interval="60s" timeout="60s"/></operations></primitive>"#
            );
            for (node, score) in [(home, 200), (spare, 100)] {
                let _ = write!(
                    constraints,
                    r#"<rsc_location id="{id}-on-{node}" rsc="{id}" node="{node}" score="{score}" resource-discovery="exclusive"/>"#
                );
            }
            ids.push(id);
        }
    }
    (
        ids,
        format!(
            "<configuration><resources>{resources}</resources><constraints>{constraints}</constraints></configuration>"
        ),
    )
}
