//! The agent's parameters. Those that Debian's `pgsql` has too are named as there.

use super::rules::{
    connection::Options,
    guarantee,
    overrides::{self, Values},
};
use crate::{
    call::{Call, Failure},
    programs::Owner,
};
use nix::unistd::User;
use ocf_runner::OcfCode;
use replication::Nodes;
use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The user who runs the server, unless the parameter `pgdba` names another.
pub const DEFAULT_OWNER: &str = "postgres";

/// The first version that can bound a replication slot, and follow another primary without a restart.
const OLDEST_VERSION: u32 = 13;

/// The folders in which distributions have a version's programs: Debian's, SUSE's, and the PostgreSQL project's for RPM.
const VERSIONED: [(&str, &str); 3] = [
    ("/usr/lib/postgresql", ""),
    ("/usr/lib", "postgresql"),
    ("/usr", "pgsql-"),
];

#[derive(Clone, Debug)]
pub(super) struct Settings {
    /// The data directory, without links in its path.
    pub(super) data: PathBuf,
    /// A link that the server's user could have made leads to the data.
    pub(super) may_be_redirected: bool,
    /// The configuration file, unless it is in the data directory.
    pub(super) config: Option<PathBuf>,
    pub(super) pg_ctl: PathBuf,
    pub(super) log: PathBuf,
    pub(super) owner: Owner,
    pub(super) replication_user: String,
    /// Options that cannot be read keep a standby from connecting, but are no reason to stop a server.
    pub(super) connection_options: Result<Options, String>,
    /// Commits wait even if no standby is left.
    pub(super) waits_alone: bool,
    /// The nodes whose standbys no commit waits for.
    pub(super) asynchronous: Nodes,
    /// PostgreSQL's settings for every copy, without those that would lose data. A mistake in them is no reason to stop a server.
    pub(super) overrides: Result<Values, String>,
}

impl Settings {
    pub(super) fn of(call: &Call) -> Result<Self, Failure> {
        let wrong = |text: String| Failure::new(OcfCode::ErrConfigured, text);
        let missing = |text: String| Failure::new(OcfCode::ErrInstalled, text);
        let data = data(call)
            .ok_or_else(|| wrong("pgdata must be the absolute path of a directory".to_owned()))?;
        let waits_alone = match call.parameter("without_standby") {
            None | Some("continue") => false,
            Some("wait") => true,
            Some(other) => {
                return Err(wrong(format!(
                    "without_standby must be 'continue' or 'wait', not '{other}'"
                )));
            }
        };
        if call.meta("promoted_max").is_some_and(|n| n != "1") {
            return Err(wrong("promoted-max must be 1".to_owned()));
        }
        let given = |name| call.parameter(name).map(PathBuf::from);
        let pg_ctl = given("pgctl").or_else(|| find_pg_ctl(&data));
        let pg_ctl = pg_ctl.filter(|program| program.is_file()).ok_or_else(|| {
            missing(
                "pg_ctl is missing: install PostgreSQL, or correct the parameter pgctl".to_owned(),
            )
        })?;
        let owner = Owner::named(owner_name(call)).map_err(missing)?;
        // A validation gets the reference to a secret in place of its value.
        let plain = |name| {
            call.parameter(name)
                .filter(|text| !text.starts_with(cib::secrets::PREFIX))
        };
        let (options, overrides) = (plain("primary_conninfo_opt"), plain(super::SETTINGS));
        let asynchronous = call
            .parameter(super::ASYNCHRONOUS)
            .unwrap_or_default()
            .split([' ', ',']);
        Ok(Self {
            may_be_redirected: may_be_redirected(call, &data, &owner),
            config: given("config"),
            pg_ctl: pg_ctl.canonicalize().unwrap_or(pg_ctl),
            log: given("logfile").unwrap_or_else(|| beside(&data, "log")),
            replication_user: call
                .parameter("repuser")
                .unwrap_or(owner_name(call))
                .to_owned(),
            connection_options: Options::read(options.unwrap_or_default()),
            overrides: overrides::read(overrides.unwrap_or_default()).map(|mut values| {
                values.retain(|name, value| !guarantee::is_weak(name, value));
                values
            }),
            asynchronous: asynchronous
                .filter(|node| !node.is_empty())
                .map(str::to_owned)
                .collect(),
            owner,
            waits_alone,
            data,
        })
    }

    /// Fails if the server could not start on this node, whatever its data.
    pub(super) fn check_start(&self) -> Result<(), Failure> {
        let missing = |text: String| Err(Failure::new(OcfCode::ErrInstalled, text));
        if let Some(file) = self.config.as_ref().filter(|file| !file.is_file()) {
            return missing(format!("there is no configuration file {}", file.display()));
        }
        match version(&self.data).filter(|version| *version < OLDEST_VERSION) {
            Some(version) => missing(format!(
                "the data is of PostgreSQL {version}, but this agent needs {OLDEST_VERSION} or later"
            )),
            None => Ok(()),
        }
    }

