//! Tests that every option of fence devices has an effect: the same request with two values of an option leads to different calls
//! of the device, shown here side by side.

#![allow(clippy::unwrap_used)] // nothing here but tests

use cib::options::{FENCING, Setting, fencing};
use expect_test::{Expect, expect};
use std::{collections::BTreeSet, fs, path::Path};
use stonithd_core::*;

/// An option that takes effect when the cluster starts and monitors a device: where that is tested.
const ELSEWHERE: (Setting, &str, &str) = (
    fencing::MONITOR_TIMEOUT,
    "scheduler/tests/all/options/mod.rs",
    "a_fence_device_has_its_own_time_to_answer",
);

/// A request to the fencing daemon of n1, and how its only device reacts.
#[derive(Clone, Copy)]
struct Story {
    action: &'static str,
    targets: &'static [&'static str],
    /// Other parameters of the device.
    more: &'static [(&'static str, &'static str)],
    /// The calls that fail.
    fails: &'static [Verb],
}

const OFF: Story = Story {
    action: "off",
    targets: &["n2"],
    more: &[("pcmk_host_list", "n2 n3")],
    fails: &[],
};
const REBOOT: Story = Story {
    action: "reboot",
    ..OFF
};
const ON: Story = Story {
    action: "on",
    ..OFF
};

/// Returns the resulting calls, turn by turn. Calls in one turn run at the same time.
fn calls(option: Setting, value: &str, story: Story) -> String {
    let mut player = Player {
        fencer: Fencer::new("n1", Settings::default()),
        now: Now::default(),
        fails: story.fails,
        turns: Vec::new(),
    };
    player.tell(Input::Configuration(device(option, value, story.more)));
    player.play();
    for (client, target) in (1..).zip(story.targets) {
        let request = Request {
            target: (*target).to_owned(),
            action: story.action.to_owned(),
            random: 1_500,
            ..Request::default()
        };
        player.tell(Input::Request { client, request });
    }
    player.play();
    player.turns.join(" > ")
}

