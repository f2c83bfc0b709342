//! Keeps the promotion scores and the record of the last primary true, so that no copy is promoted that is known to lack writes.
//!
//! The inner agent gives every instance a score once, and leaves an existing score alone. A copy is *barred* by a score that forbids its
//! promotion. The decisions are in `rules`.

use super::{
    BAR, CHECKED, POSITION,
    client::Client,
    info::{Info, Position},
    rules::{self, Bar, Demand, Replica, Sight, Standing},
    settings::Settings,
};
use crate::{
    call::Call,
    cluster::{Cluster, NEVER},
    hang,
    programs::{self, MOMENT, in_seconds},
};
use client::time;
use crmd_core::copies::State;
use scheduler::view::{NodeKind, Role, View};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, process::Command, thread, time::Instant};

/// The scores that the inner agent gives a replica and the last primary.
const REPLICA: &str = "1";
const PRIMARY: &str = "1000";

/// How long a primary that is about to be demoted waits for its replicas to confirm what it has written.
const CONFIRMATION_S: u64 = 3;

/// The copy on this node and the cluster, for the time of one operation.
pub(super) struct Succession<'c> {
    call: &'c Call,
    settings: &'c Settings,
    cluster: Cluster,
}

/// Returns the bar of the copy on a node, if it has one.
pub(crate) fn bar_of(call: &Call, cluster: &Cluster, node: &str) -> Option<Bar> {
    let is_barred = cluster.scores().get(node) == Some(&NEVER);
    is_barred.then(|| values(call, cluster, BAR).remove(node).unwrap_or_default())
}

impl<'c> Succession<'c> {
    pub(super) fn of(call: &'c Call, settings: &'c Settings) -> Result<Self, String> {
        Ok(Self {
            call,
            settings,
            cluster: Cluster::connect(call)?,
        })
    }

    /// Bars a copy that must not get the inner agent's score for even a moment, and has the record name the primary to follow.
    pub(super) fn before_start(&mut self) -> Result<(), String> {
        let me = self.me();
        self.forget()?;
        self.cluster.refresh()?;
        if self.cluster.is_remote(&me) {
            return self.cluster.set_score(&me, Some(NEVER));
        }
        if let Some(remote) = self.remote_primary()? {
            self.store_record(&remote)?;
            return self.bar(&me, Bar::default());
        }
        let rivals = self.rivals()?;
        if rivals.is_empty() {
            return Ok(());
        }
        let bar = Bar {
            rivals,
            ..Bar::default()
        };
        self.bar(&me, bar)
    }

    /// Removes what is known of a copy that does not run.
    pub(super) fn forget(&mut self) -> Result<(), String> {
        let me = self.me();
        if self.bar_of(&me).is_some() {
            self.cluster.set_score(&me, None)?;
        }
        self.cluster.set(&attribute(self.call, BAR), None)?;
        self.cluster.set(&attribute(self.call, POSITION), None)
    }

    /// Sees to a replica. `has_connected`: this operation has made it connect to the primary.
    pub(super) fn follow(&mut self, has_connected: bool) -> Result<(), String> {
        let Some(info) = self.info().filter(|info| !info.is_primary) else {
            return Ok(());
        };
        // A bar that was set before the link came up must be seen.
        self.cluster.refresh()?;
        let me = self.me();
        let remote = self.remote_primary()?;
        if let Some(remote) = remote.as_ref().filter(|_| !self.cluster.is_remote(&me)) {
            self.store_record(remote)?;
        }
        let (recorded, primaries) = (self.record(), self.cluster.primaries());
        let way = recorded.as_ref().map(|node| self.settings.way_to(node));
        let is_aimed = way.as_ref().is_some_and(|way| info.aims_at(way));
        let serves = recorded
            .as_ref()
            .is_some_and(|it| *it != me && primaries.contains(it));
        let may_act = self.call.is_recurring() && self.call.is_managed();
        if let Some((host, port)) = way.filter(|_| serves && !is_aimed && may_act) {
            let order = ["slaveof", &host, &port.to_string()];
            self.client().ask(&order, in_seconds(2))?;
        }
        if self.cluster.is_remote(&me) {
            return self.cluster.set_score(&me, Some(NEVER));
        }
        let sight = Sight {
            is_linked: info.is_linked && is_aimed,
            has_connected,
            history: &info.position.history,
            is_awaited: recorded.as_ref() == Some(&me) && primaries.is_empty(),
            is_record_checked: self.is_record_checked(),
        };
        match self.bar_of(&me) {
            Some(bar) if bar.is_over(sight) => self.lift(&me),
            // A primary on a remote node cannot bar another node's copy.
            None if remote.is_some() && !sight.is_linked => self.bar(&me, Bar::default()),
            _ => Ok(()),
        }
    }

