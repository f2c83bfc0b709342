//! What drills have in common, in a lab and on a running cluster: where every resource serves, and what the scheduler would make
//! of a fault. [`rules`] compares that with what happened. [`claim`] is what a drill puts into the configuration,
//! [`record`] what it leaves in the history, and [`report`] what it writes for programs.

pub mod claim;
pub mod faults;
pub mod fencing;
pub mod record;
pub mod report;
pub mod rules;

use crate::{
    settled_state::{self, Limit},
    view::in_service::{self, is_device, is_disabled},
    what_if::{Edit, status as events},
};
use cib::Element;
use client::{Failure, exit};
use events::NodeChange;
use scheduler::{
    Planned, base_name,
    view::{Kind, Role, View},
};
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

/// The time for the scheduler runs of one half of a forecast.
const THINKING: Duration = Duration::from_secs(60);

/// Where the instances of a primitive are in service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Place {
    /// The nodes on which it serves.
    pub nodes: BTreeSet<String>,
    /// Those of them on which it is promoted.
    pub promoted: BTreeSet<String>,
    /// It is configured to be stopped.
    pub disabled: bool,
}

impl Place {
    /// What a resource that is here lacks in the `other` place: "runs nowhere", "is promoted nowhere". A clone may lose instances.
    pub fn lack(&self, other: &Self) -> Option<&'static str> {
        if !self.nodes.is_empty() && other.nodes.is_empty() {
            return Some("runs nowhere");
        }
        (!self.promoted.is_empty() && other.promoted.is_empty()).then_some("is promoted nowhere")
    }

    /// Whether another node has taken over in the `other` place.
    pub fn is_taken_over(&self, other: &Self) -> bool {
        let is_new =
            |old: &BTreeSet<String>, new: &BTreeSet<String>| !old.is_empty() && !new.is_subset(old);
        is_new(&self.nodes, &other.nodes) || is_new(&self.promoted, &other.promoted)
    }

    /// Whether it should run and does not.
    pub fn is_missing(&self) -> bool {
        self.nodes.is_empty() && !self.disabled
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |node: &String| match self.promoted.contains(node) {
            true => format!("{node} (promoted)"),
            false => node.clone(),
        };
        let nodes: Vec<String> = self.nodes.iter().map(shown).collect();
        match nodes.is_empty() {
            true => f.write_str("stopped"),
            false => f.write_str(&nodes.join(", ")),
        }
    }
}

/// The place of every configured primitive. A fence device is no service, and is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Placement(pub BTreeMap<String, Place>);

impl Placement {
    /// Reads it from the state of a cluster.
    pub fn of(view: &View) -> Self {
        let mut all: BTreeMap<String, Place> = BTreeMap::new();
        let primitives = view.resources.iter().filter(|r| r.kind == Kind::Primitive);
        for part in primitives.filter(|r| !r.removed && !r.internal && !is_device(r)) {
            let place = all.entry(base_name(&part.name).to_owned()).or_default();
            place.disabled |= part.stopped_by.is_some() || is_disabled(view, part);
            for node in in_service::serves_on(view, part) {
                place.nodes.insert(node.name.clone());
                if in_service::role_of(part) == Role::Promoted {
                    place.promoted.insert(node.name.clone());
                }
            }
        }
        Self(all)
    }

    /// The place of a primitive; nowhere if there is no such primitive.
    pub fn get(&self, resource: &str) -> Place {
        self.0.get(resource).cloned().unwrap_or_default()
    }

    /// What is in service here and not in the `other` placement: the resource and its [`Place::lack`].
    pub fn lost_in(&self, other: &Self) -> BTreeMap<&str, &'static str> {
        let all = self.0.iter();
        all.filter_map(|(name, place)| Some((name.as_str(), place.lack(&other.get(name))?)))
            .collect()
    }
}

/// Each failed operation as its resource and in words. A failure that was only reported is none.
pub fn failures(view: &View) -> BTreeSet<(String, String)> {
    let real = view.failures.iter().filter(|f| f.task != "asyncmon");
    let all = real.filter_map(|f| {
        let (resource, node) = (view.resources.get(f.resource)?, view.nodes.get(f.node)?);
        let why = crate::view::outcome(f.rc, f.reason.as_deref());
        let text = format!("its {} failed on {}: {why}", f.task, node.name);
        Some((base_name(&resource.name).to_owned(), text))
    });
    all.collect()
}

