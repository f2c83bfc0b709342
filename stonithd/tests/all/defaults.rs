//! Tests that writing out the documented default of a device's parameter changes nothing.

#![allow(clippy::unwrap_used)] // nothing here but tests

use cib::{Element, options::FENCING};
use futures::executor::block_on;
use stonithd_core::{
    Abilities, CallResult, Command, Fencer, Input, Now, Power, Request, Settings, Verb,
};
use stonithd_plugins::{Plugin, Plugins};

const AGENTS: [&str; 5] = [
    "fence_xvm",
    "fence_ipmilan",
    "fence_scsi",
    "fence_sbd",
    "external/ipmi",
];

/// How a device answers. `None`: it does not.
type Behaviour = fn(Verb) -> Option<CallResult>;

const BEHAVIOURS: [Behaviour; 5] = [
    works,
    |_| Some(CallResult::Failed("no route".to_owned())),
    |_| None,
    |verb| works(verb).filter(|_| verb != Verb::On),
    |verb| match verb {
        Verb::Status => Some(CallResult::Status(Power::On)),
        _ => works(verb),
    },
];

#[test]
fn a_default_may_be_written_out() {
    let built_in = stonithd_plugins::declarations().map(|d| (d.name(), defaults(&d.metadata())));
    let mut differences = Vec::new();
    for (kind, own) in built_in.chain(AGENTS.map(|agent| (agent, Vec::new()))) {
        let common = FENCING.iter().filter(|option| !option.default.is_empty());
        let common = common.map(|option| (option.name.to_owned(), option.default.to_owned()));
        let unsaid = all_stories(kind, "");
        assert!(unsaid.iter().any(|line| line.contains("Ok(")), "{kind}");
        for (name, value) in common.chain(own) {
            let pair = format!(r#"<nvpair id="p" name="{name}" value="{value}"/>"#);
            if all_stories(kind, &pair) != unsaid {
                differences.push(format!("{kind}: {name}={value}"));
            }
        }
    }
    assert_eq!(differences, [""; 0]);
}

fn works(verb: Verb) -> Option<CallResult> {
    Some(match verb {
        Verb::Status => CallResult::Status(Power::Off),
        _ => CallResult::Done,
    })
}

fn defaults(metadata: &str) -> Vec<(String, String)> {
    let root = Element::parse(metadata).unwrap();
    let defaults = root
        .child("parameters")
        .unwrap()
        .children()
        .filter_map(|p| {
            let default = p.child("content")?.attr("default")?;
            Some((p.attr("name")?.to_owned(), default.to_owned()))
        });
    defaults.collect()
}

/// Returns what happens after each kind of request, with and without a quorum, however the device behaves.
fn all_stories(kind: &str, pair: &str) -> Vec<String> {
    let cib = format!(
        r#"<cib><configuration><resources><primitive id="d" class="stonith" type="{kind}"><instance_attributes id="i">
        <nvpair id="l" name="pcmk_host_list" value="n2"/>{pair}</instance_attributes></primitive></resources></configuration></cib>"#
    );
    let cib = Element::parse(&cib).unwrap();
    // No agent is installed for these plugins, so only built-in types have metadata.
    let abilities = block_on(Plugins::new(Vec::new(), "").describe(kind));
    let abilities = abilities.unwrap_or_else(Abilities::all);
    let mut lines = Vec::new();
    for (action, at_once) in [
        ("reboot", false),
        ("reboot", true),
        ("off", false),
        ("on", false),
    ] {
        for behaviour in BEHAVIOURS {
            let request = Request {
                target: "n2".to_owned(),
                action: action.to_owned(),
                at_once,
                random: 1_500,
                ..Request::default()
            };
            let (kind, abilities) = (kind.to_owned(), abilities.clone());
            let setup = [
                Input::Configuration(cib.clone()),
                Input::Described { kind, abilities },
            ];
            lines.extend(story(setup, request, behaviour));
        }
    }
    lines
}

fn story(setup: [Input; 2], request: Request, behaviour: Behaviour) -> Vec<String> {
    let (mut fencer, mut now) = (Fencer::new("n1", Settings::default()), Now::default());
    setup
        .into_iter()
        .for_each(|input| fencer.handle(now, input));
    let device = fencer.devices().next().unwrap();
    let sources = fencer.power_sources("n2", 5_000).len();
    let facts = (
        device.proves(),
        device.mode(),
        device.strict_limit(),
        sources,
    );
    let mut lines = vec![format!("{facts:?}")];
    fencer.handle(now, Input::Request { client: 1, request });
    loop {
        match (fencer.next_command(), fencer.poll_timeout()) {
            (Some(Command::Call { run, call }), _) => {
                lines.push(format!(
                    "{}: {} within {}",
                    now.mono_ms, call.action, call.timeout_ms
                ));
                if let Some(result) = behaviour(call.verb) {
                    fencer.handle(now, Input::Called { run, result });
                }
            }
            (Some(Command::Reply { reply, .. }), _) => lines.push(format!("{reply:?}")),
            (Some(_), _) => {}
            (None, Some(due_ms)) => {
                now.mono_ms = due_ms;
                fencer.handle(now, Input::Tick);
            }
            (None, None) => return lines,
        }
    }
}
