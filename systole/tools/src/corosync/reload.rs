//! `corosync-cfgtool -R`: an administrator's word that the nodes in `corosync.conf` belong in the cluster.

use super::Cluster;
use client::{daemon::Daemon, exit, output::print};
use std::{
    process::ExitCode,
    thread::sleep,
    time::{Duration, Instant},
};
use transport::{
    config::{self, Config},
    corosync::Files,
    lock,
    members::List,
};

/// The pause between two looks at the saved list of members, and their number.
const LOOK: Duration = Duration::from_millis(50);
const LOOKS: u32 = 100;

/// How long the daemons of a node may take to answer once it has a cluster.
const FIRST_START: Duration = Duration::from_secs(30);

/// Answers for a node that is still forming its cluster, and so reads the file again every second. Returns `None` for any other node,
/// but waits first while its daemons start.
pub(super) fn while_forming() -> Option<ExitCode> {
    let (files, began) = (Files::here(), Instant::now());
    loop {
        let config = Config::load(&config::path(None));
        if config.is_err() && files.waiting().is_some() {
            let (text, code) = match files.read() {
                Ok(_) => (
                    "Reloading corosync.conf...\nThis node is still forming its cluster.\nDone\n"
                        .to_owned(),
                    exit::OK,
                ),
                Err(reason) => (
                    format!("Cannot reload corosync.conf: {reason}\n"),
                    exit::ERROR,
                ),
            };
            print(&text);
            return Some(code.into());
        }
        let supervisor = config.ok()?.paths.lock_file(supervise::SUPERVISOR);
        // One lock is released a moment before the other is taken.
        let is_starting = began.elapsed() < 20 * LOOK
            || files.waiting().is_some()
            || matches!(lock::holder(&supervisor), Ok(Some(_)));
        if !is_starting
            || began.elapsed() >= FIRST_START
            || Daemon::connect()
                .and_then(|mut it| it.view())
                .is_ok_and(|view| !view.members.is_empty())
        {
            return None;
        }
        sleep(LOOK);
    }
}

/// Returns what to print, and the exit code.
pub(super) fn reload(cluster: &Cluster) -> (String, u8) {
    let Some(files) = Files::of(&cluster.config.paths).filter(|files| files.key().exists()) else {
        let text = "Nothing to reload: without an authkey, Systole does not read corosync.conf\n";
        return (text.to_owned(), exit::OK);
    };
    match confirm(&files, cluster) {
        Ok(text) => (
            format!("Reloading corosync.conf...\n{text}Done\n"),
            exit::OK,
        ),
        Err(reason) => (
            format!("Cannot reload corosync.conf: {reason}\n"),
            exit::ERROR,
        ),
    }
}

/// Returns a line for each difference between the file and the members.
fn confirm(files: &Files, cluster: &Cluster) -> Result<String, String> {
    let (list, members) = (files.read()?.list, members(cluster)?);
    files.confirm(&members).map_err(|e| e.to_string())?;
    let (mut text, mut unlisted) = (String::new(), members.members);
    unlisted.retain(|_, member| !member.witness && !member.is_remote());
    for listed in &list.nodes {
        let found = unlisted.iter().find(|(name, member)| match &listed.name {
            Some(own) => own == *name,
            None => member.addresses.iter().any(|address| listed.has(*address)),
        });
        let found = found.map(|(name, _)| name.clone());
        match (found.and_then(|name| unlisted.remove(&name)), listed.addresses()) {
            (None, _) => text.push_str(&format!("{listed} may join now.\n")),
            (Some(member), Ok(addresses)) if member.addresses != addresses => text.push_str(&format!(
                "{listed} keeps its addresses: change them in its systole.toml too, and run `systole cluster restart` there.\n"
            )),
            _ => {}
        }
    }
    for name in unlisted.keys() {
        text.push_str(&format!(
            "{name} is not listed, but stays a member until `crm_node --force --remove {name}`.\n"
        ));
    }
    Ok(text)
}

/// Returns the saved list once it is as new as crmd's view.
fn members(cluster: &Cluster) -> Result<List, String> {
    let is_current = |list: &List| {
        let known = cluster.view.members.iter();
        known.len() == list.members.len()
            && known
                .into_iter()
                .all(|m| list.members.contains_key(&*m.node))
    };
    for _ in 0..LOOKS {
        match List::saved(&cluster.config)? {
            list if is_current(&list) => return Ok(list),
            _ => sleep(LOOK),
        }
    }
    Err("stonithd has not saved the current members: is it running?".to_owned())
}