/// What the scheduler sees of a fault.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Nothing: the daemons ride it out.
    Nothing,
    /// This constraint is added.
    Constraint(Element),
    /// A primitive is reported as failed.
    Failure {
        /// Its name in the node's history.
        resource: String,
        /// Where.
        node: String,
    },
    /// These nodes are lost.
    Loss(Vec<String>),
}

/// What the scheduler would do about a fault, and after it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Forecast {
    /// The placement now.
    pub before: Placement,
    /// The placement once the cluster has dealt with the fault.
    pub during: Placement,
    /// The actions that lead there, as in a transition summary.
    pub actions: Vec<String>,
    /// The actions when the fault ends.
    pub afterwards: Vec<String>,
    /// The primitives that any of the actions concerns.
    pub touched: BTreeSet<String>,
    /// The nodes that are fenced.
    pub fenced: BTreeSet<String>,
}

impl Forecast {
    /// Runs the scheduler on a copy of the document. Every agent and every fence device is assumed to work.
    ///
    /// # Errors
    /// The document lacks what the effect names, or the scheduler takes too long.
    pub fn of(cib: &Element, effect: &Effect, now_s: i64) -> Result<Self, Failure> {
        let (mut struck, plan) = settle(&effect.begin(cib, now_s)?, now_s)?;
        let during = Placement::of(&View::of(&struck, now_s));
        let fencings = plan.iter().filter(|p| p.is_fencing());
        let fenced: BTreeSet<String> = fencings.map(|p| p.subject.clone()).collect();
        let back = fenced.iter().map(|n| Edit::Node(NodeChange::Up, n.clone()));
        for edit in effect.end().into_iter().chain(back) {
            edit.apply(&mut struck, now_s)?;
        }
        let (_, later) = settle(&struck, now_s)?;
        let before = Placement::of(&View::of(cib, now_s));
        let possible = match effect {
            Effect::Failure { node, .. } => with_other_primaries(cib, &plan, node, now_s)?,
            _ => Vec::new(),
        };
        let perhaps = lines(&possible)
            .into_iter()
            .map(|line| format!("If the agent chooses another primary: {line}"));
        let subjects = plan
            .iter()
            .chain(&later)
            .chain(&possible)
            .filter(|p| !p.is_fencing());
        let subjects = subjects.map(|p| base_name(&p.subject).to_owned());
        Ok(Self {
            touched: subjects.filter(|s| before.0.contains_key(s)).collect(),
            actions: lines(&plan).into_iter().chain(perhaps).collect(),
            afterwards: lines(&later),
            before,
            during,
            fenced,
        })
    }

    /// The services that would not survive the fault.
    pub fn lost(&self) -> BTreeMap<&str, &'static str> {
        self.before.lost_in(&self.during)
    }
}

impl Effect {
    fn begin(&self, cib: &Element, now_s: i64) -> Result<Element, Failure> {
        let mut cib = cib.clone();
        match self {
            Self::Nothing => {}
            Self::Constraint(constraint) => {
                let configuration = cib.child_or_insert("configuration");
                let all = configuration.child_or_insert("constraints");
                all.push(constraint.clone());
            }
            Self::Failure { resource, node } => {
                let view = View::of_status(&cib, now_s);
                let spec = format!("{resource}_asyncmon_0@{node}=1");
                events::operation_as_configured(&mut cib, &view, &spec, now_s)?;
            }
            Self::Loss(nodes) => {
                for node in nodes {
                    cib = protocol::what_if::lost(&cib, node, now_s);
                }
            }
        }
        Ok(cib)
    }

    /// What ends it, besides the return of fenced nodes.
    fn end(&self) -> Option<Edit> {
        match self {
            Self::Nothing | Self::Loss(_) => None,
            Self::Constraint(constraint) => Some(Edit::Without(constraint.id()?.to_owned())),
            Self::Failure { resource, node } => {
                Some(Edit::ForgetFailures(resource.clone(), node.clone()))
            }
        }
    }
}

