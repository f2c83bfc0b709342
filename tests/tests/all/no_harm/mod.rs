//! Commands that meet a broken node or a user with limited rights: they do what they have predicted, or nothing, and leave the
//! service running.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod own_agents;
mod recovery;
mod seeded;
mod tasks;

use crate::everyday::{add_fencing, expect, form};
use std::{fs, path::Path};
use tests::{CommandLab, executable, hosts::put, is_root};

/// A service that notes its starts and stops. The file `refuses-NODE` makes its start fail there, and with `dies-NODE` it passes
/// only the monitor that follows the start at once. Its start hangs while the file `hangs-RESOURCE` exists.
const AGENT: &str = r#"#!/bin/sh
name=$OCF_RESOURCE_INSTANCE node=$(uname -n) state=/run/$OCF_RESOURCE_INSTANCE.state
while [ "$1" = start ] && [ -e "/run/lab/hangs-$name" ]; do sleep 0.1; done
case $1 in
start) [ ! -e "/run/lab/refuses-$node" ] && touch "$state" && echo "start $name $node" >>/run/lab/calls ;;
stop) [ ! -e "$state" ] || { rm "$state"; echo "stop $name $node" >>/run/lab/calls; } ;;
monitor)
	[ -e "$state" ] || exit 7
	[ ! -s "$state" ] || [ ! -e "/run/lab/dies-$node" ] || exit 1
	echo monitored >"$state" ;;
meta-data) echo '<resource-agent name="Noted"><version>1.1</version><parameters><parameter name="colour"><content type="string"/>
	</parameter></parameters><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// The words that run a command as an account that every Debian has, in the group of administrators.
const AS_USER: &str = "setpriv --reuid games --regid haclient --clear-groups";

/// The interval of a monitor that no command waits for.
const SELDOM: &str = "1h";

/// A cluster of alpha and beta, with the sticky service `site` on alpha.
struct Pair {
    lab: CommandLab,
}

impl Pair {
    /// `interval`: that of the monitor of `site`.
    fn up(test: &str, interval: &str) -> Option<Self> {
        Some(Self::of(&executable(test)?, interval))
    }

    fn of(program: &Path, interval: &str) -> Self {
        let lab = CommandLab::up(program, &["--bare", "--nodes", "2"]);
        put(
            &lab.dir().join("shared/agents/test/Noted"),
            AGENT.as_bytes(),
            0o755,
        );
        form(&lab, "");
        add_fencing(&lab);
        let pair = Self { lab };
        pair.add(&format!(
            r#"<resources><primitive id="site" class="ocf" provider="test" type="Noted"><meta_attributes id="site-meta">
            <nvpair id="site-sticks" name="resource-stickiness" value="100"/></meta_attributes>
            <operations><op id="site-monitor" name="monitor" interval="{interval}"/></operations>
            </primitive></resources><constraints><rsc_location id="home" rsc="site" node="alpha" score="10"/></constraints>"#
        ));
        pair
    }

    fn with_users(test: &str) -> Option<Self> {
        let groups = fs::read_to_string("/etc/group").unwrap_or_default();
        if !is_root() || !groups.contains("haclient:") {
            println!("skipped: {test}: it needs root and the group haclient");
            return None;
        }
        Self::up(test, SELDOM)
    }

    fn add(&self, sections: &str) {
        self.run(&format!("cibadmin --modify -X '<configuration>{sections}</configuration>' && crm_resource --wait"));
    }

    /// Lets the user read everything, and write what this expression selects.
    fn limit_user(&self, writes: &str) {
        self.add(&format!(
            r#"<acls><acl_role id="role"><acl_permission id="reads" kind="read" xpath="/cib"/>
            <acl_permission id="writes" kind="write" xpath="{writes}"/></acl_role>
            <acl_target id="games"><role id="role"/></acl_target></acls>"#
        ));
        self.run("crm_attribute -n enable-acl -v true && crm_resource --wait");
    }

    fn run(&self, line: &str) -> String {
        expect(&self.lab, "alpha", line, 0, "")
    }

    fn root(&self, words: &str, code: i32, says: &str) -> String {
        expect(&self.lab, "alpha", &format!("systole {words}"), code, says)
    }

    fn user(&self, words: &str, code: i32, says: &str) -> String {
        expect(
            &self.lab,
            "alpha",
            &format!("{AS_USER} systole {words}"),
            code,
            says,
        )
    }

    fn calls(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.lab.dir().join("shared/calls"));
        calls
            .unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// What a refusal or a dry run must leave as it is: the configuration with its version, and all calls so far.
    fn state(&self) -> (String, Vec<String>) {
        let query = r#"crm_resource --wait && cibadmin -Q | grep -o ' epoch="[0-9]*"' && cibadmin -Q -o configuration"#;
        let configuration = self.lab.sh("alpha", query);
        assert_eq!(configuration.code, Some(0), "{}", configuration.text);
        (configuration.text, self.calls())
    }
}
