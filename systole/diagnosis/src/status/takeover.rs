//! The forecast for a cluster without fencing: how soon another node serves if one is lost, and the command that changes that.

use super::problems::{Problem, problem};
use cib::{
    Element,
    options::cluster::{
        FENCING_ENABLED, LOST_VOTER_POLICY, NO_QUORUM_POLICY, TAKEOVER_WAIT_LIMIT,
        TAKEOVER_WITHOUT_FENCING,
    },
};
use protocol::{
    electorate::Rules,
    unfenced::{Choice, Stakes, Terms, Times},
    view::NodeView,
    what_if,
};
use scheduler::{
    NoQuorum, Options, base_name,
    view::{Kind, View},
};
use std::collections::BTreeSet;

/// About what an election, the probe of the lost host and the start of an address add to the wait.
const STEPS_MS: u64 = 1_000;
/// An advised limit leaves a node that is cut off this long for its stops.
const LEAST_FOR_STOPS_MS: u64 = 5_000;

/// What happens to the services of a node that loses its power.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forecast {
    /// The seconds until another node serves; `None`: none will.
    pub after_s: Option<u64>,
    /// That in words, with its risk.
    pub what: String,
    /// The command that changes it.
    pub next: String,
}

impl Forecast {
    /// Returns it as a note of the status.
    #[must_use]
    pub fn note(self) -> Problem {
        problem(self.what, self.next)
    }
}

/// All that a forecast depends on.
struct Scene<'a> {
    options: Options,
    stakes: Stakes,
    view: &'a View,
    choice: Choice,
    times: Times,
    /// Two nodes without a witness.
    is_pair: bool,
    /// `lost-voter-policy` is `continue`.
    continues: bool,
    /// The longest time that a node needs for its stops; `None`: one would leave something running.
    stops_ms: Option<u64>,
}

/// Returns the forecast for a running cluster whose members are all there, unless fencing is enabled.
#[must_use]
pub fn of_cluster(
    cib: &Element,
    view: &View,
    live: &NodeView,
    rules: Rules,
    now_s: i64,
) -> Option<Forecast> {
    let options = Some(Options::of(cib, now_s)).filter(|it| !it.fencing)?;
    let members = Vec::from_iter(live.members.iter().filter(|it| !it.is_remote()));
    let nodes = view.nodes.iter();
    if nodes.filter(|it| it.online && !it.standby).count() < 2 {
        return None;
    }
    // If the daemon has told nothing, the forecast assumes that the cluster waits.
    let told = rules.unfenced;
    let scene = Scene {
        stakes: Stakes::of(cib, &options, view),
        view,
        choice: told.map_or(Choice::Wait, |it| it.choice),
        times: told.map_or_else(|| Times::usual(&options), |it| it.times),
        is_pair: members.len() == 2,
        continues: live.continues_without_voters == Some(true),
        stops_ms: rules.stops_ms(),
        options,
    };
    Some(scene.forecast())
}

/// Returns the forecast for a new cluster with default settings, given the document in which its resources run.
#[must_use]
pub fn of_document(cib: &Element, has_witness: bool, now_s: i64) -> Option<Forecast> {
    let options = Some(Options::of(cib, now_s)).filter(|it| !it.fencing)?;
    let view = View::of_status(cib, now_s);
    let nodes = view.nodes.iter();
    let nodes = Vec::from_iter(nodes.filter(|it| it.kind == scheduler::view::NodeKind::Member));
    if nodes.len() < 2 {
        return None;
    }
    let mut stops_ms = nodes
        .iter()
        .map(|it| what_if::stops_ms(cib, &it.name, now_s));
    let scene = Scene {
        stakes: Stakes::of(cib, &options, &view),
        view: &view,
        choice: Choice::named(TAKEOVER_WITHOUT_FENCING.word(options.values())).unwrap_or_default(),
        times: Times::usual(&options),
        is_pair: nodes.len() == 2 && !has_witness,
        continues: LOST_VOTER_POLICY.word(options.values()) == "continue",
        stops_ms: stops_ms.try_fold(0, |most, ms| Some(ms?.max(most))),
        options,
    };
    Some(scene.forecast())
}