    /// Sees to a primary that has just answered its monitor.
    pub(super) fn lead(&mut self) -> Result<(), String> {
        let me = self.me();
        if self.cluster.is_remote(&me) {
            let has_heir = hang::heir(self.call, true).is_some_and(State::is_current);
            let score = if has_heir { NEVER } else { PRIMARY };
            return self.cluster.set_score(&me, Some(score));
        }
        // A replica that has connected during the first look must not stay barred until the next monitor.
        if self.judge_replicas(Demand::KeepsUp) {
            self.cluster.refresh()?;
            self.judge_replicas(Demand::KeepsUp);
        }
        match self.cluster.remotes().is_empty() {
            true => Ok(()),
            false => self.store_record(&me),
        }
    }

    /// Bars the replicas that do not confirm what has been written so far, before one of them is chosen to take over.
    pub(super) fn before_demotion(&mut self) -> Result<(), String> {
        let is_member = !self.cluster.is_remote(&self.me());
        let Some(first) = self.info().filter(|it| it.is_primary && is_member) else {
            return Ok(());
        };
        let (demand, until) = (
            Demand::Reaches(first.position.offset),
            in_seconds(CONFIRMATION_S),
        );
        let replicas = self.replicas();
        let is_awaited = |info: Info| {
            let mut all = rules::standings(&info, &replicas, demand).into_iter();
            all.any(|(node, it)| it == Standing::Behind && self.bar_of(&node).is_none())
        };
        while self.info().is_some_and(is_awaited) && Instant::now() < until {
            thread::sleep(5 * MOMENT);
        }
        self.judge_replicas(demand);
        Ok(())
    }

    /// Tells the others how much this copy has. That makes the cluster decide anew, so the heir compares with all of them in the end.
    pub(super) fn before_promotion(&mut self, is_heir: bool) -> Result<(), String> {
        let Some(info) = self.info() else {
            return Ok(());
        };
        let position = json(&info.position);
        self.cluster
            .set(&attribute(self.call, POSITION), Some(&position))?;
        if is_heir {
            self.cluster.refresh()?;
            self.compare(&info)?;
        }
        Ok(())
    }

    /// Stores the record of this copy's promotion, or says why it must not be promoted.
    pub(super) fn claim(&mut self) -> Result<(), String> {
        let me = self.me();
        if self.cluster.is_remote(&me) {
            self.cluster.set_score(&me, Some(NEVER))?;
            return Err(format!(
                "{me} is a remote node, which cannot record a promotion"
            ));
        }
        if let Some(info) = self.info().filter(|info| !info.is_primary) {
            self.compare(&info)?;
            self.cluster.refresh()?;
            if self.bar_of(&me).is_some() {
                return Err(format!("the copy on {me} may lack writes that another has"));
            }
        }
        self.store_record(&me)
    }

