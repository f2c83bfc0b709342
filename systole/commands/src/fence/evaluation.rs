//! Evaluates the answers that all nodes got from all fence devices: which nodes can be fenced, from where, and what is wrong.

use cib::{Element, fencing::Kind};
use diagnosis::status::{Problem, fence_faults, is_cut, problem, proves_too_little, watchdogs};
use proto::fencing::{Lookout, Way};
use protocol::view::NodeView;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use stonithd_core::{Device, Grade, HostCheck, Registry};

/// Where errors of a device are explained.
const MEANING: &str = "what it means: docs/fencing-failures.md, \"Error messages\"; to check again there: stonith_admin --query";

/// The result of the check.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    /// Every node can be fenced, and there are no problems.
    pub(super) ok: bool,
    pub(super) targets: Vec<Target>,
    pub(super) problems: Vec<Problem>,
    /// Not wrong now, but worth knowing before it matters.
    pub(super) notes: Vec<Problem>,
    /// The nodes that checked their devices.
    pub(super) from: Vec<String>,
    /// What each configured device does to a node.
    pub(super) kinds: BTreeMap<String, &'static str>,
    /// Who decides that each configured device has done its work.
    pub(super) modes: BTreeMap<String, &'static str>,
    /// The nodes whose devices were not checked, because no other node is up.
    pub(super) unchecked: Vec<String>,
}

/// A node that may have to be fenced.
#[derive(Debug, Serialize)]
pub(super) struct Target {
    pub(super) node: String,
    /// One of its levels can fence it and prove that, so its resources can start elsewhere.
    pub(super) can_be_fenced: bool,
    /// Without any device, a majority can wait for its watchdog.
    pub(super) has_watchdog: bool,
    pub(super) levels: Vec<Level>,
}

/// A fencing level: devices that are needed together.
#[derive(Debug, Serialize)]
pub(super) struct Level {
    pub(super) level: u32,
    /// Each device works from at least one node and proves enough.
    pub(super) works: bool,
    /// The answers by device and by the node that asked.
    pub(super) devices: BTreeMap<String, BTreeMap<String, Answer>>,
}

/// The answer of a device to one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Answer {
    /// `on`, `off`, `mute`, `absent`, `failed`, `unused`, `wrong`.
    pub(super) answer: String,
    /// Why it would not work.
    pub(super) reason: String,
    /// What its success proves: `verified-off`, or less.
    pub(super) proves: String,
    pub(super) took_ms: u64,
}

impl Answer {
    /// Whether it would switch off the right machine.
    pub(super) fn obeys(&self) -> bool {
        matches!(self.answer.as_str(), "on" | "off" | "mute")
    }

    /// Whether its success allows the node's resources to start elsewhere.
    pub(super) fn works(&self) -> bool {
        let grade = Grade::from_name(&self.proves);
        self.obeys() && grade.is_some_and(Grade::frees_resources)
    }

    /// The text in a cell of the table.
    pub(super) fn cell(&self) -> String {
        match self.answer.as_str() {
            "mute" if self.proves == "asked" => "only asks".to_owned(),
            "mute" => "accepts".to_owned(),
            "absent" => "not there".to_owned(),
            "unused" => "-".to_owned(),
            "failed" => "FAILED".to_owned(),
            "wrong" => "WRONG".to_owned(),
            other => other.to_owned(),
        }
    }
}

