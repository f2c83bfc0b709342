//! Puts a server that is no cache behind the [relay](super::proxy), gives the relay its orders, and undoes both.

use super::{
    barrier::Awaited,
    bind::{self, Bind, Route},
    client::Trouble,
    config,
    instance::Instance,
    proxy::{Order, Status},
    rules::durability::Setting,
    settings::USUAL_PORT,
};
use crate::{
    listening,
    programs::in_seconds,
    replicated::{Driver, Shell as _, log, relay},
};
use host::file::Options;
use nix::ifaddrs::getifaddrs;
use protocol::copies::Advice;
use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, SocketAddr},
    os::unix::fs::PermissionsExt as _,
};

const BIND: &str = "bind";
const PROTECTED_MODE: Setting = Setting::new("protected-mode", "no", "yes");
/// Through the relay and the tunnel, a primary does not see the address of a replica. So each replica announces the name of its node.
const ANNOUNCE: &str = "replica-announce-ip";

impl Instance {
    /// Before a start, decides whether the server gets the relay. Returns the options that go with that.
    pub(super) fn relay_options(&mut self) -> Vec<String> {
        if !self.has_relay {
            return Vec::new();
        }
        // The relay may still have the addresses of the last server.
        log(self.give_order().map(drop));
        let mut options = vec![format!("--{ANNOUNCE}"), self.node()];
        let file = &self.settings.directives;
        let is_protected = self.settings.in_file(PROTECTED_MODE) != PROTECTED_MODE.safe;
        if self.settings.cache.is_none()
            && !self.admits_only_loopback(is_protected && file.is_open())
        {
            let port = |name| file.value(name).and_then(|it| it.parse().ok());
            let ports = [port("port").or(Some(USUAL_PORT)), port("tls-port")];
            if let Some(bind) = bind_of(file.values(BIND).unwrap_or_default(), ports) {
                options.push(format!("--{BIND}"));
                options.extend(bind.inner_words());
                self.state.bind = Some(bind);
            }
        }
        options
    }

    /// Before version 7, the protected mode applies only without a `bind`. Such a server has no remote clients that need the relay.
    fn admits_only_loopback(&self, is_protected: bool) -> bool {
        is_protected && self.settings.directives.values(BIND).is_none()
    }

    /// Finds out whether the server is behind the relay, and puts it there or takes it out if it may.
    pub(super) fn tend_relay(&mut self, may_act: bool) {
        if !self.has_relay {
            return;
        }
        self.survey_addresses();
        let is_unmarked = |it: &Bind| {
            let bound = it.ports.first().and_then(|port| listening::bound(*port));
            bound.is_some_and(|all| !all.contains(&it.mark().into()))
        };
        let former = self.state.bind.take_if(|it| is_unmarked(it));
        if may_act {
            self.mend_file();
            let is_protected = || {
                let mode = self.client.setting(PROTECTED_MODE.name);
                self.state.is_open == Some(true) && mode.as_deref() != Ok(PROTECTED_MODE.safe)
            };
            let is_needless =
                self.settings.cache.is_some() || self.admits_only_loopback(true) && is_protected();
            let outcome = match (self.state.bind.clone(), is_needless) {
                (None, false) => self.put_behind_relay(former),
                // A server that cannot listen anew keeps the relay, which then holds nothing back.
                (Some(bind), true) => self.take_out_of_relay(&bind).or(Ok(())),
                (Some(_), false) => self.end_bypasses(),
                (None, true) => Ok(()),
            };
            match outcome.and(self.announce()) {
                Ok(()) => self.state.relay_failure = None,
                Err(Trouble::Refused(text)) => self.state.relay_failure = Some(text),
                Err(Trouble::Late | Trouble::Busy) => {}
            }
        }
        if !self.is_behind_relay() {
            self.state.awaited = None;
        }
        log(self.give_order().map(drop));
    }

    /// Whether no answer to a client can pass by the relay.
    pub(super) fn is_behind_relay(&self) -> bool {
        let is_wanted = self.has_relay && self.settings.cache.is_none();
        is_wanted && self.state.bind.is_some() && !self.state.has_bypasses
    }

