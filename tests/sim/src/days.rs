//! Ordinary days: an administrator's routine work, one piece after another, without faults. Each piece ends with the cluster in
//! the state that the administrator wants.

use crate::{
    admin::{Backup, Deed, Step},
    character::Twist,
    configuration::change,
    wanted::{ADDRESSES, Kind, section},
    world::World,
};
use protocol::request::Request;

/// Pause before the next step of the same piece, from and to.
const PAUSE_MS: (u64, u64) = (200, 6_000);

impl World<'_> {
    /// Puts the next piece of work on the list.
    pub(crate) fn next_work(&mut self) {
        let begun = self.steps.len();
        let usual = self.universe.twist == Twist::Usual || self.rng.chance(500);
        let is_on_remotes = self.universe.remotes > 0 && self.rng.chance(400);
        match self.rng.below(100) {
            _ if is_on_remotes => self.piece_on_remotes(),
            _ if !usual && self.universe.twist == Twist::Unlisted => self.unlist(),
            _ if !usual && self.universe.twist == Twist::Unprobed => self.refresh_the_movable(),
            _ if !usual => self.leave_running(),
            0..22 => self.frame(),
            22..30 => self.copied(),
            30..36 => self.flipped(),
            _ => self.piece(false),
        }
        let list: Vec<String> = self
            .steps
            .range(begun..)
            .map(|s| format!("{s:?}"))
            .collect();
        self.note(None, format_args!("next: {}", list.join("; ")));
    }

    /// Adds work that begins with switching something off and ends with switching it on again.
    fn frame(&mut self) {
        let node = self.rng.index(self.universe.nodes + self.universe.remotes);
        if self.rng.chance(300) {
            self.readdress();
            self.wait();
        }
        let ask = |name, value| Step::Ask(option(name, value));
        let [begin, end] = match self.rng.below(8) {
            0..4 => ["true", "false"].map(|on| ask("maintenance-mode", on)),
            4 | 5 => [true, false].map(|on| Step::Set(node, "maintenance", on)),
            6 => ["true", "false"].map(|on| ask("stop-all-resources", on)),
            _ => ["false", "true"].map(|on| ask("stonith-enabled", on)),
        };
        self.steps.push_back(begin);
        self.wait();
        let begun = self.steps.len();
        let stopped = match self.rng.below(4) {
            0 => {
                self.stop(node);
                if self.rng.chance(300) {
                    self.delete();
                }
                true
            }
            1 => {
                self.piece(true);
                false
            }
            // With two machines, do not replace the second before the first is back.
            2 if self.universe.nodes > 2 => {
                self.piece(true);
                self.wait();
                self.piece(true);
                false
            }
            _ => false,
        };
        self.keep_deleted_known(begun);
        self.steps.push_back(end);
        if stopped {
            self.wait();
            self.steps.push_back(Step::Do(Deed::Start(node)));
        }
    }

    /// Takes the refreshes out of the steps from `begun` on, if these delete something. In maintenance the two together are how
    /// a service is taken out of the cluster and left running (safety.md), and this administrator wants it stopped.
    fn keep_deleted_known(&mut self, begun: usize) {
        let mut work = self.steps.split_off(begun);
        let deletes = |s: &Step| matches!(s, Step::Ask(Request::Cib(c)) if c.action == "delete");
        if work.iter().any(deletes) {
            work.retain(|step| !matches!(step, Step::Ask(Request::Cleanup { .. })));
        }
        self.steps.append(&mut work);
    }

    /// Adds a piece of work that can be done at any time. If `framed`, resources may be left running when a node is stopped.
    fn piece(&mut self, framed: bool) {
        let node = self.rng.index(self.universe.nodes);
        match self.rng.below(21) {
            0..4 => self.readdress(),
            4 | 5 => self.delete(),
            6 | 7 => {
                let request = self.moved();
                self.steps.push_back(Step::Ask(request));
            }
            8 | 9 => self.stand_by(node),
            10 | 11 => {
                self.stop(node);
                self.wait();
                self.steps.push_back(Step::Do(Deed::Start(node)));
            }
            12 => {
                self.stop(node);
                self.steps.push_back(Step::Do(Deed::PowerOff(node)));
                self.wait();
                self.steps.push_back(Step::Do(Deed::PowerOn(node)));
            }
            13 | 14 => self.steps.push_back(Step::Do(Deed::Restart(node))),
            15 | 16 => self.replace_machine(node, framed),
            // A resource that was started with other parameters than it has now could not be stopped any more.
            // Without probes, nobody could know what was running before, as the option's documentation says.
            17 if !framed && self.universe.twist.probes() => {
                self.steps.push_back(Step::Do(Deed::EmptyRun(node)))
            }
            // Twist::Unprobed has its own.
            18 | 19 if self.universe.twist == Twist::Detached => self.readdress(),
            18 => self.clean_up(),
            19 => {
                self.steps.push_back(Step::Do(Deed::Purge(node, true)));
                self.clean_up();
                self.wait();
                self.steps.push_back(Step::Do(Deed::Purge(node, false)));
                self.clean_up();
            }
            _ => {
                let policy = ["stop", "freeze", "demote"][self.rng.index(3)];
                let request = option("no-quorum-policy", policy);
                self.steps.push_back(Step::Ask(request));
            }
        }
    }

    fn clean_up(&mut self) {
        self.steps.push_back(Step::Ask(refresh(None)));
    }

    /// Removes nodes from the configuration that are still members and run resources.
    fn unlist(&mut self) {
        let node = self.rng.index(self.universe.machines());
        let step = match self.rng.below(4) {
            0 | 1 => Step::Unlist(node),
            which => Step::Restore(Backup {
                without: (which == 2).then_some(node),
                is_whole: self.rng.chance(500),
            }),
        };
        self.steps.push_back(step);
    }

    /// Erases the history of a resource that only stays where it is because moving would cost more than it is worth.
    fn refresh_the_movable(&mut self) {
        let node = self.rng.index(self.universe.nodes);
        let name = &self.hosts[node].name;
        let which = self.rng.index(self.wanted.len());
        let resource = &self.wanted[which];
        if !resource.present || resource.kind.is_everywhere() {
            return;
        }
        let id = &resource.id;
        let score = self.universe.stickiness / 2;
        let xml = format!(
            r#"<rsc_location id="sim-prefers-{id}" rsc="{id}" node="{name}" score="{score}"/>"#
        );
        let all = self.rng.chance(300);
        let refresh = refresh((!all).then(|| id.clone()));
        self.steps
            .push_back(Step::Ask(change("modify", "constraints", xml)));
        self.wait();
        self.steps.push_back(Step::Ask(refresh));
    }

    /// Stops a node in maintenance, where it leaves its resources running, and ends maintenance before the node is back.
    fn leave_running(&mut self) {
        let node = self.rng.index(self.universe.nodes + self.universe.remotes);
        let maintain = |on| Step::Ask(option("maintenance-mode", on));
        self.steps.push_back(maintain("true"));
        self.wait();
        self.stop(node);
        self.wait();
        self.steps.push_back(maintain("false"));
        self.wait();
        self.steps.push_back(Step::Do(Deed::Start(node)));
    }

    pub(crate) fn wait(&mut self) {
        let ms = self.rng.range(PAUSE_MS.0, PAUSE_MS.1);
        self.steps.push_back(Step::Wait(ms));
    }

    /// Stops a node cleanly, and later starts it again.
    pub(crate) fn stop(&mut self, node: usize) {
        self.steps.push_back(Step::Do(Deed::KeepStopped(node)));
        self.steps.push_back(Step::AskAt(node, Request::Leave));
    }

    /// Gives a resource another address.
    fn readdress(&mut self) {
        let which = self.rng.index(self.wanted.len());
        if let Some(request) = self.resized(which) {
            self.steps.push_back(Step::Ask(request));
            return;
        }
        let resource = &mut self.wanted[which];
        resource.address = resource.address % ADDRESSES + 1;
        if resource.present {
            let request = resource.readdress();
            self.steps.push_back(Step::Ask(request));
        }
    }

    /// Deletes a resource while it is running, and creates it again immediately or on another day, perhaps with another address.
    fn delete(&mut self) {
        if let Some(gone) = self.wanted.iter().position(|r| !r.present) {
            self.wanted[gone].present = true;
            let again = section(
                &self.names(),
                self.universe.configured_fence_device(),
                &self.wanted,
            );
            self.steps.push_back(Step::Ask(again));
            return;
        }
        let singles = self.wanted.iter().enumerate();
        let singles = singles.filter(|(_, r)| r.kind == Kind::Single && r.present);
        let singles: Vec<usize> = singles.map(|(at, _)| at).collect();
        let Some(which) = self.rng.pick(&singles).copied() else {
            return;
        };
        let id = self.wanted[which].id.clone();
        let constraint = format!(r#"<rsc_location id="sim-prefers-{id}"/>"#);
        let primitive = format!(r#"<primitive id="{id}"/>"#);
        for request in [
            change("delete", "constraints", constraint),
            change("delete", "resources", primitive),
        ] {
            self.steps.push_back(Step::Ask(request));
        }
        if self.rng.chance(300) {
            self.wanted[which].present = false;
            return;
        }
        self.wait();
        if self.rng.chance(500) {
            self.wanted[which].address = self.rng.range(1, ADDRESSES);
        }
        let again = section(
            &self.names(),
            self.universe.configured_fence_device(),
            &self.wanted,
        );
        self.steps.push_back(Step::Ask(again));
    }

    pub(crate) fn stand_by(&mut self, node: usize) {
        for on in [true, false] {
            self.steps.push_back(Step::Set(node, "standby", on));
            self.wait();
        }
    }

    /// Replaces a machine: stops the node, possibly removes it from the cluster, and lets the new machine join under the old
    /// name.
    fn replace_machine(&mut self, node: usize, framed: bool) {
        self.stop(node);
        self.steps.push_back(Step::Do(Deed::Replace(node)));
        let name = self.hosts[node].name.clone();
        if framed {
            self.confirm_down(node);
        }
        if self.rng.chance(600) {
            let removal = Request::RemoveMember { node: name };
            self.steps.push_back(Step::AskBeside(node, removal));
        }
        self.wait();
        self.join_anew(node);
    }

    /// Confirms that a machine is down, which is true.
    pub(crate) fn confirm_down(&mut self, node: usize) {
        let request = Request::ConfirmDown {
            target: self.hosts[node].name.clone(),
            origin: "root/sim".to_owned(),
        };
        self.steps.push_back(Step::AskBeside(node, request));
    }

    /// Lets a machine with an empty disk join with a new token.
    pub(crate) fn join_anew(&mut self, node: usize) {
        let steps = self.token_and_join(node);
        self.steps.extend(steps);
        self.steps.push_back(Step::Do(Deed::PowerOn(node)));
    }

    /// Follows the advice to create a new token, if a clock that was set has ended the first one.
    pub(crate) fn renew_token(&mut self) {
        if self.clock_was_set
            && let Some(&Step::AskBeside(node, Request::Join { .. })) = self.steps.front()
        {
            let [token, join] = self.token_and_join(node);
            self.steps[0] = join;
            self.steps.push_front(token);
        }
    }

    fn token_and_join(&mut self, node: usize) -> [Step; 2] {
        let (_, requests) = self.join_requests(node);
        requests.map(|request| Step::AskBeside(node, request))
    }

    /// Boots a copy of a machine next to it for a while.
    fn copied(&mut self) {
        let node = self.rng.index(self.universe.nodes);
        self.steps.push_back(Step::Do(Deed::BootCopy(node)));
        let lasts_ms = self.rng.range(8_000, 20_000);
        self.steps.push_back(Step::Wait(lasts_ms));
        if self.rng.chance(500) {
            self.steps.push_back(Step::Do(Deed::Restart(node)));
            self.wait();
        }
        self.steps.push_back(Step::Do(Deed::EndCopy));
    }

    fn flipped(&mut self) {
        let node = self.rng.index(self.universe.nodes);
        self.steps.push_back(Step::Do(Deed::FlipBit(node)));
        self.readdress();
    }
}

/// Returns a request that erases the history of a resource, or of all.
pub(crate) fn refresh(resource: Option<String>) -> Request {
    Request::Cleanup {
        resource,
        node: None,
        failed_only: false,
    }
}

/// Returns a request that sets a cluster option.
pub(crate) fn option(name: &str, value: &str) -> Request {
    let pair = format!(r#"<nvpair id="opt-{name}" name="{name}" value="{value}"/>"#);
    let set = format!(
        r#"<cluster_property_set id="cib-bootstrap-options">{pair}</cluster_property_set>"#
    );
    change("modify", "crm_config", set)
}
