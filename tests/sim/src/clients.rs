//! Clients, both people and programs: they send requests to random nodes and remember what was acknowledged.

use crate::{
    actual_events::ActualEvent,
    character::{Course, Twist},
    configuration::change,
    days::option,
    host::Host,
    wanted::{ADDRESSES, Kind, section},
    world::{Event, World},
};
use cib::Element;
use crmd_core::input::{ClientId, Input};
use protocol::request::{RefusalKind, Request, Response};

/// Time after which a client gives up.
const PATIENCE_MS: u64 = 14_000;
/// Time limit for stopping a node.
const STOP_PATIENCE_MS: u64 = 60_000;
/// Interval between two steps of the administrator.
pub(crate) const STEP_EVERY_MS: u64 = 250;
/// Number of different keys that the clients write.
const KEYS: u64 = 20;
const SET: &str = "sim-writes";

/// A pending request.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    node: usize,
    /// What the answer is for.
    pub purpose: Purpose,
    asked_ms: u64,
    /// Description of the request, if it must be answered in time.
    what: Option<String>,
}

/// What an answer is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// First step on the administrator's list.
    Step,
    /// A write that must not be lost once it is acknowledged.
    Write(u64),
    /// A request whose result does not matter.
    Noise,
    /// An agent sets its resource's promotion score, and repeats that at the next monitor.
    Agent,
    /// An agent names the current copies of its database in the configuration.
    Record,
    /// The administrator waits for it.
    Call,
    /// A connection makes the token with this number for a machine, or that machine joins with it.
    Invitation(usize, u64),
}

