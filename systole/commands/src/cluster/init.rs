//! `init`: creates a cluster with one member. The configuration file is written last: as long as it does not exist,
//! there is no cluster.

use super::{
    Failure,
    membership::{self, Wanted},
};
use crate::{inspection::machine::host_addresses, report::Report};
use clap::Args;
use serde_json::json;
use std::{
    net::IpAddr,
    path::{Path, PathBuf},
};
use transport::{
    config::{Cluster, Config, Member, Node, Paths, Ports, Timing},
    durable,
    identity::{Authority, Identity, KeyRequest, new_cluster_id},
    mirror,
};

/// The initial document of a cluster. Its schema is the newest that still accepts what examples and other programs
/// write (`<master>`, `role="Master"`).
const EMPTY_CIB: &str = "\
<cib crm_feature_set=\"3.20.1\" validate-with=\"pacemaker-3.10\" admin_epoch=\"0\" epoch=\"0\" num_updates=\"0\">
  <configuration>
    <crm_config/>
    <nodes/>
    <resources/>
    <constraints/>
  </configuration>
  <status/>
</cib>
";

/// The name, addresses and ports of this node, and where its files are.
#[derive(Clone, Debug, Args)]
pub(super) struct Place {
    /// Name of this node [default: the host's name].
    #[arg(long, value_name = "NAME")]
    pub(super) node: Option<String>,
    /// Addresses of this node, one for each link, in the same order on every node; repeat the option or separate them
    /// by commas [default: the address that leads to the others].
    #[arg(long = "address", value_name = "ADDRESS", value_delimiter = ',')]
    pub(super) addresses: Vec<IpAddr>,
    /// Keep all files under this directory instead of under /etc, /var and /run.
    #[arg(long, value_name = "DIRECTORY", env = "SYSTOLE_ROOT")]
    pub(super) root: Option<PathBuf>,
    /// Also look for resource agents (PROVIDER/AGENT) in this directory.
    #[arg(long, value_name = "DIRECTORY", env = "SYSTOLE_AGENTS")]
    agents: Option<PathBuf>,
    /// Use four ports starting with this one instead of 5560 to 5563.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65532))]
    pub(super) ports: Option<u16>,
    /// Discard an earlier membership of this node (its files are moved aside, not deleted).
    #[arg(long)]
    pub(super) force: bool,
}

impl Place {
    /// Returns the place that `--node` and `--address` alone would give.
    pub(super) fn of(node: &str, addresses: &[IpAddr]) -> Self {
        let variable = |name| {
            std::env::var_os(name)
                .filter(|it| !it.is_empty())
                .map(PathBuf::from)
        };
        Self {
            node: Some(node.to_owned()),
            addresses: addresses.to_vec(),
            root: variable("SYSTOLE_ROOT"),
            agents: variable("SYSTOLE_AGENTS"),
            ports: None,
            force: false,
        }
    }

    pub(super) fn node_name(&self) -> Result<String, Failure> {
        match &self.node {
            Some(name) => Ok(name.clone()),
            None => Ok(nix::unistd::gethostname()?.to_string_lossy().into_owned()),
        }
    }

    pub(super) fn paths(&self) -> std::io::Result<Paths> {
        let agents_dirs = self.agents.iter().map(std::path::absolute);
        let usual = Paths {
            agents_dirs: agents_dirs.collect::<Result<_, _>>()?,
            ..Paths::default()
        };
        let Some(root) = &self.root else {
            return Ok(usual);
        };
        let root = std::path::absolute(root)?;
        let under = |path: PathBuf| root.join(path.strip_prefix("/").unwrap_or(&path));
        Ok(Paths {
            identity_dir: under(usual.identity_dir),
            state_dir: under(usual.state_dir),
            run_dir: under(usual.run_dir),
            log_dir: under(usual.log_dir),
            ..usual
        })
    }

    pub(super) fn ports(&self) -> Ports {
        ports_from(self.ports)
    }
}

/// Returns the ports that `--ports` stands for.
pub(super) fn ports_from(first: Option<u16>) -> Ports {
    first.map_or_else(Ports::default, |first| Ports {
        crmd: first,
        stonithd: first.saturating_add(1),
        join: first.saturating_add(2),
        witness: first.saturating_add(3),
    })
}

/// Create a new cluster with this node as its first member.
#[derive(Debug, Args)]
pub(super) struct Init {
    /// Name of the cluster.
    #[arg(long, value_name = "NAME", default_value = "systole")]
    name: String,
    #[command(flatten)]
    place: Place,
    /// Only show whether anything would change.
    #[arg(short = 'n', long)]
    dry_run: bool,
}

