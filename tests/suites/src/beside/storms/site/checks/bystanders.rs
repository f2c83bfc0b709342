//! No service is down, or is restarted, for a fault that concerns only another.
//!
//! A disturbance concerns a service if it aims at that service, or at a machine with a part of it. It then excuses the service until
//! the cluster is free to act, and for the time of a recovery. So a service also fails here if its recovery waits for another's.

use crate::beside::storms::{
    cluster::time_of_day,
    measure::Change,
    plan::Node,
    site::{
        record::{Disturbance, Record, Served, Target},
        service::Service,
    },
};
use std::ops::Range;

/// A client that is not answered for this long sees an outage.
const OUTAGE_MS: u64 = 4_000;
/// The time in which a failure is noticed, and a service is restarted or promoted.
const RECOVERY_MS: u64 = 25_000;
/// How much longer that may take after two disturbances: the `failure-timeout` of a service.
const RETRY_MS: u64 = 30_000;
/// How long after its end a fault may still cost a machine its power: its detection, the delay of a pair, and the device.
const AFTERMATH_MS: u64 = 60_000;
/// The time in which a machine that has booted joins, and its copies catch up.
const JOIN_MS: u64 = 20_000;
const NEVER_MS: u64 = u64::MAX / 2;

/// How a disturbance has gone on.
struct Course {
    began_ms: u64,
    /// From here on the cluster was free to act, as after a fencing.
    freed_ms: u64,
    /// From here on nothing was missing any more.
    over_ms: u64,
    concerns_service: bool,
    /// Without enough voters there is no quorum, and without a member in service no remote node is connected.
    hits_a_voter: bool,
    /// Whether the service has no fencing and no guest to wait for, however long the disturbance lasts.
    is_brief: bool,
}

/// A time in which a service may be down, and for how long at a stretch.
struct Excuse {
    during_ms: Range<u64>,
    longest_ms: u64,
}

pub(super) fn needless_outages(record: &Record) -> Vec<String> {
    let of_service = |served: &Served| {
        let (service, excuses) = (served.service, excuses(record, served.service));
        let is_excused = |since_ms: u64, at_ms: u64| {
            excuses.iter().any(
                |Excuse {
                     during_ms,
                     longest_ms,
                 }| {
                    during_ms.contains(&at_ms)
                        && at_ms - since_ms.max(during_ms.start) <= *longest_ms
                },
            )
        };
        let outage = served.gaps_ms().find_map(|gap| {
            let mut moments_ms = (gap.start + OUTAGE_MS..gap.end).step_by(500);
            let at = time_of_day(moments_ms.find(|at_ms| !is_excused(gap.start, *at_ms))?);
            let (from, until) = (time_of_day(gap.start), time_of_day(gap.end));
            Some(format!("{service} is down from {from} to {until}, and at {at} nothing that concerns it explains that"))
        });
        let restart = record.looks.windows(2).find_map(|pair| {
            let gone = pair[0]
                .serving(service)
                .find(|it| !pair[1].instances.contains(it))?;
            let at_ms = pair[1].at_ms;
            (served.wanted_ms.contains(&at_ms) && !is_excused(at_ms, at_ms)).then(|| {
                let (resource, node, at) = (&gone.resource, gone.node, time_of_day(at_ms));
                format!("{resource} ends on {node} at {at}, although nothing concerns {service}")
            })
        });
        outage.or(restart)
    };
    record.served.iter().filter_map(of_service).collect()
}

fn excuses(record: &Record, service: Service) -> Vec<Excuse> {
    let courses = record
        .disturbances
        .iter()
        .map(|it| Course::of(it, record, service));
    let courses = Vec::from_iter(courses.filter(|it| it.concerns_service || it.hits_a_voter));
    let recovery_ms = RECOVERY_MS + service.slowness_ms;
    // Once the site has settled, nothing earlier excuses anything.
    let limited = |cause_ms: u64, end_ms: u64| {
        let settled_ms = record.settled_ms.iter().find(|at_ms| **at_ms > cause_ms);
        end_ms.min(*settled_ms.unwrap_or(&NEVER_MS))
    };
    let own = courses.iter().filter(|it| it.concerns_service);
    let mut all = Vec::from_iter(own.map(|it| Excuse {
        during_ms: it.began_ms..limited(it.began_ms, it.freed_ms + recovery_ms),
        longest_ms: if it.is_brief { recovery_ms } else { NEVER_MS },
    }));
    // Two at once may leave no quorum or no fit node, until both are over.
    for (at, one) in courses.iter().enumerate() {
        for other in &courses[..at] {
            let both_ms = one.began_ms.max(other.began_ms);
            if both_ms < one.over_ms.min(other.over_ms) + recovery_ms {
                let end_ms = one.over_ms.max(other.over_ms) + recovery_ms + RETRY_MS;
                all.push(Excuse {
                    during_ms: both_ms..limited(one.began_ms.min(other.began_ms), end_ms),
                    longest_ms: NEVER_MS,
                });
            }
        }
    }
    all
}

