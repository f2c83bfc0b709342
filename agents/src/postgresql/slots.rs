//! Bounds the replication slots, and lets the standbys copy the logical slots where PostgreSQL can do that.

use super::{
    directory,
    instance::{Instance, Look},
    rules::{
        advice::Hints,
        slots,
        synchronous::{self, SLOT},
    },
    server::Facts,
    state::now_ms,
};
use crate::programs::in_seconds;
use crate::replicated::Shell as _;
use protocol::copies::Advice;
use replication::{Nodes, Record};

pub(super) const LIMIT: &str = "max_slot_wal_keep_size";
const BOUND_AGAIN_MS: u64 = 60_000;
/// The first version whose standbys can copy logical slots.
const COPYING_VERSION: u32 = 17;
/// Keeps consumers from getting changes that the standbys lack.
pub(super) const AWAITED_SLOTS: &str = "synchronized_standby_slots";

impl Instance {
    /// Drops the slots that are of no use, and keeps an absent standby from filling the disk, unless the owner has set a limit.
    pub(super) fn bound_slots(&mut self, look: &Look, facts: &Facts) -> Result<(), String> {
        let cluster = self.cluster()?;
        let nodes = &Nodes::from_iter(cluster.nodes()) | &cluster.remotes();
        for name in slots::needless(&facts.idle_slots, &nodes) {
            // The names of slots have only letters, digits and underscores.
            let drop = format!("select pg_drop_replication_slot('{name}')");
            self.server.sql(&[&drop], in_seconds(5))?;
        }
        let is_due = self
            .state
            .bounded_ms
            .is_none_or(|ms| now_ms() >= ms + BOUND_AGAIN_MS);
        let Some(control) = look.control.as_ref().filter(|_| is_due) else {
            return Ok(());
        };
        let directory = self.directory();
        let (notes, present) = (directory.notes(), directory.override_of(LIMIT));
        if slots::is_own_limit(present.as_deref(), notes.slot_limit.as_deref())
            && !notes.settings.contains_key(LIMIT)
        {
            let users = format!(
                "select setting from pg_file_settings where name = '{LIMIT}' \
                 and sourcefile !~ 'postgresql.auto.conf$' order by seqno desc limit 1"
            );
            let users = self.server.sql(&[&users], in_seconds(5))?;
            let used = directory.segments(control).len() as u64 * control.segment_bytes();
            let free = directory::room(&self.server.settings.data.join("pg_wal")).unwrap_or(0);
            let own = ["", "-1"]
                .contains(&users.trim())
                .then(|| slots::limit(used + free));
            self.server.set(&[(LIMIT, own.as_deref())])?;
            directory.note(|notes| notes.slot_limit = Some(own.unwrap_or_default()))?;
        }
        self.state.bounded_ms = Some(now_ms());
        Ok(())
    }

    /// Asks the standbys to copy the primary's logical slots, and tells of those that a failover would lose.
    pub(super) fn lead_logical_slots(
        &mut self,
        record: &Record,
        facts: &Facts,
        hints: &mut Hints,
    ) -> Result<(), String> {
        let all = &facts.logical_slots;
        let names = Vec::from_iter(all.iter().map(|slot| slot.name.clone()));
        self.directory().note(|notes| notes.logical_slots = names)?;
        let wanted = all.iter().filter(|slot| slot.is_for_failover);
        hints.slots = wanted.map(|slot| slot.name.clone()).collect();
        if !hints.slots.is_empty() || self.directory().overriding(AWAITED_SLOTS).starts_with(SLOT) {
            let nobody = Nodes::new();
            let awaited = if hints.slots.is_empty() {
                &nobody
            } else {
                &record.standbys
            };
            let awaited =
                Vec::from_iter(awaited.iter().map(|node| synchronous::slot(node))).join(",");
            self.server
                .set(&[(AWAITED_SLOTS, Some(&*awaited).filter(|it| !it.is_empty()))])?;
        }
        let reports = self.cluster()?.reports();
        let copied = record
            .standbys
            .iter()
            .map(|node| reports.get(node).map(Hints::of).unwrap_or_default().slots);
        hints.slots_at_risk = slots::at_risk(all, &Vec::from_iter(copied));
        if hints.slots_at_risk.is_empty() {
            return Ok(());
        }
        let remedy = if facts.version < COPYING_VERSION {
            "after a failover, set their consumers up anew; from PostgreSQL 17 on, slots can follow the primary"
        } else if hints
            .slots_at_risk
            .iter()
            .all(|name| hints.slots.contains(name))
        {
            "wait until their consumers have read some changes; the standbys can then copy the slots"
        } else {
            "give each of these slots, or its subscription, the option failover, and let its consumer read some changes"
        };
        let (service, names) = (self.cluster()?.service(), hints.slots_at_risk.join(", "));
        let what = format!(
            "If another node becomes the primary of {service}, these logical slots are lost: {names}"
        );
        self.notes.push(Advice::new(what, remedy));
        Ok(())
    }

    /// Drops the logical slots that a standby has had as a primary, and copies the `wanted` ones of its own primary.
    pub(super) fn follow_logical_slots(
        &mut self,
        facts: &Facts,
        wanted: &[String],
        hints: &mut Hints,
    ) -> Result<(), String> {
        let former = self.directory().notes().logical_slots;
        // Only the server itself can drop a copy.
        let (copies, own): (Vec<_>, Vec<_>) =
            facts.logical_slots.iter().partition(|slot| slot.is_copy);
        for slot in own.iter().filter(|slot| former.contains(&slot.name)) {
            // The names of slots have only letters, digits and underscores.
            let drop = format!("select pg_drop_replication_slot('{}')", slot.name);
            self.server.sql(&[&drop], in_seconds(5))?;
        }
        self.directory().note(|notes| notes.logical_slots.clear())?;
        hints.slots = copies.iter().map(|slot| slot.name.clone()).collect();
        match wanted.is_empty() {
            true => Ok(()),
            false => self.server.set(&[
                ("sync_replication_slots", Some("on")),
                ("hot_standby_feedback", Some("on")),
            ]),
        }
    }
}