/// Evaluates the answers. `live`: the cluster as the node sees it that asked the others.
pub(super) fn evaluate(
    looks: &[Lookout],
    live: &NodeView,
    cib: &Element,
    targets: &[String],
) -> Report {
    let devices = &Registry::read(cib).0.devices;
    // A witness never fences, and has no passwords.
    let is_witness = |node: &str| live.members.iter().any(|m| m.witness && *m.node == *node);
    let looks = looks.iter().filter(|look| !is_witness(&look.node));
    let looks = &looks.cloned().collect::<Vec<_>>();
    let seen = Seen {
        looks,
        live,
        devices,
    };
    let found: Vec<Target> = targets.iter().map(|node| seen.target(node)).collect();
    let unsafe_ones = found.iter().filter(|target| !target.can_be_fenced);
    let (unchecked, unsafe_ones): (Vec<&Target>, Vec<&Target>) =
        unsafe_ones.partition(|target| seen.has_nobody_to_check(&target.node));
    let unchecked: Vec<String> = unchecked.iter().map(|t| t.node.clone()).collect();
    let (obeyed, others): (Vec<&Target>, Vec<&Target>) = unsafe_ones
        .into_iter()
        .partition(|target| target.is_ended(Grade::Acknowledged) && seen.acts_on(target));
    let mut problems: Vec<Problem> = others
        .into_iter()
        .map(|target| target.problem(seen.acts_on(target), devices))
        .collect();
    if !obeyed.is_empty() {
        let names: Vec<&str> = obeyed.iter().map(|target| target.node.as_str()).collect();
        let mut weak = proves_too_little(&names);
        let levels = obeyed.iter().flat_map(|target| &target.levels);
        let ids: BTreeSet<&String> = levels.flat_map(|level| level.devices.keys()).collect();
        let used = ids.into_iter().filter_map(|id| devices.get(id));
        weak.what += &fence_faults::weaknesses(used);
        problems.push(weak);
    }
    problems.extend(seen.complaints(&found));
    problems.extend(seen.silent());
    let mut notes: Vec<Problem> = found.iter().filter_map(|t| seen.lonely(t)).collect();
    notes.extend(absences(&found));
    notes.extend(unchecked.iter().map(|node| {
        problem(
            format!("The fence devices of {node} were not checked: no other node is up that would use them."),
            "run this again when another node is back",
        )
    }));
    Report {
        ok: problems.is_empty(),
        targets: found,
        problems,
        notes,
        from: seen.from().map(str::to_owned).collect(),
        kinds: devices
            .values()
            .map(|d| (d.id.clone(), d.effect().word()))
            .collect(),
        modes: devices
            .values()
            .map(|d| (d.id.clone(), d.mode().word()))
            .collect(),
        unchecked,
    }
}

/// The note on devices that do not have a guest which another one has.
fn absences(targets: &[Target]) -> Option<Problem> {
    let levels = targets.iter().flat_map(|target| &target.levels);
    let devices = levels.flat_map(|level| &level.devices);
    let lacking = devices.filter(|(_, answers)| answers.values().any(|a| a.answer == "absent"));
    let lacking: BTreeSet<String> = lacking.map(|(id, _)| id.clone()).collect();
    (!lacking.is_empty()).then(|| {
        problem(
            format!(
                "The nodes marked \"not there\" do not run on {}. If a stopped copy of such a guest is defined there, fencing may hit \
                 the copy and report success.",
                listed(&lacking)
            ),
            "define each guest only on the hypervisor that runs it, and do not set missing_as_off together with a host list",
        )
    })
}

/// By device, reason and whether the device controls the wrong machine: the nodes that checked it, and its targets.
type Complaints = BTreeMap<(String, String, bool), [BTreeSet<String>; 2]>;

/// Stands for the name of a target on its device, such as the address of its BMC, while reasons are compared.
const PORT: &str = "\0";

struct Seen<'a> {
    looks: &'a [Lookout],
    live: &'a NodeView,
    devices: &'a BTreeMap<String, Device>,
}

