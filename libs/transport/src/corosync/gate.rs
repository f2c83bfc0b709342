//! The side of the node that is asked, on its join port.

use super::{
    Files, NodeList,
    admission::{Asker, judge},
    key::Key,
    question::{Answer, Question},
};
use crate::{
    config::{Config, Ports, Timing},
    identity::{Authority, KeyRequest, files::CA_KEY},
    join::Token,
    log::{Throttle, one_line},
    members::{List, Members},
    net,
    tls::{self, Callers, PeerListener},
};
use proto::join::{
    Sealed,
    formation_server::{Formation, FormationServer},
};
use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{task::spawn_blocking, time::timeout};
use tonic::{Request, Response, Status, transport::Server};

/// Largest request. Anybody may send one, and a real one has some hundred bytes.
const REQUEST_BYTES: usize = 2 * 1024;

/// Longest reason in the log, in characters.
const LOGGED_CHARACTERS: usize = 500;

/// Makes join tokens valid: the cluster does, through `Request::MakeToken`.
#[tonic::async_trait]
pub trait Tokens: Send + Sync + 'static {
    /// Has the cluster record the token with this digest. The error is the reason why not.
    async fn record(&self, digest: String, valid: Duration) -> Result<(), String>;

    /// Tells the cluster that a machine asks for a member's place: whether it is that member's hardware in a later boot, and how many
    /// nodes it lists. The error is the reason why it gets no token yet.
    async fn make_room(
        &self,
        _node: &str,
        _is_rebooted_hardware: bool,
        _listed_nodes: usize,
    ) -> Result<(), String> {
        Ok(())
    }
}

/// Serves the `join.Formation` service.
pub struct Gate {
    files: Option<Files>,
    standing: Standing,
    log: Throttle,
}

enum Standing {
    /// The node has no cluster until its configuration file exists.
    Forming {
        listed: String,
        tls_key: String,
        config: PathBuf,
    },
    Member(Box<Member>),
}

struct Member {
    config: Config,
    members: Members,
    tokens: Arc<dyn Tokens>,
}

impl Gate {
    /// Returns a member's service, for tonic's `add_service`.
    #[must_use]
    pub fn of_member(
        config: &Config,
        members: Members,
        tokens: Arc<dyn Tokens>,
    ) -> FormationServer<Self> {
        let member = Member {
            config: config.clone(),
            members,
            tokens,
        };
        Self::server(Files::of(&config.paths), Standing::Member(Box::new(member)))
    }

    /// Says on these addresses that the node `listed` has no cluster, for as long as the file `config` does not exist.
    /// Must be called within a tokio runtime, and answers while the result is polled.
    ///
    /// # Errors
    /// It cannot listen.
    pub fn while_forming(
        files: &Files,
        listed: String,
        addresses: &[IpAddr],
        config: &Path,
        timing: &Timing,
    ) -> Result<
        impl Future<Output = Result<(), tonic::transport::Error>> + use<>,
        Box<dyn std::error::Error>,
    > {
        // The certificate is only for the encryption. Nobody trusts its authority.
        const NOBODY: &str = "forming";
        let (authority, request) = (Authority::create(NOBODY, NOBODY)?, KeyRequest::new(NOBODY)?);
        let certificate = authority.sign(&request.csr_pem, NOBODY)?;
        let identity = request.identity(&certificate, authority.certificate_pem())?;
        let members = Members::new(List::default()).open_to(Some(files));
        let socket = |address: &IpAddr| SocketAddr::new(*address, Ports::default().join);
        let sockets = Vec::from_iter(addresses.iter().map(socket));
        let incoming = PeerListener::bind(
            &*net::kernel(),
            &sockets,
            Callers::Newcomers,
            &identity,
            &members,
            timing,
        )?;
        let standing = Standing::Forming {
            listed,
            tls_key: identity.named().key.clone(),
            config: config.to_owned(),
        };
        let service = Self::server(Some(files.clone()), standing);
        Ok(Server::builder()
            .max_concurrent_streams(1)
            .add_service(service)
            .serve_with_incoming(incoming))
    }

    fn server(files: Option<Files>, standing: Standing) -> FormationServer<Self> {
        let log = Throttle::default();
        FormationServer::new(Self {
            files,
            standing,
            log,
        })
        .max_decoding_message_size(REQUEST_BYTES)
    }

