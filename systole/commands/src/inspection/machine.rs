//! Reads the state of files, units and packages on this machine. Changes nothing.

use crate::ocf::compare::digest;
use ocf_agents::guards::GUARD;
use ocf_runner::systemd;
use protocol::level::Level;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Read as _},
    net::IpAddr,
    os::unix::fs::{FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};
use transport::config::{self, Config, Paths};

/// Larger files are compared by their size.
const LARGE_BYTES: u64 = 4 << 20;
/// Limits for a folder: its inventory has to fit into an attribute, and links may form a loop.
const MOST_FILES: usize = 500;
const MOST_ENTRIES: usize = 20 * MOST_FILES;
const MOST_LEVELS: usize = 4;
/// Enough digits to notice an accident.
const DIGITS: usize = 12;

pub(crate) fn short_digest(bytes: &[u8]) -> String {
    digest(bytes).chars().take(DIGITS).collect()
}

/// The state of something that only has to exist.
pub(super) fn presence(path: &Path) -> Option<String> {
    path.exists().then(String::new)
}

/// Whoever owns the folder may have put anything there: a pipe, or a link to a file without an end.
pub(super) fn content(path: &Path) -> Option<String> {
    let about = fs::metadata(path).ok()?;
    match about.len() {
        _ if !about.is_file() => Some(String::new()),
        bytes if bytes > LARGE_BYTES => Some(format!("{bytes} bytes")),
        _ => Some(short_digest(&beginning(path).ok()?)),
    }
}

