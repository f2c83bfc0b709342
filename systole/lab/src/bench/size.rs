//! Measures what takes longer in a larger cluster: forming, showing the status, a change, and a failover.

use super::{Figures, rest};
use crate::{
    clock::Moment,
    cluster::Cluster,
    drill::at_once,
    error::{LabError, said},
    statistics::median,
    wait::wait_for,
};
use clap::Args;
use std::{collections::BTreeSet, time::Duration};

#[derive(Args)]
pub(super) struct Options {
    /// Number of additional resources, each with one monitor.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    resources: u32,
    /// How often the status is shown and a change is made. The figures are medians.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Let the coordinator crash, instead of the busiest other node.
    #[arg(long)]
    lose_coordinator: bool,
}

/// Prefix of the ids of the resources that are created here.
const OWN: &str = "bench-size-";
/// Time limit for each step, such as the start of thousands of resources.
pub(super) const LIMIT: Duration = Duration::from_secs(600);
/// Times are taken from the events, so looking more often would only disturb the cluster.
const POLL: Duration = Duration::from_millis(250);

pub(super) fn measure(cluster: &Cluster<'_>, options: &Options) -> Result<Figures, LabError> {
    if cluster.lab.spec().nodes.len() < 3 {
        return said("this needs three nodes or more");
    }
    let mut figures = Figures::default();
    cluster.settle()?;
    let earlier = cluster.lab.events()?.len();
    figures.set("forming_ms", form(cluster)?);
    cluster.settle()?;

    println!("  {} resources are starting", options.resources);
    let before = cluster.coordinator()?.cib(LIMIT)?;
    let ids: Vec<String> = (0..options.resources)
        .map(|n| format!("{OWN}{n}"))
        .collect();
    figures.set("starting_ms", create(cluster, &ids)?);

    println!("  showing the status, and making changes");
    let node = &other_than_coordinator(cluster)?;
    let (mut status, mut crm_mon, mut change, mut effect) = (vec![], vec![], vec![], vec![]);
    for id in ids.iter().cycle().take(options.runs as usize) {
        // It exits with 1 if it finds a problem.
        status.push(time(cluster, node, &["systole", "status"], 1)?);
        crm_mon.push(time(cluster, node, &["crm_mon", "-1"], 0)?);
        for (role, event) in [("Stopped", "stopped"), ("Started", "started")] {
            let began = now_ms();
            let words = [
                "crm_resource",
                "-r",
                id,
                "-m",
                "-p",
                "target-role",
                "-v",
                role,
            ];
            change.push(time(cluster, node, &words, 0)?);
            effect.push(wait_all(cluster, event, std::slice::from_ref(id), began)?.last_ms);
        }
    }
    figures.set("status_ms", median(&status));
    figures.set("crm_mon_ms", median(&crm_mon));
    figures.set("change_ms", median(&change));
    figures.set("change_in_effect_ms", median(&effect));

    let node = &match options.lose_coordinator {
        true => cluster.view()?.node,
        false => node.clone(),
    };
    fail_over(cluster, node, &mut figures)?;

    println!("  the resources are stopping");
    if let Some(old) = before
        .child("configuration")
        .and_then(|c| c.child("resources"))
    {
        let began = now_ms();
        cluster
            .coordinator()?
            .change("replace", "resources", &old.to_xml(), LIMIT)?;
        wait_all(cluster, "stopped", &ids, began)?;
    }
    let doubles = cluster.lab.audit()?.doubles;
    figures.expect(doubles.is_empty(), || format!("active twice: {doubles:?}"));
    let events = cluster.lab.events()?.into_iter().skip(earlier);
    let fenced = events
        .filter(|e| e.event == "fence-request" && e.detail != "by operator" && e.node != *node);
    let fenced: BTreeSet<String> = fenced.map(|e| e.node).collect();
    figures.expect(fenced.is_empty(), || {
        format!("fenced without a fault: {fenced:?}")
    });
    Ok(figures)
}

/// Cuts the power of all members. Returns the time from switching them on until all are online, in milliseconds.
pub(super) fn form(cluster: &Cluster<'_>) -> Result<f64, LabError> {
    println!("  all nodes lose power and are switched on");
    let lab = cluster.lab;
    let members: Vec<String> = lab
        .spec()
        .members()
        .chain(lab.spec().remotes())
        .cloned()
        .collect();
    at_once(&members, |node| lab.silence(node))?;
    at_once(&members, |node| lab.off(node))?;
    let began = now_ms();
    at_once(&members, |node| lab.on(node))?;
    cluster.wait_members()?;
    Ok(now_ms() - began)
}

