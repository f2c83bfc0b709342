//! Has the guards of this machine's systemd units follow the configuration (safety.md, 54). A process of this executable decides and
//! does the work; this module only says when.
//!
//! It must never pass on a document that the cluster has left behind, because that could give a unit back.

use crate::{
    guards::inputs, local_server::Client, own_attribute::OwnAttribute, tasks::TaskRunner, threads,
};
use cib::Element;
use ocf_runner::systemd;
use std::time::{Duration, SystemTime};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use transport::{config::Paths, log::Throttle};

/// The pause between two runs while the configuration stays the same. Packages bring units, and rules depend on the time.
const INTERVAL: Duration = Duration::from_secs(60);
/// The pause between two looks at whether the node has caught up with the cluster.
const AGAIN: Duration = Duration::from_secs(1);

/// Only the node that has the machine's own run directory, and sees its systemd, has guards. So a lab, a test or a second node never
/// changes the machine.
pub(crate) fn are_needed(paths: &Paths) -> bool {
    let systemd_dir = ocf_runner::Config::default().systemd_dir;
    paths.run_dir == Paths::default().run_dir && systemd::runtime_units(&systemd_dir).is_dir()
}

/// Runs as long as the daemon does. `done` gets each change of the configuration that has been dealt with.
pub(crate) async fn run(own: String, tasks: TaskRunner, client: Client, done: watch::Sender<u64>) {
    let (mut published, mut lists) = (client.published.clone(), client.members.lists());
    let (mut applied, mut due, log) = (None, Instant::now(), Throttle::default());
    let (mut problem, mut units) = (
        OwnAttribute::new(own.as_str().into(), systemd::UNGUARDED),
        None,
    );
    loop {
        let (change, level) = (
            published.borrow().configuration,
            client.members.feature_level(),
        );
        let (document, is_excerpt) = client.whole(client.document()).await;
        let inputs = Some((level, inputs(&document)));
        if applied != inputs || due <= Instant::now() {
            let is_current = match client.is_remote {
                true => !is_excerpt,
                false => {
                    client.view().await.is_ok_and(|it| it.keeps_up)
                        && published.borrow().configuration == change
                }
            };
            due = Instant::now() + AGAIN;
            if is_current {
                units = units_changed_at();
                let result = reconcile(&own, level, document, &tasks, &client).await;
                problem.publish(&client, result.as_ref().err()).await;
                match result {
                    Ok(changes) => changes.lines().for_each(|line| tracing::info!("{line}")),
                    Err(reason) => log.warn(&format!("systemd may start a unit without the cluster, because its guard cannot be updated: {reason}")),
                }
                (applied, due) = (inputs, Instant::now() + INTERVAL);
            }
        }
        done.send_replace(change);
        let has_ended = tokio::select! {
            changed = published.wait_for(|it| it.configuration != change) => changed.is_err(),
            changed = lists.changed() => changed.is_err(),
            () = sleep_until(due) => false,
            () = released_unit_may_have_started(units) => {
                due = Instant::now();
                false
            }
        };
        if has_ended {
            return;
        }
    }
}

/// Returns once any unit has started or stopped, if some unit is released. `known` is from [`units_changed_at`].
async fn released_unit_may_have_started(known: Option<SystemTime>) {
    let folder = systemd::runtime_units(&ocf_runner::Config::default().systemd_dir);
    if systemd::units_with(&folder, systemd::RELEASED).is_empty() {
        return std::future::pending().await;
    }
    sleep(AGAIN).await;
    while units_changed_at() == known {
        sleep(AGAIN).await;
    }
}

/// systemd has a link in this folder for each unit that runs.
fn units_changed_at() -> Option<SystemTime> {
    let folder = ocf_runner::Config::default().systemd_dir.join("units");
    folder.metadata().and_then(|it| it.modified()).ok()
}

async fn reconcile(
    own: &str,
    level: u32,
    document: Element,
    tasks: &TaskRunner,
    client: &Client,
) -> Result<String, String> {
    let text = client
        .work
        .compute(&threads::TOOLS, move || document.to_xml_compact());
    let text = text.await.map_err(|error| error.to_string())?;
    tasks.run(&["guards", own, &level.to_string()], text).await
}
