//! A command that the status advises is not refused, and a command does what its dry run has said.

use crate::beside::storms::site::{
    record::{Advice, Look, Order, Record},
    service,
    setup::MACHINE,
};
use serde_json::Value;
use std::collections::BTreeSet;

/// How the commands begin whose exit code 1 is a finding.
const CHECKS: [&str; 3] = [
    "systole status",
    "systole cluster status",
    "systole fence check",
];
/// The exit code of a command that has made its change, and has not waited for the end.
const STILL_AT_WORK: i32 = 124;

/// A resource on a node, and whether it is a copy.
type Place = (String, String, bool);

pub(super) fn refused_advice(record: &Record) -> Vec<String> {
    let is_refused = |it: &&Advice| {
        let is_finding =
            it.answer.code == 1 && CHECKS.iter().any(|check| it.command.starts_with(check));
        it.answer.code != 0 && !is_finding && it.still_stands
    };
    let sentence = |Advice {
                        command, answer, ..
                    }: &Advice| {
        format!(
            "the advised '{command}' ends with exit code {}: {}",
            answer.code,
            answer.text.trim()
        )
    };
    record
        .advice
        .iter()
        .filter(is_refused)
        .map(sentence)
        .collect()
}

pub(super) fn wrong_dry_runs(record: &Record) -> Vec<String> {
    let sentence = |it: &Order| {
        difference(it).map(|how| format!("'{}' differs from its dry run: {how}", it.command))
    };
    record.orders.iter().filter_map(sentence).collect()
}

fn difference(
    Order {
        dry_run,
        answer,
        before,
        after,
        ..
    }: &Order,
) -> Option<String> {
    if (dry_run.code == 0) != [0, STILL_AT_WORK].contains(&answer.code) {
        return Some(format!(
            "exit code {} instead of {}: {}",
            answer.code,
            dry_run.code,
            answer.text.trim()
        ));
    }
    let forecast: Value = serde_json::from_str(&dry_run.text).unwrap_or_default();
    let actions = forecast["actions"].as_array().filter(|_| dry_run.code == 0);
    let actions = Vec::from_iter(actions.into_iter().flatten().filter_map(Value::as_str));
    let (mut expected, found) = (places(before), places(after));
    let named = Vec::from_iter(
        actions
            .iter()
            .filter_map(|action| apply(action, &mut expected)),
    );
    // Checks and the connections of remote nodes cannot be seen from outside.
    let is_visible =
        |id: &str| id == MACHINE || id.ends_with("-address") || id.ends_with("-server");
    expected.retain(|(resource, ..)| is_visible(resource));
    if expected != found {
        return Some(format!(
            "{} instead of {}",
            listed(&(&found - &expected)),
            listed(&(&expected - &found))
        ));
    }
    let mut unnamed = service::ALL
        .into_iter()
        .filter(|it| !named.iter().any(|id| it.owns(id)));
    let restarted = unnamed.find(|it| !before.of(*it).eq(after.of(*it)))?;
    Some(format!("{restarted} was restarted"))
}

/// Carries out a line such as `Promote db-server:1 ( Unpromoted -> Promoted beta )`, and returns its resource.
fn apply<'a>(action: &'a str, places: &mut BTreeSet<Place>) -> Option<&'a str> {
    let (head, rest) = action.split_once('(')?;
    let (verb, subject) = head.trim().split_once(' ')?;
    let resource = subject.trim().split(':').next()?;
    let words = Vec::from_iter(rest.split(')').next()?.split_whitespace());
    let is_node = |word: &&&str| word.starts_with(char::is_lowercase);
    let (from, to) = (words.iter().find(is_node)?, words.iter().rfind(is_node)?);
    let role = words
        .iter()
        .rfind(|word| word.starts_with(char::is_uppercase));
    let is_database = service::ALL
        .iter()
        .any(|it| it.is_database() && resource == format!("{it}-server"));
    places.retain(|(id, node, _)| id != resource || node != from);
    if verb != "Stop" && role != Some(&"Stopped") {
        places.insert((
            resource.to_owned(),
            (*to).to_owned(),
            is_database && role != Some(&"Promoted"),
        ));
    }
    Some(resource)
}

fn places(look: &Look) -> BTreeSet<Place> {
    look.instances
        .iter()
        .map(|it| (it.resource.clone(), it.node.to_owned(), it.is_copy))
        .collect()
}

fn listed(places: &BTreeSet<Place>) -> String {
    let words = |(resource, node, is_copy): &Place| {
        format!(
            "{}{resource} on {node}",
            if *is_copy { "a copy of " } else { "" }
        )
    };
    match places.is_empty() {
        true => "nothing".to_owned(),
        false => Vec::from_iter(places.iter().map(words)).join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::beside::storms::site::record::{Answer, examples::look};
    use serde_json::json;

    #[test]
    fn advice_that_fails_and_still_stands_is_refused() {
        let fails = |command: &str, code, still_stands| {
            let advice = Advice {
                command: command.to_owned(),
                answer: Answer {
                    code,
                    text: String::new(),
                },
                still_stands,
            };
            !refused_advice(&Record {
                advice: vec![advice],
                ..Record::default()
            })
            .is_empty()
        };
        assert!(fails("crm_resource --cleanup -r web", 1, true));
        assert!(fails("systole fence check", 64, true));
        assert!(!fails("systole fence check", 1, true));
        assert!(!fails("crm_resource --cleanup -r web", 106, false));
    }

    #[test]
    fn a_dry_run_is_held_to_its_places_its_silence_and_its_exit_code() {
        let found = |code, primary, web_pid| {
            let actions = [
                "Stop   db-server:0 ( Promoted alpha )  due to x",
                "Promote db-server:1 ( Unpromoted -> Promoted beta )",
                "Move remote1 ( alpha -> beta )",
            ];
            let db = |node| ("db-server", node, u32::from(node == primary));
            let order = Order {
                command: "standby".to_owned(),
                dry_run: Answer {
                    code: 0,
                    text: json!({"actions": actions}).to_string(),
                },
                answer: Answer {
                    code,
                    text: "no".to_owned(),
                },
                before: look(
                    0,
                    &[
                        ("db-server", "alpha", 1),
                        ("db-server", "beta", 0),
                        ("db-server", "gamma", 0),
                        ("web-server", "beta", 7),
                    ],
                ),
                after: look(
                    9,
                    &[db("beta"), db("gamma"), ("web-server", "beta", web_pid)],
                ),
            };
            wrong_dry_runs(&Record {
                orders: vec![order],
                ..Record::default()
            })
            .concat()
        };
        assert_eq!(found(0, "beta", 7), "");
        assert!(found(0, "gamma", 7).contains("db-server on gamma instead of db-server on beta"));
        assert!(found(0, "beta", 8).ends_with("web was restarted"));
        assert!(found(107, "beta", 7).ends_with("exit code 107 instead of 0: no"));
    }
}
