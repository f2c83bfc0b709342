//! Lets starts and answers wait until the guards of this machine's systemd units fit the configuration. The module `guard_updates` does the work.
//!
//! Nothing must ever depend on that work, so every wait has a limit.

use crate::events::Published;
use cib::{
    Element,
    options::{cluster::MAINTENANCE_MODE, node::MAINTENANCE},
};
use ocf_runner::{Action, KnownProgram};
use std::time::Duration;
use tokio::{sync::watch, time::timeout};

/// The limit of a wait.
const PATIENCE: Duration = Duration::from_secs(5);

/// How far the guards have followed the configuration.
#[derive(Clone, Debug)]
pub(crate) struct Guards {
    published: Published,
    /// The last change of the configuration that has been dealt with. It is closed on a node without guards.
    done: watch::Receiver<u64>,
}

impl Guards {
    pub(crate) fn new(published: Published, done: watch::Receiver<u64>) -> Self {
        Self { published, done }
    }

    /// Returns when an operation may begin. A start may need an alias that is yet to be restored, or the port of a socket that is yet to be
    /// closed.
    pub(crate) async fn before(&self, action: &Action) {
        let has_packaged_units = || {
            !KnownProgram::named(&action.kind)
                .packaged_units_for_same_server(None)
                .is_empty()
        };
        if action.operation == "start" && (action.class != "ocf" || has_packaged_units()) {
            self.caught_up().await;
        }
    }

    /// Returns when a change of the document `old` may be acknowledged. The next command of a script may be `systemctl start`.
    pub(crate) async fn after_change_of(&self, old: &Element) {
        let has_guards = self.done.has_changed().is_ok();
        if has_guards && inputs(old) != inputs(&self.published.borrow().document) {
            self.caught_up().await;
        }
    }

    async fn caught_up(&self) {
        let (latest, mut done) = (self.published.borrow().configuration, self.done.clone());
        // The guards log their own failures.
        let _ = timeout(PATIENCE, done.wait_for(|it| *it >= latest)).await;
    }
}

/// Returns the parts of a document whose change must reach the guards at once. Agents write their records among the cluster options
/// and the attributes of nodes, and every move changes the constraints.
pub(crate) fn inputs(document: &Element) -> Vec<Element> {
    let sections = document
        .child("configuration")
        .into_iter()
        .flat_map(Element::children);
    let mut parts = Vec::new();
    for section in sections {
        let all = section.descendants();
        match section.name() {
            "resources" | "rsc_defaults" => parts.push(section.clone()),
            "nodes" => parts.extend(
                all.filter(|it| it.attr("name") == Some(MAINTENANCE.name))
                    .cloned(),
            ),
            "crm_config" => parts.extend(
                all.filter(|it| it.attr("name") == Some(MAINTENANCE_MODE.name))
                    .cloned(),
            ),
            "constraints" => parts.extend(
                all.filter(|it| it.attr("resource-discovery").is_some())
                    .cloned(),
            ),
            _ => {}
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_move_nor_the_record_of_an_agent_makes_a_start_wait() {
        let with = |section: &str, content: &str| {
            let text = format!(
                "<cib><configuration><{section}>{content}</{section}></configuration></cib>"
            );
            inputs(&Element::parse(&text).unwrap()).len()
        };
        let option = |name| {
            format!(r#"<cluster_property_set><nvpair name="{name}"/></cluster_property_set>"#)
        };
        assert_eq!(with("crm_config", &option("db-copies")), 0);
        assert_eq!(with("crm_config", &option("maintenance-mode")), 1);
        assert_eq!(
            with("constraints", r#"<rsc_location id="cli-prefer-web"/>"#),
            0
        );
        assert_eq!(
            with(
                "constraints",
                r#"<rsc_location resource-discovery="never"/>"#
            ),
            1
        );
    }
}
