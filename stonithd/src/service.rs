//! The service that tools, the local crmd and other fencing daemons call.

mod calls;

use crate::{
    check,
    configuration::Latest,
    driver::{self, Event, Events},
    hardware,
    machine::Plugin,
    peers::{Peers, empty_answer},
    relayed, resumed,
    secrets::{self, remotes::Permissions},
};
use cib::acl;
use futures::future::join_all;
use proto::{
    fencing::{
        AskRequest, CanRequest, CheckReply, CheckRequest, DevicesReply, DevicesRequest, FenceReply,
        FenceRequest, FetchReply, FetchRequest, HistoryReply, HistoryRequest, KeepReply,
        KeepRequest, Kept, Lookout, Machine, MonitorReply, MonitorRequest, PowerReply,
        PowerRequest, RegisterReply, RegisterRequest, RouteReply, RouteRequest, SurveyReply,
        SurveyRequest, WitnessReply, WitnessRequest, fencing_client::FencingClient,
        fencing_server::Fencing,
    },
    local::{CallRequest, local_client::LocalClient},
};
use protocol::{
    record::RecordKind,
    request::{RefusalKind, Request as CoreRequest, Response as CoreResponse},
};
use std::{collections::BTreeMap, net::IpAddr, path::Path, sync::Arc, time::Duration};
use stonithd_core::{
    Call, CallResult, Input, Job, Registration, Reply, Request as CoreFenceRequest,
};
use stonithd_plugins::{Route, fault::Fault, routing};
use tokio::sync::oneshot;
use tonic::{Extensions, Request, Response, Status, transport::Channel};
use transport::{
    config::Paths,
    life::HostLife,
    local::{self, Caller, LocalConnector},
    log::{Throttle, one_line, one_word},
    members::Members,
};

/// Default time-out of a fencing request from a person.
const DEFAULT_ASK_TIMEOUT_MS: u64 = 120_000;

/// The longest wait for further devices and levels. A request's time-out is that of one device, and crmd answers by itself when
/// none is being tried any more.
const FURTHER_DEVICES_MS: u64 = 3_600_000;

/// Time for crmd's answer to arrive, on top of the operation's own time-out.
const ANSWER_MARGIN_MS: u64 = 2_000;

/// Default time-out of a monitor.
const DEFAULT_MONITOR_TIMEOUT_MS: u64 = 20_000;

/// Time-out for another member to write a file, or to describe its own machine.
const NEIGHBOUR_LIMIT: Duration = Duration::from_secs(10);

/// Longest reason that a caller can give for fencing.
const REASON_CHARACTERS: usize = 200;

/// Kind of callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Callers {
    /// Programs on this node, over the Unix socket.
    Local,
    /// Other members, over mutual TLS.
    Peers,
}

/// The service. There is one for each kind of callers.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) callers: Callers,
    /// The other members.
    pub(crate) members: Members,
    /// The newest configuration, for its access control lists.
    pub(crate) latest: Latest,
    pub(crate) events: Events,
    pub(crate) plugin: Arc<dyn Plugin>,
    pub(crate) node: String,
    pub(crate) life: HostLife,
    /// Connects to crmd on this node.
    pub(crate) crmd: LocalConnector,
    /// Connects to the fencing daemons of other nodes.
    pub(crate) peers: Peers,
    /// Says which files may go to a remote node.
    pub(crate) permissions: Permissions,
    /// Id that the firmware gives this machine; empty if it is not known.
    pub(crate) machine: String,
    /// Paths of this node's files.
    pub(crate) paths: Paths,
    /// Limits the refusals that are logged and recorded.
    pub(crate) refusals: Throttle,
    /// How long the other devices of a silent node get to report "on" once one has reported "off".
    pub(crate) contradiction: Duration,
}

impl Service {
    /// Authorises a caller: local ones by their socket credentials, members by their certificate and the current member list.
    fn authorise(&self, extensions: &Extensions) -> Result<(), Status> {
        match self.callers {
            Callers::Local => local::caller(extensions).map(drop),
            Callers::Peers => {
                let peer = transport::tls::peer(extensions)?;
                self.members.admit_full(&peer.named)
            }
        }
    }

