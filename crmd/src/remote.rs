//! What the daemon does differently on a remote node, and for one: the briefing takes the place of the log, and tools read from a member.

use crate::{calls::ending, local_server::Client, raft_net::MAX_MESSAGE_BYTES, threads};
use cib::Element;
use crmd_core::Node;
use proto::{
    peer::{ReadRequest, reader_client::ReaderClient},
    tasks::{Task, task::Kind},
};
use protocol::{
    disclosure::{self, Disclosure},
    member::Member,
};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::timeout;
use tonic::Status;
use transport::{config::Config, durable};

/// How long a member may take to send its document. The caller may be a monitor.
const READ_LIMIT: Duration = Duration::from_secs(5);

/// Where a remote node keeps its briefing. A daemon that restarts without a coordinator needs it to stop the resources in order,
/// and after a boot none run.
pub(crate) fn briefing_file(config: &Config) -> PathBuf {
    config
        .paths
        .run_dir
        .join(format!("briefing.{}", config.node.raft_id))
}

/// Gives a remote node's core what it has known before.
pub(crate) fn restore(node: &mut Node, config: &Config) {
    if let Ok(briefing) = fs::read(briefing_file(config))
        && let Err(error) = node.install_snapshot(&briefing)
    {
        tracing::warn!("{error}; waiting for a new briefing");
    }
    if node.members().is_empty() {
        for member in &config.members {
            node.meet(&Member {
                node: member.node.as_str().into(),
                raft_id: member.raft_id,
                addresses: member.addresses.iter().map(ToString::to_string).collect(),
                ports: crate::join::to_core(member.ports),
            });
        }
    }
}

/// Saves the briefing. The file is in memory, so this waits for no disk.
pub(crate) fn save(node: &Node, file: &Path) {
    if let Err(error) = durable::write(file, &node.snapshot(), 0o600) {
        tracing::warn!(
            "{error}; if the daemon restarts without a coordinator, it will not know in which order to stop resources"
        );
    }
}

impl Client {
    /// Returns the document that tools are shown, and whether it is only the part of a remote node that reaches no member.
    pub(crate) async fn whole(&self, own: Element) -> (Element, bool) {
        match self.is_remote {
            true => fetch(self).await.map_or((own, true), |it| (it, false)),
            false => (own, false),
        }
    }
}

/// Returns the document of a member, for the tools of a remote node. The coordinator's has every attribute that was acknowledged.
async fn fetch(client: &Client) -> Option<Element> {
    let view = client.view().await.ok()?;
    let here = view
        .members
        .iter()
        .filter(|member| member.is_here() && *member.node != *view.node);
    let member = here.max_by_key(|member| view.coordinator.as_ref() == Some(&member.node))?;
    let connection = client.links.main_to(&member.node).borrow().clone()?;
    let mut reader =
        ReaderClient::new(connection.channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let reply = timeout(READ_LIMIT, reader.read(ReadRequest {}))
        .await
        .ok()?
        .ok()?;
    let parsing = client.work.compute(&threads::TOOLS, move || {
        Element::parse(&reply.into_inner().xml)
    });
    parsing.await.ok()?.ok()
}

/// Returns this member's document for a remote node. Such readers have the queue of those with limited rights.
pub(crate) async fn shown(client: &Client, node: String) -> Result<String, Status> {
    let turn = client.bound_readers.clone().lock_owned().await;
    let document = client.document();
    let writing = client.work.compute(&threads::TOOLS, move || {
        let _turn = turn;
        disclosure::document_for(&node, document).to_xml_compact()
    });
    writing.await.map_err(|_| ending())
}

/// Returns a task as a remote node may get it. Only resources that are about to be added have secrets that it may not need.
pub(crate) async fn task_for(client: &Client, node: &str, mut task: Task) -> Result<Task, Status> {
    if let Some(Kind::Inventory(asked)) = &mut task.kind
        && !asked.additions.is_empty()
    {
        let (node, document) = (node.to_owned(), client.document());
        let text = std::mem::take(&mut asked.additions);
        let hiding = client.work.compute(&threads::TOOLS, move || {
            let now_s = jiff::Timestamp::now().as_second();
            let new = Element::parse(&text).map_err(|e| {
                Status::invalid_argument(format!("the new resources are not XML: {e}"))
            })?;
            Ok::<_, Status>(Disclosure::additions_for(&node, document, new, now_s).to_xml_compact())
        });
        asked.additions = hiding.await.map_err(|_| ending())??;
    }
    Ok(task)
}
