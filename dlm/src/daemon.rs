//! The daemon's one loop. It passes what happens to `dlm-core`, and carries out the effects in order.
//!
//! After any error the daemon exits. The supervisor starts it again, and the next run finishes what this one has begun.

use crate::{
    Result, cannot, connections,
    crmd::Crmd,
    device::Device,
    events::{Event, Events},
    kernel,
    links::{Links, News},
    store::{Journal, Store},
    tunnel,
};
use dlm_core::{
    driver::{Driver, Step},
    health::Health,
    plocks::{Effect, Plocks},
};
use protocol::{
    ids::NodeName,
    lockspaces::{Report, View},
};
use rustix::{
    system::{RebootCommand, reboot},
    time::{ClockId, clock_gettime},
};
use std::{
    fs::File,
    net::IpAddr,
    path::Path,
    sync::mpsc,
    time::{Duration, Instant},
};
use supervise::lock_manager::{self, MONITOR, NAME};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
    time::{MissedTickBehavior, interval},
};
use transport::{
    config::Config,
    lock,
    members::{List, Members},
};

/// The time between two looks at the kernel's connections and file systems.
const LOOK: Duration = Duration::from_secs(1);

/// The error with which a refused join fails (`EPERM`).
const REFUSED: i32 = -1;

/// Why the daemon has ended.
#[derive(Debug)]
pub(crate) enum Ending {
    /// A signal has asked for that, and the resource is still started.
    Asked,
    /// The resource has been stopped.
    Unwanted,
}

struct Daemon {
    driver: Driver,
    plocks: Plocks,
    health: Health,
    view: Option<View>,
    /// What the keeper of the tunnel has been told last.
    told: Option<tunnel::News>,
    reports: watch::Sender<Report>,
    store: Store,
    journal: Journal,
    device: Device,
    links: Links,
    address: IpAddr,
    began: Instant,
}

pub(crate) async fn run(config: &Config) -> Result<Ending> {
    let events = Events::inherit()?;
    let _alone = lock::acquire(&config.paths.lock_file(NAME))?;
    let saved = || Store::of(config).driver();
    // A daemon that cannot start must still end for good once its resource is stopped.
    if !is_unwanted(config, saved()?.as_ref()) {
        serve(config, &events).await?;
    }
    let mut driver = saved()?;
    if !is_unwanted(config, driver.as_ref()) {
        return Ok(Ending::Asked);
    }
    let mut steps = driver.iter_mut().flat_map(|it| it.note_end(None));
    steps.try_for_each(|step| carry_out(&Store::of(config), step))?;
    // Otherwise the log could go on listing this node in a lockspace that it has just left.
    Crmd::of(config).view(driver.map(|it| it.report())).await?;
    Ok(Ending::Unwanted)
}

fn is_unwanted(config: &Config, driver: Option<&Driver>) -> bool {
    !lock_manager::is_wanted(config) && driver.is_none_or(|it| it.lockspaces().next().is_none())
}

