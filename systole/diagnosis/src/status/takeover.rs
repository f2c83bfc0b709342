//! The forecast for a cluster without fencing: how soon another node serves if one is lost, and the command that changes that.

use super::problems::{Problem, problem};
use cib::{
    Element,
    options::cluster::{
        FENCING_ENABLED, LOST_VOTER_POLICY, NO_QUORUM_POLICY, TAKEOVER_WAIT_LIMIT,
        TAKEOVER_WITHOUT_FENCING,
    },
};
use crmd_core::{
    electorate::Rules,
    level::Level,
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
#[non_exhaustive]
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
    // An earlier release tells nothing, and knows no choice.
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
    let mut forecast = scene.forecast();
    if live.level() < Level::SIX && forecast.next.contains("-n takeover-") {
        forecast.next = format!("once all nodes are upgraded, {}", forecast.next);
    }
    Some(forecast)
}

/// Returns the note on a node of a pair whose services the other has taken over without a proof.
pub(super) fn unproven(live: &NodeView, rules: Rules) -> Option<Problem> {
    rules
        .unfenced
        .filter(|it| it.pair_goes_on && live.quorate)?;
    let mut members = live.members.iter();
    let lost = members.find(|it| it.state == "lost" && it.waits.is_none())?;
    let node = &lost.node;
    Some(problem(
        format!(
            "Nothing has proven that {node} is off. If it is only cut off, the services run twice now."
        ),
        format!(
            "bring it back; or, if you have seen that it is off: stonith_admin --confirm {node}"
        ),
    ))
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
                &format!("{RUNS_TWICE} ({policy}=ignore)."),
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
            return never(&why, self.to_fence());
        }
        if self.stakes.could_fence && !ignores {
            return never("fencing is disabled", self.to_fence());
        }
        let (mut why, mut commands) = ("nothing can fence it".to_owned(), Vec::new());
        if !self.continues {
            let name = LOST_VOTER_POLICY.name;
            commands.push(format!("crm_attribute -n {name} -v continue"));
        }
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
                &format!("{RUNS_TWICE}. A node that boots alone starts nothing."),
                format!("to wait for you instead: {}", choose(Choice::Majority)),
            ),
        }
    }

    fn of_majority(&self, stops_ms: u64) -> Forecast {
        let (terms, name) = (self.terms(), TAKEOVER_WAIT_LIMIT.name);
        let wait_ms = |unseen| {
            let ms = terms.wait_ms(self.times, stops_ms, unseen);
            ms.max(self.times.loss_ms)
        };
        let is_cut_short = terms.is_brief() || terms.limit_ms().is_some();
        let mut text = match is_cut_short {
            true if wait_ms(0) <= self.times.quiet_ms => {
                "If it is only cut off, it may not even have begun to stop them by then, so they run twice."
            }
            true => "If it is only cut off and has not stopped them by then, they run twice.",
            false => "That is how long its stops may take.",
        }
        .to_owned();
        if let Some(service) = self.stakes.with_data.first().filter(|_| is_cut_short) {
            text += &format!(" That can destroy the data of {service}.");
        } else if let Some(units) = self.units().filter(|_| is_cut_short) {
            text += &format!(" Only you know whether that would harm data of {units}.");
        }
        let more_s = (wait_ms(self.idle()) - wait_ms(0)) / 1_000;
        if more_s > 0 {
            text += &format!(
                " For the coordinator, add {more_s} s, because it may have started what is stopped now."
            );
        }
        let next = match terms.limit_ms() {
            Some(_) => format!("to lift the limit: crm_attribute -n {name} -D"),
            None => {
                let least_s = (self.times.quiet_ms + LEAST_FOR_STOPS_MS) / 1_000;
                let limit_s = (wait_ms(0) / 2_000).min(30).max(least_s);
                let data = self.stakes.with_data.first();
                let harm = data.map(|it| format!(" and destroy the data of {it}"));
                format!(
                    "to wait less, at the risk that slower stops overlap with the starts{}: crm_attribute -n {name} -v {limit_s}s",
                    harm.unwrap_or_default()
                )
            }
        };
        after(wait_ms(0), &text, next)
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
            (3, DISK, TWO_NODE, Some(111), "its stops may take"),
            (
                3,
                DISK,
                "stall-tolerance=30s",
                Some(135),
                "data of r: crm_attribute -n takeover-wait-limit -v 39s",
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
            (2, DISK, TWO_NODE, None, "systole fence setup"),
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
