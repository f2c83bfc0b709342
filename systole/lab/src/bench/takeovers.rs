//! Crashes half of the nodes while clients write at all of them, again and again. After each takeover, every acknowledged change
//! must be in the survivors' configuration.

use super::{Figures, option};
use crate::{
    cluster::Cluster,
    drill::at_once,
    error::{LabError, said},
    wait::wait_for,
};
use clap::Args;
use rand::{RngExt, seq::SliceRandom};
use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::{self, sleep},
    time::{Duration, Instant},
};

#[derive(Args)]
pub(super) struct Options {
    /// Number of takeovers.
    #[arg(long, default_value_t = 100)]
    runs: u32,
    /// Changes per second, of all clients together.
    #[arg(long, default_value_t = 100)]
    rate: u32,
}

const WRITERS: u32 = 8;
const SET: &str = "bench-takeovers";
const LIMIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);

/// What the clients of one run share.
#[derive(Default)]
struct Writes {
    last: AtomicU64,
    stop: AtomicBool,
    acknowledged: Mutex<Vec<u64>>,
}

pub(super) fn measure(cluster: &Cluster<'_>, options: &Options) -> Result<Figures, LabError> {
    let spec = cluster.lab.spec();
    if !spec.nodes.len().is_multiple_of(2) || spec.witness {
        return said("this needs two halves: use --nodes 2, 4 or 6");
    }
    cluster.let_last_man_stand()?;
    let mut figures = Figures::default();
    let (mut acknowledged, mut whole, mut writing) = (0, 0, Duration::ZERO);
    for run in 1..=options.runs {
        cluster.wait_voters()?;
        cluster.settle()?;
        cluster.wait_listened()?;
        let began = Instant::now();
        let (half, written) = take_over(cluster, options.rate)?;
        writing += began.elapsed();
        let cib = cluster.coordinator()?.cib(LIMIT)?;
        let is_lost = |number: &&u64| cib.find_id(&format!("{SET}-{number}")).is_none();
        let lost: Vec<&u64> = written.iter().filter(is_lost).collect();
        println!(
            "  takeover {run}: without {}: {} of {} changes lost",
            half.join(" and "),
            lost.len(),
            written.len()
        );
        figures.expect(lost.is_empty(), || {
            format!("takeover {run} lost the changes {lost:?}")
        });
        acknowledged += written.len();
        whole += u32::from(lost.is_empty());
        for node in &half {
            cluster.lab.keep_off(node, false)?;
            cluster.lab.on(node)?;
        }
        cluster.wait_members()?;
        super::remove(cluster, SET)?;
    }
    figures.set("takeovers_without_a_loss", whole.into());
    figures.set("acknowledged", acknowledged as f64);
    figures.set(
        "acknowledged_per_s",
        acknowledged as f64 / writing.as_secs_f64(),
    );
    let doubles = cluster.lab.audit()?.doubles;
    figures.expect(doubles.is_empty(), || format!("active twice: {doubles:?}"));
    Ok(figures)
}

/// Returns the half that has crashed and stays off, and the changes that were acknowledged.
fn take_over(cluster: &Cluster<'_>, rate: u32) -> Result<(Vec<String>, Vec<u64>), LabError> {
    let nodes = &cluster.lab.spec().nodes;
    let mut half = nodes.clone();
    half.shuffle(&mut rand::rng());
    half.truncate(nodes.len() / 2);
    half.iter()
        .try_for_each(|node| cluster.lab.keep_off(node, true))?;
    let (writes, every) = (
        Writes::default(),
        Duration::from_secs(1) * WRITERS / rate.max(1),
    );
    thread::scope(|scope| {
        for node in nodes.iter().cycle().take(WRITERS as usize) {
            scope.spawn(|| write(cluster, node, every, &writes));
            sleep(every / WRITERS);
        }
        sleep(Duration::from_millis(rand::rng().random_range(700..1_300)));
        let taken = at_once(&half, |node| cluster.lab.kill(node)).and_then(|()| {
            wait_for("the takeover", LIMIT, POLL, || {
                let view = cluster.view()?;
                let is_gone = view
                    .members
                    .iter()
                    .all(|m| m.votes != half.iter().any(|n| **n == *m.node));
                Ok((view.quorate && is_gone).then_some(()))
            })
        });
        writes.stop.store(true, Ordering::Relaxed);
        taken
    })?;
    let acknowledged = writes.acknowledged.into_inner();
    Ok((half, acknowledged.unwrap_or_else(PoisonError::into_inner)))
}

fn write(
    cluster: &Cluster<'_>,
    node: &str,
    every: Duration,
    writes: &Writes,
) -> Result<(), LabError> {
    let (client, mut next) = (cluster.client(node)?, Instant::now());
    while !writes.stop.load(Ordering::Relaxed) {
        let number = writes.last.fetch_add(1, Ordering::Relaxed);
        // After an error it is unknown whether the change took effect.
        if client
            .modify("crm_config", &option(SET, number, "1"), LIMIT)
            .is_ok()
        {
            writes
                .acknowledged
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(number);
        }
        next += every;
        sleep(next.saturating_duration_since(Instant::now()));
    }
    Ok(())
}