    /// Authorises a caller that wants to do something. Local users who are subject to access control lists may only look.
    async fn authorise_to_act(&self, extensions: &Extensions) -> Result<(), Status> {
        self.authorise(extensions)?;
        if self.callers == Callers::Peers {
            return Ok(());
        }
        let caller = local::caller(extensions)?;
        let cib = self.latest.get();
        if local::is_free(&caller) {
            return Ok(());
        }
        let unknown = || Status::unavailable("this node does not have the configuration yet");
        if !acl::is_enforced(&cib).ok_or_else(unknown)? {
            return Ok(());
        }
        let (user, _) = local::names(caller).await?;
        if !acl::binds(&cib, &user) {
            return Ok(());
        }
        let text = format!(
            "user {user} is subject to access control lists: only root and hacluster may use fence devices while enable-acl is on"
        );
        Err(Status::permission_denied(text))
    }

    /// Authorises a local caller that wants to change something, and records a refusal.
    async fn authorise_to_change(&self, extensions: &Extensions) -> Result<Caller, Status> {
        let caller = local::caller(extensions)?;
        let allowed = self.authorise_to_act(extensions).await;
        if let Err(status) = &allowed
            && self.refusals.allows(status.message())
        {
            self.record(caller, RecordKind::Refused, status.message().to_owned())
                .await;
        }
        allowed.map(|()| caller)
    }

    /// Has crmd put something into the cluster's history, if it runs. Nobody waits for that.
    async fn record(&self, caller: Caller, kind: RecordKind, what: String) {
        let names = local::names(caller).await;
        let user = names.map_or_else(|_| caller.uid.to_string(), |(user, _)| user);
        let (crmd, origin) = (self.crmd.clone(), format!("{user}/stonithd"));
        process::spawn(async move {
            let request = serde_json::to_vec(&CoreRequest::Record { origin, kind, what }).ok()?;
            let call = CallRequest {
                request,
                ..CallRequest::default()
            };
            LocalClient::new(crmd.connect().await.ok()?)
                .call(call)
                .await
                .ok()
        });
    }

    /// Returns the other members that have to be asked. Only a program on this node can have others asked.
    fn others(&self, named: Vec<String>) -> Vec<String> {
        let others = named.into_iter().filter(|node| *node != self.node);
        match self.callers {
            Callers::Local => others.collect(),
            Callers::Peers => Vec::new(),
        }
    }

    /// Returns those of these nodes that may have a file, and the failures for those of which that is unknown.
    async fn recipients(&self, nodes: Vec<String>, file: &Path) -> (Vec<String>, Vec<Kept>) {
        let (mut permitted, mut failed) = (Vec::new(), Vec::new());
        let members = self.members.everybody();
        for node in nodes {
            let answer = match members.get(&node).map(|member| member.is_remote()) {
                Some(false) => Ok(true),
                Some(true) => self.permissions.permits(&node, file).await,
                None => Err(Status::not_found(format!("no address is known for {node}"))),
            };
            match answer {
                Ok(true) => permitted.push(node),
                Ok(false) => {}
                Err(status) => failed.push(kept(&node, Err(Fault::passing(status.message())))),
            }
        }
        (permitted, failed)
    }

    async fn get<T>(&self, make: impl FnOnce(oneshot::Sender<T>) -> Event) -> Result<T, Status> {
        let (reply, answer) = oneshot::channel();
        let ending = || Status::unavailable("stonithd is stopping");
        self.events.send(make(reply)).map_err(|_| ending())?;
        answer.await.map_err(|_| ending())
    }

