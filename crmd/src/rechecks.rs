//! Has the settings of DRBD, NFS servers, virtual machines and old Redis services checked again, and publishes those that are unsafe. A
//! process of this executable does the work, and only if the configuration has such a server.

use crate::{local_server::Client, own_attribute::OwnAttribute, safeguards::Safeguards};
use cib::Element;
use ocf_runner::{KnownProgram, UNSAFE_SETTINGS};
use protocol::{conversion, ids::NodeName};
use std::time::Duration;
use tokio::time::sleep;
use transport::log::Throttle;

/// The longest pause between two checks. An administrator may edit a file at any time.
const AT_MOST: Duration = Duration::from_secs(20);
/// The time between an event and the check that follows it. The result of a start reaches the document meanwhile, and several events
/// cost only one check.
const AT_LEAST: Duration = Duration::from_secs(2);

/// Runs as long as the daemon does.
pub(crate) async fn run(own: NodeName, safeguards: Safeguards, client: Client) {
    let (mut published, log) = (client.published.clone(), Throttle::default());
    let mut attribute = OwnAttribute::new(own, UNSAFE_SETTINGS);
    while published.has_changed().is_ok() {
        sleep(AT_LEAST).await;
        let configuration = published.borrow().configuration;
        let is_needed = has_such_server(&client.whole(client.document()).await.0);
        let found = match is_needed {
            true => safeguards.recheck().await,
            false => Ok(String::new()),
        };
        match found {
            Ok(found) if !attribute.publish(&client, Some(&found)).await => continue,
            Ok(_) => {}
            Err(reason) => log.warn(&format!(
                "cannot check the settings of this node's servers: {reason}; trying again"
            )),
        }
        let has_ended = tokio::select! {
            next = published.wait_for(|it| it.configuration != configuration) => next.is_err(),
            () = safeguards.changed() => false,
            () = sleep(AT_MOST), if is_needed => false,
        };
        if has_ended {
            return;
        }
    }
}

fn has_such_server(document: &Element) -> bool {
    let resources = document
        .child("configuration")
        .and_then(|it| it.child("resources"));
    let mut tops = resources.into_iter().flat_map(Element::children);
    if tops.any(|it| conversion::has_begun(it) || conversion::outdated_server(it).is_some()) {
        return true;
    }
    resources
        .into_iter()
        .flat_map(Element::descendants)
        .any(|it| {
            let program = it
                .attr("value")
                .filter(|_| it.attr("name") == Some("binfile"));
            KnownProgram::server_of(it.attr("type").unwrap_or_default(), program).is_some()
        })
}
