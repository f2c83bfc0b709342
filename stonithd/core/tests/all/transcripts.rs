//! Plays the files of `testdata/`: events, each followed by the resulting commands (lines with `>`).
//! `UPDATE_EXPECT=1` rewrites them. The devices after `resources` get the meta attribute `verify=true`, and those after `agents` do not.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a driver of tests")]

use cib::fencing::Purpose;
use std::{collections::VecDeque, fmt::Write, fs, path::Path};
use stonithd_core::*;

#[test]
fn all() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata");
    let mut files: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|e| e.unwrap().path())
        .collect();
    files.sort();
    assert!(files.len() >= 8, "{files:?}");
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        expect_test::expect_file![&file].assert_eq(&play(&text));
    }
}

struct Player {
    fencer: Fencer,
    /// The nodes that the fencer last wrote down as off and still to be switched on.
    owes: Vec<String>,
    /// The failures to switch a node on that the event `failed-on` has not shown yet.
    failed_on: VecDeque<(String, String)>,
    now: Now,
}

fn play(text: &str) -> String {
    let mut player = Player {
        fencer: Fencer::new("n1", Settings::default()),
        owes: Vec::new(),
        failed_on: VecDeque::new(),
        now: Now::default(),
    };
    let mut out = String::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if line.starts_with('>') {
            continue;
        }
        writeln!(out, "{line}").unwrap();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut body = String::new();
        if line == "resources" || line == "agents" {
            for line in lines.by_ref() {
                writeln!(out, "{line}").unwrap();
                if line == "end" {
                    break;
                }
                body.push_str(line);
            }
        }
        out.push_str(&player.event(line, &body));
    }
    out
}