    /// Asks the devices whose targets may have changed for them. The check of a device reports its failure.
    async fn refresh_lists(&self, timeout_ms: u64) -> Result<(), Status> {
        let calls = self.get(|reply| Event::ListCalls { timeout_ms, reply });
        let listed = calls.await?.into_iter().map(|call| async move {
            if let CallResult::Targets(targets) = self.plugin.call(&call).await {
                let device = call.device;
                let _ = self.events.send(Event::Listed { device, targets });
            }
        });
        join_all(listed.collect::<Vec<_>>()).await;
        Ok(())
    }

    /// Returns the call that monitors a device, and how often it may be tried.
    async fn monitor_call(&self, device: String, timeout_ms: u64) -> Result<(Call, u32), Status> {
        let named = device.clone();
        let found = self.get(|reply| Event::MonitorCall {
            device,
            timeout_ms,
            reply,
        });
        found.await?.ok_or_else(|| self.no_such_device(&named))
    }

    fn no_such_device(&self, named: &str) -> Status {
        Status::not_found(format!("{} has no fence device '{named}'", self.node))
    }

    /// Returns the login that routes failover addresses. A pause of fencing does not stop routing.
    async fn routing_login(&self, named: &str, timeout_ms: u64) -> Result<Call, Status> {
        let logins = self.get(|reply| Event::Logins { timeout_ms, reply });
        let mut logins = logins.await?.into_iter();
        if !named.is_empty() {
            let login = logins.find(|login| login.device == named);
            return login.ok_or_else(|| self.no_such_device(named));
        }
        let rank = |login: &Call| routing().iter().position(|kind| *kind == login.kind);
        let login = logins.filter(|it| rank(it).is_some()).min_by_key(rank);
        login.ok_or_else(|| {
            Status::failed_precondition(format!(
                "no fence device of type {} is configured for {}: its login is needed to route addresses",
                routing().join(" or "),
                self.node
            ))
        })
    }

    /// Corrects credentials of a configured device on this node. With a quorum, they are changed in the configuration instead.
    async fn correct_credentials(
        &self,
        caller: Caller,
        device: String,
        changes: BTreeMap<String, String>,
    ) -> Result<(), Status> {
        let limit = Duration::from_millis(ANSWER_MARGIN_MS);
        let view = tokio::time::timeout(limit, relayed::view(&self.crmd)).await;
        if view.ok().flatten().is_some_and(|view| view.quorate) && !changes.is_empty() {
            return Err(Status::failed_precondition(
                "the cluster has a quorum, so credentials are changed in the configuration: run systole fence setup again",
            ));
        }
        let what = format!(
            "correction of the credentials of the fence device {device}, on {} only",
            self.node
        );
        let answer = self.get(|reply| Event::Correct {
            device,
            changes,
            reply,
        });
        answer.await?.map_err(Status::invalid_argument)?;
        self.record(caller, RecordKind::Done, what).await;
        Ok(())
    }

    /// Checks that the caller is authorised, executes the fence order, and returns its result.
    ///
    /// `with_purpose` turns the request into a [`Job`] by adding the reason for the fencing. `is_resumed` is true if an earlier coordinator
    /// may already have sent the same order.
    async fn carry_out(
        &self,
        extensions: &Extensions,
        order: FenceRequest,
        with_purpose: impl FnOnce(CoreFenceRequest) -> Job,
        is_resumed: bool,
    ) -> Result<FenceReply, Status> {
        self.authorise_to_act(extensions).await?;
        let is_trusted = local::caller(extensions).is_ok_and(|c| local::is_free(&c));
        let request = CoreFenceRequest {
            intent: order.intent,
            target: order.target,
            life_number: order.life_number,
            action: order.action,
            timeout_ms: order.timeout_ms,
            delay_ms: order.delay_ms,
            term: order.term,
            // A request from another node is never handed on, whatever it says.
            relayed: order.relayed || self.callers == Callers::Peers,
            device: order.device,
            at_once: order.at_once,
            origin: order.origin,
            random: rand::random(),
        };
        if !is_trusted {
            let refused = |status: &Status| {
                self.refusals
                    .warn(&format!("refused an order: {}", status.message()))
            };
            if let Some(term) = relayed::confirm(&self.crmd, &request)
                .await
                .inspect_err(refused)?
            {
                // A closed queue is noticed below.
                let _ = self.events.send(Event::Input(Input::TermSeen(term)));
            }
        }
        if is_resumed
            && is_trusted
            && let Some(reply) = resumed::success(&request, &self.peers).await
        {
            return Ok(reply);
        }
        let job = with_purpose(request);
        let reply = self
            .get(|reply| Event::Request {
                job,
                is_trusted,
                reply,
            })
            .await?;
        Ok(to_wire(reply))
    }

