//! Compares what happened in a drill with what was predicted. It touches nothing.

use super::{
    plan::{Act, Plan},
    probe::Measured,
};
use dashboard::model::span;
use diagnosis::drill::{
    Forecast,
    rules::{Breaches, Observed},
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// What happened.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    pub(super) cluster: Observed,
    /// The longest outage of each resource that had one. `None`: there is no flight recorder to tell.
    pub(super) downtime_ms: Option<BTreeMap<String, i64>>,
    /// For each resource that was slow to stop, by resource name: a phrase for the report, such as "its stop on alpha took 5 s".
    pub(super) slow_stops: BTreeMap<String, String>,
    pub(super) probes: Vec<Measured>,
    /// The probes that got no answer in the placement `during`, and `after`, each with its error.
    pub(super) silent_during: Vec<(String, String)>,
    pub(super) silent_after: Vec<(String, String)>,
    /// What went wrong with the drill as a whole.
    pub(super) troubles: Vec<String>,
    /// The resources were steered back to where they had last worked.
    pub(super) brought_back: bool,
    /// What is wrong at the end, and was not before the drill.
    pub(super) still_wrong: Vec<String>,
}

/// The verdict on one thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Check {
    /// `resource`, `probe`, `address` or `cluster`.
    pub(super) kind: &'static str,
    pub(super) name: String,
    /// What happened to it.
    pub(super) summary: String,
    /// The expectations that it did not meet.
    pub(super) broken: Vec<String>,
}

/// Judges every configured resource, every probe, and the cluster.
pub(super) fn judge(
    plan: &Plan,
    forecast: &Forecast,
    seen: &Seen,
    max_ms: Option<u64>,
) -> Vec<Check> {
    let names = forecast.before.0.keys();
    let mut observed = seen.cluster.clone();
    let places = [&seen.cluster.during, &seen.cluster.after];
    let moved = names.clone().filter(|name| {
        places
            .iter()
            .any(|then| then.get(name) != forecast.before.get(name))
    });
    let down = seen.downtime_ms.iter().flat_map(BTreeMap::keys);
    observed.disturbed.extend(moved.chain(down).cloned());
    let breaches = observed.breaches(forecast);
    let resources = names.map(|name| resource(name, plan, forecast, seen, &breaches, max_ms));
    let probes = seen
        .probes
        .iter()
        .map(|measured| probe(measured, seen, max_ms));
    resources
        .chain(probes)
        .chain([cluster(forecast, seen, &breaches)])
        .collect()
}

/// The resources that another node took over.
pub(super) fn taken_over(forecast: &Forecast, seen: &Seen) -> Vec<String> {
    let all = forecast.before.0.iter();
    let moved = all.filter(|(name, place)| place.is_taken_over(&seen.cluster.during.get(name)));
    moved.map(|(name, _)| name.clone()).collect()
}

/// The resources whose earlier proofs no longer count. A probe belongs to no resource, so its failure counts against all that the
/// fault has concerned, as does a failure that names no resource.
pub(super) fn doubted(forecast: &Forecast, checks: &[Check]) -> Vec<String> {
    let failed = |kind: &'static str| {
        checks
            .iter()
            .filter(move |c| c.kind == kind && !c.broken.is_empty())
    };
    let mut names: BTreeSet<&String> = failed("resource").map(|check| &check.name).collect();
    if failed("probe").count() > 0 || names.is_empty() && failed("cluster").count() > 0 {
        names.extend(&forecast.touched);
    }
    names.into_iter().cloned().collect()
}