/// The text of a configuration file.
pub(crate) fn text(path: &Path) -> Result<String, String> {
    let bytes = beginning(path).map_err(|error| unreadable(path, &error))?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

pub(crate) fn beginning(path: &Path) -> io::Result<Vec<u8>> {
    let mut options = fs::OpenOptions::new();
    let file = options
        .read(true)
        .custom_flags(nix::libc::O_NONBLOCK)
        .open(path);
    let mut bytes = Vec::new();
    file?.take(LARGE_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot read {}: {error}", path.display())
}

/// What is at a path, if anything is. A link that leads nowhere is an error, because its disk may only not be mounted.
pub(crate) fn entry(path: &Path) -> Result<Option<fs::Metadata>, String> {
    match fs::metadata(path) {
        Ok(about) => Ok(Some(about)),
        Err(error) if error.kind() == io::ErrorKind::NotFound && !path.is_symlink() => Ok(None),
        Err(error) => Err(unreadable(path, &error)),
    }
}

/// The file at a path, or all files directly in the folder there, in order. Where nothing is, there are none.
fn files_at(path: &Path) -> Result<Vec<PathBuf>, String> {
    match entry(path)? {
        Some(about) if about.is_dir() => {}
        other => return Ok(Vec::from_iter(other.map(|_| path.to_owned()))),
    }
    let entries = fs::read_dir(path).and_then(|all| {
        let paths = all.take(MOST_FILES + 1).map(|entry| Ok(entry?.path()));
        paths.collect::<io::Result<Vec<_>>>()
    });
    let mut files = entries.map_err(|error| unreadable(path, &error))?;
    if files.len() > MOST_FILES {
        return Err(format!(
            "{} has more than {MOST_FILES} files",
            path.display()
        ));
    }
    files.retain(|file| !file.is_dir());
    files.sort();
    Ok(files)
}

/// The files below a folder, by their path from there.
pub(super) fn folder(path: &Path) -> BTreeMap<String, String> {
    let files = files_below(path, MOST_LEVELS, &mut { MOST_ENTRIES })
        .into_iter()
        .take(MOST_FILES);
    let states = files.filter_map(|file| {
        let name = file.strip_prefix(path).ok()?.display().to_string();
        Some((name, content(&file)?))
    });
    states.collect()
}

fn files_below(folder: &Path, levels: usize, entries_left: &mut usize) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries
        .take(*entries_left + 1)
        .map(|entry| entry.path())
        .collect();
    // Directories are read in a different order on each node, so a part of one would make equal folders differ.
    let Some(left) = entries_left.checked_sub(paths.len()) else {
        *entries_left = 0;
        return Vec::new();
    };
    *entries_left = left;
    paths.sort();
    let files = paths.into_iter().flat_map(|path| match path.is_dir() {
        true if levels > 1 => files_below(&path, levels - 1, entries_left),
        true => Vec::new(),
        false => vec![path],
    });
    files.collect()
}

/// The system identifier of a PostgreSQL data directory. Only copies of one directory share it.
pub(super) fn database(data: &Path) -> Option<String> {
    let mut identifier = [0; 8];
    let mut control = fs::File::open(data.join("global/pg_control")).ok()?;
    control.read_exact(&mut identifier).ok()?;
    Some(u64::from_ne_bytes(identifier).to_string())
}

/// A digest of those among these files, and the files in these folders, whose beginning shows that they have data. It is empty if none has.
pub(crate) fn data_files(paths: &[PathBuf], has_data: fn(&[u8]) -> bool) -> Result<String, String> {
    let mut state = String::new();
    for path in paths {
        for file in files_at(path)? {
            let read = beginning(&file).and_then(|it| Ok((it, fs::metadata(&file)?.len())));
            let (bytes, size) = read.map_err(|error| unreadable(&file, &error))?;
            if has_data(&bytes) {
                state += &format!("{}{size}", short_digest(&bytes));
            }
        }
    }
    Ok(state)
}

/// DRBD's configuration, as `drbdadm` has understood it. The dump of a single resource would lack the common section.
/// `file` is its main file, unless that is the usual one.
pub(super) fn drbd_configuration(file: Option<&PathBuf>) -> Result<String, String> {
    let mut drbdadm = Command::new("drbdadm");
    drbdadm.args(file.map(|file| format!("--config-file={}", file.display())));
    answer(drbdadm.args(["dump", "all"]))
}

/// The settings with which a resource of DRBD runs.
pub(crate) fn running_drbd(resource: &str) -> Result<String, String> {
    answer(Command::new("drbdsetup").args(["show", resource]))
}

/// The definition with which a virtual machine runs.
pub(crate) fn running_domain(hypervisor: Option<&str>, name: &str) -> Option<cib::Element> {
    let connect = hypervisor.map(|uri| format!("--connect={uri}"));
    let text = answer(Command::new("virsh").args(connect).args(["dumpxml", name]));
    cib::Element::parse(&text.ok()?).ok()
}

/// What the kernel's NFS server is to export. `etc` is the folder with its files.
pub(super) fn exports(etc: &Path) -> Result<String, String> {
    let mut more = files_at(&etc.join("exports.d"))?;
    more.retain(|file| file.extension().is_some_and(|e| e == "exports"));
    let files = files_at(&etc.join("exports"))?.into_iter().chain(more);
    let texts = files.map(|file| text(&file));
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join("\n"))
}

/// What all nodes see alike if they share this file or disk: the number of the inode, or the UUID of what is on the disk.
/// It is empty for a blank disk.
pub(super) fn storage_identity(path: &Path) -> Result<Option<String>, String> {
    let Some(about) = entry(path)? else {
        return Ok(None);
    };
    if !about.file_type().is_block_device() {
        return Ok(about.is_file().then(|| about.ino().to_string()));
    }
    let tags = ["--probe", "-s", "UUID", "-s", "PTUUID", "-o", "value"];
    answer(Command::new("blkid").args(tags).arg(path)).map(Some)
}

pub(super) fn libvirt_answers(hypervisor: Option<&str>) -> bool {
    let connect = hypervisor.map(|uri| format!("--connect={uri}"));
    let uri = output(Command::new("virsh").args(connect).arg("uri"));
    !uri.trim().is_empty()
}