    /// Returns the key and the question, if the caller has proved that it has the key.
    async fn open(&self, files: &Files, sealed: &Sealed) -> Result<(Key, Question), String> {
        let tls_key = match &self.standing {
            Standing::Forming { tls_key, .. } => tls_key.clone(),
            Standing::Member(member) => {
                let identity = member.config.identity_files().identity();
                identity
                    .map_err(|_| "it cannot read its own keys")?
                    .named()
                    .key
                    .clone()
            }
        };
        let file = files.key();
        let key = spawn_blocking(move || Key::read(&file)).await;
        let key = key
            .ok()
            .and_then(Result::ok)
            .ok_or("it has no usable authkey")?;
        let opened = key.open_in_any_form(tls_key.as_bytes(), sealed);
        let differs = "the two nodes have different keys in /etc/corosync/authkey";
        Ok(opened.ok_or(differs)?)
    }

    async fn answer(
        &self,
        files: &Files,
        question: &Question,
        from: IpAddr,
    ) -> Result<Answer, String> {
        let reading = files.clone();
        let read =
            spawn_blocking(move || Ok::<_, String>((reading.list()?.1, reading.confirmed()))).await;
        let (list, confirmed) = read.map_err(|error| error.to_string())??;
        match &self.standing {
            Standing::Forming { config, .. } if config.exists() => Err("it is starting".into()),
            Standing::Forming { listed, .. } => Ok(Answer::NoCluster {
                node: listed.clone(),
                list: list.summary(),
            }),
            Standing::Member(member) => member.invite(question, from, &list, confirmed).await,
        }
    }
}

impl Member {
    /// Fails while the asker's name belongs to a member that may still run.
    async fn make_room(&self, question: &Question) -> Result<(), String> {
        let Some(former) = self.members.everybody().remove(&question.node) else {
            return Ok(());
        };
        let (config, boot) = (self.config.clone(), question.boot.clone());
        let follows = move || {
            boot.is_some_and(|boot| boot.follows(&config.paths, &config.cluster.id, former.raft_id))
        };
        let follows = spawn_blocking(follows).await.unwrap_or(false);
        self.tokens
            .make_room(&question.node, follows, question.listed_nodes)
            .await
    }

    async fn invite(
        &self,
        question: &Question,
        from: IpAddr,
        list: &NodeList,
        confirmed: u64,
    ) -> Result<Answer, String> {
        let (config, node) = (&self.config, question.node.as_str());
        let cluster = &config.cluster.name;
        if *cluster != question.cluster {
            return Err(format!(
                "it is in the cluster '{cluster}', not '{}'",
                question.cluster
            ));
        }
        let mut lists = self.members.lists();
        let judged = |members: &Option<List>| match members {
            Some(members) => judge(Asker { node, from }, list, members, confirmed),
            None => Err("it is starting".to_owned()),
        };
        judged(&lists.borrow())?;
        self.make_room(question).await?;
        if !config.paths.identity_dir.join(CA_KEY).exists() {
            return Err(
                "it does not have the key of the cluster's CA: see `systole cluster ca-key`".into(),
            );
        }
        let identity = config
            .identity_files()
            .identity()
            .map_err(|e| e.to_string())?;
        let token = Token::generate(&identity.ca_fingerprint(), cluster).at(identity.named());
        let (digest, limit) = (
            token.digest(),
            Duration::from_millis(config.timing.join_timeout_ms),
        );
        let recorded = async {
            self.tokens.record(digest.clone(), 2 * limit).await?;
            // A list with the token has every earlier removal too.
            let members =
                lists.wait_for(|it| it.iter().any(|list| list.tokens.contains_key(&digest)));
            judged(&*members.await.map_err(|_| "it is stopping")?)
        };
        let late = "its cluster lets no node in now, probably for want of a quorum: see `systole status` there";
        timeout(limit / 3, recorded).await.map_err(|_| late)??;
        Ok(Answer::Token(token.to_string()))
    }
}

#[tonic::async_trait]
impl Formation for Gate {
    async fn ask(&self, request: Request<Sealed>) -> Result<Response<Sealed>, Status> {
        let from = tls::peer(request.extensions())?.remote.ip().to_canonical();
        let refused = |reason: String| {
            let shown = one_line(&reason, LOGGED_CHARACTERS);
            self.log.warn(&format!(
                "the machine at {from} cannot join through this node: {shown}"
            ));
            reason
        };
        let denied = |reason| Status::permission_denied(refused(reason));
        let files = self.files.as_ref();
        let files = files.ok_or_else(|| denied("it does not read corosync.conf".to_owned()))?;
        let sealed = request.get_ref();
        let (key, question) = self.open(files, sealed).await.map_err(denied)?;
        let answer = self.answer(files, &question, from).await;
        let answer = answer.unwrap_or_else(|reason| Answer::Refusal(refused(reason)));
        Ok(Response::new(key.seal(&sealed.proof, &answer)))
    }
}