impl Seen<'_> {
    /// The nodes that checked their devices.
    fn from(&self) -> impl Iterator<Item = &str> {
        let looked = self.looks.iter().filter(|look| look.problem.is_empty());
        looked.map(|look| look.node.as_str())
    }

    fn kind_of(&self, device: &str) -> Kind {
        self.devices.get(device).map_or(Kind::Power, Device::effect)
    }

    /// Whether any device of a node does something to it.
    fn acts_on(&self, target: &Target) -> bool {
        let mut devices = target.levels.iter().flat_map(|level| level.devices.keys());
        devices.any(|id| !matches!(self.kind_of(id), Kind::Evidence | Kind::Heuristic))
    }

    /// Whether a device is configured for a node, but no other node is up to ask it. A node does not check its own devices.
    fn has_nobody_to_check(&self, node: &str) -> bool {
        let mut others = self
            .live
            .members
            .iter()
            .filter(|m| !m.witness && !m.is_remote() && *m.node != *node);
        let mut devices = self.devices.values();
        self.from().all(|from| from == node)
            && others.clone().next().is_some()
            && !others.any(|m| m.is_here())
            && devices
                .any(|d| d.host_check != HostCheck::StaticList || d.static_targets.contains(node))
    }

    fn is_here(&self, node: &str) -> bool {
        let mut members = self.live.members.iter();
        members.any(|m| &*m.node == node && m.is_here())
    }

    fn target(&self, node: &str) -> Target {
        let mut levels: BTreeMap<u32, BTreeMap<String, BTreeMap<String, Answer>>> = BTreeMap::new();
        for look in self.looks {
            for way in look.ways.iter().filter(|way| way.target == node) {
                let device = levels.entry(way.level).or_default();
                let device = device.entry(way.device.clone()).or_default();
                device.insert(look.node.clone(), self.answer(way));
            }
        }
        let works = |answers: &BTreeMap<String, Answer>| answers.values().any(Answer::works);
        let levels = levels.into_iter().map(|(level, devices)| Level {
            level,
            works: devices.values().all(works),
            devices,
        });
        let mut levels: Vec<Level> = levels.collect();
        let can_be_fenced = levels.iter().any(|level| level.works);
        if can_be_fenced {
            // If a device's configuration names no nodes, its own answer tells for which ones it is.
            let is_meant = |level: &Level| level.works || self.is_known(node, level);
            levels.retain(is_meant);
        }
        let has_watchdog = watchdogs::relied_on(self.live).iter().any(|n| n == node);
        Target {
            node: node.to_owned(),
            can_be_fenced: can_be_fenced || has_watchdog,
            has_watchdog,
            levels,
        }
    }

    fn is_known(&self, node: &str, level: &Level) -> bool {
        let mut ways = self.looks.iter().flat_map(|look| &look.ways);
        ways.any(|w| {
            w.target == node && w.level == level.level && (w.is_for_it || w.answer == "unused")
        })
    }

    /// The answer of a device, or why it cannot be true.
    fn answer(&self, way: &Way) -> Answer {
        let wrong = self.wrong(way);
        Answer {
            answer: match wrong {
                Some(_) => "wrong".to_owned(),
                None => way.answer.clone(),
            },
            reason: wrong.unwrap_or_else(|| way.reason.clone()),
            proves: way.proves.clone(),
            took_ms: way.took_ms,
        }
    }

    /// Why a device that answers would switch off the wrong machine, or none.
    fn wrong(&self, way: &Way) -> Option<String> {
        let target = &way.target;
        if !matches!(way.answer.as_str(), "on" | "off" | "mute") {
            return None;
        }
        if self.live.barred_devices(target).any(|d| d == way.device) {
            return Some(format!(
                "it is not used, because its success would not prove that {target} is down"
            ));
        }
        if let Some(other) = self.owner(way) {
            return Some(format!("it would switch off {other} instead of {target}"));
        }
        let same = |w: &&Way| {
            w.target != *target
                && (&w.device, w.outlet) == (&way.device, way.outlet)
                && matches!(w.answer.as_str(), "on" | "off" | "mute")
        };
        // The answers that other nodes got count, too.
        let mut ways = self.looks.iter().flat_map(|look| &look.ways);
        if let Some(other) = ways.find(same) {
            let mut names = [target.as_str(), other.target.as_str()];
            names.sort_unstable();
            return Some(format!(
                "it uses one outlet for both {}",
                names.join(" and ")
            ));
        }
        (way.answer == "off" && self.is_here(target)).then(|| {
            format!("it reports {target} as off, but {target} is online: a fencing has left it off, or it controls another machine or none")
        })
    }

    /// The node that the device would switch off instead of its target, found by the machine ids in their firmware.
    fn owner(&self, way: &Way) -> Option<&str> {
        let meant = |look: &&Lookout| is_same_machine(&look.machine, &way.machine);
        let owners: Vec<&str> = self
            .looks
            .iter()
            .filter(meant)
            .map(|look| look.node.as_str())
            .collect();
        match owners.as_slice() {
            [one] if *one != way.target => Some(*one),
            // Machines that share one id cannot be told apart by it.
            _ => None,
        }
    }

    /// The problems of configured devices. Nodes and targets with the same problem are listed together.
    fn complaints(&self, targets: &[Target]) -> Vec<Problem> {
        let mut said = Complaints::new();
        let mut works: BTreeSet<(&str, &str)> = BTreeSet::new();
        for target in targets {
            let devices = target.levels.iter().flat_map(|level| &level.devices);
            for (device, answers) in devices {
                for (from, answer) in answers {
                    if answer.obeys() {
                        works.insert((device, &target.node));
                    } else if answer.answer == "wrong"
                        && self.kind_of(device) == Kind::Message
                        && self.live.barred_devices(&target.node).any(|d| d == device)
                    {
                        // The daemon's own concern says what is missing.
                    } else if matches!(answer.answer.as_str(), "failed" | "wrong") {
                        let is_wrong = answer.answer == "wrong";
                        let complaint =
                            said.entry((device.clone(), answer.reason.clone(), is_wrong));
                        let [froms, nodes] = complaint.or_default();
                        froms.insert(from.clone());
                        nodes.insert(target.node.clone());
                    }
                }
            }
        }
        let all = self.across_ports(said).into_iter().map(
            |((device, reason, is_wrong), [from, nodes])| {
                let elsewhere = nodes
                    .iter()
                    .all(|n| works.contains(&(device.as_str(), n.as_str())));
                let what = format!(
                    "{device} cannot fence {}, checked from {}: {reason}.",
                    listed(&nodes),
                    listed(&from)
                );
                problem(what, advice(&device, is_wrong, elsewhere, &listed(&from)))
            },
        );
        all.collect()
    }

    /// Joins the complaints whose reasons differ only in the name of their target on the device.
    fn across_ports(&self, said: Complaints) -> Complaints {
        let port = |device: &str, node: &str| self.devices.get(device)?.ports.get(node).cloned();
        let mut joined = Complaints::new();
        for ((device, mut reason, is_wrong), [from, nodes]) in said {
            let only = nodes.first().filter(|_| nodes.len() == 1);
            if let Some(port) = only.and_then(|node| port(&device, node)) {
                reason = without_port(&reason, &port);
            }
            let [all_from, all_nodes] = joined.entry((device, reason, is_wrong)).or_default();
            all_from.extend(from);
            all_nodes.extend(nodes);
        }
        let named = joined
            .into_iter()
            .map(|((device, reason, is_wrong), [from, nodes])| {
                let ports = Vec::from_iter(nodes.iter().filter_map(|node| port(&device, node)));
                let reason = reason.replace(PORT, &ports.join(", "));
                ((device, reason, is_wrong), [from, nodes])
            });
        named.collect()
    }

    /// Nodes that are online but did not check their devices.
    fn silent(&self) -> impl Iterator<Item = Problem> {
        let silent = self
            .looks
            .iter()
            .filter(|look| !look.problem.is_empty() && self.is_here(&look.node));
        silent.map(|look| self.unasked(look))
    }

    fn unasked(&self, look: &Lookout) -> Problem {
        let (here, there) = (&self.live.node, &look.node);
        if is_cut(self.live, here, there) {
            return problem(
                format!(
                    "{there} could not be asked to check its fence devices: the network between {here} and {there} is broken."
                ),
                "repair it; meanwhile, run this on a node that reaches all others",
            );
        }
        problem(
            format!("{there} did not check its fence devices: {}.", look.problem),
            format!(
                "check that no firewall blocks TCP port 5561 of {there}, and the log of stonithd there; to restart it, on that \
                 node: systole cluster restart"
            ),
        )
    }

    /// The note on a node that only one other node can fence, though more are online.
    fn lonely(&self, target: &Target) -> Option<Problem> {
        let others = self.from().filter(|from| *from != target.node).count();
        let mut from: BTreeSet<&str> = BTreeSet::new();
        for level in target.levels.iter().filter(|level| level.works) {
            for answers in level.devices.values() {
                let working = answers.iter().filter(|(_, answer)| answer.works());
                from.extend(working.map(|(node, _)| node.as_str()));
            }
        }
        let [only] = from.iter().collect::<Vec<_>>()[..] else {
            return None;
        };
        (others > 1).then(|| {
            problem(
                format!(
                    "Only {only} can fence {}: if both are lost together, their resources wait until they have rebooted or \
                     you confirm that they are off.",
                    target.node
                ),
                "let more nodes reach its fence device, or add a second device",
            )
        })
    }
}