/// The name of the service of systemd that a process belongs to.
pub(crate) fn unit_of(pid: i32) -> Option<String> {
    let groups = host::proc::Entry::of(pid).text("cgroup")?;
    let mut names = groups.rsplit(['/', '\n']);
    names.find(|it| it.ends_with(".service")).map(str::to_owned)
}

/// The addresses of all interfaces.
pub(crate) fn host_addresses() -> io::Result<Vec<IpAddr>> {
    let all = nix::ifaddrs::getifaddrs()?;
    Ok(all.filter_map(|it| ip(it.address?)).collect())
}

/// An address of an interface, with the length of its network's prefix.
pub(crate) fn network(interface: &nix::ifaddrs::InterfaceAddress) -> Option<ipnet::IpNet> {
    ipnet::IpNet::with_netmask(ip(interface.address?)?, ip(interface.netmask?)?).ok()
}

fn ip(storage: nix::sys::socket::SockaddrStorage) -> Option<IpAddr> {
    let v4 = storage.as_sockaddr_in().map(|a| IpAddr::from(a.ip()));
    v4.or_else(|| storage.as_sockaddr_in6().map(|a| IpAddr::from(a.ip())))
}

/// Whether the daemon of this node installs guards. The format of the node's data follows the feature level.
pub(super) fn installs_guards() -> bool {
    Config::load(&config::path(None)).is_ok_and(|Config { paths, .. }| {
        owns_units(&paths)
            && ocf_agents::guards::can_be_written()
            && transport::format::check(&paths.state_dir)
                .is_ok_and(|it| it >= Level::GUARDS.number())
    })
}

/// Whether this node may change the machine's units. The node of a lab shares the machine's `/etc`. It sees no systemd, or has another run directory, as a second node has too.
pub(crate) fn owns_units(paths: &Paths) -> bool {
    let systemd_dir = ocf_runner::Config::default().systemd_dir;
    paths.run_dir == Paths::default().run_dir && systemd::runtime_units(&systemd_dir).is_dir()
}

/// What systemd knows about a unit.
pub(crate) struct Unit(String);

impl Unit {
    /// Returns `None` if the unit does not exist or is masked, or systemd is not running.
    pub(crate) fn of(systemctl: &Path, name: &str) -> Option<Self> {
        let wanted = "LoadState,ActiveState,FragmentPath,DropInPaths,ExecStart,MainPID,Restart,Id,ConsistsOf,Environment";
        let mut shown = Self::all(systemctl, wanted, &[name.to_owned()].into());
        shown.pop().filter(Self::is_loaded)
    }

    /// Returns these properties of each of the units, in their order and whether they exist or not. Returns none if systemd does not answer.
    pub(crate) fn all(systemctl: &Path, properties: &str, names: &BTreeSet<String>) -> Vec<Self> {
        if names.is_empty() {
            return Vec::new();
        }
        let wanted = format!("--property={properties}");
        let shown = output(
            Command::new(systemctl)
                .args(["show", &wanted, "--"])
                .args(names),
        );
        let blocks = shown.split("\n\n").filter(|it| !it.trim().is_empty());
        let all = Vec::from_iter(blocks.map(|it| Self(it.to_owned())));
        Some(all)
            .filter(|it| it.len() == names.len())
            .unwrap_or_default()
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.property("LoadState") == "loaded"
    }

    pub(crate) fn is_active(&self) -> bool {
        self.property("ActiveState") == "active"
    }

    /// Whether this is its main process, which systemd starts again when it ends.
    pub(crate) fn restarts(&self, pid: i32) -> bool {
        self.property("MainPID") == pid.to_string() && self.property("Restart") != "no"
    }

    #[cfg(test)]
    pub(crate) fn described(properties: &str) -> Self {
        Self(properties.to_owned())
    }

    /// Returns the unit's full, canonical name, even if the unit was looked up by an alias.
    pub(crate) fn id(&self) -> &str {
        self.property("Id")
    }