    /// Works on the entries of a folder around the data. Root does that only if the server's user can neither change the folder
    /// nor have led the agent there.
    pub(super) fn work_in<T: Send>(
        &self,
        folder: &Path,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        let folder = self.owner.resolve_others_links(folder);
        match self.owner.is_shut_out_of(&folder) && !self.may_be_redirected {
            true => work(),
            false => self.owner.run(work),
        }
    }

    /// The user whose processes alone count as the server's, if a link could lead to the server of another user.
    pub(super) fn only_user(&self) -> Option<&Owner> {
        self.may_be_redirected.then_some(&self.owner)
    }

    /// The path at which root may create the log, because the server's user has no say in where it leads.
    pub(super) fn log_for_root(&self) -> Option<PathBuf> {
        let folder = self.owner.resolve_others_links(self.log.parent()?);
        let follows_data = self.log == beside(&self.data, "log");
        let is_fixed =
            self.owner.is_shut_out_of(&folder) && !(follows_data && self.may_be_redirected);
        is_fixed.then_some(folder.join(self.log.file_name()?))
    }

    /// One of PostgreSQL's programs.
    pub(super) fn program(&self, name: &str) -> PathBuf {
        self.pg_ctl.with_file_name(name)
    }
}

pub(super) fn owner_name(call: &Call) -> &str {
    call.parameter("pgdba").unwrap_or(DEFAULT_OWNER)
}

/// Whether the way from the parameter to `data` has a link that the server's user could have made.
pub(super) fn may_be_redirected(call: &Call, data: &Path, owner: &Owner) -> bool {
    let given = Path::new(call.parameter("pgdata").unwrap_or_default());
    given != data && owner.resolve_others_links(given) != owner.resolve_others_links(data)
}

/// The data directory. Its parent need not exist.
pub(super) fn data(call: &Call) -> Option<PathBuf> {
    let given = Path::new(call.parameter("pgdata")?);
    let (parent, name) = (given.parent()?, given.file_name()?);
    let resolved = given.canonicalize().or_else(|_| {
        // While a new copy takes the place of an old one, a link to it leads nowhere.
        let target = fs::read_link(parent.join(name)).unwrap_or_else(|_| name.into());
        parent.canonicalize().map(|parent| parent.join(target))
    });
    given
        .is_absolute()
        .then(|| resolved.unwrap_or_else(|_| parent.join(name)))
}

/// The path beside a directory whose name is that of the directory, a full stop, and this.
pub(super) fn beside(directory: &Path, ending: &str) -> PathBuf {
    let mut path = directory.as_os_str().to_owned();
    path.push(format!(".{ending}"));
    path.into()
}

/// Returns the settings if they are valid.
pub(super) fn validate(call: &Call) -> Result<Settings, Failure> {
    let settings = Settings::of(call)?;
    let wrong = |text| Failure::new(OcfCode::ErrConfigured, text);
    settings.connection_options.clone().map_err(wrong)?;
    let has_break = |name: &&str| {
        call.parameter(name)
            .is_some_and(|it| it.contains(['\n', '\r']))
    };
    if let Some(name) = ["pgdata", "repuser"].into_iter().find(has_break) {
        return Err(wrong(format!("{name} has a line break")));
    }
    settings.check_start()?;
    let device = |path: &Path| Some(fs::metadata(path).ok()?.dev());
    let own = device(&settings.data);
    if own.is_some() && own != settings.data.parent().and_then(device) {
        let text = format!(
            "{} is a mount point, so it could not be set aside: move the data into a directory below it",
            settings.data.display()
        );
        return Err(Failure::new(OcfCode::ErrArgs, text));
    }
    Ok(settings)
}

/// The file is read with the rights of whoever can replace it.
pub(super) fn version(data: &Path) -> Option<u32> {
    let uid = fs::metadata(data).ok()?.uid();
    let user = User::from_uid(uid.into()).ok()??;
    let bytes = Owner::named(&user.name)
        .ok()?
        .read(&data.join("PG_VERSION"));
    let text = String::from_utf8(bytes.ok()?).ok()?;
    text.trim().split('.').next()?.parse().ok()
}

/// Returns the `pg_ctl` for the data in a directory, or the newest one if that has no data.
#[must_use]
pub fn find_pg_ctl(data: &Path) -> Option<PathBuf> {
    let installed = VERSIONED.into_iter().flat_map(|(folder, prefix)| {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries.filter_map(move |entry| {
            let name = entry.file_name();
            let version: u32 = name.to_str()?.strip_prefix(prefix)?.parse().ok()?;
            Some((version, entry.path().join("bin/pg_ctl")))
        })
    });
    let wanted = version(data);
    let fitting = installed
        .filter(|(version, program)| wanted.is_none_or(|w| w == *version) && program.is_file());
    // Red Hat's own packages have one version at a time.
    let only = || Some(PathBuf::from("/usr/bin/pg_ctl")).filter(|program| program.is_file());
    fitting.max().map(|(_, program)| program).or_else(only)
}
