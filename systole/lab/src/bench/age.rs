//! Ages a cluster with changes, failures and deleted resources while one node is away, and measures what grows.

use super::{
    Figures, rest,
    size::{now_ms, time, wait_all},
    writes,
};
use crate::{
    cluster::Cluster,
    error::{LabError, said},
    statistics::median,
    wait::wait_for,
};
use clap::Args;
use protocol::request::Request;
use std::{fs, os::unix::fs::MetadataExt as _, path::Path, thread::sleep, time::Duration};

#[derive(Args)]
pub(super) struct Options {
    /// The number of changes after which the young cluster is measured.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..))]
    changes: u32,
    /// How many times that age it reaches before it is measured again.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(2..))]
    times: u32,
}

/// A figure may grow by this factor.
const GROWTH: f64 = 1.2;
/// The bound of the state directory in docs/reference/files.md.
const DISK_MIB: f64 = 128.0;
/// For this many changes, a resource is created and deleted, and another fails.
const CHANGES_EACH: u32 = 100;
const CONNECTIONS: u32 = 16;
/// How often each time is measured. The figure is the median.
const RUNS: usize = 7;
/// The pause between two failures.
const FAILING: Duration = Duration::from_millis(150);
/// Pause before a measurement, until everything has settled.
const CALM: Duration = Duration::from_secs(10);
const LIMIT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);

/// The resource that fails, and that fails over.
const VICTIM: &str = "bench-age";

/// A cluster that has lost its last node.
struct Ageing<'c> {
    cluster: &'c Cluster<'c>,
    /// It coordinates, and is never restarted.
    old: String,
    /// It runs the resource that fails, and crashes for the failovers.
    other: String,
    /// The number of resources that have been created.
    created: u32,
}

pub(super) fn measure(cluster: &Cluster<'_>, options: &Options) -> Result<Figures, LabError> {
    let mut ageing = Ageing::begin(cluster)?;
    let mut figures = Figures::default();
    println!("  6,000 changes of attributes, 300 resources that come and go, and 200 failures");
    ageing.unharmed(&mut figures, |it| {
        it.set_attributes(6_000)?;
        it.create_and_delete(300)?;
        it.fail(200)
    })?;
    let (mut looks, first_day_ms) = (Vec::new(), now_ms());
    for rounds in [1, options.times - 1] {
        println!("  {} more changes", rounds * options.changes);
        ageing.unharmed(&mut figures, |it| {
            (0..rounds).try_for_each(|_| it.round(options.changes))
        })?;
        looks.push(ageing.look(first_day_ms)?);
    }
    for ((name, young), (_, old)) in looks[0].iter().zip(&looks[1]) {
        figures.set(&format!("{name}_young"), *young);
        figures.set(&format!("{name}_old"), *old);
        let most = if *name == "disk_mib" {
            DISK_MIB
        } else {
            young * GROWTH
        };
        figures.expect(*old <= most, || {
            format!("{name} has grown from {young:.1} to {old:.1}")
        });
    }
    let doubles = cluster.lab.audit()?.doubles;
    figures.expect(doubles.is_empty(), || format!("active twice: {doubles:?}"));
    Ok(figures)
}

impl<'c> Ageing<'c> {
    fn begin(cluster: &'c Cluster<'c>) -> Result<Self, LabError> {
        cluster.settle()?;
        let old = cluster.view()?.node;
        let others = Vec::from_iter(cluster.lab.spec().members().filter(|node| **node != old));
        let [other, absent] = others[..] else {
            return said("this needs three nodes");
        };
        let victim = format!(
            r#"<configuration><resources><primitive id="{VICTIM}" class="ocf" provider="systole" type="Audited"><operations>
            <op id="{VICTIM}-monitor" name="monitor" interval="10s" timeout="60s"/></operations></primitive></resources>
            <constraints><rsc_location id="{VICTIM}-home" rsc="{VICTIM}" node="{other}" score="INFINITY"/></constraints></configuration>"#
        );
        cluster
            .coordinator()?
            .modify("configuration", &victim, LIMIT)?;
        cluster.settle()?;
        println!("  {absent} crashes, and stays off");
        cluster.lab.keep_off(absent, true)?;
        cluster.lab.kill(absent)?;
        wait_for("the fencing of the absent node", LIMIT, POLL, || {
            let view = cluster.view()?;
            let online = view.members.iter().filter(|m| m.state == "online").count();
            Ok((online == 2 && view.idle && !fencings(cluster)?.is_empty()).then_some(()))
        })?;
        Ok(Self {
            cluster,
            old,
            other: other.clone(),
            created: 0,
        })
    }

    /// Does something in which no node has a fault.
    fn unharmed(
        &mut self,
        figures: &mut Figures,
        work: impl FnOnce(&mut Self) -> Result<(), LabError>,
    ) -> Result<(), LabError> {
        let before = fencings(self.cluster)?.len();
        let done = work(self);
        let mut fenced = fencings(self.cluster)?.split_off(before);
        fenced.retain(|node| [&self.old, &self.other].contains(&node));
        figures.expect(fenced.is_empty(), || {
            format!("fenced without a fault: {fenced:?}")
        });
        done
    }

    fn round(&mut self, changes: u32) -> Result<(), LabError> {
        self.change(changes)?;
        self.set_attributes(changes / 10)?;
        self.create_and_delete(changes / CHANGES_EACH)?;
        self.fail(changes / CHANGES_EACH)
    }

