//! A node's side of `systole cluster renew-keys` and `ca-key`: it changes its own identity files when a member asks.
//!
//! A private node key never leaves its node. Must never switch to a key that the cluster would not accept.

use crate::{
    config::Config,
    identity::{Authority, Files, IdentityError},
    members::Members,
    tls,
};
use proto::join::{
    Done, FinishRequest, InstallRequest, KeepAuthorityRequest, LookReply, LookRequest,
    PrepareReply, PrepareRequest,
    keys_server::{Keys, KeysServer},
};
use std::sync::{Arc, Mutex, PoisonError};
use tonic::{Request, Response, Status};
use tracing::info;

/// Largest request; a real one has a certificate or a key.
const REQUEST_BYTES: usize = 16 * 1024;

/// Serves the `join.Keys` service.
#[derive(Debug)]
pub struct KeysService {
    files: Arc<Mutex<Files>>,
    members: Members,
}

impl KeysService {
    /// Creates the service for the node in `config`.
    #[must_use]
    pub fn new(config: &Config, members: Members) -> Self {
        Self {
            files: Arc::new(Mutex::new(config.identity_files())),
            members,
        }
    }

    /// Returns the server for tonic's `add_service`.
    #[must_use]
    pub fn server(self) -> KeysServer<Self> {
        KeysServer::new(self).max_decoding_message_size(REQUEST_BYTES)
    }

    /// Does one step for a member that is not a witness.
    async fn step<Q: Send + 'static, A: Send + 'static>(
        &self,
        request: Request<Q>,
        step: impl FnOnce(&Files, Q) -> Result<A, Status> + Send + 'static,
    ) -> Result<Response<A>, Status> {
        let caller = &tls::peer(request.extensions())?.named;
        self.members.admit_full(caller)?;
        if self.members.listed(caller)?.witness {
            return Err(Status::permission_denied(
                "a witness may not change keys: run this on another member",
            ));
        }
        self.with_files(request.into_inner(), step).await
    }

    /// It waits for the disk, so it runs on a thread of its own.
    async fn with_files<Q: Send + 'static, A: Send + 'static>(
        &self,
        request: Q,
        step: impl FnOnce(&Files, Q) -> Result<A, Status> + Send + 'static,
    ) -> Result<Response<A>, Status> {
        let files = self.files.clone();
        let done = tokio::task::spawn_blocking(move || {
            let files = files.lock().unwrap_or_else(PoisonError::into_inner);
            step(&files, request)
        });
        let done = done.await.map_err(|e| Status::internal(e.to_string()))?;
        done.map(Response::new)
    }
}

impl From<IdentityError> for Status {
    fn from(error: IdentityError) -> Self {
        Self::failed_precondition(error.to_string())
    }
}

#[tonic::async_trait]
impl Keys for KeysService {
    async fn look(&self, request: Request<LookRequest>) -> Result<Response<LookReply>, Status> {
        // A witness may look too: it needs the list after an absence.
        let members = self.members.clone();
        members.listed(&tls::peer(request.extensions())?.named)?;
        self.with_files((), move |files, ()| {
            let list = serde_json::to_vec(&*members.lists().borrow());
            Ok(LookReply {
                has_authority_key: matches!(Authority::load(&files.dir), Ok(Some(_))),
                is_restricted: files.is_restricted(),
                is_changing_authority: files.identity()?.is_changing_authority(),
                list: list.map_err(|e| Status::internal(e.to_string()))?,
            })
        })
        .await
    }

    async fn prepare(
        &self,
        request: Request<PrepareRequest>,
    ) -> Result<Response<PrepareReply>, Status> {
        self.step(request, |files, PrepareRequest { ca_pem }| {
            if !ca_pem.is_empty() {
                files.trust(&ca_pem)?;
            }
            let in_use = files.identity()?.named().clone();
            Ok(PrepareReply {
                csr_pem: files.next_key()?,
                key: in_use.key,
                generation: in_use.generation,
            })
        })
        .await
    }

    async fn install(&self, request: Request<InstallRequest>) -> Result<Response<Done>, Status> {
        let members = self.members.clone();
        self.step(request, move |files, request| {
            let new = files.with(&request.certificate_pem)?;
            if new.named().node != files.node || members.listed(new.named()).is_err() {
                return Err(Status::failed_precondition(
                    "the cluster has not recorded this key for this node",
                ));
            }
            files.install(&new)?;
            info!(
                "this node now uses its key number {}",
                new.named().generation + 1
            );
            Ok(Done {})
        })
        .await
    }

    async fn finish(&self, request: Request<FinishRequest>) -> Result<Response<Done>, Status> {
        self.step(request, |files, request| {
            files.forget_other_key()?;
            if request.authority_too {
                files.forget_earlier_authorities()?;
            }
            Ok(Done {})
        })
        .await
    }

    async fn keep_authority(
        &self,
        request: Request<KeepAuthorityRequest>,
    ) -> Result<Response<Done>, Status> {
        self.step(request, |files, request| {
            let key_pem = Some(&*request.key_pem).filter(|key| !key.is_empty());
            files.keep_authority_key(key_pem, request.is_restricted)?;
            Ok(Done {})
        })
        .await
    }
}
