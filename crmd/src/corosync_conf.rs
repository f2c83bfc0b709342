//! Writes `corosync.conf`, where other programs (pcs, crmsh) look for the names and addresses of nodes. An administrator's own file
//! is not replaced: see `transport::mirror`.

use crate::machine::Work;
use std::{fmt::Write as _, path::PathBuf};
use transport::{
    config::Config,
    corosync::HEADER,
    durable,
    members::{List, Members},
};

/// Writes the file again whenever the members change, until the daemon stops.
pub(crate) async fn keep(config: Config, members: Members, work: Work) {
    let file: PathBuf = config.paths.state_dir.join("corosync.conf");
    let mut lists = members.lists();
    let mut written = None;
    loop {
        let text = lists
            .borrow_and_update()
            .as_ref()
            .map(|list| text(&config.cluster.name, list));
        if let Some(text) = text
            && written
                .replace(text.clone())
                .is_none_or(|before| before != text)
            && let Ok(Err(error)) = work.start(writing(file.clone(), text)).await
        {
            tracing::warn!("{error}; other programs may see an outdated list of nodes there");
        }
        if lists.changed().await.is_err() {
            return;
        }
    }
}

/// Writing waits for the disk, which heartbeats must not.
fn writing(file: PathBuf, text: String) -> impl FnOnce() -> Result<(), durable::FileError> {
    move || {
        durable::write(&file, text.as_bytes(), 0o644)?;
        let directory = file.parent();
        directory.map_or(Ok(()), |it| transport::mirror::COROSYNC_CONF.refresh(it))
    }
}

fn text(cluster: &str, list: &List) -> String {
    let mut text = format!(
        "{HEADER}# Beside an authkey, your own changes are kept if you delete the line above.\n\
         totem {{\n    version: 2\n    cluster_name: {cluster}\n    transport: knet\n}}\n\nnodelist {{\n"
    );
    for (name, member) in list
        .members
        .iter()
        .filter(|(_, member)| !member.is_remote())
    {
        text.push_str("    node {\n");
        for (link, address) in member.addresses.iter().enumerate() {
            // Writing to a string never fails.
            let _ = writeln!(text, "        ring{link}_addr: {address}");
        }
        let id = member.raft_id;
        let _ = writeln!(text, "        name: {name}\n        nodeid: {id}\n    }}");
    }
    text.push_str("}\n\nquorum {\n    provider: corosync_votequorum\n}\n");
    // Without the name of a file here, crmsh 5 collects no log at all for its reports and its history.
    text.push_str(
        "\nlogging {\n    to_logfile: no\n    logfile: /var/log/corosync/corosync.log\n}\n",
    );
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use transport::members::Member;

    #[test]
    fn every_member_is_a_node() {
        let member = Member {
            raft_id: 7,
            addresses: ["192.0.2.1", "2001:db8::1"]
                .map(|a| a.parse().unwrap())
                .to_vec(),
            ..Member::default()
        };
        let list = List {
            members: [("alpha".to_owned(), member)].into(),
            ..List::default()
        };
        let text = text("shop", &list);
        let node = "nodelist {\n    node {\n        ring0_addr: 192.0.2.1\n        ring1_addr: 2001:db8::1\n        \
                    name: alpha\n        nodeid: 7\n    }\n}\n";
        assert!(text.contains(node), "{text}");
        assert!(text.contains("cluster_name: shop"), "{text}");
    }
}