    async fn through_crmd(&self, ask: AskRequest, caller: String) -> Result<FenceReply, Status> {
        let timeout_ms = match ask.timeout_ms {
            0 => DEFAULT_ASK_TIMEOUT_MS,
            some => some,
        };
        let request = core_request(&ask, timeout_ms, caller)?;
        let margin_ms = match request {
            CoreRequest::Fence { .. } => FURTHER_DEVICES_MS,
            _ => ANSWER_MARGIN_MS,
        };
        let request = serde_json::to_vec(&request).map_err(|e| Status::internal(e.to_string()))?;
        let channel = self.crmd.connect().await.map_err(|e| {
            Status::unavailable(format!("{e}; stonithd needs crmd for this request"))
        })?;
        let call = CallRequest {
            request,
            timeout_ms: timeout_ms.saturating_add(margin_ms),
            ..CallRequest::default()
        };
        let limit = Duration::from_millis(call.timeout_ms.saturating_add(ANSWER_MARGIN_MS));
        let mut client = LocalClient::new(channel);
        let answer = tokio::time::timeout(limit, client.call(call))
            .await
            .map_err(|_| Status::deadline_exceeded("crmd did not answer in time"))??;
        let response = serde_json::from_slice(&answer.into_inner().response)
            .map_err(|e| Status::internal(format!("cannot read crmd's answer: {e}")))?;
        outcome(response)
    }
}

fn core_request(ask: &AskRequest, timeout_ms: u64, caller: String) -> Result<CoreRequest, Status> {
    let target = ask.target.as_str().into();
    Ok(match ask.action.as_str() {
        "confirm" => CoreRequest::ConfirmDown {
            target,
            origin: caller,
        },
        "reboot" | "off" | "on" => CoreRequest::Fence {
            target,
            action: ask.action.clone(),
            timeout_ms,
            origin: caller,
        },
        other => {
            return Err(Status::invalid_argument(format!(
                "'{other}' is not one of reboot, off, on, confirm"
            )));
        }
    })
}

fn outcome(response: CoreResponse) -> Result<FenceReply, Status> {
    Ok(match response {
        CoreResponse::Done => FenceReply {
            done: true,
            ..FenceReply::default()
        },
        CoreResponse::Fenced {
            grade,
            device,
            by,
            tried,
            ..
        } => FenceReply {
            reason: tried,
            done: true,
            grade: word(grade)?,
            device,
            by_node: by.map(|n| n.to_string()).unwrap_or_default(),
            ..FenceReply::default()
        },
        CoreResponse::Refused(refusal) => match refusal.kind {
            RefusalKind::NotFound => return Err(Status::not_found(refusal.text)),
            RefusalKind::TimedOut => return Err(Status::deadline_exceeded(refusal.text)),
            RefusalKind::NoQuorum => return Err(Status::failed_precondition(refusal.text)),
            _ => FenceReply {
                reason: refusal.text,
                ..FenceReply::default()
            },
        },
        other => {
            return Err(Status::internal(format!(
                "crmd sent an unexpected answer: {other:?}"
            )));
        }
    })
}

/// Returns a grade's name on the wire.
fn word(grade: protocol::fencing::Grade) -> Result<String, Status> {
    match serde_json::to_value(grade) {
        Ok(serde_json::Value::String(word)) => Ok(word),
        _ => Err(Status::internal("a grade without a name")),
    }
}