fn resource(
    name: &str,
    plan: &Plan,
    forecast: &Forecast,
    seen: &Seen,
    breaches: &Breaches<'_>,
    max_ms: Option<u64>,
) -> Check {
    let (before, predicted) = (forecast.before.get(name), forecast.during.get(name));
    let (during, after) = (seen.cluster.during.get(name), seen.cluster.after.get(name));
    let down_ms = seen
        .downtime_ms
        .as_ref()
        .and_then(|all| all.get(name).copied());
    let failures = seen
        .cluster
        .failures
        .iter()
        .filter(|(failed, _)| failed == name);
    let mut broken: Vec<String> = failures.map(|(_, what)| what.clone()).collect();
    if let Some(lack) = breaches.lost_during.get(name) {
        broken.push(format!("it {lack} while the fault lasts"));
    } else if matches!(plan.act, Act::Ban(_)) && predicted != before && during == before {
        broken.push("it did not move".to_owned());
    } else if plan.act.victim().is_some()
        && before.is_taken_over(&predicted)
        && !before.is_taken_over(&during)
    {
        broken.push("no other node took it over".to_owned());
    }
    if let Some(lack) = breaches.lost_after.get(name) {
        broken.push(format!("it {lack} now"));
    }
    if breaches.disturbed.contains(&name) {
        broken.push("it was disturbed, which was not predicted".to_owned());
    }
    broken.extend(too_long(down_ms, max_ms));
    let mut places = vec![before.to_string(), during.to_string(), after.to_string()];
    places.dedup();
    let mut summary = places.join(" -> ");
    if let Some(ms) = down_ms {
        summary += &format!("; down for up to {}", span(ms));
    }
    if let Some(took) = seen.slow_stops.get(name) {
        summary += &format!("; {took}");
    }
    if during != predicted {
        summary += &format!("; predicted: {predicted}");
    }
    Check {
        kind: "resource",
        name: name.to_owned(),
        summary,
        broken,
    }
}

fn probe(measured: &Measured, seen: &Seen, max_ms: Option<u64>) -> Check {
    let times = [
        (&seen.silent_during, "while the fault lasted"),
        (&seen.silent_after, "at the end"),
    ];
    let silences = times.into_iter().filter_map(|(silent, when)| {
        let (_, why) = silent.iter().find(|(probe, _)| *probe == measured.probe)?;
        Some(format!("it did not work {when}: {why}"))
    });
    let longest_ms = measured.outages_ms.iter().copied().max();
    let outages: Vec<String> = measured.outages_ms.iter().map(|ms| span(*ms)).collect();
    Check {
        kind: "probe",
        name: measured.probe.clone(),
        summary: match outages.is_empty() {
            true => "clients did not wait".to_owned(),
            false => format!("clients waited {}", outages.join(", then ")),
        },
        broken: silences.chain(too_long(longest_ms, max_ms)).collect(),
    }
}

pub(super) fn too_long(down_ms: Option<i64>, max_ms: Option<u64>) -> Option<String> {
    let max_ms = i64::try_from(max_ms?).ok()?;
    let down_ms = down_ms.filter(|ms| *ms > max_ms)?;
    Some(format!(
        "it was down for {}, and {} is allowed",
        span(down_ms),
        span(max_ms)
    ))
}

