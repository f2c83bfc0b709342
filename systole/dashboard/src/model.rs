//! What is shown. It is also what `systole watch`, `history` and `availability` print with `--json`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a colour means. The words next to it always say the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tone {
    /// Neither good nor bad.
    #[default]
    Plain,
    /// As it should be.
    Good,
    /// Changing, or restricted on purpose.
    Notice,
    /// Wrong.
    Bad,
}

impl Tone {
    /// Its name in style sheets.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Good => "good",
            Self::Notice => "notice",
            Self::Bad => "bad",
        }
    }
}

/// The cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Picture {
    /// The name of the cluster.
    pub cluster: String,
    /// The node whose view this is.
    pub node: String,
    /// The lines of `systole status` about quorum, links, fencing and the cost of a loss.
    pub summary: Vec<String>,
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The resources; each group is followed by its members.
    pub resources: Vec<Resource>,
    /// What is wrong, worst first.
    pub problems: Vec<Problem>,
    /// What is not wrong now, but worth knowing.
    #[serde(default)]
    pub notes: Vec<Problem>,
    /// The latest events, oldest first.
    pub timeline: Vec<Entry>,
}

impl Picture {
    /// Whether all is well, in a few words.
    #[must_use]
    pub fn verdict(&self) -> String {
        match self.problems.len() {
            0 => "Nothing is wrong".to_owned(),
            1 => "1 problem".to_owned(),
            many => format!("{many} problems"),
        }
    }

    /// The tone of the verdict.
    #[must_use]
    pub fn tone(&self) -> Tone {
        match self.problems.is_empty() {
            true => Tone::Good,
            false => Tone::Bad,
        }
    }

    /// The same where the notes are shown too.
    pub(crate) fn tone_with_notes(&self) -> Tone {
        match self.notes.is_empty() {
            true => self.tone(),
            false => self.tone().max(Tone::Notice),
        }
    }

    /// The resources that run on a node.
    #[must_use]
    pub fn on(&self, node: &str) -> Vec<&Resource> {
        let is_there = |r: &&Resource| r.nodes.iter().any(|n| n == node);
        self.resources.iter().filter(is_there).collect()
    }
}

/// A picture with the addresses of its resources.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Scene {
    /// The cluster.
    #[serde(flatten)]
    pub picture: Picture,
    /// The IP addresses, by the id of their resource.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, Vec<String>>,
}

impl Scene {
    /// Adds the addresses to a picture.
    #[must_use]
    pub fn new(picture: Picture, addresses: BTreeMap<String, Vec<String>>) -> Self {
        Self { picture, addresses }
    }

    pub(crate) fn addresses_of(&self, resource: &str) -> &[String] {
        self.addresses.get(resource).map_or(&[], Vec::as_slice)
    }
}

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// `online`, `standby`, `unclean`, …
    pub state: String,
    /// How that is to be taken.
    pub tone: Tone,
}

/// A resource.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Resource {
    /// Its id.
    pub id: String,
    /// It is a member of the group before it.
    pub is_member: bool,
    /// Its state, as `systole status` words it.
    pub state: String,
    /// How that is to be taken.
    pub tone: Tone,
    /// The nodes on which it is in service; none for a group, whose members have them.
    pub nodes: Vec<String>,
    /// Those of them on which it is promoted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub primaries: Vec<String>,
    /// A start or stop that is under way.
    pub progress: Option<Progress>,
}

impl Resource {
    pub(crate) fn is_primary_on(&self, node: &str) -> bool {
        self.primaries.iter().any(|it| it == node)
    }

    /// Its name on the card of a node.
    pub(crate) fn name_on(&self, node: &str) -> String {
        match self.is_primary_on(node) {
            true => format!("{} (primary)", self.id),
            false => self.id.clone(),
        }
    }
}

/// How far an operation has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Seconds since it began.
    pub for_s: u64,
    /// Its time-out, in seconds.
    pub limit_s: u64,
}

impl Progress {
    /// Seconds until it times out.
    #[must_use]
    pub fn left_s(&self) -> u64 {
        self.limit_s.saturating_sub(self.for_s)
    }
}