/// Works until a signal arrives, or the daemon is no longer wanted.
async fn serve(config: &Config, events: &Events) -> Result {
    let mut asked = signal(SignalKind::terminate())?;
    let _monitor = File::open(MONITOR).map_err(cannot("open", Path::new(MONITOR)))?;
    let (crmd, members) = (Crmd::of(config), Members::of(config));
    members.learn(List::saved(config).unwrap_or_default());
    process::spawn(crmd.clone().follow_members(members.clone()));
    let mut daemon = Daemon::start(config, events, members.clone())?;
    let saved = daemon.driver.report().end;
    let (keeper, mut ends) = tunnel::keep(config, members, daemon.address, saved)?;
    let (sender, mut views) = watch::channel(None);
    process::spawn(
        crmd.clone()
            .keep_in_touch(daemon.reports.subscribe(), sender),
    );
    lock_manager::note_ready(config)?;
    let mut looks = interval(LOOK);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = asked.recv() => break,
            arrived = events.arrive() => {
                arrived?;
                events.drain(|event| daemon.event(event))?;
            }
            changed = views.changed() => {
                changed?;
                daemon.view.clone_from(&views.borrow_and_update());
                daemon.drive(Vec::new())?;
                daemon.tell(&keeper)?;
            }
            changed = ends.changed() => {
                changed?;
                let steps = daemon.driver.note_end(ends.borrow_and_update().clone());
                daemon.drive(steps)?;
            }
            request = daemon.device.read(daemon.plocks.taken()), if daemon.plocks.may_read() => {
                let effects = daemon.plocks.request(&request?);
                daemon.lock(effects)?;
            }
            Some(news) = daemon.links.next() => {
                let effects = match news {
                    News::Connected(node) => daemon.plocks.connected(&node),
                    News::Received(node, message) => daemon.plocks.received(&node, message),
                };
                daemon.lock(effects)?;
            }
            _ = looks.tick() => {
                daemon.look()?;
                daemon.tell(&keeper)?;
                if is_unwanted(config, Some(&daemon.driver)) {
                    break;
                }
            }
        }
    }
    // The next run may get another socket, which lacks the events that are waiting in this one.
    events.drain(|event| daemon.event(event))
}

impl Daemon {
    fn start(config: &Config, events: &Events, members: Members) -> Result<Self> {
        let (store, node) = (Store::of(config), NodeName::from(config.node.name.as_str()));
        let id = i32::try_from(config.node.raft_id)
            .or(Err("a remote node cannot use the lock manager"))?;
        let first = config
            .node
            .addresses
            .first()
            .ok_or("this node has no address")?;
        store.create()?;
        kernel::prepare(&config.cluster.name)?;
        let uptime = Duration::try_from(clock_gettime(ClockId::Boottime))?;
        let saved = store.driver()?;
        let shown = kernel::lockspaces(saved.as_ref())?;
        let (driver, steps) = Driver::begin(
            saved,
            node.clone(),
            id.try_into()?,
            first.to_string(),
            &shown,
            uptime.as_micros().try_into()?,
        );
        steps
            .into_iter()
            .try_for_each(|step| carry_out(&store, step))?;
        let (records, report) = (store.records()?, driver.report());
        let address = report.address.parse()?;
        let mut daemon = Self {
            journal: store.journal(&records)?,
            plocks: Plocks::new(node, records),
            health: Health::default(),
            view: None,
            told: None,
            reports: watch::Sender::new(report),
            device: Device::open(&store.slot())?,
            links: Links::listen(config, address, members)?,
            driver,
            store,
            address,
            began: Instant::now(),
        };
        let effects = daemon
            .plocks
            .resume(daemon.driver.running(), daemon.device.last_read());
        daemon.lock(effects)?;
        events.drain(|event| daemon.event(event))?;
        let steps = daemon
            .driver
            .resume(&kernel::lockspaces(Some(&daemon.driver))?);
        daemon.drive(steps)?;
        tracing::info!("dlm_controld drives the kernel's lock manager as node {id} at {address}");
        Ok(daemon)
    }

    fn event(&mut self, event: Event) -> Result {
        let steps = match event {
            Event::Lockspace(number, name, is_created) => {
                self.driver.event(number, &name, is_created)
            }
            Event::Overflow => {
                tracing::warn!(
                    "events of the kernel were lost; an unmount that began meanwhile may hang"
                );
                self.driver.resume(&kernel::lockspaces(Some(&self.driver))?)
            }
        };
        self.drive(steps)
    }