    fn change(&self, changes: u32) -> Result<(), LabError> {
        let each = changes.div_ceil(CONNECTIONS) as usize;
        let nodes = [self.old.clone(), self.other.clone()];
        writes::write(self.cluster, &nodes, CONNECTIONS, move |done| done < each).map(drop)
    }

    fn set_attributes(&self, count: u32) -> Result<(), LabError> {
        let client = self.cluster.client(&self.other)?;
        (0..count).try_for_each(|number| {
            let request = Request::Attribute {
                node: self.other.as_str().into(),
                name: VICTIM.to_owned(),
                value: Some(number.to_string()),
            };
            client.call(&request, LIMIT).map(drop)
        })
    }

    /// Each resource has a name that no earlier one had.
    fn create_and_delete(&mut self, count: u32) -> Result<(), LabError> {
        const AT_ONCE: usize = 10;
        let numbers = self.created..self.created + count;
        self.created += count;
        let ids = Vec::from_iter(numbers.map(|number| format!("{VICTIM}-{number}")));
        let client = self.cluster.coordinator()?;
        for ids in ids.chunks(AT_ONCE) {
            let primitive = |id| {
                format!(r#"<primitive id="{id}" class="ocf" provider="systole" type="Audited"/>"#)
            };
            let (all, began) = (String::from_iter(ids.iter().map(primitive)), now_ms());
            client.modify("resources", &format!("<resources>{all}</resources>"), LIMIT)?;
            wait_all(self.cluster, "started", ids, began)?;
            for id in ids {
                client.change("delete", "resources", &primitive(id), LIMIT)?;
            }
            wait_all(self.cluster, "stopped", ids, began)?;
        }
        Ok(())
    }

    fn fail(&self, count: u32) -> Result<(), LabError> {
        let words = [
            "crm_resource",
            "--fail",
            "--resource",
            VICTIM,
            "--node",
            &self.other,
        ];
        for _ in 0..count {
            // It is refused while the resource is being recovered.
            self.cluster.lab.exec(&self.other, &words, LIMIT)?;
            sleep(FAILING);
        }
        self.rest()
    }

    /// Waits until the resource is at home, and nothing is left to do.
    fn rest(&self) -> Result<(), LabError> {
        wait_for("the return of the resource", LIMIT, POLL, || {
            let is_home = self.cluster.lab.audit()?.active.get(VICTIM) == Some(&self.other);
            Ok((is_home && self.cluster.view()?.idle).then_some(()))
        })
    }

    /// Measures the node that has never been restarted. The history is always that of the day that has ended at this time, because
    /// all the years pass within minutes.
    fn look(&self, first_day_ms: f64) -> Result<Vec<(&'static str, f64)>, LabError> {
        let (cluster, old) = (self.cluster, &self.old);
        sleep(CALM);
        let layout = cluster.lab.layout();
        let daemons = rest::processes(layout, std::slice::from_ref(old));
        let memory_kib: u64 = daemons.values().map(|daemon| daemon.pss_kib).sum();
        let descriptors = daemons
            .keys()
            .flat_map(|pid| host::proc::Entry::of(*pid).open_files());
        let descriptors = descriptors.count();
        let disk = bytes_on_disk(&layout.node(old).join("root/var/lib/systole"));
        let repeated = |measure: &dyn Fn() -> Result<f64, LabError>| {
            let all: Result<Vec<f64>, _> = (0..RUNS).map(|_| measure()).collect();
            all.map(|all| median(&all))
        };
        let history = || {
            let until = format!("{:.0} seconds ago", (now_ms() - first_day_ms) / 1_000.0);
            time(cluster, old, &["systole", "history", "--until", &until], 0)
        };
        Ok(vec![
            ("memory_mib", memory_kib as f64 / 1024.0),
            ("descriptors", descriptors as f64),
            ("disk_mib", disk as f64 / f64::from(1 << 20)),
            ("history_ms", repeated(&history)?),
            // It exits with 1, because a node is away.
            (
                "status_ms",
                repeated(&|| time(cluster, old, &["systole", "status"], 1))?,
            ),
            ("failover_ms", repeated(&|| self.fail_over())?),
        ])
    }

    /// Returns the time from a crash until the resource has started on the old node.
    fn fail_over(&self) -> Result<f64, LabError> {
        let (cluster, other) = (self.cluster, &self.other);
        wait_for("a vote for the node that crashes", LIMIT, POLL, || {
            let members = cluster.view()?.members;
            Ok(members
                .iter()
                .any(|m| *m.node == **other && m.votes)
                .then_some(()))
        })?;
        sleep(CALM);
        cluster.lab.keep_off(other, true)?;
        let began = now_ms();
        cluster.lab.kill(other)?;
        let started = wait_all(cluster, "started", &[VICTIM.to_owned()], began);
        cluster.lab.keep_off(other, false)?;
        cluster.lab.on(other)?;
        self.rest()?;
        Ok(started?.last_ms)
    }
}

/// Returns the target of every order to fence that the cluster has given.
fn fencings(cluster: &Cluster<'_>) -> Result<Vec<String>, LabError> {
    let events = cluster.lab.events()?.into_iter();
    let orders = events.filter(|e| e.event == "fence-request" && e.detail != "by operator");
    Ok(orders.map(|e| e.node).collect())
}

fn bytes_on_disk(path: &Path) -> u64 {
    let below = fs::read_dir(path).into_iter().flatten().flatten();
    let own = path
        .symlink_metadata()
        .map_or(0, |file| file.blocks() * 512);
    own + below.map(|entry| bytes_on_disk(&entry.path())).sum::<u64>()
}