impl Scene<'_> {
    fn terms(&self) -> Terms<'_> {
        Terms::new(&self.options, self.choice, Some(&self.stakes))
    }

    fn forecast(&self) -> Forecast {
        let policy = NO_QUORUM_POLICY.name;
        let usual_policy = format!("crm_attribute -n {policy} -D");
        match self.options.no_quorum {
            NoQuorum::Freeze => never(
                &format!("with {policy}=freeze, it may keep them running"),
                format!("to have a node without a quorum stop them: {usual_policy}"),
            ),
            NoQuorum::Ignore if self.continues || !self.is_pair => after(
                self.times.loss_ms,
                &format!("{RUNS_TWICE} ({policy}=ignore).{}", self.harm()),
                format!("to wait for its stops, or for you: {usual_policy}"),
            ),
            _ if self.is_pair => self.of_pair(),
            _ => self
                .stops_ms
                .map_or_else(left_running, |ms| self.of_majority(ms)),
        }
    }

    fn of_pair(&self) -> Forecast {
        let choose = |choice: Choice| {
            let name = TAKEOVER_WITHOUT_FENCING.name;
            format!("crm_attribute -n {name} -v {}", choice.word())
        };
        let ignores = self.options.no_quorum == NoQuorum::Ignore;
        if let Some(service) = self.stakes.with_data.first().filter(|_| !ignores) {
            let why = format!("nothing can fence it, and {service} counts as having data");
            return never(
                &why,
                self.to_fence() + &self.advice_to_ignore_quorum(service),
            );
        }
        if self.stakes.could_fence && !ignores {
            return never("fencing is disabled", self.to_fence());
        }
        let (mut why, mut commands) = ("nothing can fence it".to_owned(), Vec::new());
        commands.extend(self.command_to_continue_without_lost_voter());
        if self.choice != Choice::TwoNode && !ignores {
            commands.push(choose(Choice::TwoNode));
        }
        if let Some(units) = self.units().filter(|_| !ignores) {
            why += &format!(", and only you know whether {units} can run twice without harm");
            commands.push("systole fence waive".to_owned());
        }
        if !commands.is_empty() {
            let risk = "at the risk that services run twice when only the network has failed";
            return never(
                &why,
                format!("to let it take over, {risk}: {}", commands.join(" && ")),
            );
        }
        match self.stops_ms {
            None => left_running(),
            Some(_) => after(
                self.times.loss_ms,
                &format!(
                    "{RUNS_TWICE}. A node that boots alone starts nothing. {}",
                    self.no_takeover_cases_text()
                ),
                format!("to wait for you instead: {}", choose(Choice::Majority)),
            ),
        }
    }

    fn of_majority(&self, stops_ms: u64) -> Forecast {
        let terms = self.terms();
        let wait_ms = |unseen| {
            let ms = terms.wait_ms(self.times, stops_ms, unseen);
            ms.max(self.times.loss_ms)
        };
        let is_cut_short = terms.is_brief() || terms.effective_takeover_wait_limit_ms().is_some();
        let mut text = match is_cut_short {
            true if wait_ms(0) <= self.times.quiet_ms => {
                "If it is only cut off, it may not even have begun to stop them by then, so they run twice."
            }
            true => "If it is only cut off and has not stopped them by then, they run twice.",
            false => "That is how long its stops may take.",
        }
        .to_owned();
        if is_cut_short {
            text += &self.harm();
        }
        let more_s = (wait_ms(self.idle()) - wait_ms(0)) / 1_000;
        if more_s > 0 {
            text += &format!(
                " For the coordinator, add {more_s} s, because it may have started what is stopped now."
            );
        }
        if terms.limit_ms() != terms.effective_takeover_wait_limit_ms() {
            let name = TAKEOVER_WAIT_LIMIT.name;
            text += &format!(" {name} does not apply, because the cluster could fence.");
        }
        let text = format!("{text} {}", self.no_takeover_cases_text());
        after(
            wait_ms(0),
            &text,
            self.advice_to_change_takeover_wait(wait_ms(0)),
        )
    }

    /// Returns a sentence that warns of damage to data if services run on two nodes at once. It begins with a space, so that it can be appended
    /// to other text. It is empty if no resource may have data.
    fn harm(&self) -> String {
        match (self.stakes.with_data.first(), self.units()) {
            (Some(service), _) => format!(" That can destroy the data of {service}."),
            (None, Some(units)) => {
                format!(" Only you know whether that would harm data of {units}.")
            }
            (None, None) => String::new(),
        }
    }

    /// Returns a sentence that tells the user when there is no automatic takeover although it is enabled: when the lost host still answers on
    /// the network, but its cluster daemons do not (safety.md, 27).
    fn no_takeover_cases_text(&self) -> String {
        let cases = match self.terms().is_brief() {
            true => format!(
                "they were killed or hang, or it reboots within {} s and does not start them. After a later boot without them, the services also wait if those daemons had ended before the host fell silent, or if the other nodes' daemons have restarted meanwhile",
                self.times.loss_ms.div_ceil(1_000)
            ),
            false => {
                "they were killed or hang, or it has rebooted and does not start them".to_owned()
            }
        };
        format!(
            "The services wait for you if the lost host answers without the cluster's daemons, because {cases}."
        )
    }

    /// Returns advice on changing how long the majority waits (`wait_ms`) before it takes over the services of a lost node without fencing. If a
    /// limit on that wait is in force, the advice is how to lift it. Otherwise the advice is to set a limit, or to use fencing where a limit
    /// could destroy data or would have no effect.
    fn advice_to_change_takeover_wait(&self, wait_ms: u64) -> String {
        let name = TAKEOVER_WAIT_LIMIT.name;
        if self.terms().effective_takeover_wait_limit_ms().is_some() {
            return format!("to lift the limit: crm_attribute -n {name} -D");
        }
        if !self.stakes.are_low() {
            return format!("to wait less, {}", self.to_fence());
        }
        let least_s = (self.times.quiet_ms + LEAST_FOR_STOPS_MS) / 1_000;
        let limit_s = (wait_ms / 2_000).min(30).max(least_s);
        format!(
            "to wait less, at the risk that slower stops overlap with the starts: crm_attribute -n {name} -v {limit_s}s"
        )
    }

    /// Returns the command that sets `lost-voter-policy=continue`, which one node of a pair needs in order to go on alone. Returns `None` if
    /// that policy is already in force.
    fn command_to_continue_without_lost_voter(&self) -> Option<String> {
        let name = LOST_VOTER_POLICY.name;
        (!self.continues).then(|| format!("crm_attribute -n {name} -v continue"))
    }

    /// Returns the alternative to fencing for a pair whose `service` has data: `no-quorum-policy=ignore`, with a warning. The text begins with
    /// "; or", because it is appended to the advice to set up fencing. It is empty if fencing only has to be enabled.
    fn advice_to_ignore_quorum(&self, service: &str) -> String {
        if self.stakes.could_fence {
            return String::new();
        }
        let ignore = format!("crm_attribute -n {} -v ignore", NO_QUORUM_POLICY.name);
        let commands = Vec::from_iter(
            self.command_to_continue_without_lost_voter()
                .into_iter()
                .chain([ignore]),
        );
        format!(
            "; or, if you accept that a cut of the network can then destroy the data of {service}: {}",
            commands.join(" && ")
        )
    }

    fn to_fence(&self) -> String {
        match self.stakes.could_fence {
            true => {
                let values = self.options.values();
                let mut names = FENCING_ENABLED.names();
                let name = names.find(|it| values.contains_key(*it));
                let name = name.unwrap_or(FENCING_ENABLED.name);
                format!("enable fencing: crm_attribute -n {name} -v true")
            }
            false => "set up fencing: systole fence setup".to_owned(),
        }
    }

    /// The ids of the servers of which only the owner knows whether they have data.
    fn units(&self) -> Option<String> {
        let entries = self.stakes.undeclared.iter();
        let ids = Vec::from_iter(entries.filter_map(|it| it.split('=').next()));
        (!ids.is_empty()).then(|| ids.join(", "))
    }

    /// How many resources run nowhere.
    fn idle(&self) -> u64 {
        let all = self.view.resources.iter();
        let all = all.filter(|it| it.kind == Kind::Primitive && !it.removed);
        let (idle, running): (Vec<_>, Vec<_>) = all.partition(|it| it.running_on.is_empty());
        let [idle, running] = [idle, running]
            .map(|all| BTreeSet::from_iter(all.into_iter().map(|it| base_name(&it.id))));
        idle.difference(&running).count() as u64
    }
}