    /// Returns the unit names in a list property such as `ConsistsOf`. systemctl puts a name that contains a backslash in quotation marks and
    /// doubles the backslash; both are undone here.
    pub(crate) fn names(&self, property: &str) -> Vec<String> {
        let names = self.property(property).split_whitespace();
        Vec::from_iter(names.map(|name| name.trim_matches('"').replace(r"\\", r"\")))
    }

    pub(super) fn file(&self) -> PathBuf {
        self.property("FragmentPath").into()
    }

    /// A digest of its file and its drop-ins, except its guard and those in `/run`: the cluster adds one where the unit runs.
    pub(crate) fn state(&self) -> String {
        let drop_ins = self.property("DropInPaths").split_whitespace();
        let drop_ins = drop_ins.filter(|path| !path.starts_with("/run/") && !path.ends_with(GUARD));
        let files = [self.file()].into_iter().chain(drop_ins.map(PathBuf::from));
        files.filter_map(|file| content(&file)).collect()
    }

    pub(crate) fn program(&self) -> Option<&Path> {
        let mut words = self.property("ExecStart").split_whitespace();
        let path = Path::new(words.find_map(|word| word.strip_prefix("path="))?);
        path.is_absolute().then_some(path)
    }

    /// Returns the arguments in the unit's `ExecStart=` command, without the program itself.
    pub(crate) fn arguments(&self) -> Vec<&str> {
        let words = self.property("ExecStart").split_whitespace();
        let words = words.skip_while(|it| !it.starts_with("argv[]=")).skip(1);
        words.take_while(|it| *it != ";").collect()
    }

    /// Returns the value that the unit's `Environment=` setting gives the environment variable `name`.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        let mut pairs = self.property("Environment").split_whitespace();
        pairs.find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
    }

    pub(crate) fn property(&self, name: &str) -> &str {
        self.values(name).next().unwrap_or_default()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        !self.property(name).is_empty()
    }

    /// Returns each value of a property that can be given several times, such as `ExecStartPre`.
    pub(crate) fn values<'u, 'n>(
        &'u self,
        name: &'n str,
    ) -> impl Iterator<Item = &'u str> + use<'u, 'n> {
        let lines = self.0.lines();
        lines.filter_map(move |line| line.strip_prefix(name)?.strip_prefix('='))
    }
}

/// The name and version of the package of each file that belongs to one.
pub(super) fn packages<'p>(files: &[&'p Path]) -> Vec<(&'p Path, String, String)> {
    match Path::new("/var/lib/dpkg/status").exists() {
        true => debian_packages(files),
        false => files.iter().filter_map(|it| rpm_package(it)).collect(),
    }
}

fn rpm_package(file: &Path) -> Option<(&Path, String, String)> {
    let query = ["--query", "--queryformat=%{NAME}\\t%{EVR}\\n", "--file"];
    let said = output(Command::new("rpm").args(query).arg(file));
    let (name, version) = said.lines().find_map(|line| line.split_once('\t'))?;
    Some((file, name.to_owned(), version.to_owned()))
}

fn debian_packages<'p>(files: &[&'p Path]) -> Vec<(&'p Path, String, String)> {
    let spelled = files.iter().flat_map(|file| spellings(file));
    let owners = output(Command::new("dpkg-query").arg("--search").args(spelled));
    let owners = owners.lines().filter_map(|line| line.split_once(": "));
    // Diversions, and folders that several packages share.
    let owners: Vec<(&str, &str)> = owners.filter(|(name, _)| !name.contains(' ')).collect();
    if owners.is_empty() {
        return Vec::new();
    }
    let mut show = Command::new("dpkg-query");
    let versions = output(show.arg("--show").args(owners.iter().map(|(name, _)| name)));
    let versions: BTreeMap<&str, &str> = versions
        .lines()
        .filter_map(|l| l.split_once('\t'))
        .collect();
    let found = files.iter().filter_map(|file| {
        let known = spellings(file);
        let (name, _) = owners
            .iter()
            .find(|(_, path)| known.iter().any(|k| k == Path::new(path)))?;
        Some((*file, (*name).to_owned(), (*versions.get(name)?).to_owned()))
    });
    found.collect()
}

