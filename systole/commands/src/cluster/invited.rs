//! A machine that has `/etc/pacemaker/authkey` and no cluster waits until a member invites it to be a remote node.

use super::{
    Failure, call,
    init::{Place, obstacles, put_aside_until_invited},
    invitation::{GREETING, Invitation, JOINED, Key, read_line},
    join::{self, Join},
    membership,
};
use crate::report::Report;
use cib::Element;
use protocol::view::{NodeView, REJECTED};
use scheduler::view::View;
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    io::{AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{sleep, timeout},
};
use tracing::{info, warn};
use transport::{config::Config, corosync::Files, durable, join::Token, log::Throttle};

/// How long a caller may take to answer the challenge. A member first has the token committed.
const ANSWER_LIMIT: Duration = Duration::from_secs(20);
/// How many callers may be answering at a time. Each holds a descriptor.
const CALLERS: usize = 64;
/// How often a remote node looks whether it has been removed.
const LOOK_AGAIN: Duration = Duration::from_secs(2);

/// The variable with the port, and the files that may set it.
const PORT: &str = "PCMK_remote_port";
const SETTINGS: [&str; 2] = ["etc/sysconfig/pacemaker", "etc/default/pacemaker"];

/// Returns once this machine has a cluster, or at once if it is not meant to be a remote node.
///
/// # Errors
/// The key is of no use, or the port is taken. Waiting would not help.
pub(super) fn wait(path: &Path) -> Result<(), Failure> {
    let files = Files::here();
    let known = Config::load(path)
        .ok()
        .filter(|config| cib::remote::is_id(config.node.raft_id));
    if !files.pacemaker_key().exists() || path.exists() && known.is_none() {
        return Ok(());
    }
    let key = Key::read(&files.pacemaker_key());
    supervise::meanwhile(async |tell| {
        if let Some(config) = known {
            if !is_removed(&config, key.as_ref().ok()).await {
                return Ok(());
            }
            info!(
                "this remote node no longer belongs to the cluster '{}'",
                config.cluster.name
            );
            put_aside_until_invited(
                &obstacles(path, &config.paths, true)?,
                &config.paths,
                &Report::of_lines(),
            )?;
        }
        tell("waiting for an invitation to become a remote node");
        listen(path, key?).await
    })?
}

/// Returns once the members have removed this remote node, if it can then be invited again. Its resources must have stopped, because
/// nothing would stop them afterwards.
pub(super) async fn until_removed(config: &Config) {
    if !cib::remote::is_id(config.node.raft_id) {
        return std::future::pending().await;
    }
    loop {
        sleep(LOOK_AGAIN).await;
        let is_rejected = |view: NodeView| view.concerns.iter().any(|it| it.kind == REJECTED);
        let runs_nothing = |document: Element| {
            let view = View::of_status(&document, client::time::now_s());
            let mut own = view.nodes.iter().filter(|it| it.name == config.node.name);
            own.all(|it| it.running.is_empty())
        };
        if Files::here().pacemaker_key().exists()
            && call::state(config).await.is_ok_and(is_rejected)
            && call::document(config).await.is_ok_and(runs_nothing)
            && membership::is_known_to_members(config).await == Some(false)
        {
            return info!("the members have removed this remote node: ending its daemons");
        }
    }
}

/// The port on which this machine waits. It is set as for Pacemaker's own daemon: in the environment, or in its file of settings.
fn port() -> Result<u16, Failure> {
    let root = PathBuf::from(std::env::var_os("SYSTOLE_ROOT").unwrap_or_default());
    let texts = SETTINGS.map(|file| {
        cib::store::read_text(Path::new("/").join(&root).join(file)).unwrap_or_default()
    });
    let written = std::env::var(PORT)
        .ok()
        .or_else(|| texts.iter().find_map(|text| port_in(text)));
    let Some(written) = written.filter(|it| !it.is_empty()) else {
        return Ok(cib::remote::PORT);
    };
    let port = written.parse().ok().filter(|port| *port > 0);
    Ok(port.ok_or(format!(
        "{PORT} must be a number from 1 to 65535, not '{written}'"
    ))?)
}

