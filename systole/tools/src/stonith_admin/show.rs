//! Formats the results of `stonith_admin` as text and XML.

use crate::crm_mon::asked_by;
use cib::{Element, fencing::Action};
use client::output::{Output, list, text_element};
use jiff::{Timestamp, tz::TimeZone};
use proto::fencing::{Device, FenceReply, HistoryEntry};
use protocol::{
    confirmation::Confirmation,
    fencing::{FenceRecord, Grade},
};
use std::{collections::BTreeMap, fmt::Write};

/// The result of a command.
#[derive(Debug)]
pub(super) enum CommandResult {
    /// The configured devices.
    Devices(Vec<Device>),
    /// Names under a title.
    Names {
        title: &'static str,
        names: Vec<String>,
        /// What one of them is called.
        what: &'static str,
    },
    /// Whether a device works.
    Checked {
        device: String,
        problem: Option<String>,
    },
    /// The result of a fencing operation.
    Fenced {
        action: &'static str,
        target: String,
        reply: FenceReply,
        /// What is shown instead of the grade, if the devices only guard access.
        access: Option<Confirmation>,
    },
    /// The fencing history. If not `complete`, it is only that of this node.
    History { events: Vec<Event>, complete: bool },
    /// When a node was last fenced. `None` if that is not known.
    Last { node: String, at_s: Option<i64> },
    /// Whether the parameters of a fence agent are valid, and its output.
    Validated {
        agent: String,
        valid: bool,
        said: String,
    },
    /// A fence agent's metadata.
    Metadata(String),
    /// Text to print unchanged.
    Text(String),
    /// Something does not exist.
    Missing(String),
}

/// One operation of the history.
#[derive(Debug)]
pub(super) struct Event {
    action: String,
    target: String,
    /// `pending`, `success`, `failed`.
    state: &'static str,
    grade: String,
    /// What a success has shown, if that is known.
    proven: Option<Confirmation>,
    reason: String,
    device: String,
    delegate: String,
    client: String,
    at_s: i64,
}

impl From<FenceRecord> for Event {
    fn from(record: FenceRecord) -> Self {
        let (state, grade, reason) = match record.result {
            None => ("pending", String::new(), String::new()),
            Some(Ok(grade)) => ("success", word(grade), String::new()),
            Some(Err(reason)) => ("failed", String::new(), reason),
        };
        Self {
            action: record.action,
            target: record.target.to_string(),
            state,
            grade,
            proven: record.proven,
            reason,
            device: record.device,
            delegate: record.by.map(|n| n.to_string()).unwrap_or_default(),
            client: record.origin,
            at_s: record.at_s,
        }
    }
}

impl From<HistoryEntry> for Event {
    fn from(entry: HistoryEntry) -> Self {
        Self {
            action: entry.action,
            target: entry.target,
            state: match entry.state.as_str() {
                "done" => "success",
                "pending" => "pending",
                _ => "failed",
            },
            grade: entry.grade,
            proven: None,
            reason: entry.reason,
            device: entry.device,
            delegate: entry.by_node,
            client: entry.origin,
            at_s: entry.at,
        }
    }
}

/// What a grade means, if by this configuration its devices only guard access.
pub(super) fn of_access(
    grade: &str,
    action: &str,
    devices: &str,
    cib: &Element,
) -> Option<Confirmation> {
    Confirmation::of_name(grade, Action::of(action), devices, cib).filter(|how| how.is_of_access())
}

fn shown_grade(grade: &str, access: Option<Confirmation>) -> String {
    access.map_or_else(|| grade.to_owned(), |how| how.to_string())
}

impl Event {
    /// Judges by this configuration what it has shown, if the daemon is of a release that does not say.
    pub(super) fn look_up_devices(&mut self, cib: &Element) {
        let judge = || of_access(&self.grade, &self.action, &self.device, cib);
        self.proven = self.proven.or_else(judge);
    }

    /// What is shown instead of the grade, if the devices only guarded access.
    fn access(&self) -> Option<Confirmation> {
        self.proven.filter(|how| how.is_of_access())
    }