/// Something wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// What.
    pub what: String,
    /// What to do about it.
    pub next: String,
}

/// What happened in a period.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    /// Whether the record covers all of the period.
    pub complete: bool,
    /// What is missing, if anything.
    pub gaps: Vec<String>,
    /// The events, oldest first.
    pub events: Vec<Entry>,
}

/// An event in words.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Identifies it within one answer.
    pub id: usize,
    /// The local time with its offset, as `--at` takes it: `2026-12-26 03:12:01.250+01:00`.
    pub time: String,
    /// The same in milliseconds since the epoch.
    pub at_ms: i64,
    /// `node-lost`, `fenced`, `started`, `configured`, …
    pub kind: String,
    /// What happened.
    pub text: String,
    /// How that is to be taken.
    pub tone: Tone,
    /// The node that it happened to, or on; empty if none.
    pub node: String,
    /// The event that set it off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Who did it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Author>,
    /// Everything that was changed, or is to be.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// The last error output of an agent that failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
}

impl Entry {
    /// The time of day, in seconds.
    #[must_use]
    pub fn clock(&self) -> &str {
        self.time.get(11..19).unwrap_or(&self.time)
    }

    /// The day.
    #[must_use]
    pub fn day(&self) -> &str {
        self.time.get(..10).unwrap_or_default()
    }

    /// The id of the event that it belongs to: its cause, or itself.
    #[must_use]
    pub fn incident(&self) -> usize {
        self.cause.as_ref().map_or(self.id, |cause| cause.id)
    }
}

/// The event that set another one off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// Its id. It may be from before the period.
    pub id: usize,
    /// Its time of day.
    pub clock: String,
    /// What happened.
    pub text: String,
}

/// Who did something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// The user, as the kernel named them.
    pub user: String,
    /// The program.
    pub tool: String,
    /// The node on which it ran.
    pub node: String,
}

/// How available the services were in a period.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Availability {
    /// The name of the cluster.
    pub cluster: String,
    /// When the period begins.
    pub from: String,
    /// When it ends.
    pub to: String,
    /// What is missing from the record, if anything.
    pub gaps: Vec<String>,
    /// The resources; each group is followed by its members.
    pub services: Vec<Service>,
    /// What cost the most, first.
    pub costs: Vec<Cost>,
    /// The drills, beside what really happened.
    pub drills: Vec<Drill>,
}

/// How available one resource was.
/// An outage counts from the last good sign until the agent reports a start. Outages that no monitor sees are not counted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Service {
    /// Its id.
    pub id: String,
    /// These are the figures of its promoted instance.
    pub is_promoted: bool,
    /// It is a member of the group before it.
    pub is_member: bool,
    /// For how long it has been measured, in milliseconds; 0 if it has never run.
    pub measured_ms: i64,
    /// For how long it was down on purpose, in milliseconds.
    pub planned_ms: i64,
    /// For how long it was down otherwise, in milliseconds.
    pub unplanned_ms: i64,
    /// Its outages, oldest first.
    pub outages: Vec<Outage>,
}

impl Service {
    /// Its name for people.
    #[must_use]
    pub fn name(&self) -> String {
        match self.is_promoted {
            true => format!("{} (promoted)", self.id),
            false => self.id.clone(),
        }
    }

    /// The share of the time in which it was up, rounded down.
    #[must_use]
    pub fn percent(&self) -> String {
        let up = i128::from(self.measured_ms - self.planned_ms - self.unplanned_ms) * 1_000_000;
        match up.checked_div(self.measured_ms.into()) {
            None => "never ran".to_owned(),
            Some(1_000_000) => "100 %".to_owned(),
            Some(parts) => format!("{}.{:04} %", parts / 10_000, parts % 10_000),
        }
    }

    /// The number of nines in that share; a dash without an outage.
    #[must_use]
    pub fn nines(&self) -> String {
        let ratio = self
            .measured_ms
            .checked_div(self.planned_ms + self.unplanned_ms);
        ratio.map_or_else(
            || "-".to_owned(),
            |r| r.checked_ilog10().unwrap_or(0).to_string(),
        )
    }