    fn look(&mut self) -> Result {
        let (now_ms, shown) = (
            self.began.elapsed().as_millis().try_into()?,
            kernel::lockspaces(Some(&self.driver))?,
        );
        let mut steps = self.driver.forget_vanished(&shown);
        let connections = connections::of_kernel(self.address)?;
        let (unreachable, doubted) = self.health.look(now_ms, &self.driver, &shown, &connections);
        steps.extend(doubted.iter().flat_map(|name| self.driver.stop_again(name)));
        let mut troubles = self.driver.report().troubles;
        // Unmounting does not make the kernel safe again, so a withdrawal is reported until the next boot.
        troubles.withdrawn.extend(kernel::withdrawn()?);
        troubles.unreachable = unreachable;
        let unheard = self.plocks.unheard(|node| self.links.is_open(node));
        troubles.unheard = self.health.unheard(now_ms, unheard);
        steps.extend(self.driver.note(troubles));
        self.drive(steps)
    }

    fn tell(&mut self, keeper: &mpsc::Sender<tunnel::News>) -> Result {
        let tunnels = self.view.as_ref().and_then(|it| it.tunnels.clone());
        let news = tunnels.map(|it| (it, self.driver.report().troubles.unreachable));
        if let Some(news) = news.filter(|it| Some(it) != self.told.as_ref()) {
            keeper.send(self.told.insert(news).clone())?;
        }
        Ok(())
    }

    /// Carries out steps of the driver, and everything that follows from them.
    fn drive(&mut self, mut steps: Vec<Step>) -> Result {
        steps.extend(self.view.iter().flat_map(|view| self.driver.follow(view)));
        steps
            .into_iter()
            .try_for_each(|step| carry_out(&self.store, step))?;
        let report = self.driver.report();
        self.reports
            .send_if_modified(|last| std::mem::replace(last, report).serial != last.serial);
        let effects = self.plocks.follow(self.driver.running());
        self.links.call(self.plocks.arbiters())?;
        self.lock(effects)
    }

    /// Carries out effects of the `fcntl` locks.
    fn lock(&mut self, effects: Vec<Effect>) -> Result {
        for effect in effects {
            match effect {
                Effect::Record(record) => self.journal.append(&record)?,
                Effect::Answer(answer) => self.device.answer(&answer)?,
                Effect::Send(to, message) => self.links.send(&to, message),
            }
        }
        if self.journal.is_long() {
            self.journal = self.store.journal(&self.plocks.journal())?;
        }
        Ok(())
    }
}

fn carry_out(store: &Store, step: Step) -> Result {
    match step {
        Step::Save(driver) => store.save(&driver)?,
        Step::AddOwnAddress(id, address) => kernel::add_peer(id, &address, true)?,
        Step::AddPeer(id, address) => kernel::add_peer(id, &address, false)?,
        Step::RemovePeer(id) => kernel::remove_peer(id)?,
        Step::RemoveAllPeers => kernel::remove_all_peers()?,
        Step::Stop(name) => {
            tracing::info!("stopping the lockspace {name}");
            kernel::tell(&name, "control", 0)?;
        }
        Step::AddMember(name, id) => {
            tracing::info!("node {id} joins the lockspace {name}");
            kernel::add_member(&name, id)?;
        }
        Step::RemoveMember(name, id) => {
            tracing::info!("node {id} leaves the lockspace {name}");
            kernel::remove_member(&name, id)?;
        }
        Step::RemoveAllMembers(name) => kernel::remove_all_members(&name)?,
        Step::SetId(name, id) => kernel::tell(&name, "id", id)?,
        Step::Start(name) => {
            tracing::info!("starting the lockspace {name}");
            kernel::tell(&name, "control", 1)?;
        }
        Step::Acknowledge(name) => kernel::tell(&name, "event_done", 0)?,
        Step::Refuse(name, reason) => {
            tracing::error!("this node cannot join the lockspace {name}: {reason}");
            kernel::tell(&name, "event_done", REFUSED)?;
        }
        Step::Reset(reason) => {
            tracing::error!("resetting this machine at once, because {reason}");
            transport::log::flush();
            reboot(RebootCommand::Restart)
                .map_err(|error| format!("cannot reset this machine: {error}"))?;
        }
    }
    Ok(())
}