/// Creates the resources. Returns the time until the last has started, in milliseconds.
fn create(cluster: &Cluster<'_>, ids: &[String]) -> Result<f64, LabError> {
    let primitives = ids.iter().map(|id| {
        format!(
            r#"<primitive id="{id}" class="ocf" provider="systole" type="Audited"><operations><op id="{id}-monitor" name="monitor" interval="60s" timeout="60s"/></operations></primitive>"#
        )
    });
    let all = format!("<resources>{}</resources>", primitives.collect::<String>());
    let began = now_ms();
    cluster.coordinator()?.modify("resources", &all, LIMIT)?;
    Ok(wait_all(cluster, "started", ids, began)?.last_ms)
}

/// Returns the node that runs the most resources, apart from the coordinator.
fn other_than_coordinator(cluster: &Cluster<'_>) -> Result<String, LabError> {
    let (coordinator, active) = (cluster.view()?.node, cluster.lab.audit()?.active);
    let others = cluster
        .lab
        .spec()
        .nodes
        .iter()
        .filter(|n| **n != coordinator);
    let busiest = others.max_by_key(|node| active.values().filter(|on| on == node).count());
    Ok(busiest.cloned().unwrap_or(coordinator))
}

/// Kills all processes of a node, and lets it return when its resources run elsewhere.
pub(super) fn fail_over(
    cluster: &Cluster<'_>,
    node: &str,
    figures: &mut Figures,
) -> Result<(), LabError> {
    let lab = cluster.lab;
    let active = lab.audit()?.active.into_iter();
    let moving: Vec<String> = active
        .filter(|(_, on)| on == node)
        .map(|(id, _)| id)
        .collect();
    if moving.is_empty() {
        return said(format!("nothing runs on {node}: use more --resources"));
    }
    println!("  {node} crashes with {} resources", moving.len());
    lab.keep_off(node, true)?;
    let cpu_ms = || {
        let daemons = rest::processes(lab.layout(), &lab.spec().nodes).into_values();
        let of_others = daemons.filter(|p| p.node != node).map(|p| p.cpu_ns);
        of_others.sum::<u64>() as f64 / 1e6
    };
    let (cpu_before_ms, began) = (cpu_ms(), now_ms());
    let started = lab
        .kill(node)
        .and_then(|()| wait_all(cluster, "started", &moving, began));
    figures.set("failover_cpu_ms", cpu_ms() - cpu_before_ms);
    lab.keep_off(node, false)?;
    lab.on(node)?;
    let started = started?;
    figures.set("failover_resources", moving.len() as f64);
    figures.set("failover_first_ms", started.first_ms);
    figures.set("failover_ms", started.last_ms);
    cluster.wait_members()
}

/// How long after a moment the first and the last of some events happened.
pub(super) struct Delays {
    first_ms: f64,
    pub(super) last_ms: f64,
}

/// Waits until each resource has logged this event since `began_ms`, and then until the cluster is idle.
pub(super) fn wait_all(
    cluster: &Cluster<'_>,
    event: &str,
    ids: &[String],
    began_ms: f64,
) -> Result<Delays, LabError> {
    let what = format!("'{event}' for each of {} resources", ids.len());
    let delays = wait_for(&what, LIMIT, POLL, || {
        let mut missing: BTreeSet<&String> = ids.iter().collect();
        let events = cluster.lab.audit_events()?.into_iter();
        let events = events.filter(|e| {
            e.event == event && e.at.boottime_ms >= began_ms && missing.remove(&e.resource)
        });
        let delays_ms: Vec<f64> = events.map(|e| e.at.boottime_ms - began_ms).collect();
        Ok(missing.is_empty().then(|| Delays {
            first_ms: delays_ms.iter().copied().fold(f64::INFINITY, f64::min),
            last_ms: delays_ms.iter().copied().fold(0.0, f64::max),
        }))
    })?;
    wait_for("the end of all pending actions", LIMIT, POLL, || {
        Ok(cluster.view()?.idle.then_some(()))
    })?;
    Ok(delays)
}

/// Returns how long a command takes in a node, in milliseconds. Its exit code may be at most `worst_code`.
pub(super) fn time(
    cluster: &Cluster<'_>,
    node: &str,
    words: &[&str],
    worst_code: i32,
) -> Result<f64, LabError> {
    let began = now_ms();
    let ended = cluster.lab.exec(node, words, LIMIT)?;
    if !(0..=worst_code).contains(&ended.code) {
        return said(format!(
            "'{}' failed on {node}: {}",
            words.join(" "),
            ended.text.trim()
        ));
    }
    Ok(now_ms() - began)
}

pub(super) fn now_ms() -> f64 {
    Moment::now().boottime_ms
}