fn to_wire(reply: Reply) -> FenceReply {
    let (done, grade, reason) = match reply.result {
        Ok(grade) => (true, grade.name().to_owned(), reply.tried),
        Err(reason) => (false, String::new(), reason),
    };
    FenceReply {
        done,
        grade,
        device: reply.device,
        by_node: reply.by_node,
        reason,
        elapsed_ms: reply.elapsed_ms,
    }
}

fn registration(asked: RegisterRequest) -> Registration {
    let RegisterRequest {
        device: id,
        agent: kind,
        parameters,
        target,
        level: index,
        devices,
        remove,
    } = asked;
    match (id.is_empty(), remove) {
        (false, true) => Registration::NoDevice { id },
        (false, false) => Registration::Device {
            id,
            kind,
            parameters: parameters.into_iter().collect(),
        },
        (true, true) => Registration::NoLevel { target, index },
        (true, false) => Registration::Level {
            target,
            index,
            devices,
        },
    }
}

#[tonic::async_trait]
impl Fencing for Service {
    async fn execute(
        &self,
        request: Request<FenceRequest>,
    ) -> Result<Response<FenceReply>, Status> {
        let (_, extensions, order) = request.into_parts();
        self.carry_out(&extensions, order, Job::from, false)
            .await
            .map(Response::new)
    }

    async fn ask(&self, request: Request<AskRequest>) -> Result<Response<FenceReply>, Status> {
        if self.callers == Callers::Peers {
            return Err(Status::permission_denied("ask your own node's stonithd"));
        }
        let who = self.authorise_to_change(request.extensions()).await?;
        let ask = request.into_inner();
        let reason = match ask.reason.as_str() {
            "" => String::new(),
            reason => format!(": {}", one_line(reason, REASON_CHARACTERS)),
        };
        let caller = format!(
            "{}@{} (user {}){reason}",
            one_word(&ask.client),
            self.node,
            who.uid
        );
        self.through_crmd(ask, caller).await.map(Response::new)
    }

    async fn devices(
        &self,
        request: Request<DevicesRequest>,
    ) -> Result<Response<DevicesReply>, Status> {
        self.authorise(request.extensions())?;
        let devices = self.get(Event::Devices).await?;
        Ok(Response::new(DevicesReply { devices }))
    }

    async fn register(
        &self,
        request: Request<RegisterRequest>,
    ) -> Result<Response<RegisterReply>, Status> {
        if self.callers == Callers::Peers {
            return Err(Status::permission_denied(
                "only programs on the same node may register fence devices",
            ));
        }
        let caller = self.authorise_to_change(request.extensions()).await?;
        let asked = request.into_inner();
        if asked.agent.is_empty() && !asked.device.is_empty() && !asked.remove {
            return Err(Status::invalid_argument("a fence device needs an agent"));
        }
        let deed = if asked.remove {
            "removal"
        } else {
            "registration"
        };
        let what = match asked.device.as_str() {
            "" => format!(
                "{deed} of fencing level {} of {}, by hand",
                asked.level, asked.target
            ),
            device => format!("{deed} of the fence device {device}, by hand"),
        };
        let registration = registration(asked);
        let answer = self.get(|reply| Event::Register {
            registration,
            reply,
        });
        answer.await?.map_err(Status::invalid_argument)?;
        self.record(caller, RecordKind::Done, what).await;
        Ok(Response::new(RegisterReply {}))
    }

    async fn can(&self, request: Request<CanRequest>) -> Result<Response<DevicesReply>, Status> {
        self.authorise(request.extensions())?;
        let target = request.into_inner().target;
        let devices = self.get(|reply| Event::Can { target, reply }).await?;
        Ok(Response::new(DevicesReply { devices }))
    }

    async fn history(
        &self,
        request: Request<HistoryRequest>,
    ) -> Result<Response<HistoryReply>, Status> {
        self.authorise(request.extensions())?;
        let target = request.into_inner().target;
        let mut entries = self.get(Event::History).await?;
        entries.retain(|e| target.is_empty() || e.target == target);
        Ok(Response::new(HistoryReply { entries }))
    }