impl Target {
    /// Whether a device can fence it with exactly this proof.
    fn is_ended(&self, grade: Grade) -> bool {
        let answers = self.levels.iter().flat_map(|level| level.devices.values());
        let mut answers = answers.flat_map(BTreeMap::values);
        answers.any(|answer| answer.obeys() && answer.proves == grade.name())
    }

    /// Why its resources could not start elsewhere.
    fn problem(&self, has_acting_device: bool, devices: &BTreeMap<String, Device>) -> Problem {
        let node = &self.node;
        let waits =
            "if it is lost, its resources wait until it has rebooted or you confirm that it is off";
        match self.levels.as_slice() {
            [] => problem(
                format!(
                    "No fence device covers {node}: {waits}.{}",
                    fence_faults::omissions(devices.values(), node)
                ),
                format!("add {node} to the pcmk_host_list or pcmk_host_map of a device"),
            ),
            _ if !has_acting_device => problem(
                format!(
                    "The fence devices of {node} only look for a crash or check a condition, and cannot stop it: {waits}."
                ),
                "add a device that switches its power: docs/fencing.md",
            ),
            _ if self.is_ended(Grade::Asked) => problem(
                format!("{node} can only be asked to shut down, which proves nothing: {waits}."),
                "add a device that switches its power: docs/fencing.md",
            ),
            _ => problem(
                format!("NOTHING can fence {node}: {waits}."),
                "fix one of its devices, or end its pause: systole fence status",
            ),
        }
    }
}

