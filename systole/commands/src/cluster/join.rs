//! `token`, run on a member, and `join`, run on the new node.

use super::{
    Failure,
    call::{self, call},
    init::{Place, create_dirs, list, obstacles, put_aside, save},
    membership::{self, Wanted},
};
use crate::report::Report;
use clap::Args;
use protocol::{
    request::{Request, Response, TokenView},
    view::MemberView,
};
use serde_json::json;
use std::{
    net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use transport::{
    config::{Cluster, Config, Node, Ports, Timing},
    identity::{self, Identity, files},
    join::{Joined, Newcomer, Token, join, token_id},
};

/// Create a token with which one node can join.
#[derive(Debug, Args)]
pub(super) struct MakeToken {
    /// How long the token is valid, for example 30m, 1h, 2d.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = valid)]
    valid: Duration,
    /// Make a token for a remote node, which runs resources but never votes, and cannot change the configuration.
    #[arg(long, conflicts_with_all = ["list", "cancel"])]
    remote: bool,
    /// List the tokens instead, with who has used them.
    #[arg(long, conflicts_with_all = ["valid", "cancel"])]
    list: bool,
    /// Make the token with this id (see --list) invalid instead; `all`: every token.
    #[arg(long, value_name = "ID", conflicts_with = "valid")]
    cancel: Option<String>,
}

fn valid(text: &str) -> Result<Duration, String> {
    match client::values::duration_ms(text).map_err(|_| "expected a time such as 30m, 1h or 2d")? {
        ms @ 1_000.. => Ok(Duration::from_millis(ms)),
        _ => Err("must be at least 1 s".to_owned()),
    }
}

impl MakeToken {
    pub(super) async fn run(&self, config: &Config, report: &mut Report) -> Result<(), Failure> {
        match &self.cancel {
            Some(id) => cancel(config, id, report).await?,
            None if self.list => show(tokens(config).await?, report),
            None => invite(config, self.valid, self.remote, report).await?,
        }
        Ok(())
    }
}

fn limit(config: &Config) -> Duration {
    Duration::from_millis(config.timing.request_timeout_ms)
}

/// Returns the tokens that this node knows.
async fn tokens(config: &Config) -> Result<Vec<TokenView>, Failure> {
    match call(config, &Request::Tokens, limit(config)).await? {
        Response::Tokens(tokens) => Ok(tokens),
        other => Err(format!("unexpected answer: {other:?}").into()),
    }
}

fn show(mut tokens: Vec<TokenView>, report: &mut Report) {
    tokens.sort_by_key(|token| token.expires_s);
    let listed = tokens.iter().map(|token| {
        json!({"token_id": token_id(&token.digest), "expires_s": token.expires_s, "used_by": token.used_by})
    });
    report.set("tokens", listed.collect());
    if tokens.is_empty() {
        return report.line("There are no join tokens.");
    }
    let now_s = jiff::Timestamp::now().as_second();
    for token in tokens {
        let end = scheduler::show_moment(token.expires_s);
        let state = match token.used_by {
            Some(node) => format!("used by {node}"),
            None if token.expires_s > now_s => format!("valid until {end}"),
            None => format!("expired at {end}"),
        };
        report.line(&format!("{}  {state}", token_id(&token.digest)));
    }
}

async fn cancel(config: &Config, id: &str, report: &mut Report) -> Result<(), Failure> {
    let mut tokens = tokens(config).await?;
    tokens.retain(|token| id == "all" || token_id(&token.digest) == id);
    if tokens.is_empty() && id != "all" {
        return Err(
            format!("there is no join token '{id}': see `systole cluster token --list`").into(),
        );
    }
    for TokenView { digest, .. } in tokens {
        let id = token_id(&digest);
        call(config, &Request::CancelToken { digest }, limit(config)).await?;
        report.set("changed", json!(true));
        report.line(&format!("Token {id} is cancelled."));
    }
    Ok(())
}

/// Prints the command with which one machine can join during this time.
///
/// # Errors
/// The cluster issues no token.
async fn invite(
    config: &Config,
    valid: Duration,
    is_remote: bool,
    report: &mut Report,
) -> Result<(), Failure> {
    let (join_address, token) = new_token(config).await?;
    let (token, option) = match is_remote {
        true => (token.for_remote(), " --remote"),
        false => (token, ""),
    };
    record(config, &token, valid).await?;
    report.set("changed", json!(true));
    report.set("member", json!(join_address));
    report.set("token", json!(token.to_string()));
    report.set("token_id", json!(token_id(&token.digest())));
    report.line(&format!(
        "systole cluster join {join_address}{option} --token {token}"
    ));
    Ok(())
}

/// Returns where a node can join, and a token that the cluster does not know yet.
pub(super) async fn new_token(config: &Config) -> Result<(String, Token), Failure> {
    let join_address = join_address(config).await?;
    let (own, authorities) = identity::public_part(&config.paths.identity_dir)?;
    let [authority] = authorities.as_slice() else {
        return Err("a renewal of the CA has not ended: wait, or run `systole cluster renew-keys --ca` again".into());
    };
    let mut token = Token::generate(authority, &config.cluster.name);
    if config.paths.identity_dir.join(files::CA_KEY).exists() {
        token = token.at(&own);
    }
    Ok((join_address, token))
}

/// Makes a token valid.
pub(super) async fn record(config: &Config, token: &Token, valid: Duration) -> Result<(), Failure> {
    let request = Request::MakeToken {
        digest: token.digest(),
        valid_s: valid.as_secs(),
    };
    call(config, &request, limit(config)).await?;
    // The coordinator may answer before this node knows the token, and lets anybody in.
    let until = Instant::now() + limit(config);
    while Instant::now() < until
        && tokens(config)
            .await?
            .iter()
            .all(|t| t.digest != token.digest())
    {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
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
    let is_known = !config.identity_files().is_restricted() && *keeper != *config.node.name;
    let member = members.find(|m| is_known && *m.node == *keeper);
    let address = member.and_then(|m| Some((m.addresses.first()?.parse().ok()?, m.ports.join)));
    match address {
        Some((address, port)) => Ok(shown(address, port)),
        None => Err(format!(
            "this node does not have the key of the cluster's CA ({}): create the token on a member that has it (`systole cluster ca-key`); if it is lost, run `systole cluster renew-keys --ca`",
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
    /// The token that `systole cluster token` printed there. The list of processes shows it: on a machine with other users,
    /// leave it out or give `-`, and it is asked for or read from standard input.
    #[arg(
        long,
        value_name = "TOKEN",
        env = "SYSTOLE_TOKEN",
        hide_env_values = true
    )]
    token: Option<String>,
    /// Read the token from this file.
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    /// Join as a witness, which votes but runs no resources: a small third machine that gives two nodes a majority.
    #[arg(long)]
    witness: bool,
    /// Join as a remote node, which runs resources but never votes. It needs a token from `systole cluster token --remote`.
    #[arg(long, conflicts_with = "witness")]
    remote: bool,
    #[command(flatten)]
    place: Place,
    /// Only show whether anything would change.
    #[arg(short = 'n', long)]
    dry_run: bool,
}

impl Join {
    pub(super) fn of(member: SocketAddr, token: &Token, place: Place) -> Self {
        Self {
            member: member.to_string(),
            token: Some(token.to_string()),
            token_file: None,
            witness: false,
            remote: false,
            place,
            dry_run: false,
        }
    }

    fn token(&self) -> Result<Token, Failure> {
        let text = match (&self.token_file, self.token.as_deref()) {
            (Some(file), _) => {
                cib::store::read_text(file).map_err(|e| format!("{}: {e}", file.display()))?
            }
            (None, None | Some("-")) => {
                client::ask::secret("join token").map_err(|failure| failure.text)?
            }
            (None, Some(token)) => token.to_owned(),
        };
        // The whole line that `systole cluster token` printed will do.
        Ok(text.split_whitespace().last().unwrap_or_default().parse()?)
    }

    pub(super) async fn run(&self, path: &Path, report: &mut Report) -> Result<(), Failure> {
        let token = self.token()?;
        if self.remote && !token.is_for_remote() {
            return Err("this token would make the node a full member: create one with `systole cluster token --remote`".into());
        }
        let wanted = Wanted {
            cluster: &token.cluster_name,
            authority: Some(&token.fingerprint),
            witness: Some(self.witness),
            place: &self.place,
        };
        if !wanted.is_to_be_made(path, self.dry_run, report).await? {
            return Ok(());
        }
        let member = resolve(&self.member)?;
        let paths = self.place.paths()?;
        // Check before the token is used up; the files are moved after that.
        let traces = obstacles(path, &paths, self.place.force)?;
        let newcomer = self.newcomer(member)?;
        let timing = Timing::default();
        let joined = join(member, &token, &newcomer, &timing).await?;
        put_aside(&traces, &paths, report)?;
        create_dirs(&paths)?;
        joined.save_identity(&paths.identity_dir)?;
        let config = configuration(&joined, newcomer, paths);
        Identity::load(
            &config.paths.identity_dir,
            &config.node.name,
            &config.cluster.id,
        )?;
        save(&config, path)?;
        report.set("changed", json!(true));
        membership::describe(&config, report);
        let is_remote = cib::remote::is_id(joined.raft_id);
        report.line(&format!(
            "This node, '{}' ({}), is now a {} of cluster '{}' (id {}), which has {} members.",
            config.node.name,
            list(&config.node.addresses),
            if is_remote { "remote node" } else { "member" },
            config.cluster.name,
            config.cluster.id,
            config.members.len() - usize::from(is_remote)
        ));
        report.line(&format!("  configuration  {}", path.display()));
        let mut warnings = Vec::new();
        if let Some(key) = &token.member_key
            && let Err(reason) = transport::members::vouching::save_first_list(&config, key).await
        {
            warnings.push(format!(
                "{reason}, so this node knows the members only by their certificates until it has started once."
            ));
        }
        let others = config.members.iter().map(|m| m.addresses.len());
        if others.max() > Some(config.node.addresses.len()) {
            warnings.push(
                "other members have more addresses than this node, so it cannot fall back to their second \
                 network. Give it one on each network, under [node] in systole.toml.".to_owned(),
            );
        }
        for warning in &warnings {
            report.line(&format!("  WARNING        {warning}"));
        }
        report.set("warnings", json!(warnings));
        report.line("Next: `systole cluster start`.");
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
        recorder: Default::default(),
        web: None,
        watchdog: None,
    }
}

pub(super) fn resolve(member: &str) -> Result<SocketAddr, Failure> {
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
pub(super) fn towards(member: SocketAddr) -> Result<IpAddr, Failure> {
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
        let settings: protocol::settings::Settings = Timing::default().core().unwrap();
        assert_eq!(settings, protocol::settings::Settings::default());
        let fields = |value: serde_json::Value| value.as_object().map_or(0, serde_json::Map::len);
        let all = fields(serde_json::to_value(&settings).unwrap());
        let handed_over: serde_json::Value = Timing::default().core().unwrap();
        assert_eq!(fields(handed_over), all);
    }
}
