//! `systole install`: lays out an installation from what this executable contains, and removes it again.
//!
//! It must never replace a file that it has not written, unless told to, and never remove one.

mod contents;
mod kernel;
mod plan;
mod record;
mod system;
mod tree;

use clap::Parser;
use client::{Failure, exit, output::print};
use plan::Plan;
use record::Record;
use serde_json::json;
use std::{
    ffi::OsString,
    fmt::Display,
    path::{Component, Path, PathBuf},
    process::ExitCode,
};
use tree::Tree;

/// The prefix in which the daemons, agents, crmsh and pcs look for files.
const USR: &str = "/usr";

/// The most files that an error names.
const NAMED: usize = 5;

/// Install this executable with its links, agents, unit, users, schemas, man pages and examples, or upgrade to it.
#[derive(Debug, Parser)]
#[command(name = "systole install", version)]
pub(crate) struct Arguments {
    /// Where the files go. Only with /usr are the users and directories created and the unit enabled.
    #[arg(long, value_name = "DIR", default_value = USR, value_parser = prefix)]
    prefix: PathBuf,
    /// Write below this staging directory instead of /, and change nothing else on this machine.
    #[arg(long, value_name = "DIR")]
    root: Option<PathBuf>,
    /// Write what belongs below the prefix into this directory, without a record for --undo: for packages.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["root", "undo"])]
    export: Option<PathBuf>,
    /// Print every step, and change nothing.
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Replace other files, such as Pacemaker's. Except with --export, each is kept as NAME.before-systole until --undo.
    #[arg(long, conflicts_with = "undo")]
    force: bool,
    /// Remove what was installed and has not been changed since. Users, configuration and data stay.
    #[arg(long)]
    undo: bool,
    /// Print one JSON object, also after an error.
    #[arg(long)]
    json: bool,
}

/// The program.
pub(crate) fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match client::arguments("systole install", args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    // Every user reads these files, whatever the caller's umask is.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let mut outcome = Outcome::default();
    let failure = arguments.run(&mut outcome).err();
    if arguments.json {
        let mut fields =
            json!({"changed": outcome.differs && !arguments.dry_run, "messages": outcome.lines});
        if arguments.dry_run {
            fields["would_change"] = json!(outcome.differs);
        }
        if let Some(failure) = &failure {
            fields["error"] = json!(failure.text);
        }
        print(&format!("{fields:#}\n"));
    } else {
        outcome
            .lines
            .iter()
            .for_each(|line| print(&format!("{line}\n")));
        if let Some(failure) = &failure {
            eprintln!("systole install: {}", failure.text);
        }
    }
    failure.map_or(exit::OK, |failure| failure.code).into()
}

/// What is printed at the end, so that a closed standard output cannot interrupt an installation.
#[derive(Default)]
struct Outcome {
    /// Whether any file had to change.
    differs: bool,
    lines: Vec<String>,
}

impl Outcome {
    fn say(&mut self, line: impl Display) {
        self.lines.push(line.to_string());
    }
}