impl Course {
    fn of(disturbance: &Disturbance, record: &Record, service: Service) -> Self {
        let Disturbance { target, during_ms } = disturbance;
        let (machines, may_go_down) = match target {
            Target::Service(_) => (&[][..], false),
            Target::Standby(node) => (std::slice::from_ref(node), false),
            Target::Reboot(node) => (std::slice::from_ref(node), true),
            Target::Machines(nodes) => (&nodes[..], true),
        };
        let absences = machines
            .iter()
            .filter(|_| may_go_down)
            .filter_map(|node| absence(record, node, disturbance));
        let (freed_ms, over_ms) = absences.max().unwrap_or((during_ms.end, during_ms.end));
        let since = record
            .looks
            .partition_point(|it| it.at_ms < during_ms.start)
            .saturating_sub(2);
        let looks = || {
            record.looks[since..]
                .iter()
                .take_while(|it| it.at_ms <= freed_ms)
        };
        Self {
            began_ms: during_ms.start,
            freed_ms,
            over_ms: over_ms.max(during_ms.end),
            concerns_service: *target == Target::Service(service)
                || looks().any(|look| machines.iter().any(|node| look.depends_on(service, node))),
            is_brief: match target {
                Target::Service(_) => true,
                Target::Machines(_) => false,
                Target::Standby(node) | Target::Reboot(node) => {
                    !looks().any(|look| look.is_in_guest_of(service, node))
                }
            },
            hits_a_voter: machines.iter().any(|node| record.voters.contains(node)),
        }
    }
}

/// If a machine has gone down for a disturbance, returns when the cluster knew that, and when the machine was back.
fn absence(record: &Record, node: Node, disturbance: &Disturbance) -> Option<(u64, u64)> {
    let first = |from_ms: u64, is_it: fn(Change) -> bool| {
        let mut events = record
            .events
            .iter()
            .filter(|it| it.node == node && it.at_ms >= from_ms);
        events.find(|it| is_it(it.change)).map(|it| it.at_ms)
    };
    let down_ms = first(disturbance.during_ms.start, |it| {
        matches!(it, Change::Crashed | Change::Off { .. })
    })?;
    let booted_ms = first(down_ms, |it| it == Change::Booted).unwrap_or(NEVER_MS);
    let fenced_ms = first(down_ms, |it| it == Change::Off { by_cluster: true });
    match disturbance.target {
        Target::Reboot(_) => Some((down_ms, booted_ms + JOIN_MS)),
        _ if down_ms > disturbance.during_ms.end + AFTERMATH_MS => None,
        _ => Some((
            fenced_ms.unwrap_or(NEVER_MS).min(booted_ms),
            booted_ms + JOIN_MS,
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::beside::storms::{
        measure::Event,
        site::{
            record::examples::{look, served},
            service::{SLOW, WEB},
        },
    };

    /// The web server runs in a guest on alpha. The targets are hit at 10 s, and their machines are fenced at 30 s and back at 100 s.
    fn record(targets: &[Target], down_s: Range<u64>) -> Record {
        let life = |node| {
            [
                (30_000, Change::Off { by_cluster: true }),
                (100_000, Change::Booted),
            ]
            .map(|(at_ms, change)| Event {
                at_ms,
                node,
                change,
            })
        };
        Record {
            voters: vec!["alpha", "beta", "gamma"],
            events: ["alpha", "beta", "gamma"].map(life).concat(),
            looks: vec![look(0, &[("vm", "alpha", 1), ("web-server", "guest2", 7)])],
            served: vec![served(WEB, down_s)],
            disturbances: targets
                .iter()
                .map(|it| Disturbance {
                    target: it.clone(),
                    during_ms: 10_000..12_000,
                })
                .collect(),
            ..Record::default()
        }
    }

    fn fails(targets: &[Target], down_s: Range<u64>) -> bool {
        !needless_outages(&record(targets, down_s)).is_empty()
    }

    #[test]
    fn only_its_own_faults_and_the_loss_of_the_quorum_excuse_a_service() {
        let [alpha, beta, gamma] = ["alpha", "beta", "gamma"].map(|it| Target::Machines(vec![it]));
        assert!(fails(&[Target::Service(SLOW)], 11..20));
        assert!(fails(std::slice::from_ref(&beta), 11..20));
        assert!(!fails(&[Target::Service(WEB)], 11..20));
        assert!(!fails(&[alpha], 11..40));
        assert!(!fails(&[beta, gamma], 11..120));
    }

    #[test]
    fn a_recovery_must_not_wait_for_another_service() {
        assert!(fails(
            &[Target::Machines(vec!["alpha"]), Target::Service(SLOW)],
            11..70
        ));
    }

    #[test]
    fn a_command_that_takes_long_excuses_no_long_outage() {
        let fails = |down_s| {
            let mut record = record(&[Target::Service(WEB)], down_s);
            record.disturbances[0].during_ms.end = 70_000;
            !needless_outages(&record).is_empty()
        };
        assert!(fails(15..60));
        assert!(!fails(50..60));
    }

    #[test]
    fn nothing_is_excused_once_the_site_has_settled() {
        let mut record = record(&[Target::Service(WEB)], 20..30);
        assert!(needless_outages(&record).is_empty());
        record.settled_ms.push(18_000);
        assert!(!needless_outages(&record).is_empty());
    }

    #[test]
    fn a_moved_service_may_return_to_its_guest_but_not_wait_for_it() {
        let fails = |meanwhile: &[(&str, Node, u32)]| {
            let mut record = record(&[], 91..100);
            record.looks = vec![look(50, meanwhile)];
            let boot = Event {
                at_ms: 90_000,
                node: "guest2",
                change: Change::Booted,
            };
            record.note_return(WEB, 10_000, &[boot]);
            !needless_outages(&record).is_empty()
        };
        assert!(!fails(&[("web-server", "beta", 8)]));
        assert!(fails(&[]));
    }

    #[test]
    fn a_restart_counts_even_if_the_client_hardly_notices() {
        let mut record = record(&[Target::Service(SLOW)], 0..0);
        record.looks.push(look(11, &[("web-server", "guest2", 8)]));
        assert!(needless_outages(&record)[0].starts_with("web-server ends on guest2"));
    }
}
