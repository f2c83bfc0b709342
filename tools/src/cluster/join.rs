//! `token`, run on a member, and `join`, run on the new node.

use super::{
    Failure,
    call::{self, call},
    init::{Place, create_dirs, list, obstacles, put_aside, save},
    output::say,
};
use clap::Args;
use crmd_core::{request::Request, view::MemberView};
use jiff::SignedDuration;
use std::{
    net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket},
    path::Path,
    time::Duration,
};
use transport::{
    config::{Cluster, Config, Node, Ports, Timing},
    identity::{self, Identity, files},
    join::{Joined, Newcomer, Token, join},
};

/// Create a token with which one node can join.
#[derive(Debug, Args)]
pub(super) struct MakeToken {
    /// How long the token is valid, for example 30m, 1h, 2d.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = valid)]
    valid: Duration,
}

fn valid(text: &str) -> Result<Duration, String> {
    let told: SignedDuration = text
        .parse()
        .map_err(|e| format!("{e}; use for example 30m, 1h or 2d"))?;
    match Duration::try_from(told) {
        Ok(time) if time >= Duration::from_secs(1) => Ok(time),
        _ => Err("must be at least 1 s".to_owned()),
    }
}

impl MakeToken {
    pub(super) async fn run(&self, config: &Config) -> Result<(), Failure> {
        say(invitation(config, self.valid).await?);
        Ok(())
    }
}

/// Returns the command with which one machine can join during this time.
///
/// # Errors
/// The cluster issues no token.
pub(super) async fn invitation(config: &Config, valid: Duration) -> Result<String, Failure> {
    let join_address = join_address(config).await?;
    let Config { cluster, node, .. } = config;
    let identity = Identity::load(&config.paths.identity_dir, &node.name, &cluster.id)?;
    let mut token = Token::generate(&identity.ca_fingerprint(), &cluster.name);
    if config.paths.identity_dir.join(files::CA_KEY).exists() {
        token = token.at(identity.named());
    }
    let request = Request::MakeToken {
        digest: token.digest(),
        valid_s: valid.as_secs(),
    };
    let limit = Duration::from_millis(config.timing.request_timeout_ms);
    call(config, &request, limit).await?;
    Ok(format!(
        "systole cluster join {join_address} --token {token}"
    ))
}

/// Returns the address at which a new node can join: this node's, or, if it is a witness, that of the member with the
/// CA key.
async fn join_address(config: &Config) -> Result<String, Failure> {
    let dir = &config.paths.identity_dir;
    if dir.join(files::CA_KEY).exists() {
        let own = config.node.addresses.first().copied();
        return own
            .map(|address| shown(address, config.ports.join))
            .ok_or_else(|| "this node has no address".into());
    }
    let keeper = identity::keeper(dir).unwrap_or_default();
    let members = call::state(config).await?.members;
    let mut members = members.into_iter().filter(MemberView::is_here);
    let member = members.find(|m| *m.node == *keeper);
    let address = member.and_then(|m| Some((m.addresses.first()?.parse().ok()?, m.ports.join)));
    match address {
        Some((address, port)) => Ok(shown(address, port)),
        None => Err(format!(
            "this node does not have the key of the cluster's CA ({}): create the token on a member that has it",
            dir.join(files::CA_KEY).display(),
        )
        .into()),
    }
}

fn shown(address: IpAddr, port: u16) -> String {
    if port == Ports::default().join {
        address.to_string()
    } else {
        SocketAddr::new(address, port).to_string()
    }
}

/// Make this node a member of a cluster.
#[derive(Debug, Args)]
pub(super) struct Join {
    /// Address of a member: ADDRESS or ADDRESS:PORT.
    #[arg(value_name = "MEMBER")]
    member: String,
    /// The token that `systole cluster token` printed there; `-` reads it from standard input, so that the list of
    /// processes does not show it.
    #[arg(
        long,
        value_name = "TOKEN",
        env = "SYSTOLE_TOKEN",
        hide_env_values = true
    )]
    token: String,
    /// Join as a witness, which votes but runs no resources: a small third machine that gives two nodes a majority.
    #[arg(long)]
    witness: bool,
    #[command(flatten)]
    place: Place,
}

impl Join {
    fn token(&self) -> Result<Token, Failure> {
        if self.token != "-" {
            return Ok(self.token.parse()?);
        }
        let mut line = String::new();
        std::io::stdin().read_line(&mut line)?;
        Ok(line.trim().parse()?)
    }