    /// Bars the copies that have waited for the last primary. The inner agent would score them before they have its data.
    pub(super) fn after_promotion(&mut self) -> Result<(), String> {
        let scores = self.cluster.scores();
        let unscored = self.cluster.reports().into_keys();
        let unscored = unscored.filter(|node| !scores.contains_key(&**node) && *node != self.me());
        let unscored = Vec::from_iter(unscored);
        unscored
            .iter()
            .try_for_each(|node| self.bar(node, Bar::default()))
    }

    /// Bars this copy if another has more. The copy that the record names is the last primary or a person's choice, and counts as it is.
    fn compare(&mut self, own: &Info) -> Result<(), String> {
        let me = self.me();
        let mut others = values::<Position>(self.call, &self.cluster, POSITION);
        others.remove(&me);
        let is_overtaken = others
            .values()
            .any(|it| rules::is_overtaken(&own.position, it));
        match is_overtaken && self.record().as_ref() != Some(&me) {
            true => self.bar(&me, behind(own)),
            false => Ok(()),
        }
    }

    /// Returns whether a replica was barred. A node that is lost takes no attribute, which must not keep the others from theirs.
    fn judge_replicas(&mut self, demand: Demand) -> bool {
        let replicas = self.replicas();
        let Some(info) = self.info().filter(|info| info.is_primary) else {
            return false;
        };
        let mut has_barred = false;
        for (node, standing) in rules::standings(&info, &replicas, demand) {
            let is_remote = self.cluster.is_remote(&node);
            let done = match (standing, self.bar_of(&node)) {
                (standing, None) if standing == Standing::Behind || is_remote => {
                    let barred = self.bar(&node, behind(&info));
                    has_barred |= barred.is_ok();
                    barred
                }
                (Standing::Follows, Some(_)) if !is_remote => self.lift(&node),
                _ => Ok(()),
            };
            done.unwrap_or_else(|text| eprintln!("{text}"));
        }
        has_barred
    }

    /// The other copies that run, or are starting.
    fn replicas(&mut self) -> BTreeMap<String, Replica> {
        let (mut addresses, mut reports) = (self.cluster.all_addresses(), self.cluster.reports());
        let scored = self.cluster.scores().into_keys().map(str::to_owned);
        let mut nodes = Vec::from_iter(scored.filter(|node| !reports.contains_key(node)));
        nodes.extend(reports.keys().cloned());
        let others = nodes.into_iter().filter(|node| *node != self.cluster.me);
        let replicas = others.map(|node| {
            let replica = Replica {
                addresses: addresses.remove(&node).unwrap_or_default(),
                report: reports.remove(&node),
            };
            (node, replica)
        });
        replicas.collect()
    }

    fn bar_of(&self, node: &str) -> Option<Bar> {
        bar_of(self.call, &self.cluster, node)
    }

    fn bar(&mut self, node: &str, mut bar: Bar) -> Result<(), String> {
        if self.bar_of(node).is_some() {
            return Ok(());
        }
        bar.score = self.cluster.scores().get(node).map(ToString::to_string);
        self.cluster
            .set_on(node, &attribute(self.call, BAR), Some(&json(&bar)))?;
        self.cluster.set_score(node, Some(NEVER))
    }

    /// The attribute stays, because the primary may be barring this copy again at this moment.
    fn lift(&mut self, node: &str) -> Result<(), String> {
        let score = self.bar_of(node).and_then(|bar| bar.score);
        self.cluster
            .set_score(node, Some(score.as_deref().unwrap_or(REPLICA)))
    }

    /// The remote node that serves as the primary. An earlier release may have promoted it, without any record of that.
    fn remote_primary(&mut self) -> Result<Option<String>, String> {
        let mut primaries = self.cluster.primaries().into_iter();
        let Some(remote) = primaries.find(|node| self.cluster.is_remote(node)) else {
            return Ok(None);
        };
        // The report follows a demotion with a delay.
        let view = View::of_status(&self.cluster.document()?, time::now_s());
        let promoted = view
            .resources
            .iter()
            .filter(|it| scheduler::base_name(&it.id) == self.call.id && it.role == Role::Promoted);
        let mut nodes = promoted.flat_map(|it| &it.running_on);
        let serves = nodes.any(|at| view.nodes.get(*at).is_some_and(|it| it.name == remote));
        Ok(serves.then_some(remote))
    }

