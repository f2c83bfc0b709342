//! Says which files may go to a remote node, by [the one rule](protocol::disclosure). Every way in which this daemon sends a
//! file asks here.
//!
//! Rules in constraints depend on the status, so the document is read from crmd each time. Without it, nothing may go.

use crate::{configuration::MAX_MESSAGE_BYTES, machine::Clock};
use cib::Element;
use process::threads::ThreadPool;
use proto::local::{QueryRequest, local_client::LocalClient};
use protocol::disclosure::Disclosure;
use std::{path::Path, sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};
use tonic::Status;
use transport::local::LocalConnector;

/// How long a permission holds. A hundred nodes may ask for the same files at once.
const HOLDS: Duration = Duration::from_secs(2);

/// Time-out for crmd to send its document.
const READ_LIMIT: Duration = Duration::from_secs(5);

/// Reads the constraints, which must not hold up a fencing.
static READER: ThreadPool = ThreadPool::new("disclosure", 1);

/// See the module documentation. Clones share what was last worked out.
#[derive(Clone)]
pub(crate) struct Permissions {
    crmd: LocalConnector,
    clock: Arc<dyn Clock>,
    last: Arc<Mutex<Option<Known>>>,
}

struct Known {
    disclosure: Disclosure,
    /// When the document was asked for, and when the disclosure was ready.
    asked: Instant,
    ready: Instant,
}

impl Permissions {
    pub(crate) fn new(crmd: LocalConnector, clock: Arc<dyn Clock>) -> Self {
        Self {
            crmd,
            clock,
            last: Arc::default(),
        }
    }

    /// Whether a remote node may have a file. A refusal never rests on a document that is older than the question.
    ///
    /// # Errors
    /// crmd does not answer.
    pub(crate) async fn permits(&self, node: &str, file: &Path) -> Result<bool, Status> {
        let (this, node, file) = (self.clone(), node.to_owned(), file.to_owned());
        let since = Instant::now();
        // The work goes on if the caller gives up, so that its next attempt finds the answer.
        let answer = process::spawn(async move {
            let mut last = this.last.lock().await;
            if let Some(known) = &*last {
                let permits = known.disclosure.permits_file(&node, &file);
                if known.asked > since || permits && known.ready.elapsed() < HOLDS {
                    return Ok(permits);
                }
            }
            let known = last.insert(this.read().await?);
            Ok(known.disclosure.permits_file(&node, &file))
        });
        answer.await.map_err(unknown)?
    }

    async fn read(&self) -> Result<Known, Status> {
        let asked = Instant::now();
        let reading = async {
            let channel = self.crmd.connect().await.map_err(unknown)?;
            let mut client = LocalClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
            let reply = client.query(QueryRequest::default()).await;
            reply.map_err(|status| unknown(status.message()))
        };
        let xml = timeout(READ_LIMIT, reading)
            .await
            .map_err(unknown)??
            .into_inner()
            .xml;
        let now_s = self.clock.now().wall_s;
        let working = READER.run(move || Element::parse(&xml).map(|it| Disclosure::of(&it, now_s)));
        Ok(Known {
            disclosure: working.await.map_err(unknown)?.map_err(unknown)?,
            asked,
            ready: Instant::now(),
        })
    }
}

fn unknown(cause: impl std::fmt::Display) -> Status {
    Status::unavailable(format!(
        "crmd does not say what a remote node may have: {cause}"
    ))
}