impl World<'_> {
    /// Sends a client's request, and schedules the next one.
    pub(crate) fn next_client(&mut self) {
        if !self.clients {
            return;
        }
        let every_ms = self.universe.client_every_ms;
        let wait_ms = self.rng.range(every_ms / 2, every_ms * 3 / 2);
        self.after(wait_ms, Event::Client);
        // Not shortly before the repairs: a new coordinator first has to find out which nodes are lost.
        if self.rng.chance(20) && self.now < self.settled_from_ms {
            self.blink();
        }
        match self.rng.below(12) {
            // On ordinary days only the administrator makes such requests.
            _ if self.universe.course == Course::Days || self.has_slow_site() => {
                let node = self.any_running(None);
                self.write(node);
            }
            0..7 => {
                let node = self.any_running(None);
                self.write(node);
            }
            7 => self.standby(),
            8 => self.attribute(),
            9 => {
                let request = self.moved();
                self.ask(request, Purpose::Noise);
            }
            _ if self.now < self.settled_from_ms => self.reconfigure(),
            _ => {}
        }
    }

    /// Changes resources while faults are in progress.
    fn reconfigure(&mut self) {
        let (which, what) = (self.rng.index(self.wanted.len()), self.rng.below(10));
        let names = self.names();
        if what < 5
            && let Some(request) = self.resized(which)
        {
            self.ask(request, Purpose::Noise);
            return;
        }
        let resource = &mut self.wanted[which];
        let request = match what {
            0..5 => {
                resource.address = resource.address % ADDRESSES + 1;
                resource.readdress()
            }
            5 => change(
                "delete",
                "resources",
                format!(r#"<primitive id="{}"/>"#, resource.id),
            ),
            6 => option("maintenance-mode", "true"),
            7 | 8 => option("maintenance-mode", "false"),
            _ => section(
                &names,
                self.universe.configured_fence_device(),
                &self.wanted,
            ),
        };
        self.ask(request, Purpose::Noise);
    }

    /// Changes the `clone-max` of a resource, if it has one.
    pub(crate) fn resized(&mut self, which: usize) -> Option<Request> {
        self.wanted[which].most?;
        let most = 1 + self.rng.index(self.universe.machines());
        self.wanted[which].most = Some(most);
        self.wanted[which].resize()
    }

    /// Lets a coordinator's Raft lose its leader for a moment and become leader again in the same term.
    fn blink(&mut self) {
        let Some(node) = self.hosts.iter().position(Host::coordinates) else {
            return;
        };
        let leader = Some(self.hosts[node].name.clone());
        if let Some(daemon) = self.hosts[node].daemon.as_mut() {
            let term = daemon.leads_in;
            daemon.inbox.extend([
                Input::Leader { term, leader: None },
                Input::Leader { term, leader },
                Input::LeaderReady { term },
            ]);
            self.pump(node);
        }
    }

    /// Writes a value as a client of this node.
    pub(crate) fn write(&mut self, node: Option<usize>) {
        let Some(node) = node.filter(|n| self.hosts[*n].daemon.is_some() && self.clients) else {
            return;
        };
        let key = format!("{SET}-{}", self.rng.below(KEYS));
        let write = self.fresh();
        let value = format!("v{write}");
        let pair = format!(r#"<nvpair id="{key}" name="{key}" value="{value}"/>"#);
        let set = format!(r#"<cluster_property_set id="{SET}">{pair}</cluster_property_set>"#);
        let (request, value) = if self.rng.chance(200) && !self.universe.is_scripted {
            let pair = format!(r#"<nvpair id="{key}"/>"#);
            (change("delete", "crm_config", pair), None)
        } else {
            (change("modify", "crm_config", set), Some(value))
        };
        self.tell(ActualEvent::Write { write, key, value });
        self.ask_at(node, request, Purpose::Write(write));
    }

    fn standby(&mut self) {
        let node = self.rng.index(self.universe.machines());
        let on = self.rng.chance(400);
        if let Some(request) = self.attribute_of(node, "standby", on) {
            self.ask(request, Purpose::Noise);
        }
    }

    /// Returns a request that switches an attribute of a node on or off.
    pub(crate) fn attribute_of(&self, node: usize, attribute: &str, on: bool) -> Option<Request> {
        let name = &self.hosts[node].name;
        let id = self.entry_of(node)?;
        let pair =
            format!(r#"<nvpair id="nodes-{id}-{attribute}" name="{attribute}" value="{on}"/>"#);
        let set = format!(r#"<instance_attributes id="nodes-{id}">{pair}</instance_attributes>"#);
        let xml = format!(r#"<node id="{id}" uname="{name}">{set}</node>"#);
        Some(change("modify", "nodes", xml))
    }

    /// Returns the id of the `<node>` entry of a node, if there is one.
    pub(crate) fn entry_of(&self, node: usize) -> Option<String> {
        let name = &self.hosts[node].name;
        // A node that was away may still have the entry of a machine that has been replaced.
        let id = self.hosts[node].member.raft_id;
        let members = self.hosts.iter().filter(|h| !h.is_remote());
        let mut daemons = members.filter_map(|h| h.daemon.as_ref());
        let daemon = daemons
            .find(|d| !self.universe.has_chores() || d.core.replicated().name_of(id).is_some())?;
        let document = daemon.core.configuration();
        let nodes = document.child("configuration")?.child("nodes")?;
        let mut entries = nodes.children();
        let entry = entries.find(|n| n.attr("uname") == Some(name))?;
        entry.id().map(str::to_owned)
    }

    fn attribute(&mut self) {
        let node = self.rng.index(self.universe.machines());
        let value = self.rng.below(100);
        let request = Request::Attribute {
            node: self.hosts[node].name.clone(),
            name: "sim-attribute".to_owned(),
            value: Some(value.to_string()),
        };
        self.ask(request, Purpose::Noise);
    }

    /// Returns a request that makes a resource prefer another node, or removes the preference.
    pub(crate) fn moved(&mut self) -> Request {
        let node = self.rng.index(self.universe.machines());
        let which = self.rng.index(self.wanted.len());
        let rsc = self.wanted[which].id.clone();
        let request = self.preferred(&rsc, node);
        // A database that prefers a node would be promoted there, whether that node has the data or not.
        let stays = self.wanted[which].kind == Kind::Database || !self.wanted[which].present;
        if self.rng.chance(250) || stays {
            let constraint = format!(r#"<rsc_location id="sim-prefers-{rsc}"/>"#);
            change("delete", "constraints", constraint)
        } else {
            request
        }
    }

    /// Returns a request that makes a resource prefer this node.
    pub(crate) fn preferred(&self, rsc: &str, node: usize) -> Request {
        let name = &self.hosts[node].name;
        let id = format!("sim-prefers-{rsc}");
        let xml = format!(r#"<rsc_location id="{id}" rsc="{rsc}" node="{name}" score="200"/>"#);
        change("modify", "constraints", xml)
    }

    /// Stops a node cleanly, as an administrator does.
    pub(crate) fn ask_to_leave(&mut self, node: usize) {
        self.note(Some(node), format_args!("is asked to leave"));
        self.ask_at(node, Request::Leave, Purpose::Noise);
    }

    /// Has a node fenced by an administrator, whatever it is doing.
    pub(crate) fn ask_to_fence(&mut self, target: usize) {
        let request = self.request_to_fence(target);
        self.ask(request, Purpose::Noise);
    }

    pub(crate) fn request_to_fence(&mut self, target: usize) -> Request {
        let target = self.hosts[target].name.clone();
        self.note(None, format_args!("fencing of {target} is requested"));
        Request::Fence {
            target,
            action: "reboot".to_owned(),
            timeout_ms: match self.universe.twist {
                Twist::SlowFencing | Twist::SlowMachines => 60_000,
                _ => 10_000,
            },
            origin: "root/sim".to_owned(),
        }
    }

    pub(crate) fn ask(&mut self, request: Request, purpose: Purpose) {
        if let Some(node) = self.any_running(None) {
            self.ask_at(node, request, purpose);
        }
    }

    /// Returns a random full member with a running daemon, other than `but`.
    pub(crate) fn any_running(&mut self, but: Option<usize>) -> Option<usize> {
        let running = (0..self.hosts.len())
            .filter(|n| Some(*n) != but && self.hosts[*n].daemon.is_some() && !self.hosts[*n].copy);
        let running: Vec<usize> = running.filter(|n| !self.hosts[*n].is_remote()).collect();
        self.rng.pick(&running).copied()
    }

    pub(crate) fn ask_at(&mut self, node: usize, request: Request, purpose: Purpose) {
        let Some(epoch) = self.hosts[node].epoch() else {
            return;
        };
        let refreshes = matches!(request, Request::Cleanup { .. });
        if refreshes || request == option("maintenance-mode", "false") {
            // During maintenance nothing could be promoted to replace a lost instance. An instance that has returned since is as
            // good as any other. After a refresh nobody knows which one was promoted, as with Pacemaker.
            self.hosts
                .iter_mut()
                .for_each(|h| h.lost_promotions.clear());
        }
        let client = self.fresh();
        // These requests take as long as the operation itself.
        let long = matches!(request, Request::Leave | Request::Fence { .. });
        let patience_ms = match request {
            Request::Leave => STOP_PATIENCE_MS,
            _ => PATIENCE_MS,
        };
        let asked = Asked {
            node,
            purpose,
            asked_ms: self.now,
            what: (!long).then(|| format!("{request:?}")),
        };
        self.asked.insert(client, asked);
        let input = Input::Client { client, request };
        self.after(0, Event::ForDaemon { node, epoch, input });
        self.after(patience_ms, Event::Patience { client, epoch });
    }

    /// Returns whether a client other than the administrator waits for an answer that will come soon. Its request may still be
    /// carried out, and undo what is done meanwhile.
    pub(crate) fn is_somebody_waiting(&self) -> bool {
        let mut asked = self.asked.values();
        asked.any(|a| a.purpose == Purpose::Noise && a.what.is_some())
    }

    /// Returns whether a client of this node waits for such an answer.
    pub(crate) fn is_asking(&self, node: usize, purpose: Purpose) -> bool {
        self.asked
            .values()
            .any(|a| a.node == node && a.purpose == purpose)
    }

    /// Ends a client's wait. Its request may still be carried out.
    pub(crate) fn impatient(&mut self, client: ClientId, epoch: u64) {
        let Some(asked) = self.asked.remove(&client) else {
            return;
        };
        let (node, input) = (asked.node, Input::ClientGone { client });
        let host = &self.hosts[node];
        let worked = host.epoch() == Some(epoch) && !host.paused && host.woke_ms <= asked.asked_ms;
        if let Some(what) = asked.what.filter(|_| worked) {
            let node = host.name.clone();
            self.tell(ActualEvent::Unanswered { node, what });
        }
        self.after(0, Event::ForDaemon { node, epoch, input });
    }

    /// Drops all clients of a daemon that has ended.
    pub(crate) fn forget_clients(&mut self, node: usize) {
        self.asked.retain(|_, a| a.node != node);
    }

    /// Handles an answer.
    pub(crate) fn replied(&mut self, client: ClientId, response: &Response) {
        let Some(asked) = self.asked.remove(&client) else {
            return;
        };
        let kind = match response {
            Response::Refused(refusal) => Some(refusal.kind),
            _ => None,
        };
        let certain = matches!(
            kind,
            Some(RefusalKind::NotFound | RefusalKind::Exists | RefusalKind::Invalid)
        ) || self.hosts[asked.node].is_remote();
        match asked.purpose {
            Purpose::Write(_) if kind.is_none() && self.hosts[asked.node].is_remote() => {
                self.oversteps(asked.node, "has changed the configuration".to_owned())
            }
            Purpose::Invitation(to, number) if kind.is_none() => {
                self.go_on_inviting(asked.node, (to, number), response)
            }
            Purpose::Write(write) if kind.is_none() => {
                self.tell(ActualEvent::Acknowledged { write })
            }
            Purpose::Write(write) if certain => self.tell(ActualEvent::Refused { write }),
            Purpose::Call => self.answer = Some(response.clone()),
            Purpose::Step if kind.is_none() => self.step_done(asked.asked_ms, response),
            // A node that was given up is no longer a member.
            Purpose::Step if self.given_up > 0 && kind == Some(RefusalKind::NotFound) => {
                self.step_done(asked.asked_ms, response);
            }
            Purpose::Step if kind == Some(RefusalKind::Token) => self.renew_token(),
            _ => {}
        }
    }
}

/// Returns the clients' values in a document.
pub(crate) fn values(document: &Element) -> Vec<(String, String)> {
    let set = document
        .child("configuration")
        .and_then(|c| c.child("crm_config"))
        .and_then(|c| c.children().find(|s| s.id() == Some(SET)));
    let pairs = set.into_iter().flat_map(|s| s.children());
    let pair = |p: &Element| Some((p.id()?.to_owned(), p.attr("value")?.to_owned()));
    pairs.filter_map(pair).collect()
}