impl Init {
    pub(super) fn of(name: &str, place: Place) -> Self {
        Self {
            name: name.to_owned(),
            place,
            dry_run: false,
        }
    }

    pub(super) async fn run(&self, path: &Path, report: &mut Report) -> Result<(), Failure> {
        let wanted = Wanted {
            cluster: &self.name,
            authority: None,
            witness: None,
            place: &self.place,
        };
        if !wanted.is_to_be_made(path, self.dry_run, report).await? {
            return Ok(());
        }
        let paths = self.place.paths()?;
        let traces = obstacles(path, &paths, self.place.force)?;
        let config = self.config(paths)?;
        put_aside(&traces, &config.paths, report)?;
        let dir = &config.paths.identity_dir;
        create_dirs(&config.paths)?;
        let Node { name: node, .. } = &config.node;
        let Cluster { name, id } = &config.cluster;
        let authority = Authority::create_on(name, id, node)?;
        authority.save(dir)?;
        let request = KeyRequest::new(node)?;
        let certificate = authority.sign(&request.csr_pem, node)?;
        request.save(dir, &certificate, authority.certificate_pem())?;
        Identity::load(dir, node, id)?;
        durable::write(&config.paths.cib(), EMPTY_CIB.as_bytes(), 0o640)?;
        save(&config, path)?;
        report.set("changed", json!(true));
        membership::describe(&config, report);
        report.line(&format!(
            "Created cluster '{name}' (id {id}) with this node, '{node}', as its first member."
        ));
        report.line(&format!("  configuration  {}", path.display()));
        report.line(&format!("  identity       {}", dir.display()));
        report.line(&format!(
            "  addresses      {}",
            list(&config.node.addresses)
        ));
        report.line(
            "Next: `systole cluster start`, then `systole cluster token` for each node to be added.",
        );
        Ok(())
    }

    fn config(&self, paths: Paths) -> Result<Config, Failure> {
        let node = self.place.node_name()?;
        let addresses = match &*self.place.addresses {
            [] => vec![first_address()?],
            given => given.to_vec(),
        };
        let ports = self.place.ports();
        let member = Member {
            node: node.clone(),
            raft_id: 1,
            addresses: addresses.clone(),
            ports,
        };
        Ok(Config {
            cluster: Cluster {
                name: self.name.clone(),
                id: new_cluster_id(),
            },
            node: Node {
                name: node,
                raft_id: 1,
                addresses,
                bind: Vec::new(),
            },
            ports,
            paths,
            members: vec![member],
            timing: Timing::default(),
            alerts: Default::default(),
            metrics: None,
            recorder: Default::default(),
            web: None,
            watchdog: None,
        })
    }
}

/// Writes the configuration file and its directory.
pub(super) fn save(config: &Config, path: &Path) -> Result<(), Failure> {
    if let Some(parent) = path.parent() {
        durable::create_dir(parent, 0o755)?;
    }
    Ok(config.save(path)?)
}

pub(super) fn create_dirs(paths: &Paths) -> Result<(), Failure> {
    durable::create_dir(&paths.identity_dir, 0o755)?;
    durable::create_dir(&paths.state_dir, 0o750)?;
    durable::create_dir(&paths.run_dir, 0o755)?;
    durable::create_dir(&paths.log_dir, 0o750)?;
    Ok(())
}

/// Returns files of an earlier membership that a new one must not see.
fn traces(path: &Path, paths: &Paths) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(&paths.state_dir).into_iter().flatten();
    let state = entries
        .flatten()
        .map(|entry| entry.path())
        // The number of this host's boots is kept across memberships.
        .filter(|p| !matches!(p.file_name(), Some(n) if n == "life" || n == "earlier"));
    let own = [path.to_owned()].into_iter().filter(|p| p.exists());
    own.chain(state).collect()
}

/// Returns the files of an earlier membership that must be moved aside first; without `force` they are an error.
pub(super) fn obstacles(path: &Path, paths: &Paths, force: bool) -> Result<Vec<PathBuf>, Failure> {
    if let Some((daemon, pid)) = running(paths) {
        let advice = "run `systole cluster stop` first";
        return Err(format!("{daemon} is running on this node (process {pid}): {advice}").into());
    }
    let traces = traces(path, paths);
    match traces.iter().find(|file| !is_of_unfinished_init(file, paths)) {
        Some(first) if !force => Err(format!(
            "this node already has files of a cluster ({}): leave it with `systole cluster leave`, or use --force to move the \
             files aside and forget it",
            first.display()
        )
        .into()),
        _ => Ok(traces),
    }
}

