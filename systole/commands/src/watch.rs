//! `systole watch`: the cluster live, in a terminal or as JSON. What is drawn and what the keys do is in `dashboard`.

use cib::Element;
use clap::Parser;
use client::{
    CommonArguments, Failure, Tool, exit,
    output::{Output, print_if_read},
    source::{self, Source},
    terminal::{Keyboard, has_colour},
    time,
};
use dashboard::{
    commands::Command,
    model::{Entry, Picture, Problem, Scene},
    terminal::{Screen, Terminal, Wish, keys},
};
use diagnosis::{
    addresses,
    history::{Past, Story},
    status::glance::{self, Watcher},
};
use protocol::view::NodeView;
use recorder::search::Query;
use std::{
    collections::BTreeMap,
    ffi::OsString,
    process::ExitCode,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};
use transport::config::{self, Config};

/// The least time between two looks. On a large cluster it is longer, so that watching takes a fifth of a processor at most.
const PAUSE: Duration = Duration::from_millis(400);

/// An unchanged cluster is looked at closely this often all the same: times run out, and events arrive from other nodes.
const REFRESH: Duration = Duration::from_secs(3);

/// The events that are read, and those that are kept for the picture.
const EVENTS_READ: usize = 1_000;
const EVENTS: usize = 50;

/// Shows the cluster live: nodes, resources, what is under way, problems, and the latest events. Keys explain a resource, show
/// its history, move it, or put a node into standby; each shows the command that it runs.
#[derive(Debug, Parser)]
#[command(name = "systole watch", version, disable_version_flag = true)]
pub struct Arguments {
    /// Print the picture once and end.
    #[arg(long)]
    once: bool,
    /// Show the cluster as it was at this time: '03:12', '20 minutes ago'.
    #[arg(long, value_name = "WHEN", requires = "once")]
    at: Option<String>,
    /// Show where everything would run after this change, as in `systole explain --if`.
    #[arg(long = "if", value_name = "CHANGE", requires_all = ["once", "json"], conflicts_with = "at")]
    suppose: Option<String>,
    /// Print JSON, for programs: one line now, and one after every change.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "systole watch";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, _: &mut Output) -> Result<u8, Failure> {
        let mut eyes = Eyes::default();
        let first = match (&self.at, &self.suppose) {
            (Some(time), _) => past(time)?,
            (_, Some(change)) => supposed(change)?,
            _ => eyes.look()?.unwrap_or_default(),
        };
        if self.json {
            let print = |scene: &Scene| {
                serde_json::to_string(scene).is_ok_and(|json| print_if_read(&format!("{json}\n")))
            };
            if print(&first) && !self.once {
                eyes.follow(first, print);
            }
            return Ok(exit::OK);
        }
        match Keyboard::take().filter(|_| !self.once) {
            Some(keyboard) => interact(&keyboard, eyes, first),
            None => {
                let lines = Screen::default().draw(&first.picture, terminal());
                print_if_read(&format!(
                    "{}\n",
                    lines
                        .split_last()
                        .map_or(&[][..], |(_, rest)| rest)
                        .join("\n")
                        .trim_end()
                ));
            }
        }
        Ok(exit::OK)
    }
}

fn past(time: &str) -> Result<Scene, Failure> {
    let past = Past::at(time)?;
    let name = Config::load(&config::path(None)).map(|config| config.cluster.name);
    let picture = Picture {
        cluster: name.unwrap_or_default(),
        timeline: events(past.at_ms, None),
        ..glance::then(&past.document, past.view, past.at_s)
    };
    Ok(Scene::new(picture, addresses::by_resource(&past.document)))
}

fn supposed(change: &str) -> Result<Scene, Failure> {
    let mut source = Source::from_environment()?;
    let document = source.document()?;
    let picture =
        glance::after(&mut source, &document, change, time::now_s())?.ok_or_else(|| {
            Failure::new(
                exit::TIMEOUT,
                "the cluster is too large to simulate in time",
            )
        })?;
    Ok(Scene::new(picture, addresses::by_resource(&document)))
}

fn events(until_ms: i64, source: Option<&mut Source>) -> Vec<Entry> {
    let query = Query {
        until_ms,
        limit: EVENTS_READ,
        ..Query::since(i64::MIN)
    };
    Story::read(&query, source, None).latest(i64::MIN, EVENTS)
}

/// Looks at the running cluster.
#[derive(Debug, Default)]
struct Eyes {
    source: Option<Source>,
    watcher: Watcher,
    /// What the last picture was made from, and until when it is good.
    seen: Option<(Element, NodeView, Instant)>,
}