/// What to do about a device that controls the wrong machine (`is_wrong`) or fails. `elsewhere`: it works from other nodes.
fn advice(device: &str, is_wrong: bool, elsewhere: bool, from: &str) -> String {
    match (is_wrong, elsewhere) {
        (true, _) => format!(
            "compare its pcmk_host_map, or its address, with the machines: crm_resource --resource {device} --query-xml; \
             to switch on a port that a fencing has left off: stonith_admin --unfence NODE"
        ),
        (false, true) => format!(
            "it works from other nodes: check the network and the installed programs of {from} ({MEANING} {device})"
        ),
        (false, false) => format!("{MEANING} {device}"),
    }
}

/// Puts [`PORT`] wherever a port is a word of a reason.
fn without_port(reason: &str, port: &str) -> String {
    let words = reason.split(' ').map(|word| match word.strip_prefix(port) {
        Some(rest @ ("" | ":" | "," | ";")) => format!("{PORT}{rest}"),
        _ => word.to_owned(),
    });
    Vec::from_iter(words).join(" ")
}

fn listed(names: &BTreeSet<String>) -> String {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    names.join(", ")
}

/// Whether two ids from firmware belong to the same machine. Such an id may be written from either end, with each of its first
/// three groups reversed or not (SMBIOS 7.2.1; IPMI 2.0, 20.8).
fn is_same_machine(one: &str, other: &str) -> bool {
    let (Some(one), Some(other)) = (bytes(one), bytes(other)) else {
        return false;
    };
    let backwards = |mut id: [u8; 16]| {
        id.reverse();
        id
    };
    let turned = |[a, b, c, d, e, f, g, h, rest @ ..]: [u8; 16]| {
        let mut id = [0; 16];
        let all = [d, c, b, a, f, e, h, g].into_iter().chain(rest);
        id.iter_mut().zip(all).for_each(|(to, from)| *to = from);
        id
    };
    [
        one,
        turned(one),
        backwards(one),
        turned(backwards(one)),
        backwards(turned(one)),
    ]
    .contains(&other)
}