/// Returns a daemon that is running on this node, and its process id.
pub(super) fn running(paths: &Paths) -> Option<(&'static str, u32)> {
    let holder = |daemon| {
        Some((
            daemon,
            transport::lock::holder(&paths.lock_file(daemon)).ok()??,
        ))
    };
    ["crmd", "stonithd", supervise::SUPERVISOR]
        .into_iter()
        .find_map(holder)
}

/// Returns whether a file is the initial document or its temporary copy, which is all that an interrupted `init` leaves.
fn is_of_unfinished_init(file: &Path, paths: &Paths) -> bool {
    let is_document = file
        .to_string_lossy()
        .starts_with(&*paths.cib().to_string_lossy());
    is_document && std::fs::read(file).is_ok_and(|text| EMPTY_CIB.as_bytes().starts_with(&text))
}

/// Ends an earlier membership: moves its files to a numbered directory under the state directory.
pub(super) fn put_aside(files: &[PathBuf], paths: &Paths, report: &Report) -> Result<(), Failure> {
    if !files.is_empty() {
        for copy in [mirror::CIB, mirror::COROSYNC_CONF] {
            copy.withdraw(&paths.state_dir)?;
        }
    }
    put_aside_until_invited(files, paths, report)
}

/// The same, but the copies for other programs stay until the next membership replaces them.
pub(super) fn put_aside_until_invited(
    files: &[PathBuf],
    paths: &Paths,
    report: &Report,
) -> Result<(), Failure> {
    forget_what_ran(paths);
    transport::failed_start::clear(&paths.crmd_socket());
    durable::remove(&paths.identity_dir.join(transport::identity::files::HAS_LOG))?;
    if files.is_empty() {
        return Ok(());
    }
    let earlier = paths.state_dir.join("earlier");
    let number = (1..).find(|n| !earlier.join(n.to_string()).exists());
    let place = earlier.join(number.unwrap_or(0_u32).to_string());
    durable::create_dir(&place, 0o700)?;
    for file in files {
        let Some(name) = file.file_name() else {
            continue;
        };
        let target = place.join(name);
        if std::fs::rename(file, &target).is_err() {
            // The target is on another file system.
            std::fs::copy(file, &target)?;
            std::fs::remove_file(file)?;
        }
    }
    report.line(&format!(
        "Moved the files of the earlier membership to {}",
        place.display()
    ));
    Ok(())
}

/// Moves all files of the membership aside, for a node that has been removed.
pub(super) fn forget_everything(
    path: &Path,
    paths: &Paths,
    report: &Report,
) -> Result<(), Failure> {
    use transport::identity::files;
    let mut all = traces(path, paths);
    let identity = [
        files::NODE_KEY,
        files::NODE_CERTIFICATE,
        files::CA_CERTIFICATE,
        files::CA_KEY,
        files::CA_KEY_RESTRICTED,
    ];
    let identity = identity.map(|file| paths.identity_dir.join(file));
    all.extend(identity.into_iter().filter(|p| p.exists()));
    put_aside(&all, paths, report)?;
    Ok(crate::guards::give_back(paths, report)?)
}

/// Deletes crmd's journal, which it keeps until the host reboots. It is useless in another cluster, where terms start
/// from 1 again.
fn forget_what_ran(paths: &Paths) {
    // The file does not exist if no daemon has run since boot.
    let _ = std::fs::remove_file(paths.run_dir.join("crmd.journal"));
}

pub(super) fn first_address() -> Result<IpAddr, Failure> {
    let usable = |address: &IpAddr| match address {
        IpAddr::V4(v4) => !v4.is_loopback() && !v4.is_link_local(),
        IpAddr::V6(v6) => !v6.is_loopback() && !v6.is_unicast_link_local(),
    };
    let mut found: Vec<IpAddr> = host_addresses()?.into_iter().filter(usable).collect();
    found.sort_by_key(IpAddr::is_ipv6);
    let first = found.first().copied();
    first.ok_or_else(|| "this host has no usable address; specify one with --address".into())
}

pub(super) fn list(items: &[impl ToString]) -> String {
    let texts: Vec<String> = items.iter().map(ToString::to_string).collect();
    texts.join(", ")
}