/// `/bin` and `/lib` are links into `/usr`, and dpkg knows a file by only one of its names.
fn spellings(file: &Path) -> [PathBuf; 2] {
    let other = match file.strip_prefix("/usr") {
        Ok(rest) => Path::new("/").join(rest),
        Err(_) => Path::new("/usr").join(file.strip_prefix("/").unwrap_or(file)),
    };
    [file.to_owned(), other]
}

/// What a program prints; nothing if it is not installed.
fn output(command: &mut Command) -> String {
    run(command).map_or_else(
        |_| String::new(),
        |e| String::from_utf8_lossy(&e.stdout).into_owned(),
    )
}

/// What a program prints, unless it cannot be run, or fails with nothing but a complaint.
pub(crate) fn answer(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let ended = run(command).map_err(|error| format!("cannot run {program}: {error}"))?;
    let [text, complaint] = [&ended.stdout, &ended.stderr].map(|it| String::from_utf8_lossy(it));
    let complaint = Vec::from_iter(complaint.split_whitespace()).join(" ");
    match ended.status.code() {
        None => Err(format!("{program} has ended with {}", ended.status)),
        Some(1..) if text.is_empty() && !complaint.is_empty() => {
            Err(format!("{program} says: {complaint}"))
        }
        Some(_) => Ok(text.into_owned()),
    }
}

/// The time limit is that of the agent that called us.
fn run(command: &mut Command) -> io::Result<Output> {
    command.env("LC_ALL", "C").stdin(Stdio::null()).output()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_do_not_make_a_folder_endless() {
        let dir = tempfile::tempdir().unwrap();
        symlink("/proc/self/pagemap", dir.path().join("endless")).unwrap();
        assert!(content(&dir.path().join("endless")).is_some());
        for number in 0..200 {
            symlink(".", dir.path().join(number.to_string())).unwrap();
        }
        let mut entries_left = MOST_ENTRIES;
        assert!(files_below(dir.path(), MOST_LEVELS, &mut entries_left).len() <= MOST_ENTRIES);
        assert_eq!(entries_left, 0);
    }

    #[test]
    fn what_cannot_be_read_does_not_pass_for_absent() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name| dir.path().join(name);
        let data = || data_files(&[at("dump.rdb"), at("exports.d")], |_| true);
        assert_eq!(
            [data(), exports(dir.path())],
            [Ok(String::new()), Ok(String::new())]
        );
        fs::create_dir(at("exports.d")).unwrap();
        symlink("unmounted", at("exports.d/lost.exports")).unwrap();
        for result in [data(), exports(dir.path())] {
            assert!(result.unwrap_err().contains("lost.exports"));
        }
    }

    #[test]
    fn a_unit_restarts_only_its_main_process_and_only_if_it_is_told_to() {
        let restarts = |policy, pid| Unit(format!("MainPID=7\nRestart={policy}\n")).restarts(pid);
        assert!(restarts("always", 7) && !restarts("always", 8) && !restarts("no", 7));
    }

    #[test]
    fn a_program_that_fails_gives_no_answer() {
        let of = |script| answer(Command::new("sh").args(["-c", script]));
        assert_eq!(
            of("echo no disk >&2; exit 2"),
            Err("sh says: no disk".to_owned())
        );
        assert_eq!(of("exit 2"), Ok(String::new()), "it has found nothing");
        assert!(of("kill -9 $$").is_err());
        assert!(answer(&mut Command::new("/nonexistent")).is_err());
    }

    #[test]
    fn a_directory_is_read_whole_or_not_at_all() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a", "b", "c"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = |mut limit| files_below(dir.path(), 1, &mut limit).len();
        assert_eq!([found(2), found(3)], [0, 3]);
    }
}
