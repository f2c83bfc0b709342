//! Finds out whether a copy may count, whatever its position: whether its data is damaged, or may not be on its disk.

use super::{
    instance::{Instance, Look},
    server::Server,
};
use crate::{
    programs::{Mishap, in_seconds},
    replicated::{Shell as _, comparison, log},
};
use protocol::copies::Advice;
use replication::Record;
use std::time::Instant;

/// The time for the search for missing files. What is left is found by the comparison in the background.
const SEARCH_S: u64 = 3;

/// The databases in the usual place that lack their folder.
const MISSING_FOLDERS: &str =
    "select path from pg_database, concat('base/', oid, '/PG_VERSION') path
    where dattablespace = 1663 and datconnlimit <> -2 and (pg_stat_file(path, true)).size is null";
const DATABASES: &str = "select coalesce(json_agg(datname order by oid desc), '[]') from pg_database where datallowconn and datconnlimit <> -2";
const MISSING_FILES: &str = "select path from pg_class, pg_relation_filepath(oid) path
    where relpersistence = 'p' and path is not null and (pg_stat_file(path, true)).size is null limit 100";

impl Server {
    /// Returns the paths of some files that the catalogs name, and that are not there.
    fn missing_files(&self, until: Instant) -> Result<Vec<String>, Mishap> {
        // What is being dropped at the first look is not in the catalog at the second.
        let lasting = |database: &str, question: &str| -> Result<Vec<String>, Mishap> {
            let first = self.sql_in(database, &[question], until)?;
            let second = match first.is_empty() {
                true => String::new(),
                false => self.sql_in(database, &[question], until)?,
            };
            let both = first
                .lines()
                .filter(|path| second.lines().any(|it| it == *path));
            Ok(both.map(str::to_owned).collect())
        };
        let mut missing = lasting("postgres", MISSING_FOLDERS)?;
        let databases = serde_json::from_str::<Vec<String>>(&self.sql(&[DATABASES], until)?);
        for database in databases.unwrap_or_default() {
            match lasting(&database, MISSING_FILES) {
                Ok(paths) => missing.extend(paths),
                Err(Mishap::Late) => break,
                Err(Mishap::Failed(text)) => missing.extend(unopened_file(&text)),
            }
        }
        Ok(missing)
    }
}

/// The path in the error of a server that lacks the file of a catalog.
fn unopened_file(error: &str) -> Option<String> {
    let (path, rest) = error
        .split_once("could not open file \"")?
        .1
        .split_once('"')?;
    let is_plain = path
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/_.".contains(c));
    (is_plain && rest.starts_with(": No such file")).then(|| path.to_owned())
}

impl Instance {
    /// Finds out whether the copy is unfit. Only a person's choice, or the lack of any other complete copy, overrides that.
    pub(super) fn judge_fitness(&mut self, record: &Record, look: &mut Look) -> Result<(), String> {
        let (me, notes) = (self.me()?, self.directory().notes());
        if record.chooses(&me) || record.primary == me && record.standbys.is_empty() {
            return Ok(());
        }
        let difference = comparison::difference::<Self>(&self.call);
        let curable = difference.as_ref().filter(|it| !it.is_incurable);
        // The state is lost at a boot, and so is what was not flushed.
        let after_boot = (notes.is_unflushed && !self.state.is_unflushed)
            .then(|| "it was running without fsync when its node went down".to_owned());
        let differing = curable.map(|it| format!("its data differs in {}", it.what));
        look.damage = notes.damage.or(differing).or(after_boot);
        if let Some(damage) = &look.damage {
            log(self.directory().note(|it| it.damage = Some(damage.clone())));
            self.state.last_damage = Some(damage.clone());
        }
        let service = self.cluster()?.service();
        let problem = match (&difference, &self.state.missing_file) {
            (Some(difference), _) if difference.is_incurable => Some(Advice::new(
                format!(
                    "The copy of {service} on {me} cannot take over, because several new copies in a row have differed from the primary in {}",
                    difference.what
                ),
                format!(
                    "look at the disks and the memory of both nodes, and then run: systole service cleanup {service}"
                ),
            )),
            (_, Some(path)) => Some(Advice::new(
                format!(
                    "The copy of {service} on {me} cannot take over, because it lacks the file {path}"
                ),
                "let another copy become the primary; this copy is then replaced",
            )),
            _ => None,
        };
        look.is_unfit = look.damage.is_some()
            || problem.is_some()
            || self.state.is_unflushed && record.primary != me;
        self.is_unfit = look.is_unfit;
        self.problems.extend(problem);
        Ok(())
    }

    /// Looks once for the files that a standby which is new or has returned lacks. `primary` is the connection to that, if there is one.
    pub(super) fn check_files(&mut self, primary: Option<&str>) -> Result<(), String> {
        if self.state.has_all_files {
            return Ok(());
        }
        let mut missing = self.server.missing_files(in_seconds(SEARCH_S))?;
        if let Some(primary) = primary.filter(|_| !missing.is_empty()) {
            // A new copy would also lack what the primary lacks. A role without the grants for a rewind cannot find that out.
            let question = format!(
                "select path from unnest('{{{}}}'::text[]) path where (pg_stat_file(path, true)).size is not null",
                missing.join(",")
            );
            let source = format!("{primary} dbname=postgres");
            if let Ok(present) = self.server.ask(&source, &[&question], in_seconds(SEARCH_S)) {
                missing = present.lines().map(str::to_owned).collect();
            }
            if let Some(path) = missing.first() {
                let damage = format!("it lacks the file {path}");
                self.directory().note(|notes| notes.damage = Some(damage))?;
            }
        }
        self.state.has_all_files = missing.is_empty();
        self.state.missing_file = missing.into_iter().next().filter(|_| primary.is_none());
        Ok(())
    }

    /// The primary's data is what all other copies are measured by.
    pub(super) fn accept_own_data(&mut self) -> Result<(), String> {
        (self.state.has_all_files, self.state.missing_file) = (true, None);
        let is_unflushed = self.state.is_unflushed;
        self.directory()
            .note(|notes| (notes.damage, notes.is_unflushed) = (None, is_unflushed))
    }
}