    /// Its ten longest outages, oldest first.
    #[must_use]
    pub fn worst(&self) -> Vec<&Outage> {
        let mut worst: Vec<&Outage> = self.outages.iter().collect();
        worst.sort_by_key(|outage| std::cmp::Reverse(outage.at_most_ms));
        worst.truncate(10);
        worst.sort_by_key(|outage| outage.last_good_ms);
        worst
    }

    /// The length of its longest outage, in milliseconds.
    #[must_use]
    pub fn longest_ms(&self) -> i64 {
        self.outages.iter().map(|o| o.at_most_ms).max().unwrap_or(0)
    }
}

/// A time without service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    /// The local time of the last good sign.
    pub time: String,
    /// The last good sign, in milliseconds since the epoch.
    pub last_good_ms: i64,
    /// The first certain bad sign.
    pub first_bad_ms: i64,
    /// When it was back; `None`: it is still down.
    pub end_ms: Option<i64>,
    /// Its length within the period from the last good sign, in milliseconds.
    pub at_most_ms: i64,
    /// The same from the first bad sign.
    pub at_least_ms: i64,
    /// Somebody asked for it.
    pub planned: bool,
    /// The kind of its cause.
    pub reason: String,
    /// The event that set it off.
    pub cause: String,
}

impl Outage {
    /// Its length in words.
    #[must_use]
    pub fn length(&self) -> String {
        let (least, most) = (span(self.at_least_ms), span(self.at_most_ms));
        match self.end_ms {
            None => format!("{most} so far"),
            Some(_) if least == most => most,
            Some(_) if self.at_least_ms == 0 => format!("up to {most}"),
            Some(_) => format!("{least} to {most}"),
        }
    }
}

/// The interruptions of one kind of cause. Outages of several resources at the same time count once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cost {
    /// The kind.
    pub reason: String,
    /// How many there were.
    pub outages: usize,
    /// Their length together, in milliseconds.
    pub down_ms: i64,
}

/// What a drill promised, and what happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// The file of its report. It is empty for a drill that the cluster's history tells of.
    pub file: String,
    /// When a drill of this cluster began, in local time: `2026-12-26 03:12:01`.
    pub began: Option<String>,
    /// Its name.
    pub name: String,
    /// The fault that it caused.
    pub fault: String,
    /// Whether every expectation held.
    pub ok: bool,
    /// The expectations that did not hold.
    pub failures: Vec<String>,
    /// The longest outage of each run, in milliseconds.
    pub runs_ms: Vec<i64>,
    /// The real outages with such a cause, in milliseconds.
    pub real_ms: Vec<i64>,
}

impl Drill {
    /// Promise and reality in one sentence.
    #[must_use]
    pub fn verdict(&self) -> String {
        let worst = |all: &[i64]| span(all.iter().copied().max().unwrap_or(0));
        let runs = count(self.runs_ms.len(), "run");
        let promise = match self.runs_ms.iter().any(|ms| *ms > 0) {
            true => format!("the longest outage in {runs} was {}", worst(&self.runs_ms)),
            false => format!("no outage was measured in {runs}"),
        };
        match self.real_ms.len() {
            0 => format!("{promise}; no real outage in this period had such a cause"),
            real => format!(
                "{promise}; in reality at worst {} in {}",
                worst(&self.real_ms),
                count(real, "outage")
            ),
        }
    }
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// A length of time in milliseconds, in words.
#[must_use]
pub fn span(ms: i64) -> String {
    let (tenths, s) = ((ms + 50) / 100, (ms + 500) / 1_000);
    match ms {
        ..=0 => "0".to_owned(),
        1..1_000 => format!("{ms} ms"),
        1_000..100_000 => format!("{}.{} s", tenths / 10, tenths % 10),
        100_000..3_600_000 => format!("{} min {} s", s / 60, s % 60),
        3_600_000..172_800_000 => format!("{} h {} min", s / 3_600, s / 60 % 60),
        _ => format!("{} d {} h", s / 86_400, s / 3_600 % 24),
    }
}