    /// Whether this action succeeded.
    pub(super) fn is_done(&self, action: &str) -> bool {
        self.state == "success" && self.action == action
    }

    /// Whether the node was not fenced but rebooted by itself, which proved that it had been down.
    fn has_booted_by_itself(&self) -> bool {
        self.action == "confirm" && self.grade == word(Grade::NewLife)
    }

    /// When it ended, in seconds since the epoch.
    pub(super) fn at_s(&self) -> i64 {
        self.at_s
    }

    /// The time in seconds since the epoch, and a description for a list of events.
    pub(super) fn timed_line(&self) -> (i64, String) {
        let Self {
            target,
            action,
            device,
            client,
            reason,
            ..
        } = self;
        let with = match device.as_str() {
            "" => String::new(),
            device => format!(" by {device}"),
        };
        let text = match self.state {
            "success" => format!("{target} was fenced ({action}{with}) for {client}"),
            "pending" => format!("{target} is being fenced ({action}{with}) for {client}"),
            _ => format!("fencing {target} FAILED ({action}{with}) for {client}: {reason}"),
        };
        (self.at_s, text)
    }
}

fn word(grade: Grade) -> String {
    match serde_json::to_value(grade) {
        Ok(serde_json::Value::String(word)) => word,
        _ => String::new(),
    }
}

impl CommandResult {
    /// The result as text.
    pub(super) fn text(&self, verbose: bool) -> String {
        match self {
            Self::Devices(devices) => {
                let lines = devices.iter().map(|d| match verbose {
                    true => device_line(d),
                    false => d.id.clone(),
                });
                counted(lines.collect(), "fence device")
            }
            Self::Names { names, what, .. } => counted(names.clone(), what),
            Self::Checked { device, problem } => match problem {
                None => format!("{device} works\n"),
                Some(problem) => format!("{device} does not work: {problem}\n"),
            },
            Self::Fenced {
                action,
                target,
                reply,
                access,
            } => outcome(action, target, reply, *access),
            Self::History { events, complete } => history(events, *complete),
            Self::Last { node, at_s } => match at_s {
                Some(at_s) => format!("{node} was last fenced at {}\n", time(*at_s)),
                None => format!("{node} was never fenced, as far as is known\n"),
            },
            Self::Validated { agent, valid, said } => {
                let result = if *valid { "succeeded" } else { "failed" };
                format!("Validation of {agent} {result}\n{said}")
            }
            Self::Metadata(text) | Self::Text(text) => text.clone(),
            Self::Missing(reason) => format!("{reason}\n"),
        }
    }

    /// The output with `--quiet`: for a history, when each node was last fenced. For everything else the exit code is enough.
    pub(super) fn in_short(&self) -> String {
        let Self::History { events, .. } = self else {
            return String::new();
        };
        let mut last: BTreeMap<&str, i64> = BTreeMap::new();
        for event in events.iter().filter(|e| e.state == "success") {
            // The newest comes first.
            last.entry(&event.target).or_insert(event.at_s);
        }
        last.values().map(|at_s| format!("{at_s}\n")).collect()
    }

    /// Adds the result to XML output.
    pub(super) fn xml(&self, output: &mut Output) {
        match self {
            Self::Devices(devices) => output.element(list(
                "Registered fence devices",
                devices.iter().map(|d| item(&d.id)),
            )),
            Self::Names { title, names, .. } => {
                output.element(list(title, names.iter().map(|name| item(name))))
            }
            Self::History { events, .. } => {
                output.element(list("fencing history", events.iter().map(event_element)))
            }
            Self::Last { node, at_s } => output.element(
                Element::new("last-fenced")
                    .with_attr("target", node)
                    .with_attr("when", at_s.map(time).unwrap_or_default()),
            ),
            Self::Validated { agent, valid, said } => output.element(
                Element::new("validate")
                    .with_attr("agent", agent)
                    .with_attr("valid", valid.to_string())
                    .with_child(command_output(*valid, said)),
            ),
            Self::Metadata(text) => output.document("metadata", text),
            Self::Fenced { reply, .. } if !reply.done => output.message(&reply.reason),
            Self::Fenced { reply, access, .. } => {
                let access = access.map(|how| how.to_string());
                let facts = [
                    ("grade", &reply.grade),
                    ("device", &reply.device),
                    ("delegate", &reply.by_node),
                    ("reason", &reply.reason),
                ];
                let facts = facts
                    .into_iter()
                    .chain(access.iter().map(|how| ("access", how)));
                let items =
                    facts.map(|(name, text)| text_element("item", text).with_attr("name", name));
                output.element(list("fence-result", items));
            }
            Self::Checked {
                problem: Some(reason),
                ..
            }
            | Self::Missing(reason) => output.message(reason),
            Self::Checked { .. } | Self::Text(_) => {}
        }
    }
}