    fn put_behind_relay(&mut self, former: Option<Bind>) -> Result<(), Trouble> {
        let port = |name| self.client.setting(name).ok()?.parse().ok();
        let (running, ports) = (self.client.setting(BIND)?, [port("port"), port("tls-port")]);
        let mut words = Vec::from_iter(running.split_whitespace().map(str::to_owned));
        if let Some(former) = former.filter(|_| bind::has_mark(&words)) {
            // Only its ports have been changed.
            words = former.words;
        } else if words.is_empty() {
            // That means everywhere before version 7, and nowhere since.
            let bound = ports.into_iter().flatten().filter_map(listening::bound);
            let bound = BTreeSet::from_iter(bound.flatten());
            words.extend(bound.iter().map(ToString::to_string));
        }
        let Some(bind) = bind_of(&words, ports).filter(|_| !words.is_empty()) else {
            return Ok(());
        };
        let inner = bind.inner_words().join(" ");
        (self.state.bind, self.state.has_bypasses) = (Some(bind), true);
        self.state.awaited = None;
        self.state.save().map_err(Trouble::Refused)?;
        match self.client.set(BIND, &inner) {
            Err(Trouble::Refused(text)) => {
                self.state.bind = None;
                return Err(Trouble::Refused(text));
            }
            other => other?,
        }
        self.find_adopted();
        log(self.give_order().map(drop));
        self.end_bypasses()
    }

    /// Ends the connections that clients have opened to the server itself. Those of replicas and of loopback stay.
    fn end_bypasses(&mut self) -> Result<(), Trouble> {
        if !self.state.has_bypasses {
            return Ok(());
        }
        let list: Vec<u8> = self.client.ask(&["client", "list"], in_seconds(2))?;
        let list = String::from_utf8_lossy(&list);
        let called = list.split(' ').filter_map(|it| it.strip_prefix("laddr="));
        let is_outer = |it: &&str| {
            it.parse()
                .is_ok_and(|at: SocketAddr| !at.ip().is_loopback())
        };
        for address in BTreeSet::from_iter(called.filter(is_outer)) {
            let kill = |kind| ["client", "kill", "laddr", address, "type", kind];
            self.client
                .run(&[&kill("normal"), &kill("pubsub")], in_seconds(2))?;
        }
        self.state.has_bypasses = false;
        Ok(())
    }

    fn take_out_of_relay(&mut self, bind: &Bind) -> Result<(), Trouble> {
        // The clients are cut off only if the server is going to take them.
        self.client.set(BIND, &bind.inner_words().join(" "))?;
        relay::order::<Self>(&self.call, None).map_err(Trouble::Refused)?;
        self.client.set(BIND, &bind.words.join(" "))?;
        self.state.bind = None;
        Ok(())
    }

    fn announce(&mut self) -> Result<(), Trouble> {
        let node = self.node();
        match self.client.setting(ANNOUNCE) {
            Ok(name) if name != node => {
                self.client.set(ANNOUNCE, &node)?;
                // It says its name only when it connects.
                let kill = ["client", "kill", "type", "master"];
                self.client.run(&[&kill], in_seconds(1))
            }
            // A server that has no `CONFIG` still has what it was started with.
            _ => Ok(()),
        }
    }

    fn node(&mut self) -> String {
        let told = self.call.meta("on_node").map(str::to_owned);
        told.or_else(|| self.me().ok()).unwrap_or_default()
    }

    /// Tells the relay what the state says. After success, its answers wait for the replicas in `state.awaited`.
    pub(super) fn give_order(&mut self) -> Result<Status, String> {
        self.give(false)
    }

    /// Has the relay pass on no more commands until the next order, and waits a moment for the last answers.
    pub(super) fn drain_relay(&mut self) {
        if self.state.awaited.is_some() {
            log(self.give(true).map(drop));
        }
    }

    /// Ends the connections of a server that is no longer the primary, with the answers that still wait.
    pub(super) fn dismiss_clients(&mut self) -> Result<(), String> {
        match self.state.awaited.take() {
            Some(_) => self.give_order().map(drop),
            None => Ok(()),
        }
    }

    fn give(&mut self, is_draining: bool) -> Result<Status, String> {
        let order = self.order(is_draining);
        let status = relay::order::<Self>(&self.call, order).map(Option::unwrap_or_default);
        self.relay = status.clone();
        status
    }

    fn order(&mut self, is_draining: bool) -> Option<Order> {
        let (bind, server) = (self.state.bind.clone()?, self.state.process?);
        let (hosts, present) = (self.state.hosts.clone(), interfaces());
        let own = hosts.get(&self.node()).cloned().unwrap_or_default();
        let is_source = |it: &IpAddr| !it.is_loopback() && present.iter().any(|at| at.ip() == *it);
        let names = |node: &String| {
            let addresses = hosts.get(node).into_iter().flatten();
            let addresses = addresses.filter(|it| !own.contains(it));
            let all = addresses.map(ToString::to_string).chain([node.clone()]);
            (node.clone(), all.collect())
        };
        let awaited = self.state.awaited.as_ref();
        // The name of a node may stand for an address of loopback there.
        let expected = own.iter().filter(|it| it.is_loopback());
        let expected = expected.chain(&self.state.served_at);
        let expected = expected.map(|it| SocketAddr::from((*it, 0)));
        Some(Order {
            server,
            pid_file: self
                .settings
                .imposes_log()
                .then(|| self.settings.pid_file.clone()),
            listens: bind.outer(present.iter().copied().chain(expected)),
            route: Route {
                mark: bind.mark(),
                own: own.iter().copied().filter(is_source).collect(),
                nodes: hosts.values().flatten().copied().collect(),
                served: self.state.served_at.iter().copied().collect(),
            },
            access: self.client.access()?,
            awaited: awaited.map(|all| Awaited::from_iter(all.iter().map(names))),
            is_draining,
        })
    }