/// The further actions if the primaries that this plan restarts on a node are not promoted there again. Their agents withdraw
/// the promotion scores when they stop, which the scheduler cannot know beforehand.
fn with_other_primaries(
    cib: &Element,
    plan: &[Planned],
    node: &str,
    now_s: i64,
) -> Result<Vec<Planned>, Failure> {
    let view = View::of(cib, now_s);
    let placement = Placement::of(&view);
    let subjects: BTreeSet<&str> = plan.iter().map(|p| base_name(&p.subject)).collect();
    let primaries = subjects
        .iter()
        .filter(|name| placement.get(name).promoted.contains(node));
    let clones = primaries.filter_map(|name| view.resources.get(view.top_of(view.find(name)?)));
    let ban = claim::Ban {
        resources: clones.map(|clone| clone.name.clone()).collect(),
        node: node.to_owned(),
        from_all_others: false,
        promoted_only: true,
    };
    if ban.resources.is_empty() {
        return Ok(Vec::new());
    }
    let banned = Effect::Constraint(ban.constraint("forecast", now_s + 3_600)).begin(cib, now_s)?;
    let (_, mut further) = settle(&banned, now_s)?;
    further.retain(|p| !subjects.contains(base_name(&p.subject)));
    Ok(further)
}

fn settle(cib: &Element, now_s: i64) -> Result<(Element, Vec<Planned>), Failure> {
    settled_state::course(cib, &|_| true, Limit::within(now_s, THINKING)).ok_or_else(|| {
        let text = format!(
            "the scheduler needs more than {} s to say what would happen",
            THINKING.as_secs()
        );
        Failure::new(exit::TIMEOUT, text)
    })
}

fn lines(plan: &[Planned]) -> Vec<String> {
    let line = |p: &Planned| p.short_line().replace("( ", "(").replace(" )", ")");
    plan.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::{claim::Ban, *};

    const NOW_S: i64 = 1_800_000_000;

    /// `site` (`address`, `web`) runs on alpha, and `tied`, which can run nowhere else, on beta.
    fn cluster() -> Element {
        let primitive =
            |id: &str| format!(r#"<primitive id="{id}" class="ocf" provider="a" type="b"/>"#);
        let state = |id: u8, name: &str| {
            format!(
                r#"<node_state id="{id}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member"/>"#
            )
        };
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/>
            <node id="3" uname="gamma"/></nodes><resources><primitive id="power" class="stonith" type="lab"/>
            <group id="site">{}{}</group>{}</resources><constraints>
            <rsc_location id="home" rsc="site" node="alpha" score="50"/>
            <rsc_location id="a" rsc="tied" node="alpha" score="-INFINITY"/>
            <rsc_location id="c" rsc="tied" node="gamma" score="-INFINITY"/>
            </constraints></configuration><status>{}{}{}</status></cib>"#,
            primitive("address"),
            primitive("web"),
            primitive("tied"),
            state(1, "alpha"),
            state(2, "beta"),
            state(3, "gamma"),
        );
        settle(&Element::parse(&text).unwrap(), NOW_S).unwrap().0
    }

    #[test]
    fn what_is_tied_to_a_lost_node_is_lost() {
        let forecast = Forecast::of(&cluster(), &Effect::Loss(vec!["beta".into()]), NOW_S).unwrap();
        assert_eq!(forecast.lost(), [("tied", "runs nowhere")].into());
        assert_eq!(forecast.fenced, ["beta".to_owned()].into());
        assert_eq!(forecast.touched, ["tied".to_owned()].into());
    }

    #[test]
    fn a_ban_moves_a_group_until_it_expires() {
        let ban = Ban {
            resources: vec!["site".into()],
            node: "gamma".into(),
            from_all_others: true,
            promoted_only: false,
        };
        let effect = Effect::Constraint(ban.constraint("1", NOW_S + 60));
        let forecast = Forecast::of(&cluster(), &effect, NOW_S).unwrap();
        assert_eq!(forecast.during.get("web").to_string(), "gamma");
        assert!(forecast.lost().is_empty());
        let back = "Move web (gamma -> alpha)".to_owned();
        assert!(forecast.afterwards.contains(&back), "{forecast:?}");
        let expired = Forecast::of(&cluster(), &effect, NOW_S + 61).unwrap();
        assert_eq!(expired.actions, [""; 0]);
    }

    #[test]
    fn a_failure_restarts_what_depends_on_it() {
        let effect = Effect::Failure {
            resource: "address".into(),
            node: "alpha".into(),
        };
        let forecast = Forecast::of(&cluster(), &effect, NOW_S).unwrap();
        assert_eq!(forecast.touched, ["address".into(), "web".into()].into());
        assert_eq!(forecast.during, forecast.before);
    }
}