fn device(option: Setting, value: &str, more: &[(&str, &str)]) -> cib::Element {
    let others = more.iter().filter(|(name, _)| !option.is_called(name));
    let set = others.copied().chain([(option.name, value)]);
    let pairs: String = set
        .map(|(name, value)| format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#))
        .collect();
    let text = format!(
        r#"<cib><configuration><resources><primitive id="power" class="stonith" type="switch">
        <instance_attributes id="i">{pairs}</instance_attributes></primitive></resources></configuration></cib>"#
    );
    cib::Element::parse(&text).unwrap()
}

struct Player {
    fencer: Fencer,
    now: Now,
    fails: &'static [Verb],
    turns: Vec<String>,
}

impl Player {
    fn tell(&mut self, input: Input) {
        self.fencer.handle(self.now, input);
    }

    /// Plays until nothing more happens.
    fn play(&mut self) {
        loop {
            let commands: Vec<Command> =
                std::iter::from_fn(|| self.fencer.next_command()).collect();
            let said: Vec<String> = commands.iter().filter_map(said).collect();
            if !said.is_empty() {
                let at = match self.now.mono_ms {
                    0 => String::new(),
                    ms => format!("after {ms} ms: "),
                };
                self.turns.push(at + &said.join(", "));
            }
            let answers: Vec<Input> = commands.iter().filter_map(|c| self.answer(c)).collect();
            match self.fencer.poll_timeout() {
                _ if !answers.is_empty() => answers.into_iter().for_each(|input| self.tell(input)),
                Some(due_ms) => {
                    self.now.mono_ms = due_ms;
                    self.tell(Input::Tick);
                }
                None => return,
            }
        }
    }

    fn answer(&self, command: &Command) -> Option<Input> {
        let (run, call) = match command {
            Command::Call { run, call } => (*run, call),
            Command::Ask { ask, .. } => return Some(Input::AskEnded { ask: *ask }),
            _ => return None,
        };
        let result = match call.verb {
            verb if self.fails.contains(&verb) => CallResult::Failed("no route".to_owned()),
            Verb::List => CallResult::Targets(vec!["n2".to_owned()]),
            Verb::Status => CallResult::Status(Power::Off),
            _ => CallResult::Done,
        };
        Some(Input::Called { run, result })
    }
}

fn said(command: &Command) -> Option<String> {
    match command {
        Command::Call { call, .. } => {
            let port = match call.host_argument.as_str() {
                "" => call.port.clone(),
                name => format!("{name}={}", call.port),
            };
            let limit_s = call.timeout_ms / 1_000;
            let words = [&call.action, &port].map(String::as_str).join(" ");
            Some(format!("{} ({limit_s} s)", words.trim_end()))
        }
        Command::Ask { target, .. } => Some(format!("who else can fence {target}?")),
        _ => None,
    }
}

/// The options that are known to have an effect.
#[derive(Default)]
struct Seen(Vec<Setting>);

impl Seen {
    /// Returns the calls that follow from each of these values.
    fn calls(&mut self, option: Setting, values: &[&str], story: Story) -> Shown {
        self.0.push(option);
        let of_each = values.iter().map(|value| {
            let shown = calls(option, value, story);
            ((*value).to_owned(), shown)
        });
        Shown {
            name: option.name,
            of_each: of_each.collect(),
        }
    }
}

/// The calls that follow from each value of an option.
struct Shown {
    name: &'static str,
    of_each: Vec<(String, String)>,
}

impl Shown {
    fn are(&self, expected: Expect) {
        let lines = self.of_each.iter();
        let lines = lines.map(|(value, shown)| format!("{value}: {shown}\n"));
        expected.assert_eq(&lines.collect::<String>());
        let different: BTreeSet<&String> = self.of_each.iter().map(|(_, shown)| shown).collect();
        assert_eq!(
            different.len(),
            self.of_each.len(),
            "{} changes nothing",
            self.name
        );
    }
}

#[test]
fn every_option_of_devices_has_its_effect() {
    let mut seen = Seen::default();
    targets(&mut seen);
    when(&mut seen);
    orders(&mut seen);
    questions(&mut seen);
    monitors(&mut seen);
    seen.0.push(ELSEWHERE.0);
    let effective = FENCING.iter().filter(|o| o.ignored_because.is_none());
    let unseen = effective.filter(|option| !seen.0.contains(option));
    let names: Vec<&str> = unseen.map(|option| option.name).collect();
    assert!(names.is_empty(), "nobody has seen these work: {names:?}");
}

#[test]
fn what_is_tested_elsewhere_is() {
    let (option, file, test) = ELSEWHERE;
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = fs::read_to_string(root.join(file)).unwrap();
    let (name, test) = (option.name, format!("#[test]\nfn {test}()"));
    assert!(text.contains(&test), "{name}: {file} has no {test}");
}

fn targets(seen: &mut Seen) {
    seen.calls(fencing::HOST_ARGUMENT, &["plug", "domain"], OFF)
        .are(expect![[r#"
            plug: off plug=n2 (60 s) > status plug=n2 (60 s)
            domain: off domain=n2 (60 s) > status domain=n2 (60 s)
        "#]]);
    seen.calls(fencing::HOST_MAP, &["n2:7", "n2:8"], OFF)
        .are(expect![[r#"
            n2:7: off 7 (60 s) > status 7 (60 s)
            n2:8: off 8 (60 s) > status 8 (60 s)
        "#]]);
    seen.calls(fencing::HOST_LIST, &["n2", "n3"], OFF)
        .are(expect![[r#"
            n2: off n2 (60 s) > status n2 (60 s)
            n3: who else can fence n2?
        "#]]);
    let listed = Story {
        more: &[("pcmk_host_list", "n3")],
        ..OFF
    };
    seen.calls(
        fencing::HOST_CHECK,
        &["static-list", "dynamic-list", "none"],
        listed,
    )
    .are(expect![[r#"
        static-list: who else can fence n2?
        dynamic-list: list (10 s) > off n2 (60 s) > status n2 (60 s)
        none: off n2 (60 s) > status n2 (60 s)
    "#]]);
}

fn when(seen: &mut Seen) {
    seen.calls(fencing::DELAY_BASE, &["0", "3s", "n2:5s;n3:1s"], OFF)
        .are(expect![[r#"
            0: off n2 (60 s) > status n2 (60 s)
            3s: after 3000 ms: off n2 (60 s) > after 3000 ms: status n2 (60 s)
            n2:5s;n3:1s: after 5000 ms: off n2 (60 s) > after 5000 ms: status n2 (60 s)
        "#]]);
    seen.calls(fencing::DELAY_MAX, &["0", "10s"], OFF)
        .are(expect![[r#"
            0: off n2 (60 s) > status n2 (60 s)
            10s: after 1500 ms: off n2 (60 s) > after 1500 ms: status n2 (60 s)
        "#]]);
    let two = Story {
        targets: &["n2", "n3"],
        ..OFF
    };
    seen.calls(fencing::ACTION_LIMIT, &["1", "2"], two)
        .are(expect![[r#"
            1: off n2 (60 s) > status n2 (60 s) > off n3 (60 s) > status n3 (60 s)
            2: off n2 (60 s), off n3 (60 s) > status n2 (60 s), status n3 (60 s)
        "#]]);
}

fn orders(seen: &mut Seen) {
    let failing = |story| Story {
        fails: &[Verb::Off, Verb::On, Verb::Reboot, Verb::Status],
        ..story
    };
    seen.calls(fencing::REBOOT_ACTION, &["off", "cycle"], REBOOT)
        .are(expect![[r#"
            off: off n2 (60 s) > status n2 (60 s)
            cycle: cycle n2 (60 s)
        "#]]);
    seen.calls(fencing::REBOOT_TIMEOUT, &["20s", "40s"], REBOOT)
        .are(expect![[r#"
            20s: off n2 (20 s) > status n2 (60 s) > on n2 (60 s)
            40s: off n2 (40 s) > status n2 (60 s) > on n2 (60 s)
        "#]]);
    seen.calls(fencing::REBOOT_RETRIES, &["0", "1"], failing(REBOOT))
        .are(expect![[r#"
            0: off n2 (60 s) > who else can fence n2?
            1: off n2 (60 s) > after 1000 ms: off n2 (59 s) > after 1000 ms: who else can fence n2?
        "#]]);
    let cycles = Story {
        more: &[("pcmk_host_list", "n2"), ("pcmk_reboot_action", "cycle")],
        ..REBOOT
    };
    seen.calls(fencing::REBOOT_TIMEOUT, &["20s", "40s"], cycles)
        .are(expect![[r#"
            20s: cycle n2 (20 s)
            40s: cycle n2 (40 s)
        "#]]);
    seen.calls(fencing::REBOOT_RETRIES, &["0", "1"], failing(cycles))
        .are(expect![[r#"
            0: cycle n2 (60 s) > who else can fence n2?
            1: cycle n2 (60 s) > after 1000 ms: cycle n2 (59 s) > after 1000 ms: who else can fence n2?
        "#]]);
    seen.calls(fencing::OFF_ACTION, &["off", "kill"], OFF)
        .are(expect![[r#"
            off: off n2 (60 s) > status n2 (60 s)
            kill: kill n2 (60 s) > status n2 (60 s)
        "#]]);
    seen.calls(fencing::OFF_TIMEOUT, &["20s", "40s"], OFF)
        .are(expect![[r#"
            20s: off n2 (20 s) > status n2 (60 s)
            40s: off n2 (40 s) > status n2 (60 s)
        "#]]);
    seen.calls(fencing::OFF_RETRIES, &["0", "1"], failing(OFF))
        .are(expect![[r#"
            0: off n2 (60 s) > who else can fence n2?
            1: off n2 (60 s) > after 1000 ms: off n2 (59 s) > after 1000 ms: who else can fence n2?
        "#]]);
    seen.calls(fencing::ON_ACTION, &["on", "wake"], ON)
        .are(expect![[r#"
            on: on n2 (60 s)
            wake: wake n2 (60 s)
        "#]]);
    seen.calls(fencing::ON_TIMEOUT, &["20s", "40s"], ON)
        .are(expect![[r#"
            20s: on n2 (20 s)
            40s: on n2 (40 s)
        "#]]);
    seen.calls(fencing::ON_RETRIES, &["0", "1"], failing(ON))
        .are(expect![[r#"
            0: on n2 (60 s) > who else can fence n2?
            1: on n2 (60 s) > after 1000 ms: on n2 (59 s) > after 1000 ms: who else can fence n2?
        "#]]);
    seen.calls(fencing::STATUS_TIMEOUT, &["20s", "40s"], OFF)
        .are(expect![[r#"
            20s: off n2 (60 s) > status n2 (20 s)
            40s: off n2 (60 s) > status n2 (40 s)
        "#]]);
    let unlisted = Story { more: &[], ..OFF };
    seen.calls(fencing::LIST_TIMEOUT, &["20s", "40s"], unlisted)
        .are(expect![[r#"
            20s: list (20 s) > off n2 (60 s) > status n2 (60 s)
            40s: list (40 s) > off n2 (60 s) > status n2 (60 s)
        "#]]);
}

fn questions(seen: &mut Seen) {
    let unlisted = Story { more: &[], ..OFF };
    seen.calls(fencing::LIST_ACTION, &["list", "names"], unlisted)
        .are(expect![[r#"
            list: list (10 s) > off n2 (60 s) > status n2 (60 s)
            names: names (10 s) > off n2 (60 s) > status n2 (60 s)
        "#]]);
    let no_list = Story {
        fails: &[Verb::List],
        ..unlisted
    };
    seen.calls(fencing::LIST_RETRIES, &["0", "1"], no_list)
        .are(expect![[r#"
            0: list (10 s) > off n2 (60 s) > status n2 (60 s)
            1: list (10 s) > list (10 s) > off n2 (60 s) > status n2 (60 s)
        "#]]);
    seen.calls(fencing::STATUS_ACTION, &["status", "power"], OFF)
        .are(expect![[r#"
            status: off n2 (60 s) > status n2 (60 s)
            power: off n2 (60 s) > power n2 (60 s)
        "#]]);
    let no_status = Story {
        fails: &[Verb::Status],
        ..OFF
    };
    seen.calls(fencing::STATUS_RETRIES, &["0", "1"], no_status)
        .are(expect![[r#"
            0: off n2 (60 s) > status n2 (60 s)
            1: off n2 (60 s) > status n2 (60 s) > after 1000 ms: status n2 (59 s)
        "#]]);
}

/// The daemon monitors a device with the call and the number of attempts that it gets from the core.
fn monitors(seen: &mut Seen) {
    let monitor = |option: Setting, value| {
        let mut fencer = Fencer::new("n1", Settings::default());
        fencer.handle(
            Now::default(),
            Input::Configuration(device(option, value, OFF.more)),
        );
        let device = fencer.devices().next().unwrap();
        (
            device.call(Verb::Monitor, "", 1_000).action,
            device.attempts(&[Verb::Monitor]),
        )
    };
    assert_eq!(
        monitor(fencing::MONITOR_ACTION, "ping"),
        ("ping".to_owned(), 3)
    );
    assert_eq!(
        monitor(fencing::MONITOR_RETRIES, "4"),
        ("monitor".to_owned(), 5)
    );
    seen.0
        .extend([fencing::MONITOR_ACTION, fencing::MONITOR_RETRIES]);
}