    /// Takes out of the configuration file what `CONFIG REWRITE` has put there, and would leave a server without the agent deaf or
    /// without its primary.
    pub(super) fn mend_file(&mut self) {
        let file = &self.settings.directives;
        let is_marked = file.values(BIND).is_some_and(bind::has_mark);
        if !is_marked && !file.values("replicaof").is_some_and(is_entrance) {
            return;
        }
        let known = self.state.bind.as_ref().map(|it| &it.words);
        let mend = |line: &str| match &config::words(line).unwrap_or_default()[..] {
            [name, words @ ..] if name == BIND && bind::has_mark(words) => {
                let guessed = Bind::of(words, Vec::new(), &[]).words;
                format!("{BIND} {}\n", known.unwrap_or(&guessed).join(" "))
            }
            [name, words @ ..] if name == "replicaof" && is_entrance(words) => String::new(),
            _ => line.to_owned(),
        };
        let mended = self.with_files(|it| {
            let text = fs::read_to_string(&it.config)?;
            let new = String::from_iter(text.split_inclusive('\n').map(mend));
            let options = Options::synced(fs::metadata(&it.config)?.permissions().mode());
            match new == text {
                true => Ok(()),
                false => host::file::replace(&it.config, new.as_bytes(), options).map(drop),
            }
        });
        log(mended.map_err(|text| format!("cannot restore the configuration file for {text}")));
    }

    /// The problem of a copy whose relay does not do its work.
    pub(super) fn lack_of_relay(&self, service: &str, me: &str) -> Option<Advice> {
        let status = self.relay.as_ref();
        let deafness = status.map_or_else(Some, |it| it.deafness.as_ref());
        if let Some(cause) = deafness.filter(|_| self.state.bind.is_some()) {
            return Some(Advice::new(
                format!("Clients cannot reach the copy of {service} on {me}: {cause}"),
                "mend that; the agent tries again by itself",
            ));
        }
        if let Some(cause) = status.ok().and_then(|it| it.trouble.as_ref()) {
            return Some(Advice::new(
                format!(
                    "The primary of {service} on {me} cannot tell which writes its replicas have, so no replica can take over: {cause}"
                ),
                "keep a connection free for the agent, and let its user run ROLE and WAIT",
            ));
        }
        let cause = self.state.relay_failure.as_ref();
        let cause = cause.filter(|_| self.settings.cache.is_none())?;
        Some(Advice::new(
            format!(
                "The agent cannot make {service} on {me} wait for its replicas, so A FAILOVER CAN LOSE WRITES: {cause}"
            ),
            format!(
                "systole service restart {service}. If it is a cache: systole service set {service} cache=true"
            ),
        ))
    }
}

/// Returns nothing for a server that has no port.
fn bind_of(words: &[String], ports: [Option<u16>; 2]) -> Option<Bind> {
    let ports = Vec::from_iter(ports.into_iter().flatten().filter(|it| *it > 0));
    let present = Vec::from_iter(interfaces().iter().map(SocketAddr::ip));
    (!ports.is_empty()).then(|| Bind::of(words, ports, &present))
}

/// The addresses of this node. A link-local one has its scope.
fn interfaces() -> Vec<SocketAddr> {
    let all = getifaddrs().into_iter().flatten();
    let all = all.filter_map(|it| it.address).filter_map(|it| {
        let v4 = it.as_sockaddr_in().map(|it| SocketAddr::V4((*it).into()));
        v4.or_else(|| Some(SocketAddr::V6((*it.as_sockaddr_in6()?).into())))
    });
    all.collect()
}

/// Whether these arguments of `replicaof` name an entrance of the tunnel.
fn is_entrance(words: &[String]) -> bool {
    let is_inner = |host: &String| host.starts_with("127.") && host != "127.0.0.1";
    matches!(words, [host, port] if is_inner(host) && port.parse() == Ok(Instance::ENTRANCE.1))
}