fn command_output(valid: bool, said: &str) -> Element {
    let command = Element::new("command").with_attr("code", if valid { "0" } else { "1" });
    if said.is_empty() {
        return command;
    }
    command.with_child(
        Element::new("output")
            .with_attr("source", "stderr")
            .with_text(said),
    )
}

/// Programs written for Pacemaker read the text, and those written for Systole may read the attribute.
fn item(name: &str) -> Element {
    text_element("item", name).with_attr("name", name)
}

fn counted(lines: Vec<String>, what: &str) -> String {
    let mut text = String::new();
    for line in &lines {
        // Writing to a string cannot fail.
        let _ = writeln!(text, " {line}");
    }
    let _ = match lines.len() {
        0 => writeln!(text, "No {what}s found"),
        1 => writeln!(text, "1 {what} found"),
        n => writeln!(text, "{n} {what}s found"),
    };
    text
}

fn device_line(device: &Device) -> String {
    let targets = match device.targets.is_empty() {
        true => "not known".to_owned(),
        false => device.targets.join(" "),
    };
    let here = match device.runs_here {
        true => "used here",
        false => "not used here",
    };
    format!(
        "{} ({}), {here}, targets: {targets}",
        device.id, device.plugin
    )
}

fn outcome(action: &str, target: &str, reply: &FenceReply, access: Option<Confirmation>) -> String {
    if !reply.done {
        return format!("{action} of {target} failed: {}\n", reply.reason);
    }
    if action == "confirm" {
        return format!("{target} is considered off, because you confirmed it\n");
    }
    let by = match reply.by_node.as_str() {
        "" => String::new(),
        node => format!(" by {node}"),
    };
    let device = match reply.device.as_str() {
        "" => String::new(),
        device => format!(" with {device}"),
    };
    let tried = match reply.reason.as_str() {
        "" => String::new(),
        tried => format!("tried before: {tried}\n"),
    };
    format!(
        "{action} of {target} done{by}{device}: {}\n{tried}",
        shown_grade(&reply.grade, access)
    )
}

fn history(events: &[Event], complete: bool) -> String {
    let mut text = String::new();
    for e in events {
        let _ = writeln!(text, "{}", event_line(e));
    }
    let _ = match events.len() {
        0 => writeln!(text, "No fencing events found"),
        1 => writeln!(text, "1 event found"),
        n => writeln!(text, "{n} events found"),
    };
    if !complete {
        let _ = writeln!(text, "(only what this node knows: crmd does not answer)");
    }
    text
}

fn event_line(e: &Event) -> String {
    if e.has_booted_by_itself() {
        let (target, at) = (&e.target, time(e.at_s));
        return format!("{target} was not fenced: it rebooted by itself, seen='{at}'");
    }
    let delegate = match (e.delegate.as_str(), e.device.as_str()) {
        ("", "") => String::new(),
        (node, "") => format!("delegate={node}, "),
        (node, device) => format!("delegate={node}, device={device}, "),
    };
    let (head, key) = match e.state {
        "success" => (
            format!("successful ({})", shown_grade(&e.grade, e.access())),
            "completed",
        ),
        "pending" => ("pending".to_owned(), "started"),
        _ => (format!("failed [{}]", e.reason), "failed"),
    };
    let more = match (e.state, e.reason.as_str()) {
        ("success", reason) if !reason.is_empty() => format!(", {reason}"),
        _ => String::new(),
    };
    format!(
        "{} of {} {head}: {delegate}client={}, {key}='{}'{more}",
        e.action,
        e.target,
        e.client,
        time(e.at_s)
    )
}