    async fn witness(
        &self,
        request: Request<WitnessRequest>,
    ) -> Result<Response<WitnessReply>, Status> {
        self.authorise(request.extensions())?;
        Ok(Response::new(WitnessReply {
            life_number: self.life.number,
            life_id: self.life.id.clone(),
        }))
    }

    async fn monitor(
        &self,
        request: Request<MonitorRequest>,
    ) -> Result<Response<MonitorReply>, Status> {
        self.authorise_to_act(request.extensions()).await?;
        let MonitorRequest { device, timeout_ms } = request.into_inner();
        let timeout_ms = match timeout_ms {
            0 => DEFAULT_MONITOR_TIMEOUT_MS,
            some => some,
        };
        let devices = self.get(Event::Devices).await?;
        let mut resting = devices.iter().filter(|d| !d.out_of_service.is_empty());
        if resting.any(|d| d.id == device) {
            // Somebody is working on it. A failure is expected now, and must not keep the device from coming back into service.
            return Ok(Response::new(MonitorReply {
                ok: true,
                reason: String::new(),
            }));
        }
        let (call, attempts) = self.monitor_call(device, timeout_ms).await?;
        let result = driver::monitor(&*self.plugin, &call, attempts).await;
        Ok(Response::new(MonitorReply {
            ok: result.is_ok(),
            reason: result.err().unwrap_or_default(),
        }))
    }

    async fn power(&self, request: Request<PowerRequest>) -> Result<Response<PowerReply>, Status> {
        self.authorise_to_act(request.extensions()).await?;
        let PowerRequest {
            target,
            timeout_ms,
            in_doubt,
        } = request.into_inner();
        let supplies = self
            .get(|reply| Event::Supplies {
                target,
                timeout_ms,
                reply,
            })
            .await?;
        let patience = in_doubt.then_some(self.contradiction);
        let said = driver::power(&*self.plugin, supplies, patience).await;
        Ok(Response::new(PowerReply { said }))
    }

    async fn route(&self, request: Request<RouteRequest>) -> Result<Response<RouteReply>, Status> {
        self.authorise_to_act(request.extensions()).await?;
        if self.callers == Callers::Peers {
            return Err(Status::permission_denied(
                "only programs on the same node may request this",
            ));
        }
        let RouteRequest {
            device,
            address,
            to,
            timeout_ms,
        } = request.into_inner();
        let read = |text: &str| {
            let address = text.parse::<IpAddr>();
            address.map_err(|_| Status::invalid_argument(format!("'{text}' is not an address")))
        };
        let to = match to.as_str() {
            "" => None,
            to => Some(read(to)?),
        };
        let address = read(&address)?;
        let call = self.routing_login(&device, timeout_ms).await?;
        let server = self.plugin.route(&call, &Route { address, to }).await;
        let server = server.map_err(Status::unavailable)?;
        Ok(Response::new(RouteReply { server }))
    }

    async fn check(&self, request: Request<CheckRequest>) -> Result<Response<CheckReply>, Status> {
        self.authorise_to_act(request.extensions()).await?;
        let mut asked = request.into_inner();
        if asked.timeout_ms == 0 {
            asked.timeout_ms = DEFAULT_MONITOR_TIMEOUT_MS;
        }
        let everywhere = std::mem::take(&mut asked.everywhere) && self.callers == Callers::Local;
        let (targets, timeout_ms) = (asked.targets.clone(), asked.timeout_ms);
        let here = async {
            self.refresh_lists(timeout_ms).await?;
            let ways = self
                .get(|reply| Event::Ways {
                    targets,
                    timeout_ms,
                    reply,
                })
                .await?;
            Ok::<_, Status>(Lookout {
                node: self.node.clone(),
                problem: String::new(),
                ways: check::look(&*self.plugin, &self.node, ways).await,
                machine: self.machine.clone(),
            })
        };
        let others = async {
            match everywhere {
                true => self.peers.check(&asked, check::limit(&asked)).await,
                false => Vec::new(),
            }
        };
        let (here, others) = tokio::join!(here, others);
        let nodes = std::iter::once(here?).chain(others).collect();
        Ok(Response::new(CheckReply { nodes }))
    }