fn port_in(settings: &str) -> Option<String> {
    let lines = settings
        .lines()
        .map(|line| line.trim().trim_start_matches("export "));
    let value = lines
        .filter_map(|line| line.strip_prefix(PORT)?.strip_prefix('='))
        .next_back()?;
    Some(
        value
            .split('#')
            .next()?
            .trim()
            .trim_matches(['"', '\''])
            .to_owned(),
    )
}

/// Where a node that was invited notes by which key.
fn key_mark(config: &Config) -> PathBuf {
    config.paths.state_dir.join("invited-by")
}

/// Whether the members refuse this node, or none of them knows it and its key has been replaced by that of another cluster.
async fn is_removed(config: &Config, key: Option<&Key>) -> bool {
    let noted = std::fs::read_to_string(key_mark(config)).ok();
    let has_new_key = noted
        .zip(key)
        .is_some_and(|(noted, key)| noted != key.digest());
    membership::is_known_to_members(config)
        .await
        .map_or(has_new_key, |is_known| !is_known)
}

async fn listen(path: &Path, key: Key) -> Result<(), Failure> {
    let port = port()?;
    let listener = match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
        Ok(listener) => Ok(listener),
        Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
    };
    let listener = listener.map_err(|error| format!("cannot listen on port {port}: {error}"))?;
    info!("waiting on port {port} for a member to invite this machine as a remote node");
    let (answered, mut answers) = mpsc::channel(CALLERS);
    let log = Throttle::default();
    loop {
        let (challenge, line, mut stream) = tokio::select! {
            Some(answer) = answers.recv() => answer,
            accepted = listener.accept() => {
                // A caller that says nothing must not keep a member waiting.
                if let (Ok((stream, _)), Ok(place)) = (accepted, answered.clone().try_reserve_owned()) {
                    tokio::spawn(async move { timeout(ANSWER_LIMIT, challenge(stream)).await.ok().flatten().map(|answer| place.send(answer)) });
                }
                continue;
            }
        };
        let outcome = match key.open(&challenge, &line) {
            Some((invitation, token)) => {
                accept(path, &key, stream.get_ref(), &invitation, &token).await
            }
            None => Err("its /etc/pacemaker/authkey differs from the member's".into()),
        };
        let said = outcome.as_ref().map_or_else(
            |error| cib::text::one_line(&error.to_string()),
            |()| JOINED.to_owned(),
        );
        // The member also learns of a join from the log.
        let _ = stream.write_all(format!("{said}\n").as_bytes()).await;
        match outcome {
            Ok(()) => return Ok(()),
            Err(_) if log.allows(&said) => warn!("an invitation has failed: {said}"),
            Err(_) => {}
        }
    }
}

/// Sends a new challenge. Returns it with the answer.
async fn challenge(stream: TcpStream) -> Option<(String, String, BufReader<TcpStream>)> {
    let challenge = format!("{GREETING}{}", Token::generate("", "").secret);
    let mut stream = BufReader::new(stream);
    stream
        .write_all(format!("{challenge}\n").as_bytes())
        .await
        .ok()?;
    let answer = read_line(&mut stream).await.ok()?;
    Some((challenge, answer, stream))
}

/// Joins with the address at which the member has called.
async fn accept(
    path: &Path,
    key: &Key,
    stream: &TcpStream,
    invitation: &Invitation,
    token: &Token,
) -> Result<(), Failure> {
    let own: IpAddr = stream.local_addr()?.ip().to_canonical();
    let place = Place::of(&invitation.node, &[own]);
    let join = Join::of(join::resolve(&invitation.member)?, token, place);
    join.run(path, &mut Report::of_lines()).await?;
    Ok(durable::write(
        &key_mark(&Config::load(path)?),
        key.digest().as_bytes(),
        0o600,
    )?)
}

#[cfg(test)]
mod tests {
    use super::port_in;

    #[test]
    fn the_port_is_read_as_people_write_it() {
        let text = "# PCMK_remote_port=3121\r\nPCMK_remote_port=1\r\n export PCMK_remote_port=\"3122\" # ours\r\n";
        assert_eq!(port_in(text).as_deref(), Some("3122"));
        assert_eq!(port_in("PCMK_remote_portal=1"), None);
    }
}