impl Player {
    // Long: one arm for each kind of event.
    fn event(&mut self, line: &str, body: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        let number = |at: usize| words[at].parse::<u64>().unwrap();
        let rest = |at: usize| words[at..].join(" ");
        let input = match words[0] {
            "resources" => Input::Configuration(document(&verified(body))),
            "agents" => Input::Configuration(document(body)),
            "at" => {
                self.now.mono_ms = number(1);
                self.now.wall_s = 1_000 + self.now.mono_ms as i64 / 1_000;
                Input::Tick
            }
            "wake" => {
                let due = self.fencer.poll_timeout().unwrap();
                self.now.mono_ms = self.now.mono_ms.max(due);
                self.fencer.handle(self.now, Input::Tick);
                let commands = self.commands();
                return format!("> at {}\n{commands}", self.now.mono_ms);
            }
            "request" => Input::Request {
                client: number(1),
                request: request(&words[2..]),
            },
            "end-of" => {
                let reboot = Some(words[1].to_owned());
                let job = Job::new(request(&words[3..]), Purpose::EndOfReboot, reboot);
                self.fencer.handle_fence_job(self.now, number(2), job);
                return self.commands();
            }
            "called" => Input::Called {
                run: number(1),
                result: match words[2] {
                    "done" => CallResult::Done,
                    "on" => CallResult::Status(Power::On),
                    "off" => CallResult::Status(Power::Off),
                    "unsupported" => CallResult::Unsupported,
                    "targets" => {
                        CallResult::Targets(words[3..].iter().map(|w| (*w).to_owned()).collect())
                    }
                    "failed" => CallResult::Failed(rest(3)),
                    other => panic!("{other}"),
                },
            },
            "offer" => Input::Offered {
                ask: number(1),
                offer: Offer {
                    node: words[2].to_owned(),
                    devices: words[3..].iter().map(|w| (*w).to_owned()).collect(),
                },
            },
            "ask-ended" => Input::AskEnded { ask: number(1) },
            "relayed" => Input::Relayed {
                relay: number(1),
                result: match words[2] {
                    "done" => Ok(Reply {
                        tried: String::new(),
                        result: Ok(Grade::from_name(words[3]).unwrap()),
                        device: words[4].to_owned(),
                        by_node: words[5].to_owned(),
                        elapsed_ms: 0,
                    }),
                    "refused" => Ok(Reply {
                        tried: String::new(),
                        result: Err(rest(3)),
                        device: String::new(),
                        by_node: String::new(),
                        elapsed_ms: 0,
                    }),
                    _ => Err(rest(3)),
                },
            },
            "owed" => Input::PendingPowerOn(words[1..].iter().map(|w| (*w).to_owned()).collect()),
            "left-off" => Input::LeftOff(vec![rest(1)]),
            "may-switch-on" => Input::MaySwitchOn(rest(1)),
            "written" => return format!("> {:?}\n", self.fencer.left_off()),
            "failed-on" => return format!("> {:?}\n", self.failed_on.pop_front()),
            "correct" => {
                let pairs = words[2..].iter().filter_map(|pair| pair.split_once('='));
                let changes = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
                if let Err(reason) = self.fencer.correct_credentials(words[1], changes.collect()) {
                    return format!("> refused: {reason}\n");
                }
                Input::Tick
            }
            "parameters" => {
                let device = self.fencer.devices().find(|d| d.id == words[1]).unwrap();
                return format!("> {:?}\n", device.call(Verb::Off, "n2", 1).parameters);
            }
            "metadata" => {
                let mut abilities = Abilities::of(|action| words[2..].contains(&action));
                abilities.on_gives_access = words.contains(&"automatic");
                abilities.on_runs_on_target = words.contains(&"on_target");
                let default = |name: &str| {
                    words
                        .iter()
                        .find_map(|w| w.strip_prefix(&format!("{name}=")))
                };
                let abilities = abilities.with_defaults(|name| default(name).map(str::to_owned));
                let kind = words[1].to_owned();
                Input::Described { kind, abilities }
            }
            "paths" => {
                let paths = self.fencer.fencing_paths(words[1], 1_000).into_iter();
                let paths = paths.map(|path| {
                    let proves = path
                        .checks
                        .map_or_else(|why| why, |c| c.proves.name().to_owned());
                    format!("> level {}, {}: {proves}\n", path.level, path.device)
                });
                let sources = self.fencer.power_sources(words[1], 1_000).into_iter();
                let sources = sources.map(|source| format!("> power: {}\n", source.devices));
                return paths.chain(sources).collect();
            }
            "who-has-whom" => Input::RefreshTargets,
            "term" => Input::TermSeen(number(1)),
            "life" => Input::LifeSeen {
                node: words[1].to_owned(),
                number: number(2),
                raft_id: words.get(3).map_or(0, |id| id.parse().unwrap()),
            },
            "register" | "remove" => {
                let registration = registration(&words);
                if let Err(reason) = self.fencer.check_registration(&registration) {
                    return format!("> refused: {reason}\n");
                }
                Input::Register(registration)
            }
            "history" => {
                let lines = self.fencer.history().map(|e| {
                    let result = match &e.state {
                        HistoryState::Done(grade) => grade.name(),
                        other => other.name(),
                    };
                    format!(
                        "> {} {} {} {result} by '{}' of '{}' at {} {}\n",
                        e.intent, e.action, e.target, e.device, e.by_node, e.at_s, e.reason
                    )
                });
                return lines.collect();
            }
            "owes" => return format!("> to be switched on: {:?}\n", self.owes),
            "can" => {
                let ids: Vec<&str> = self
                    .fencer
                    .devices_for(words[1])
                    .iter()
                    .map(|d| d.id.as_str())
                    .collect();
                return format!("> {}\n", ids.join(" "));
            }
            other => panic!("unknown event {other}"),
        };
        self.fencer.handle(self.now, input);
        self.commands()
    }

