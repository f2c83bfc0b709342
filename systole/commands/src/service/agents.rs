//! Reads the words of `--agent`, and checks values against an agent's metadata.

use crate::configuration as config;
use cib::{suggest, value};
use client::{Failure, agents, names, values};
use ocf_runner::metadata::Metadata;
use std::collections::{BTreeMap, BTreeSet};

/// Before these agents of ours existed, their types alone meant Debian's agents, and they still do.
const NEED_FULL_NAME: [&str; 1] = [ocf_agents::mariadb::AGENT];

/// A part of a service, as the user has described it.
pub(super) struct Chosen {
    /// `class:provider:type` or `class:type`.
    pub(super) agent: String,
    /// The end of its id.
    pub(super) name: String,
    pub(super) parameters: BTreeMap<String, String>,
}

/// Reads any number of `AGENT [as PART] [NAME=VALUE]…`.
pub(super) fn parse(words: &[String]) -> Result<Vec<Chosen>, Failure> {
    let (mut words, mut all, mut taken) = (words.iter().peekable(), Vec::new(), BTreeSet::new());
    while let Some(word) = words.next() {
        let agent = full_name(word)?;
        let name = match words.next_if(|word| *word == "as") {
            Some(_) => super::wish::name(words.next().map_or("", String::as_str))
                .map_err(Failure::usage)?,
            None => {
                let kind = names::sanitized(&config::agent_parts(&agent).2.to_lowercase());
                config::unused_id(&kind, |name| taken.contains(name))
            }
        };
        if !taken.insert(name.clone()) {
            return Err(Failure::usage(format!("two parts are called '{name}'")));
        }
        let mut parameters = BTreeMap::new();
        while let Some(word) = words.next_if(|word| word.contains('=')) {
            parameters.extend([values::parameter(word).map_err(Failure::usage)?]);
        }
        all.push(Chosen {
            agent,
            name,
            parameters,
        });
    }
    Ok(all)
}

fn full_name(word: &str) -> Result<String, Failure> {
    match config::agent_parts(word) {
        ("ocf", Some(provider), kind) if !provider.is_empty() && !kind.is_empty() => {
            Ok(word.to_owned())
        }
        ("systemd" | "lsb" | "service", _, kind) if !kind.is_empty() => {
            Ok(word.trim_end_matches(".service").to_owned())
        }
        ("stonith", ..) => Err(Failure::usage(
            "a fence device is not a service; to add one: systole fence setup",
        )),
        _ if !word.contains([':', '=']) => installed(word),
        _ => Err(Failure::usage(format!(
            "'{word}' is not an agent: expected a name such as IPaddr2, ocf:heartbeat:IPaddr2 or systemd:nginx"
        ))),
    }
}

/// The one OCF agent of this type on this machine.
fn installed(kind: &str) -> Result<String, Failure> {
    let runner = agents::runner();
    let mut by_type: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for provider in runner.providers() {
        for known in runner.agents(&provider) {
            let agent = format!("ocf:{provider}:{known}");
            if !NEED_FULL_NAME.contains(&&*agent) {
                by_type.entry(known).or_default().push(agent);
            }
        }
    }
    match by_type.get(kind).map(Vec::as_slice) {
        Some([only]) => Ok(only.clone()),
        Some(several) => Err(Failure::usage(format!(
            "several agents are called '{kind}': choose {}",
            several.join(" or ")
        ))),
        None => {
            let hint = suggest(kind, by_type.keys().map(String::as_str));
            let hint = hint.unwrap_or_else(|| {
                format!("see 'ocf-runner list', or write systemd:{kind} for a unit")
            });
            Err(Failure::no_such(format!(
                "no agent '{kind}' is installed on this machine; {hint}"
            )))
        }
    }
}

/// What is wrong with these values for an agent, in words. Unknown and missing parameters are found by the checks of every change.
pub(super) fn unfit_values<'p>(
    agent: &str,
    parameters: impl IntoIterator<Item = (&'p str, &'p str)>,
) -> Vec<String> {
    let takes_none = !["ocf", "stonith"].contains(&config::agent_parts(agent).0);
    let metadata = config::metadata(agent).unwrap_or_default();
    let unfit = parameters
        .into_iter()
        .filter_map(|(name, value)| match takes_none {
            true => Some(format!(
                "{agent} takes no parameters, so '{name}' would have no effect"
            )),
            false => expected_instead(&metadata, name, value)
                .map(|expected| format!("the parameter '{name}' of {agent} must be {expected}")),
        });
    unfit.collect()
}

fn expected_instead(metadata: &Metadata, name: &str, given: &str) -> Option<&'static str> {
    let parameter = metadata.parameters.iter().find(|p| p.name == name)?;
    let (fits, expected): (fn(&str) -> bool, _) = match parameter.kind.as_str() {
        "integer" => (|text| text.parse::<i64>().is_ok(), "a whole number"),
        "boolean" => (|text| value::boolean(text).is_some(), "true or false"),
        _ => return None,
    };
    // Some agents declare a type that their own default does not have.
    let is_declared_rightly = parameter
        .default
        .as_deref()
        .is_none_or(|default| default.is_empty() || fits(default));
    (is_declared_rightly && !fits(given)).then_some(expected)
}