    pub(super) async fn run(&self, path: &Path) -> Result<(), Failure> {
        let token = self.token()?;
        let member = resolve(&self.member)?;
        let paths = self.place.paths()?;
        // Check before the token is used up; the files are moved after that.
        let traces = obstacles(path, &paths, self.place.force)?;
        let newcomer = self.newcomer(member)?;
        let timing = Timing::default();
        let joined = join(member, &token, &newcomer, &timing).await?;
        put_aside(&traces, &paths)?;
        create_dirs(&paths)?;
        joined.save_identity(&paths.identity_dir)?;
        let config = configuration(&joined, newcomer, paths);
        Identity::load(
            &config.paths.identity_dir,
            &config.node.name,
            &config.cluster.id,
        )?;
        save(&config, path)?;
        say(format_args!(
            "This node, '{}' ({}), is now a member of cluster '{}' (id {}), which has {} members.",
            config.node.name,
            list(&config.node.addresses),
            config.cluster.name,
            config.cluster.id,
            config.members.len()
        ));
        say(format_args!("  configuration  {}", path.display()));
        let others = config.members.iter().map(|m| m.addresses.len());
        if others.max() > Some(config.node.addresses.len()) {
            say(
                "  WARNING        other members have more addresses than this node, so it cannot fall back to their second \
                 network. Join again with --force and an --address on each network.",
            );
        }
        say("Next: `systole cluster start`.");
        Ok(())
    }

    fn newcomer(&self, member: SocketAddr) -> Result<Newcomer, Failure> {
        let addresses = match &*self.place.addresses {
            [] => vec![towards(member)?],
            given => given.to_vec(),
        };
        Ok(Newcomer {
            node: self.place.node_name()?,
            addresses,
            ports: self.place.ports(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: proto::FEATURE_LEVEL,
            witness: self.witness,
        })
    }
}

fn configuration(joined: &Joined, newcomer: Newcomer, paths: transport::config::Paths) -> Config {
    Config {
        cluster: Cluster {
            name: joined.cluster_name.clone(),
            id: joined.cluster_id.clone(),
        },
        node: Node {
            name: newcomer.node,
            raft_id: joined.raft_id,
            addresses: newcomer.addresses,
            bind: Vec::new(),
        },
        ports: newcomer.ports,
        paths,
        members: joined.members.clone(),
        timing: Timing::default(),
        alerts: Default::default(),
        metrics: None,
    }
}

fn resolve(member: &str) -> Result<SocketAddr, Failure> {
    let port = Ports::default().join;
    if let Ok(address) = member.parse::<IpAddr>() {
        return Ok(SocketAddr::new(address, port));
    }
    let with_port = member
        .rsplit_once(':')
        .is_some_and(|(_, p)| p.parse::<u16>().is_ok());
    let found = if with_port {
        member.to_socket_addrs()
    } else {
        (member, port).to_socket_addrs()
    };
    let mut found = found.map_err(|e| format!("cannot resolve '{member}': {e}"))?;
    found
        .next()
        .ok_or_else(|| format!("'{member}' has no address").into())
}

/// Returns the address this host uses to reach `member`; nothing is sent.
fn towards(member: SocketAddr) -> Result<IpAddr, Failure> {
    let any = if member.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    };
    let socket = UdpSocket::bind(any)?;
    socket.connect(member).map_err(|e| {
        format!("no route to {member}: {e}; specify this node's address with --address")
    })?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_named_with_or_without_a_port() {
        let text = |member| resolve(member).unwrap().to_string();
        assert_eq!(text("192.0.2.1"), "192.0.2.1:5562");
        assert_eq!(text("192.0.2.1:7000"), "192.0.2.1:7000");
        assert_eq!(text("2001:db8::1"), "[2001:db8::1]:5562");
        assert_eq!(text("[2001:db8::1]:7000"), "[2001:db8::1]:7000");
        assert!(resolve("no such host!").is_err());
    }

    #[test]
    fn times_are_understood_or_refused_with_an_example() {
        assert_eq!(valid("90m").unwrap(), Duration::from_secs(5_400));
        assert_eq!(valid("1h").unwrap(), Duration::from_secs(3_600));
        assert!(valid("soon").unwrap_err().contains("30m"));
        assert!(valid("-1h").is_err());
    }

    #[test]
    fn the_timings_name_every_setting_of_the_core() {
        let settings: crmd_core::settings::Settings = Timing::default().core().unwrap();
        assert_eq!(settings, crmd_core::settings::Settings::default());
        let fields = |value: serde_json::Value| value.as_object().map_or(0, serde_json::Map::len);
        let all = fields(serde_json::to_value(&settings).unwrap());
        let handed_over: serde_json::Value = Timing::default().core().unwrap();
        assert_eq!(fields(handed_over), all);
    }
}
