//! `crm_mon`: shows the state of the cluster, once or continuously.

mod agent;
mod background;
mod live;
pub mod options;
mod screen;

pub(crate) use live::asked_by;

use std::{ffi::OsString, process::ExitCode, time::Duration};

use cib::Element;

use client::{
    Failure, exit,
    output::{self, Output, OutputArguments},
    source::{Source, of_daemon},
    unit,
};
use diagnosis::view::{self, Filter, Live, Scene, Section, plural};
use options::{Background, Form, Wanted};
use scheduler::view::{Node, View};

/// `pcs status` prints this above its list of units, which is wrong then: systemd answers for an alias as if it were enabled.
const NOT_AT_BOOT: &str = "
Boot:
  * This node does not start at boot, even if corosync and pacemaker are listed as enabled.
  * Both are aliases of systole.service. To change that: systemctl enable systole";

/// The list is also wrong for an alias that is masked.
const DESPITE_MASK: &str = "
Boot:
  * This node runs, and starts at boot, although corosync or pacemaker is masked.
  * Both are only aliases of systole.service. To keep it down: systemctl mask --now systole";

/// Runs `crm_mon`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let mut wanted = match options::read(&args) {
        Ok(wanted) => wanted,
        Err(code) => return code,
    };
    if let Some(list) = wanted.list {
        output::print(&format!("{list}\n"));
        return exit::OK.into();
    }
    let going_on = match wanted.background {
        Background::Begin => Some(background::begin(&wanted, &args)),
        Background::Here => Some(background::run(&wanted, &args)),
        Background::No if wanted.again => Some(screen::run(&mut wanted)),
        Background::No => None,
    };
    if let Some(result) = going_on {
        return match result {
            Ok(code) => code,
            Err(failure) => fresh_output(&wanted, &args).finish(Err(failure)),
        };
    }
    let mut output = fresh_output(&wanted, &args);
    let result = show(&wanted, &mut output);
    output.finish(result)
}

fn fresh_output(wanted: &Wanted, args: &[OsString]) -> Output {
    let form = OutputArguments::of(wanted.form == Form::Xml, wanted.to.clone());
    Output::new("crm_mon", args, &form).with_old_root(wanted.old_root)
}

/// Shows everything requested, once.
fn show(wanted: &Wanted, output: &mut Output) -> Result<u8, Failure> {
    let picture = Picture::take(wanted)?;
    draw(&picture, wanted, output);
    let is_text = wanted.form == Form::Text && !wanted.simple;
    let shows_stack = is_text && wanted.show.sections.has(Section::Stack);
    if shows_stack && picture.live.is_some() {
        if unit::stays_down_at_boot() {
            lines(output, NOT_AT_BOOT);
        } else if unit::has_masked_alias() {
            lines(output, DESPITE_MASK);
        }
    }
    Ok(exit::OK)
}

fn draw(picture: &Picture, wanted: &Wanted, output: &mut Output) {
    let filter = wanted.filter(&picture.view);
    let scene = picture.scene(wanted, &filter);
    match wanted.form {
        Form::Xml => view::xml(&scene)
            .into_iter()
            .for_each(|e| output.element(e)),
        Form::Text if wanted.simple => output.line(&simple(&picture.view)),
        Form::Text => lines(output, &view::text(&scene)),
        Form::Html => {
            if wanted.cgi {
                output.line("Content-Type: text/html\n");
            }
            lines(output, &view::html(&scene, &wanted.page));
        }
        Form::None => {}
    }
}

fn lines(output: &mut Output, text: &str) {
    text.lines().for_each(|line| output.line(line));
}

/// Returns one line for monitoring programs: what is wrong, or the number of nodes and resources.
fn simple(view: &View) -> String {
    let down: Vec<&str> = view
        .nodes
        .iter()
        .filter(|n| !n.online || n.unclean)
        .map(|n| n.name.as_str())
        .collect();
    let counts = view.summary.counts;
    match (view.summary.dc, down.as_slice()) {
        (None, _) => "CLUSTER CRIT: No DC".to_owned(),
        (_, []) => format!(
            "CLUSTER OK: {}, {} resource instances configured",
            in_numbers(&view.nodes),
            counts.all
        ),
        (_, down) => format!(
            "CLUSTER WARN: offline node: {}",
            down.join(", offline node: ")
        ),
    }
}

/// Returns how many nodes can run resources, and how many are up but cannot.
fn in_numbers(nodes: &[Node]) -> String {
    let mut left = nodes.len();
    let mut idle = String::new();
    for (state, is_so) in [
        ("pending", (|n| n.pending) as fn(&Node) -> bool),
        ("standby", |n| n.standby && !n.pending),
        ("maintenance", |n| n.maintenance && !n.standby && !n.pending),
    ] {
        let count = nodes.iter().filter(|n| is_so(n)).count();
        left -= count;
        if count > 0 {
            idle.push_str(&format!(", {}", plural(count, &format!("{state} node"))));
        }
    }
    format!("{} online{idle}", plural(left, "node"))
}

/// The state of the cluster at one time.
struct Picture {
    document: Element,
    view: View,
    live: Option<Live>,
    now_s: i64,
}

impl Picture {
    fn take(wanted: &Wanted) -> Result<Self, Failure> {
        if let Some(time) = &wanted.at {
            let past = diagnosis::history::Past::at(time)?;
            // On standard error, because programs parse the rest.
            eprintln!("{}", past.headline());
            return Ok(Self {
                view: View::of(&past.document, past.at_s),
                document: past.document,
                live: None,
                now_s: past.at_s,
            });
        }
        let mut source = Source::of(wanted.from.as_ref())?;
        let document = source.document()?;
        let now_s = jiff::Timestamp::now().as_second();
        let mut view = View::of(&document, now_s);
        let live = match &mut source {
            Source::Live(daemon) => {
                Some(live::read(daemon, &document, &mut view, wanted).map_err(of_daemon)?)
            }
            Source::File(_) => None,
        };
        Ok(Self {
            document,
            view,
            live,
            now_s,
        })
    }

    fn scene<'p>(&'p self, wanted: &'p Wanted, filter: &'p Filter) -> Scene<'p> {
        Scene {
            view: &self.view,
            live: self.live.as_ref(),
            now_s: self.now_s,
            show: &wanted.show,
            filter,
        }
    }
}

/// The default time between two updates.
const INTERVAL: Duration = Duration::from_secs(5);