impl Eyes {
    /// Returns a picture, unless it would be the last one again.
    fn look(&mut self) -> Result<Option<Scene>, Failure> {
        let mut source = self
            .source
            .take()
            .map_or_else(Source::from_environment, Ok)?;
        let live = source.live()?.view().map_err(source::of_daemon)?;
        let document = source.document()?;
        let mut steady = live.clone();
        for member in &mut steady.members {
            // The picture counts the seconds of a stall.
            let silent_s = member.silent_ms / 1_000;
            member.silent_ms = if member.is_here() { silent_s } else { 0 };
        }
        let is_same = self
            .seen
            .as_ref()
            .is_some_and(|seen| seen.0 == document && seen.1 == steady);
        let source = self.source.insert(source);
        if is_same
            && self
                .seen
                .as_ref()
                .is_some_and(|seen| Instant::now() < seen.2)
        {
            return Ok(None);
        }
        let picture = Picture {
            cluster: source.live()?.config().cluster.name.clone(),
            timeline: events(i64::MAX, Some(source)),
            ..self.watcher.now(source, &document, live, time::now_s())
        };
        let is_calm = is_same && picture.resources.iter().all(|r| r.progress.is_none());
        let scene = Scene::new(picture, addresses::by_resource(&document));
        self.seen = Some((
            document,
            steady,
            Instant::now() + if is_calm { REFRESH } else { PAUSE },
        ));
        Ok(Some(scene))
    }

    /// Passes on every new picture, until `take` returns false.
    fn follow(mut self, mut last: Scene, take: impl Fn(&Scene) -> bool) {
        let mut pause = PAUSE;
        loop {
            thread::sleep(pause);
            let began = Instant::now();
            let scene = self.look().unwrap_or_else(|failure| {
                self.seen = None;
                Some(Scene::new(blind(&last.picture, failure), BTreeMap::new()))
            });
            pause = (began.elapsed() * 4).clamp(PAUSE, REFRESH.max(began.elapsed()));
            if let Some(scene) = scene.filter(|scene| *scene != last) {
                if !take(&scene) {
                    return;
                }
                last = scene;
            }
        }
    }
}

/// The picture when the daemon does not answer. It shows no old state, which would pass for the present.
fn blind(last: &Picture, failure: Failure) -> Picture {
    Picture {
        cluster: last.cluster.clone(),
        node: last.node.clone(),
        problems: vec![Problem {
            what: format!("The state of the cluster is unknown: {}", failure.text),
            next: "look at another node; this view returns by itself".to_owned(),
        }],
        timeline: last.timeline.clone(),
        ..Picture::default()
    }
}

fn terminal() -> Terminal {
    let size = rustix::termios::tcgetwinsize(std::io::stdout())
        .ok()
        .filter(|size| size.ws_col > 0);
    Terminal {
        width: size.map_or(200, |size| size.ws_col.into()),
        height: size.map_or(60, |size| size.ws_row.into()),
        colour: has_colour(),
    }
}

/// Keys are answered while the cluster is looked at, which may take long.
fn interact(keyboard: &Keyboard, eyes: Eyes, first: Scene) {
    let (sender, pictures) = mpsc::channel();
    let mut picture = first.picture.clone();
    thread::spawn(move || eyes.follow(first, |scene| sender.send(scene.picture.clone()).is_ok()));
    let (mut screen, mut drawn) = (Screen::default(), Vec::new());
    // Switch to the second screen, and hide the cursor.
    print_if_read("\x1b[?1049h\x1b[?25l");
    'watching: loop {
        picture = pictures.try_iter().last().unwrap_or(picture);
        draw(screen.draw(&picture, terminal()), &mut drawn);
        let Some(bytes) = keyboard.read(Duration::from_millis(100)) else {
            break;
        };
        for key in keys(&bytes) {
            match screen.key(key, &picture) {
                Some(Wish::Quit) => break 'watching,
                Some(Wish::Run(command)) => {
                    screen.show(&command, "running…");
                    draw(screen.draw(&picture, terminal()), &mut drawn);
                    screen.show(&command, &output_of(&command));
                }
                None => {}
            }
        }
    }
    print_if_read("\x1b[?25h\x1b[?1049l");
}

fn draw(lines: Vec<String>, drawn: &mut Vec<String>) {
    if lines != *drawn {
        // From the top left corner, each line cleared before it is written.
        print_if_read(&format!("\x1b[H\x1b[2K{}", lines.join("\r\n\x1b[2K")));
        *drawn = lines;
    }
}

fn output_of(command: &Command) -> String {
    match command.process().output() {
        Ok(done) => {
            let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
            match done.status.success() {
                true if said.is_empty() => "Done.".to_owned(),
                true => said,
                false => format!("{said}\nIt FAILED ({}).", done.status),
            }
        }
        Err(error) => format!("cannot run it: {error}"),
    }
}
