//! Tests topology and retries against a small model, which says which levels apply to a node, which devices are called how often,
//! and what the answer is.
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod layered;

use std::collections::{BTreeMap, VecDeque};
use stonithd_core::*;

const CONFIGURATIONS: u64 = 4_000;
const REQUESTS: u64 = 25;
const DEVICES: usize = 5;

/// A small random generator that gives the same numbers everywhere (splitmix64).
struct Random(u64);

impl Random {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % n
    }
}

/// How the levels of each kind select their node, by precedence: name, pattern, attribute.
const TARGETS: [&str; 3] = [
    r#"target="n2""#,
    r#"target-pattern="^n[2-9]$""#,
    r#"target-attribute="rack" target-value="left""#,
];

/// A configuration, and what the model derives from it.
struct Setup {
    document: cib::Element,
    retries: Vec<u32>,
    /// Devices of each level, in the order in which they are tried.
    levels: Vec<Vec<usize>>,
}

impl Setup {
    fn new(random: &mut Random) -> Self {
        let retries: Vec<u32> = (0..DEVICES).map(|_| random.below(4) as u32).collect();
        let devices = retries.iter().enumerate().map(|(d, retries)| {
            format!(
                r#"<primitive id="d{d}" class="stonith" type="switch"><instance_attributes id="d{d}-i"><nvpair id="d{d}-l" name="pcmk_host_list" value="n2"/><nvpair id="d{d}-r" name="pcmk_off_retries" value="{retries}"/></instance_attributes></primitive>"#
            )
        });
        let devices: String = devices.collect();
        // At least one kind of target, with some of the indexes. Levels with the same index are merged.
        let first = random.below(3) as usize;
        let mut chosen: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        let mut elements = String::new();
        for (kind, target) in TARGETS.iter().enumerate().skip(first) {
            for at in 0..=random.below(4) {
                let index = 1 + random.below(5);
                let members: Vec<usize> = (0..DEVICES).filter(|_| random.below(3) == 0).collect();
                if members.is_empty() {
                    continue;
                }
                let names: Vec<String> = members.iter().map(|d| format!("d{d}")).collect();
                elements += &format!(
                    r#"<fencing-level id="l{kind}-{at}" index="{index}" {target} devices="{}"/>"#,
                    names.join(",")
                );
                if kind == first {
                    chosen.entry(index).or_default().extend(members);
                }
            }
            if chosen.is_empty() {
                // If the first kind has no level, start over.
                return Self::new(random);
            }
        }
        let text = format!(
            r#"<cib><configuration><nodes><node id="2" uname="n2"><instance_attributes id="n"><nvpair id="r" name="rack" value="left"/></instance_attributes></node></nodes><resources>{devices}</resources><fencing-topology>{elements}</fencing-topology></configuration></cib>"#
        );
        Self {
            document: cib::Element::parse(&text).unwrap(),
            retries,
            levels: chosen.into_values().collect(),
        }
    }
}

/// How a device behaves during one request.
#[derive(Clone, Copy, Debug)]
struct Fate {
    /// How many calls to switch off fail first.
    fails: u32,
    /// Whether it cannot report a node's power state.
    is_mute: bool,
}

/// Returns what must happen: all calls in order, and the answer.
fn expected(setup: &Setup, fates: &[Fate]) -> (Vec<String>, Option<Grade>) {
    let mut calls = Vec::new();
    let mut left: Vec<u32> = fates.iter().map(|fate| fate.fails).collect();
    for level in &setup.levels {
        let mut grade = Grade::VerifiedOff;
        let works = level.iter().all(|&d| {
            let tries = (setup.retries[d] + 1).min(left[d] + 1);
            calls.extend((0..tries).map(|_| format!("off d{d}")));
            let failed = left[d].min(tries);
            left[d] -= failed;
            if failed == tries {
                return false;
            }
            calls.push(format!("status d{d}"));
            if fates[d].is_mute {
                grade = Grade::Acknowledged;
            }
            true
        });
        if works {
            calls.extend(level.iter().map(|d| format!("on d{d}")));
            return (calls, Some(grade));
        }
    }
    (calls, None)
}

/// Returns what does happen.
fn played(fencer: &mut Fencer, now: &mut Now, fates: &[Fate]) -> (Vec<String>, Option<Grade>) {
    let request = Request {
        intent: format!("i{}", now.mono_ms),
        target: "n2".to_owned(),
        action: "reboot".to_owned(),
        timeout_ms: 3_600_000,
        ..Request::default()
    };
    fencer.handle(*now, Input::Request { client: 1, request });
    let mut left: Vec<u32> = fates.iter().map(|fate| fate.fails).collect();
    let (mut calls, mut answer) = (Vec::new(), None);
    loop {
        let mut inputs = VecDeque::new();
        while let Some(command) = fencer.next_command() {
            match command {
                Command::Call { run, call } => {
                    let device: usize = call.device[1..].parse().unwrap();
                    calls.push(format!("{} d{device}", call.verb.word()));
                    let result = match call.verb {
                        Verb::Off if left[device] > 0 => {
                            left[device] -= 1;
                            CallResult::Failed("no".to_owned())
                        }
                        Verb::Status if fates[device].is_mute => CallResult::Unsupported,
                        Verb::Status => CallResult::Status(Power::Off),
                        _ => CallResult::Done,
                    };
                    inputs.push_back(Input::Called { run, result });
                }
                Command::Reply { reply, .. } => answer = Some(reply.result.ok()),
                _ => {}
            }
        }
        match inputs.pop_front() {
            Some(input) => {
                assert!(inputs.is_empty(), "one device at a time");
                fencer.handle(*now, input);
            }
            None => match fencer.poll_timeout() {
                Some(due) => {
                    now.mono_ms = due;
                    fencer.handle(*now, Input::Tick);
                }
                None => return (calls, answer.unwrap()),
            },
        }
    }
}

#[test]
fn levels_and_retries_are_as_the_model_says() {
    let mut proven = 0;
    for seed in 0..CONFIGURATIONS {
        let mut random = Random(seed);
        let setup = Setup::new(&mut random);
        let mut fencer = Fencer::new("n1", Settings::default());
        let mut now = Now::default();
        fencer.handle(now, Input::Configuration(setup.document.clone()));
        for _ in 0..REQUESTS {
            now.mono_ms += 1;
            let fates = (0..DEVICES).map(|_| Fate {
                fails: random.below(6) as u32,
                is_mute: random.below(4) == 0,
            });
            let fates: Vec<Fate> = fates.collect();
            let wanted = expected(&setup, &fates);
            let happened = played(&mut fencer, &mut now, &fates);
            assert_eq!(happened, wanted, "seed {seed}, {fates:?}");
            proven += u64::from(wanted.1.is_some());
        }
    }
    let all = CONFIGURATIONS * REQUESTS;
    assert!(proven > all / 4 && proven < all, "{proven} of {all}");
}
