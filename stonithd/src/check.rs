//! Checks whether the fence devices could fence a node, without switching anything. Each device is asked whether it lets us
//! switch, whether the target has power, and which machine that is.

use crate::{driver, machine::Plugin};
use cib::fencing::{Kind, Mode};
use futures::{StreamExt, future::join_all, stream};
use proto::fencing::{CheckRequest, Way as Looked};
use std::{collections::BTreeMap, path::Path, time::Duration};
use stonithd_core::{CallResult, DeviceChecks, Fencer, FencingPath, Power};
use tokio::time::Instant;

/// UUID that the firmware gives this machine (`dmidecode -s system-uuid`).
const FIRMWARE: &str = "/sys/class/dmi/id/product_uuid";
/// File in which simulated machines provide their id instead.
const SUPPLIED: &str = "supplied-machine-id";

/// Time for a node's answer to arrive, on top of the time for its devices.
const MARGIN: Duration = Duration::from_secs(2);
/// Calls per device and target: its own test, the power status, the machine id.
const CALLS: u32 = 3;

/// What is to be checked from this node.
#[derive(Debug)]
pub(crate) struct Ways {
    paths: Vec<FencingPath>,
    /// The types of the devices that a machine may move between, by id.
    hypervisors: BTreeMap<String, String>,
}

impl Ways {
    pub(crate) fn of(fencer: &Fencer, targets: &[String], timeout_ms: u64) -> Self {
        let paths = targets.iter();
        let paths = paths.flat_map(|target| fencer.fencing_paths(target, timeout_ms));
        let devices = fencer.devices();
        let devices = devices.filter(|d| d.mode() == Mode::Delegated && d.effect() == Kind::Power);
        Self {
            paths: paths.collect(),
            hypervisors: devices.map(|d| (d.id.clone(), d.kind.clone())).collect(),
        }
    }
}

/// Returns the id that the firmware gives this machine; empty if there is none.
pub(crate) fn machine(run_dir: &Path) -> String {
    let supplied = std::fs::read_to_string(run_dir.join(SUPPLIED));
    let uuid = supplied.or_else(|_| std::fs::read_to_string(FIRMWARE));
    uuid.map(|id| id.trim().to_lowercase()).unwrap_or_default()
}

/// Returns the time-out for a node that asks for the lists of targets, and then checks one target after the other.
pub(crate) fn limit(request: &CheckRequest) -> Duration {
    let targets = u32::try_from(request.targets.len()).unwrap_or(u32::MAX);
    Duration::from_millis(request.timeout_ms).saturating_mul(CALLS * targets + 1) + MARGIN
}

/// Asks all devices in parallel, each about no more targets at a time than its limit allows.
pub(crate) async fn look(plugin: &dyn Plugin, own: &str, ways: Ways) -> Vec<Looked> {
    let mut devices: BTreeMap<String, Vec<FencingPath>> = BTreeMap::new();
    // A node does not fence itself.
    for way in ways.paths.into_iter().filter(|way| way.target != own) {
        devices.entry(way.device.clone()).or_default().push(way);
    }
    let asked = devices.into_values().map(|ways| {
        let checks = ways.iter().filter_map(|way| way.checks.as_ref().ok());
        let limit = checks.filter_map(|q| q.limit).min();
        let limit = limit.unwrap_or(ways.len()).max(1);
        let looks = stream::iter(ways).map(|way| one(plugin, way));
        looks.buffered(limit).collect::<Vec<_>>()
    });
    let all: Vec<(Looked, bool)> = join_all(asked).await.into_iter().flatten().collect();
    let kind = |way: &Looked| ways.hypervisors.get(&way.device);
    let is_elsewhere = |way: &Looked| {
        let mut others = all.iter().map(|(other, _)| other);
        others.any(|other| {
            (&other.target, &*other.answer) == (&way.target, "on")
                && other.level != way.level
                && kind(way).is_some_and(|own| kind(other) == Some(own))
        })
    };
    let answer = |(way, works): &(Looked, bool)| match &*way.answer {
        // For a guest that they do not have, some agents say "off" and others fail.
        "off" | "failed" if *works && is_elsewhere(way) => Looked {
            answer: "absent".to_owned(),
            proves: String::new(),
            ..way.clone()
        },
        _ => way.clone(),
    };
    all.iter().map(answer).collect()
}