fn event_element(e: &Event) -> Element {
    // The schema has no place of their own for the grade and the device. Programs look for the word "pending" here.
    let details = match (e.state, e.device.as_str()) {
        ("pending", _) => "pending".to_owned(),
        (_, "") => e.grade.clone(),
        (_, device) => format!("{} with {device}", e.grade),
    };
    let details = match e.access() {
        Some(how) => format!("{details}: {how}"),
        None => details,
    };
    Element::new("fence_event")
        .with_attr("action", &e.action)
        .with_attr("target", &e.target)
        .with_attr("client", &e.client)
        .with_attr("delegate", &e.delegate)
        .with_attr("origin", asked_by(&e.client).1)
        .with_attr("status", e.state)
        .with_attr("extended-status", details.trim_start())
        .with_attr("exit-reason", &e.reason)
        .with_attr("completed", time(e.at_s))
}

fn time(at_s: i64) -> String {
    match Timestamp::from_second(at_s) {
        Ok(at) => at
            .to_zoned_datetime(TimeZone::system())
            .strftime("%F %T %:z")
            .to_string(),
        Err(_) => at_s.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(done: bool) -> FenceReply {
        FenceReply {
            done,
            grade: "verified-off".into(),
            device: "power".into(),
            by_node: "n1".into(),
            reason: "no way".into(),
            ..FenceReply::default()
        }
    }

    #[test]
    fn the_answer_names_who_did_it_and_how_it_was_confirmed() {
        let shown = |done| CommandResult::Fenced {
            action: "reboot",
            target: "n2".into(),
            reply: reply(done),
            access: None,
        };
        assert_eq!(
            shown(true).text(false),
            "reboot of n2 done by n1 with power: verified-off\ntried before: no way\n"
        );
        assert_eq!(shown(false).text(false), "reboot of n2 failed: no way\n");
    }

    #[test]
    fn who_boots_by_itself_was_not_fenced() {
        let record = |grade| FenceRecord {
            proven: None,
            intent: "i".to_owned(),
            target: "n2".into(),
            action: "confirm".to_owned(),
            origin: "operator".to_owned(),
            result: Some(Ok(grade)),
            device: String::new(),
            by: None,
            at_s: 0,
        };
        let line = |grade| event_line(&Event::from(record(grade)));
        assert!(line(Grade::NewLife).starts_with("n2 was not fenced: it rebooted by itself"));
        assert!(line(Grade::Human).starts_with("confirm of n2 successful"));
    }

    #[test]
    fn lists_are_counted() {
        let names = |n: usize| CommandResult::Names {
            title: "t",
            what: "fence device",
            names: vec!["a".to_owned(); n],
        };
        assert_eq!(names(0).text(false), "No fence devices found\n");
        assert_eq!(names(1).text(false), " a\n1 fence device found\n");
        assert_eq!(names(2).text(false), " a\n a\n2 fence devices found\n");
    }

    #[test]
    fn in_short_a_history_is_when_each_node_was_last_fenced() {
        let event = |target: &str, state: &str, at| {
            Event::from(HistoryEntry {
                target: target.into(),
                action: "reboot".into(),
                state: state.into(),
                at,
                ..HistoryEntry::default()
            })
        };
        let events = vec![
            event("n1", "done", 30),
            event("n2", "done", 20),
            event("n1", "done", 10),
            event("n1", "failed", 40),
        ];
        let complete = true;
        assert_eq!(
            CommandResult::History { events, complete }.in_short(),
            "30\n20\n"
        );
    }

    #[test]
    fn history_tells_how() {
        let event = Event::from(HistoryEntry {
            target: "n2".into(),
            action: "off".into(),
            state: "done".into(),
            grade: "verified-off".into(),
            by_node: "n1".into(),
            device: "power".into(),
            origin: "crmd".into(),
            ..HistoryEntry::default()
        });
        let line = event_line(&event);
        assert!(
            line.starts_with("off of n2 successful (verified-off): delegate=n1, device=power, client=crmd, completed='1970-01-01"),
            "{line}"
        );
    }
}