fn cluster(forecast: &Forecast, seen: &Seen, breaches: &Breaches<'_>) -> Check {
    let strangers = breaches.fenced.iter();
    let strangers = strangers.map(|node| format!("{node} went down, which was not predicted"));
    let spared = breaches.spared.iter();
    let spared = spared.map(|node| format!("{node} was not fenced"));
    let others = seen
        .cluster
        .failures
        .iter()
        .filter(|(name, _)| !forecast.before.0.contains_key(name));
    let others = others.map(|(name, what)| format!("{name}: {what}"));
    let fenced: Vec<&str> = seen.cluster.fenced.iter().map(String::as_str).collect();
    let mut summary = match fenced.is_empty() {
        true => "no node was fenced".to_owned(),
        false => format!("fenced: {}", fenced.join(", ")),
    };
    if seen.downtime_ms.is_none() {
        summary += "; without the flight recorder, outages of resources are unknown";
    }
    let troubles = seen.troubles.iter().cloned();
    Check {
        kind: "cluster",
        name: "cluster".to_owned(),
        summary,
        broken: troubles
            .chain(strangers)
            .chain(spared)
            .chain(others)
            .chain(
                seen.still_wrong
                    .iter()
                    .map(|what| format!("STILL WRONG: {what}")),
            )
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use diagnosis::drill::{Place, Placement};

    /// `web` and `mail` on these nodes; "" is none.
    fn on(web: &str, mail: &str) -> Placement {
        let place = |node: &str| Place {
            nodes: node.split_terminator(' ').map(Into::into).collect(),
            ..Place::default()
        };
        Placement([("web".into(), place(web)), ("mail".into(), place(mail))].into())
    }

    /// What is broken in the fencing of beta, which runs `web`, after this change of a drill that went well.
    fn broken(change: impl FnOnce(&mut Forecast, &mut Seen)) -> Vec<String> {
        let plan = Plan {
            name: "fence",
            what: String::new(),
            act: Act::Fence("beta".into()),
        };
        let mut forecast = Forecast {
            before: on("beta", "alpha"),
            during: on("gamma", "alpha"),
            touched: ["web".into()].into(),
            fenced: ["beta".into()].into(),
            ..Forecast::default()
        };
        let mut seen = Seen {
            downtime_ms: Some([("web".into(), 900)].into()),
            ..Seen::default()
        };
        seen.cluster.during = on("gamma", "alpha");
        seen.cluster.after = on("gamma", "alpha");
        seen.cluster.fenced = ["beta".into()].into();
        change(&mut forecast, &mut seen);
        let checks = judge(&plan, &forecast, &seen, Some(2_000));
        let lines = checks
            .iter()
            .flat_map(|c| c.broken.iter().map(|b| format!("{}: {b}", c.name)));
        lines.collect()
    }

    #[test]
    fn a_failover_passes_also_to_another_node_than_predicted() {
        assert_eq!(broken(|_, _| {}), [""; 0]);
        assert_eq!(
            broken(|_, seen| seen.cluster.during = on("alpha", "alpha")),
            [""; 0]
        );
    }

    #[test]
    fn a_loss_fails_even_if_the_node_is_back_before_anybody_looks() {
        let lost = ["web: it runs nowhere while the fault lasts"];
        assert_eq!(
            broken(|_, seen| seen.cluster.during = on("", "alpha")),
            lost
        );
        assert_eq!(
            broken(|forecast, _| forecast.during = on("", "alpha")),
            lost
        );
        assert_eq!(
            broken(|_, seen| seen.cluster.after = on("", "alpha")),
            ["web: it runs nowhere now"]
        );
    }

    #[test]
    fn a_restart_on_the_fenced_node_is_no_failover() {
        assert_eq!(
            broken(|_, seen| seen.cluster.during = on("beta", "alpha")),
            ["web: no other node took it over"]
        );
    }

    #[test]
    fn what_was_not_predicted_fails() {
        assert_eq!(
            broken(|_, seen| seen.downtime_ms = Some([("mail".into(), 5)].into())),
            ["mail: it was disturbed, which was not predicted"]
        );
        assert_eq!(
            broken(|_, seen| seen.cluster.fenced = ["gamma".into()].into()),
            [
                "cluster: gamma went down, which was not predicted",
                "cluster: beta was not fenced"
            ]
        );
        assert_eq!(
            broken(|_, seen| seen.cluster.failures =
                [("web".into(), "its start failed".into())].into()),
            ["web: its start failed"]
        );
    }

    #[test]
    fn clients_must_get_an_answer_in_time() {
        let slow = |_: &mut Forecast, seen: &mut Seen| {
            seen.silent_during = vec![("site".into(), "refused".into())];
            seen.probes = vec![Measured {
                probe: "site".into(),
                attempts: 9,
                outages_ms: vec![100, 3_000],
            }];
        };
        let broken = broken(slow);
        assert_eq!(
            broken[0],
            "site: it did not work while the fault lasted: refused"
        );
        assert!(
            broken[1].starts_with("site: it was down for 3"),
            "{broken:?}"
        );
    }
}