/// Also returns whether the device has passed its own test.
async fn one(plugin: &dyn Plugin, way: FencingPath) -> (Looked, bool) {
    let begun = Instant::now();
    let looked = Looked {
        target: way.target,
        level: way.level,
        device: way.device,
        ..Looked::default()
    };
    let checks = match way.checks {
        Ok(checks) => checks,
        Err(reason) => {
            let answer = "unused".to_owned();
            return (
                Looked {
                    answer,
                    reason,
                    ..looked
                },
                false,
            );
        }
    };
    // An account that may read the status may still not be allowed to switch, so the device's own test comes first.
    let tested = driver::monitor(plugin, &checks.monitor, 1).await;
    let works = tested.is_ok();
    let status = match tested {
        Ok(()) => status(plugin, &checks).await,
        Err(reason) => Err(reason),
    };
    let (answer, reason) = match status {
        Ok(answer) => (answer, String::new()),
        Err(reason) => ("failed", reason),
    };
    let machine = match answer {
        "failed" => None,
        _ => plugin.machine(&checks.status).await,
    };
    let looked = Looked {
        answer: answer.to_owned(),
        reason,
        outlet: checks.outlet,
        proves: match answer {
            "on" | "off" => checks.proves.name().to_owned(),
            "mute" => checks.unverified.name().to_owned(),
            _ => String::new(),
        },
        is_for_it: checks.is_for_it,
        took_ms: begun.elapsed().as_millis().try_into().unwrap_or(u64::MAX),
        machine: machine.unwrap_or_default().to_lowercase(),
        ..looked
    };
    (looked, works)
}

async fn status(plugin: &dyn Plugin, checks: &DeviceChecks) -> Result<&'static str, String> {
    match plugin.call(&checks.status).await {
        CallResult::Status(Power::On) => Ok("on"),
        CallResult::Status(Power::Off) => Ok("off"),
        CallResult::Failed(reason) => Err(reason),
        CallResult::Done | CallResult::Targets(_) | CallResult::Unsupported => Ok("mute"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::BoxFuture;
    use std::sync::Mutex;
    use stonithd_core::{Call, Input, Now, Settings, Verb};

    /// Lets every user look but only some switch; reports "on" for every node.
    #[derive(Debug, Default)]
    struct Switch(Mutex<Vec<Verb>>);

    impl Plugin for Switch {
        fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
            self.0.lock().unwrap().push(call.verb);
            let lets_in = call.parameters.get("user").is_none_or(|u| u != "guest");
            Box::pin(async move {
                match call.verb {
                    Verb::Monitor if lets_in => CallResult::Done,
                    Verb::Monitor => CallResult::Failed("a guest may not switch".to_owned()),
                    Verb::Status if call.kind == "fence_mute" => CallResult::Unsupported,
                    Verb::Status => CallResult::Status(Power::On),
                    _ => panic!("{call:?} touches the power"),
                }
            })
        }
    }

    fn device(id: &str, kind: &str, user: &str) -> String {
        format!(
            r#"<primitive id="{id}" class="stonith" type="{kind}"><instance_attributes id="{id}-p">
            <nvpair id="{id}-l" name="pcmk_host_list" value="n1 n2"/><nvpair id="{id}-u" name="user" value="{user}"/>
            </instance_attributes></primitive>"#
        )
    }

    #[tokio::test]
    async fn looking_is_not_switching_and_the_own_node_is_left_out() {
        let devices = [
            ("a", "fence_x", "admin"),
            ("b", "fence_x", "guest"),
            ("c", "fence_mute", ""),
        ];
        let devices: String = devices
            .iter()
            .map(|(id, kind, user)| device(id, kind, user))
            .collect();
        let text = format!(
            r#"<cib><configuration><resources>{devices}</resources><fencing-topology>
            <fencing-level id="l1" target="n2" index="2" devices="a,gone"/><fencing-level id="l2" target="n2" index="5" devices="b"/>
            </fencing-topology></configuration></cib>"#
        );
        let cib = cib::Element::parse(&text).unwrap();
        let mut fencer = Fencer::new("n1", Settings::default());
        fencer.handle(Now::default(), Input::Configuration(cib));
        let switch = Switch::default();
        let mut lines = Vec::new();
        for target in ["n1", "n2", "n3"] {
            let looked = look(
                &switch,
                "n1",
                Ways::of(&fencer, &[target.to_owned()], 1_000),
            )
            .await;
            lines.extend(
                looked
                    .iter()
                    .map(|w| format!("{} {} {} {}", w.target, w.level, w.device, w.answer)),
            );
        }
        assert_eq!(lines, ["n2 1 a on", "n2 2 b failed", "n2 1 gone unused"]);
        let looked = look(&switch, "n9", Ways::of(&fencer, &["n1".to_owned()], 1_000)).await;
        let mute = looked.iter().find(|w| w.device == "c").unwrap();
        assert_eq!((&*mute.answer, &*mute.proves), ("mute", "verified-off"));
        assert!(looked.iter().all(|w| w.is_for_it));
        assert_eq!(switch.0.lock().unwrap().len(), 8);
    }
}