impl Arguments {
    fn run(&self, outcome: &mut Outcome) -> Result<(), Failure> {
        let tree = self.tree()?;
        if self.is_system() && !self.dry_run && !rustix::process::geteuid().is_root() {
            let text = format!("only root can change {USR}: use sudo, or another --prefix");
            return Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text));
        }
        match self.undo {
            true => self.undo(&tree, outcome),
            false => self.install(&tree, outcome),
        }
    }

    fn tree(&self) -> Result<Tree, Failure> {
        let dir = match (&self.export, &self.root) {
            (Some(dir), _) => dir.clone(),
            (None, Some(root)) => below(root, &self.prefix),
            (None, None) => self.prefix.clone(),
        };
        let absolute = std::path::absolute(&dir).map_err(tree::cannot("find", &dir))?;
        Ok(Tree::at(absolute))
    }

    /// Whether this is the installation that this machine runs.
    fn is_system(&self) -> bool {
        let is_staged = self.root.as_ref().is_some_and(|r| r != Path::new("/"));
        self.prefix == Path::new(USR) && !is_staged && self.export.is_none()
    }

    fn install(&self, tree: &Tree, outcome: &mut Outcome) -> Result<(), Failure> {
        let is_for_this_machine =
            self.root.as_ref().is_none_or(|root| root == Path::new("/")) && self.export.is_none();
        if is_for_this_machine {
            kernel::check()?;
        }
        let is_recorded = self.export.is_none();
        let record = match is_recorded {
            true => Record::load(tree)?,
            false => None,
        };
        let is_first = record.is_none();
        // A first installation under another prefix replaces nothing that a node runs.
        if is_for_this_machine && (self.is_system() || !is_first) {
            commands::upgrade::check_this_node("nothing was installed")?;
        }
        let files = contents::all(&self.prefix)?;
        let paths = Vec::from_iter(files.iter().map(|(path, _)| tree.path(path)));
        let plan = Plan::install(tree, record.unwrap_or_default(), files, is_recorded)?;
        if !self.force {
            refuse_to_replace(plan.in_the_way())?;
            self.refuse_to_hide_pacemaker(is_first)?;
        }
        self.carry_out(&plan, outcome)?;
        if self.is_system() {
            system::set_up(&paths, is_first, self.dry_run, outcome)?;
        }
        if !self.dry_run && !outcome.differs {
            outcome.say(format_args!(
                "Installed in {} already: unchanged.",
                tree.dir().display()
            ));
        } else if !self.dry_run {
            outcome.say(format_args!("Installed in {}.", tree.dir().display()));
            self.say_what_is_next(is_first, outcome);
        }
        Ok(())
    }

    /// Shells and systemd prefer `/usr/local` to `/usr`, so Pacemaker would stop working although no file of it is touched.
    fn refuse_to_hide_pacemaker(&self, is_first: bool) -> Result<(), Failure> {
        let root = self.root.as_deref().unwrap_or(Path::new("/"));
        let theirs = root.join("usr/sbin/pacemakerd");
        let is_preferred = self.prefix == Path::new("/usr/local") && self.export.is_none();
        if !(is_first && is_preferred && theirs.exists()) {
            return Ok(());
        }
        let text = format!(
            "{} exists, and files in /usr/local would hide the tools and the unit that belong to it; nothing was changed. \
             Remove that installation, or add --force",
            theirs.display()
        );
        Err(Failure::new(exit::EXISTS, text))
    }

    fn say_what_is_next(&self, is_first: bool, outcome: &mut Outcome) {
        if self.is_system() {
            outcome.say(match is_first {
                true => {
                    "Next: `systole cluster setup NAME NODE…`, `systole cluster init`, or the command from `systole cluster token` on a member."
                }
                false => {
                    "If this node is running, switch to this version with `systole cluster restart`."
                }
            });
        } else if self.root.is_none() && self.export.is_none() {
            outcome.say(format_args!(
                "No user was created and no unit enabled. To run a node from here, put {0}/sbin into PATH, and link \
                 {0}/lib/ocf/resource.d/systole into {USR}/lib/ocf/resource.d.",
                self.prefix.display()
            ));
        }
    }

    fn undo(&self, tree: &Tree, outcome: &mut Outcome) -> Result<(), Failure> {
        let dir = tree.dir().display();
        let record = Record::load(tree)?.ok_or_else(|| {
            let text = format!("`systole install` has installed nothing in {dir}");
            Failure::new(exit::NO_SUCH, text)
        })?;
        let plan = Plan::undo(tree, record)?;
        if self.is_system() {
            system::take_down(self.dry_run, outcome)?;
        }
        self.carry_out(&plan, outcome)?;
        if self.is_system() {
            system::reload(self.dry_run, outcome)?;
        }
        if !self.dry_run {
            outcome.say(format_args!("Removed from {dir}."));
        }
        Ok(())
    }

    fn carry_out(&self, plan: &Plan<'_>, outcome: &mut Outcome) -> Result<(), Failure> {
        outcome.differs = plan.lines(true).next().is_some();
        outcome.lines.extend(plan.lines(self.dry_run));
        match self.dry_run {
            true => Ok(()),
            false => plan.carry_out(),
        }
    }
}

fn refuse_to_replace(files: &[PathBuf]) -> Result<(), Failure> {
    if files.is_empty() {
        return Ok(());
    }
    let named = files.iter().take(NAMED);
    let mut list: String = named.map(|f| format!("  {}\n", f.display())).collect();
    if files.len() > NAMED {
        list.push_str(&format!("  and {} more\n", files.len() - NAMED));
    }
    let text = format!(
        "these files are not from `systole install`, or were changed since:\n{list}Nothing was changed. Remove the package that \
         they belong to, such as Pacemaker or Corosync, or add --force; `--force --dry-run` lists them all."
    );
    Err(Failure::new(exit::EXISTS, text))
}

/// Reads a prefix. It is written into the unit, where spaces, `%` and `$` have a meaning.
fn prefix(text: &str) -> Result<PathBuf, &'static str> {
    let path = Path::new(text);
    if !path.is_absolute() || path.components().any(|c| c == Component::ParentDir) {
        return Err("it must begin with / and have no ..");
    }
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+".contains(c);
    match text.chars().all(is_plain) {
        true => Ok(path.components().collect()),
        false => Err("it may have only letters, digits and / . _ - +"),
    }
}

fn below(root: &Path, absolute: &Path) -> PathBuf {
    root.join(absolute.strip_prefix("/").unwrap_or(absolute))
}