/// Parses the sixteen bytes of an id. Returns `None` if it identifies no machine.
fn bytes(text: &str) -> Option<[u8; 16]> {
    let digits: String = text.chars().filter(char::is_ascii_hexdigit).collect();
    let number = u128::from_str_radix(&digits, 16).ok()?;
    let names_somebody = digits.len() == 32 && ![0, u128::MAX].contains(&number);
    names_somebody.then(|| number.to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use protocol::view::{Concern, MemberView};

    fn way(target: &str, answer: &str) -> Way {
        Way {
            target: target.to_owned(),
            level: 1,
            device: "bmc".to_owned(),
            answer: answer.to_owned(),
            outlet: target.bytes().map(u64::from).sum(),
            proves: "verified-off".to_owned(),
            is_for_it: true,
            ..Way::default()
        }
    }

    fn look(node: &str, ways: Vec<Way>) -> Lookout {
        Lookout {
            node: node.to_owned(),
            ways,
            ..Lookout::default()
        }
    }

    /// The report on three online nodes.
    fn report_text(looks: &[Lookout]) -> String {
        report_with(looks, Vec::new())
    }

    fn report_with(looks: &[Lookout], concerns: Vec<Concern>) -> String {
        let names = ["alpha", "beta", "gamma"];
        let here = |node: &str| MemberView {
            node: node.into(),
            state: "online".to_owned(),
            ..MemberView::default()
        };
        let live = NodeView {
            node: "beta".into(),
            members: names.map(here).into(),
            concerns,
            ..NodeView::default()
        };
        let report = evaluate(
            looks,
            &live,
            &Element::new("cib"),
            &names.map(str::to_owned),
        );
        let fenced = report.targets.iter().filter(|t| t.can_be_fenced);
        let fenced: Vec<&str> = fenced.map(|t| t.node.as_str()).collect();
        let said = report.problems.iter().chain(&report.notes);
        let said: Vec<String> = said.map(|p| p.what.clone()).collect();
        format!("{}; {}\n{}", report.ok, fenced.join(" "), said.join("\n"))
    }

    fn well() -> [Lookout; 3] {
        [
            look("alpha", vec![way("beta", "on"), way("gamma", "on")]),
            look("beta", vec![way("alpha", "on"), way("gamma", "on")]),
            look("gamma", vec![way("alpha", "on"), way("beta", "on")]),
        ]
    }

    #[test]
    fn a_device_that_was_caught_does_not_pass_although_it_says_on() {
        let caught = Concern {
            node: "gamma".into(),
            barred_device: Some("bmc".to_owned()),
            ..Concern::default()
        };
        let text = report_with(&well(), vec![caught]);
        assert!(text.starts_with("false; alpha beta\n"), "{text}");
        assert!(
            text.contains("would not prove that gamma is down"),
            "{text}"
        );
    }

    #[test]
    fn a_device_that_hits_another_machine_does_not_pass() {
        assert_eq!(report_text(&well()), "true; alpha beta gamma\n");

        let mut looks = well();
        for look in &mut looks {
            let beta = look.ways.iter_mut().find(|w| w.target == "beta");
            beta.into_iter().for_each(|w| w.answer = "off".to_owned());
        }
        expect![[r#"
            false; alpha gamma
            NOTHING can fence beta: if it is lost, its resources wait until it has rebooted or you confirm that it is off.
            bmc cannot fence beta, checked from alpha, gamma: it reports beta as off, but beta is online: a fencing has left it off, or it controls another machine or none."#]].assert_eq(&report_text(&looks));

        // The addresses of two BMCs are swapped. Each writes the id of its machine in its own way.
        let mut looks = well();
        let numbers = [
            ("alpha", "4c4c4544-0050-3510-8052-b4c04f4e3132"),
            ("beta", "4c4c4544-0051-3510-8052-b4c04f4e3132"),
        ];
        for look in &mut looks {
            for (node, number) in numbers {
                if look.node == node {
                    look.machine = number.to_owned();
                }
                let other = look
                    .ways
                    .iter_mut()
                    .filter(|w| w.target != node && numbers.iter().any(|(n, _)| w.target == *n));
                let number = number.replace("4c4c4544-0051-3510", "44454c4c-5100-1035");
                other.for_each(|w| w.machine.clone_from(&number));
            }
        }
        let said = report_text(&looks);
        assert!(said.starts_with("false; gamma\n"), "{said}");
        assert!(
            said.contains("it would switch off beta instead of alpha"),
            "{said}"
        );
    }

    #[test]
    fn a_broken_way_is_named_with_both_ends() {
        let mut looks = well();
        looks[2].ways[1].answer = "failed".to_owned();
        looks[2].ways[1].reason = "the BMC at 192.0.2.12 does not answer".to_owned();
        looks[0].ways.clear();
        looks[0].problem = "no answer within 20 s".to_owned();
        expect![[r#"
            false; alpha gamma
            NOTHING can fence beta: if it is lost, its resources wait until it has rebooted or you confirm that it is off.
            bmc cannot fence beta, checked from gamma: the BMC at 192.0.2.12 does not answer.
            alpha did not check its fence devices: no answer within 20 s."#]]
        .assert_eq(&report_text(&looks));
    }

    #[test]
    fn an_error_that_every_bmc_gives_is_shown_once() {
        let cib = r#"<cib><configuration><resources><primitive id="bmc" class="stonith" type="ipmi"><instance_attributes id="p">
            <nvpair id="map" name="pcmk_host_map" value="alpha:192.0.2.1;beta:192.0.2.2;gamma:192.0.2.3"/>
            </instance_attributes></primitive></resources></configuration></cib>"#;
        let mut looks = well();
        for way in looks.iter_mut().flat_map(|look| &mut look.ways) {
            way.answer = "failed".to_owned();
            way.reason = match way.target.as_str() {
                "alpha" => "the BMC at 192.0.2.1 rejects user 'admin'",
                "beta" => "the BMC at 192.0.2.2 rejects user 'admin'",
                _ => "the BMC at 192.0.2.3 does not answer",
            }
            .to_owned();
        }
        let (cib, live) = (Element::parse(cib).unwrap(), NodeView::default());
        let targets = ["alpha", "beta", "gamma"].map(str::to_owned);
        let problems = evaluate(&looks, &live, &cib, &targets).problems.into_iter();
        let said = problems.map(|p| p.what).filter(|w| w.starts_with("bmc"));
        expect![[r#"
            bmc cannot fence alpha, beta, checked from alpha, beta, gamma: the BMC at 192.0.2.1, 192.0.2.2 rejects user 'admin'.
            bmc cannot fence gamma, checked from alpha, beta: the BMC at 192.0.2.3 does not answer."#]]
        .assert_eq(&Vec::from_iter(said).join("\n"));
    }

    /// stonithd runs there, so its restart would mend nothing.
    #[test]
    fn a_broken_network_is_not_blamed_on_the_daemon() {
        let mut looks = well();
        looks[0].problem = "no answer".to_owned();
        let here = |node: &str, unheard: &str| MemberView {
            node: node.into(),
            state: "online".to_owned(),
            unheard: vec![unheard.to_owned()],
            ..MemberView::default()
        };
        let mut live = NodeView {
            node: "beta".into(),
            members: vec![here("alpha", "gamma"), here("beta", "")],
            ..NodeView::default()
        };
        let mut first_problem = |unheard: &str| {
            live.members[0].unheard = vec![unheard.to_owned()];
            let report = evaluate(&looks, &live, &Element::new("cib"), &["gamma".to_owned()]);
            report.problems[0].what.clone()
        };
        assert!(first_problem("gamma").contains("did not check"));
        assert!(first_problem("beta").contains("is broken"));
    }

    /// `systole status` reports the same about the same devices.
    #[test]
    fn what_proves_too_little_is_no_fencing() {
        let mut looks = well();
        for way in looks.iter_mut().flat_map(|look| &mut look.ways) {
            let grade = match way.target.as_str() {
                "alpha" => Grade::AcknowledgedTrusted,
                "beta" => Grade::Asked,
                _ => Grade::Acknowledged,
            };
            way.answer = "mute".to_owned();
            way.proves = grade.name().to_owned();
        }
        expect![[r#"
            false; alpha
            beta can only be asked to shut down, which proves nothing: if it is lost, its resources wait until it has rebooted or you confirm that it is off.
            If gamma is lost, its resources wait until it has rebooted or you confirm that it is off: its fence device accepts commands but cannot prove that they worked."#]].assert_eq(&report_text(&looks));
    }
}