    /// If the record names this node and is that of an earlier release, returns the remote nodes that may have served since.
    fn rivals(&mut self) -> Result<Vec<String>, String> {
        let is_recorded = self.record() == Some(self.me());
        if !is_recorded || self.is_record_checked() || self.cluster.remotes().is_empty() {
            return Ok(Vec::new());
        }
        let service = self.cluster.service();
        let view = View::of(&self.cluster.document()?, time::now_s());
        let is_kept_off = |node| {
            let mut bans = view.bans.iter().filter(|ban| ban.node == node);
            bans.any(|ban| {
                let top = view.resources.get(view.top_of(ban.resource));
                // The bans of `crm_resource` and the cluster's holds come and go.
                let is_lasting =
                    !ban.id.starts_with("cli-") && !crmd_core::generation::is_hold(&ban.id);
                is_lasting
                    && ban.score <= -cib::value::INFINITY
                    && top.is_some_and(|top| top.name == service)
            })
        };
        let nodes = view.nodes.indexed();
        let rivals = nodes.filter(|(at, it)| it.kind != NodeKind::Member && !is_kept_off(*at));
        Ok(rivals.map(|(_, it)| it.name.clone()).collect())
    }

    /// The cluster property in which the inner agent looks up the last primary.
    fn record_name(&self) -> String {
        format!("{}_REPL_INFO", self.call.id)
    }

    fn record(&self) -> Option<String> {
        self.cluster
            .property(&self.record_name())
            .map(str::to_owned)
    }

    fn is_record_checked(&self) -> bool {
        let value = self.cluster.property(&format!("{}{CHECKED}", self.call.id));
        value.and_then(cib::value::boolean) == Some(true)
    }

    /// After success, a majority has stored that this node is the primary.
    fn store_record(&mut self, node: &str) -> Result<(), String> {
        if self.record().as_deref() != Some(node) {
            // The inner agent looks only in this set.
            let mut write = Command::new("crm_attribute");
            write.args(["--type", "crm_config", "--set-name", "redis_replication"]);
            write.args(["--name", &self.record_name(), "--update", node]);
            programs::output(&mut write, in_seconds(10)).map_err(|mishap| {
                format!(
                    "cannot record {node} as the primary: {}",
                    String::from(mishap)
                )
            })?;
            self.cluster.refresh()?;
        }
        if self.is_record_checked() || self.cluster.remotes().is_empty() {
            return Ok(());
        }
        let name = format!("{}{CHECKED}", self.call.id);
        match self.cluster.swap_property(&name, "true") {
            // Another member has just done the same.
            Err(_) if self.is_record_checked() => Ok(()),
            stored => stored,
        }
    }

    fn me(&self) -> String {
        self.cluster.me.clone()
    }

    fn client(&self) -> Client<'c> {
        Client::of(self.call, self.settings)
    }

    /// The inner agent pauses all clients for 2 s at a time.
    fn info(&self) -> Option<Info> {
        self.client().info(in_seconds(3))
    }
}

fn behind(info: &Info) -> Bar {
    Bar {
        history: info.position.history.clone(),
        ..Bar::default()
    }
}

fn attribute(call: &Call, start: &str) -> String {
    format!("{start}{}", call.id)
}

fn values<T: DeserializeOwned>(call: &Call, cluster: &Cluster, start: &str) -> BTreeMap<String, T> {
    let all = cluster.attribute(&attribute(call, start)).into_iter();
    all.filter_map(|(node, text)| Some((node.to_owned(), serde_json::from_str(text).ok()?)))
        .collect()
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