    fn commands(&mut self) -> String {
        let mut out = String::new();
        while let Some(command) = self.fencer.next_command() {
            let line = match command {
                Command::Call { run, call } => format!(
                    "call {run}: {} {} {} port={}{} within {} ms",
                    call.device,
                    call.action,
                    call.target,
                    call.port,
                    call.parameters
                        .get("delay")
                        .map_or(String::new(), |s| format!(" delay={s}")),
                    call.timeout_ms
                ),
                Command::Ask { ask, target, .. } => format!("ask {ask}: who can fence {target}"),
                Command::Relay { relay, order } => format!(
                    "relay {relay}: {} to {} with '{}' within {} ms, intent {}",
                    order.request.action,
                    order.to,
                    order.request.device,
                    order.request.timeout_ms,
                    order.request.intent
                ),
                Command::SavePendingPowerOn(targets) => {
                    self.owes = targets.into_iter().collect();
                    continue;
                }
                Command::Reply { client, reply } => match reply.result {
                    Ok(grade) => format!(
                        "reply {client}: {} by {} of {} after {} ms",
                        grade.name(),
                        reply.device,
                        reply.by_node,
                        reply.elapsed_ms
                    ),
                    Err(reason) => format!("reply {client}: failed: {reason}"),
                },
                Command::PowerOnFailed { line, reason } => {
                    self.failed_on.push_back((line, reason));
                    continue;
                }
                Command::Log { severity, text } => format!("{severity:?}: {text}"),
            };
            writeln!(out, "> {line}").unwrap();
        }
        out
    }
}

/// `register device ID KIND NAME=VALUE…`, `register level TARGET INDEX DEVICE…`, `remove device ID`,
/// `remove level TARGET INDEX`.
fn registration(words: &[&str]) -> Registration {
    let text = |at: usize| words[at].to_owned();
    let index = || words[3].parse().unwrap();
    match words[..2] {
        ["register", "device"] => Registration::Device {
            id: text(2),
            kind: text(3),
            parameters: words[4..]
                .iter()
                .filter_map(|pair| pair.split_once('='))
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        },
        ["remove", "device"] => Registration::NoDevice { id: text(2) },
        ["register", "level"] => Registration::Level {
            target: text(2),
            index: index(),
            devices: words[4..].iter().map(|w| (*w).to_owned()).collect(),
        },
        _ => Registration::NoLevel {
            target: text(2),
            index: index(),
        },
    }
}

fn request(words: &[&str]) -> Request {
    let mut request = Request {
        origin: "test".to_owned(),
        timeout_ms: 60_000,
        term: 1,
        life_number: 1,
        ..Request::default()
    };
    for word in words {
        let (name, value) = word.split_once('=').unwrap_or((word, "1"));
        let number = || value.parse::<u64>().unwrap();
        match name {
            "intent" => request.intent = value.to_owned(),
            "target" => request.target = value.to_owned(),
            "action" => request.action = value.to_owned(),
            "device" => request.device = value.to_owned(),
            "life" => request.life_number = number(),
            "timeout" => request.timeout_ms = number(),
            "delay" => request.delay_ms = number(),
            "term" => request.term = number(),
            "random" => request.random = number(),
            "relayed" => request.relayed = true,
            "at-once" => request.at_once = true,
            other => panic!("{other}"),
        }
    }
    request
}

/// Parses the content of `<configuration>`.
fn document(body: &str) -> cib::Element {
    let text = format!("<cib><configuration>{body}</configuration></cib>");
    cib::Element::parse(&text).unwrap()
}

/// Asks for every device to be verified.
fn verified(body: &str) -> String {
    let meta = r#"<meta_attributes><nvpair name="verify" value="true"/></meta_attributes>"#;
    let tags = body
        .split_inclusive('>')
        .map(|tag| match tag.strip_suffix("/>") {
            _ if !tag.contains("<primitive") => tag.to_owned(),
            Some(opening) => format!("{opening}>{meta}</primitive>"),
            None => format!("{tag}{meta}"),
        });
    tags.collect()
}