const RUNS_TWICE: &str = "If only the network has failed, they run twice until it is repaired";

fn after(wait_ms: u64, more: &str, next: String) -> Forecast {
    let after_s = (wait_ms + STEPS_MS + 500) / 1_000;
    let what = format!(
        "If a node is lost, another runs its services after about {after_s} s, without fencing. {more}"
    );
    Forecast {
        after_s: Some(after_s),
        what,
        next,
    }
}

fn never(why: &str, next: String) -> Forecast {
    let what = format!(
        "If a node is lost, no other takes its services over until you confirm that it is off: {why}."
    );
    Forecast {
        after_s: None,
        what,
        next,
    }
}

fn left_running() -> Forecast {
    never(
        "a node has resources that the cluster does not manage, and would leave them running",
        "end the maintenance, or have the cluster manage them again".to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::what_if::status::{NodeChange, change_node};

    const ADDRESS: &str = r#"class="ocf" provider="heartbeat" type="IPaddr2""#;
    const UNIT: &str = r#"class="systemd" type="asterisk""#;
    const DISK: &str = r#"class="ocf" provider="heartbeat" type="Filesystem""#;
    const DEVICE: &str = r#"class="stonith" type="fence_ipmilan""#;
    const TWO_NODE: &str = "takeover-without-fencing=two-node";

    /// The forecast for one resource that has 100 s to stop.
    fn forecast(nodes: usize, agent: &str, options: &str) -> Forecast {
        let names = &["alpha", "beta", "gamma"][..nodes];
        let nodes = names
            .iter()
            .map(|it| format!(r#"<node id="{it}" uname="{it}"/>"#));
        let pairs = options.split(' ').chain(["stonith-enabled=false"]);
        let pairs = pairs.filter_map(|it| it.split_once('='));
        let pairs = pairs.map(|(n, v)| format!(r#"<nvpair id="{n}" name="{n}" value="{v}"/>"#));
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config><cluster_property_set id="s">{}</cluster_property_set></crm_config>
            <nodes>{}</nodes><resources><primitive id="r" {agent}><operations><op id="o" name="stop" interval="0" timeout="100s"/></operations>
            </primitive></resources><constraints/></configuration><status/></cib>"#,
            String::from_iter(pairs),
            String::from_iter(nodes)
        );
        let mut cib = Element::parse(&text).unwrap();
        for name in names {
            change_node(&mut cib, NodeChange::Up, name);
        }
        let graph = scheduler::schedule(&cib, 0).graph;
        of_document(&scheduler::simulate(&cib, &graph, 0).cib, false, 0).unwrap()
    }

    #[test]
    fn the_time_depends_on_the_nodes_the_data_and_the_options() {
        let limited = "takeover-wait-limit=15s";
        for (nodes, agent, options, after_s, words) in [
            (3, ADDRESS, "", Some(111), "takeover-wait-limit -v 30s"),
            (3, ADDRESS, TWO_NODE, Some(31), "they run twice"),
            (3, UNIT, TWO_NODE, Some(31), "would harm data of r"),
            (3, ADDRESS, TWO_NODE, Some(31), "reboots within 7 s"),
            (3, DISK, TWO_NODE, Some(111), "its stops may take"),
            (3, DISK, TWO_NODE, Some(111), "or it has rebooted"),
            (
                3,
                DISK,
                "stall-tolerance=30s",
                Some(135),
                "to wait less, set up fencing: systole fence setup",
            ),
            (
                3,
                ADDRESS,
                "stall-tolerance=30s",
                Some(135),
                "takeover-wait-limit -v 39s",
            ),
            (
                3,
                DEVICE,
                limited,
                Some(111),
                "takeover-wait-limit does not apply",
            ),
            (
                3,
                DISK,
                "takeover-wait-limit=9s",
                Some(10),
                "not even have begun",
            ),
            (3, DISK, limited, Some(16), "destroy the data of r"),
            (3, ADDRESS, "no-quorum-policy=freeze", None, "freeze"),
            (3, ADDRESS, "no-quorum-policy=ignore", Some(8), "ignore"),
            (2, ADDRESS, TWO_NODE, Some(8), "boots alone starts nothing"),
            (2, ADDRESS, limited, None, "fencing -v two-node"),
            (2, UNIT, TWO_NODE, None, "failed: systole fence waive"),
            (2, ADDRESS, TWO_NODE, Some(8), "if the lost host answers"),
            (
                2,
                DISK,
                TWO_NODE,
                None,
                "systole fence setup; or, if you accept",
            ),
            (
                2,
                DISK,
                "",
                None,
                "data of r: crm_attribute -n no-quorum-policy -v ignore",
            ),
            (
                2,
                DISK,
                "no-quorum-policy=ignore",
                Some(8),
                "destroy the data of r",
            ),
        ] {
            let found = forecast(nodes, agent, options);
            let text = found.clone().note().to_string();
            assert_eq!(found.after_s, after_s, "{nodes} {agent} {options}: {text}");
            assert!(text.contains(words), "{text}");
        }
        let waived = format!("{TWO_NODE} systole-fencing-waived=r=systemd:asterisk");
        assert_eq!(forecast(2, UNIT, &waived).after_s, Some(8));
    }
}