    async fn keep(&self, request: Request<KeepRequest>) -> Result<Response<KeepReply>, Status> {
        self.authorise_to_act(request.extensions()).await?;
        if self.callers == Callers::Local && !local::is_free(&local::caller(request.extensions())?)
        {
            return Err(Status::permission_denied(
                "only root may put passwords on the nodes",
            ));
        }
        let mut asked = request.into_inner();
        let others = self.others(std::mem::take(&mut asked.nodes));
        let dir = self.paths.secrets_dir();
        let here = match asked.remove {
            true => secrets::remove(&dir, &asked.name),
            false => secrets::keep(&dir, &asked.name, &asked.secret),
        };
        let here = here.map(|path| path.display().to_string());
        let (others, failed) = match asked.remove {
            true => (others, Vec::new()),
            false => self.recipients(others, &dir.join(&asked.name)).await,
        };
        let ask = |mut client: FencingClient<Channel>| {
            let asked = asked.clone();
            async move { client.keep(asked).await }
        };
        let answers = self.peers.each(others, NEIGHBOUR_LIMIT, ask).await;
        let answers = answers.into_iter().map(|(node, answer)| {
            let own = answer.and_then(|reply: KeepReply| {
                let kept = reply.nodes.into_iter().next();
                kept.ok_or_else(empty_answer)
            });
            own.unwrap_or_else(|problem| kept(&node, Err(problem)))
        });
        let nodes = std::iter::once(kept(&self.node, here))
            .chain(answers)
            .chain(failed);
        Ok(Response::new(KeepReply {
            nodes: nodes.collect(),
        }))
    }

    async fn fetch(&self, request: Request<FetchRequest>) -> Result<Response<FetchReply>, Status> {
        let caller = transport::tls::peer(request.extensions())?.named.clone();
        let name = request.into_inner().name;
        let is_remote = self.members.listed(&caller)?.is_remote();
        let path = secrets::of_parameter(&self.paths.secrets_dir(), &name);
        let path = path.map_err(Status::invalid_argument)?;
        if is_remote && !self.permissions.permits(&caller.node, &path).await? {
            let text = format!("nothing that may run on {} needs that secret", caller.node);
            return Err(Status::permission_denied(text));
        }
        let content = std::fs::read(path).map_err(|e| Status::not_found(e.to_string()))?;
        Ok(Response::new(FetchReply { content }))
    }

    async fn survey(
        &self,
        request: Request<SurveyRequest>,
    ) -> Result<Response<SurveyReply>, Status> {
        self.authorise_to_act(request.extensions()).await?;
        let others = self.others(request.into_inner().nodes);
        let here = hardware::look(&self.node, Path::new("/"), &self.paths.run_dir);
        let ask = |mut client: FencingClient<Channel>| async move {
            client.survey(SurveyRequest::default()).await
        };
        let (here, answers) = tokio::join!(here, self.peers.each(others, NEIGHBOUR_LIMIT, ask));
        let answers = answers.into_iter().map(|(node, answer)| {
            let own = answer.and_then(|reply: SurveyReply| {
                let machine = reply.nodes.into_iter().next();
                machine.ok_or_else(empty_answer)
            });
            own.unwrap_or_else(|fault| Machine {
                node,
                problem: fault.into(),
                ..Machine::default()
            })
        });
        let nodes = std::iter::once(here).chain(answers);
        Ok(Response::new(SurveyReply {
            nodes: nodes.collect(),
        }))
    }
}

fn kept(node: &str, path: Result<String, Fault>) -> Kept {
    let (path, problem) = match path {
        Ok(path) => (path, String::new()),
        Err(problem) => (String::new(), problem.into()),
    };
    let node = node.to_owned();
    Kept {
        node,
        path,
        problem,
    }
}
