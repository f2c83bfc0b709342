//! Tells all nodes which links of this node are down, so that any of them can report it.
//!
//! Says nothing about members that no link reaches: the core reports those as lost.

use crate::{
    calls::Calls,
    flight::Tape,
    links::{LinkState, Links},
};
use protocol::{
    ids::NodeName,
    request::{PRIVATE, Request, Response},
};
use recorder::What;
use std::time::Duration;
use tokio::time::sleep;
use transport::links_down;

/// Pause between two checks. A link counts as down after two checks in a row, because all are down at startup.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Runs as long as the daemon does.
pub(crate) async fn tell(own: NodeName, links: Links, calls: Calls, tape: Option<Tape>) {
    let (mut seen, mut said, mut recorded) = (None, None, None);
    loop {
        sleep(LOOK_EVERY).await;
        let now = down(&links.states());
        let lasts = seen.replace(now.clone()) == Some(now.clone());
        if let Some(tape) = tape.as_ref().filter(|_| lasts) {
            let before = std::mem::replace(&mut recorded, now.clone());
            let changes = changes(before.as_deref(), now.as_deref(), &links.states());
            changes.into_iter().for_each(|what| tape.note(what));
        }
        if !lasts || said.as_ref() == Some(&now) {
            continue;
        }
        let request = Request::Attribute {
            node: own.clone(),
            name: format!("{PRIVATE}{}", links_down::ATTRIBUTE),
            value: now.clone(),
        };
        match calls.call(request, None).await {
            Ok(Response::Refused(_)) => {}
            Ok(_) => said = Some(now),
            Err(_) => return,
        }
    }
}

fn down(states: &[LinkState]) -> Option<String> {
    let is_reached = |peer: &str| states.iter().any(|l| l.peer == peer && l.up);
    let down = states.iter().filter(|l| !l.up && is_reached(&l.peer));
    links_down::written(down.map(|l| (l.peer.as_str(), l.link)))
}

/// The links that have failed between two results of [`down`], and those that work again.
fn changes(before: Option<&str>, now: Option<&str>, states: &[LinkState]) -> Vec<What> {
    let lists = |down: Option<&str>, state: &LinkState| {
        let mut links = down.into_iter().flat_map(links_down::read);
        links.any(|link| link == (&*state.peer, state.link))
    };
    let changed = states.iter().filter(|s| match s.up {
        true => lists(before, s) && !lists(now, s),
        false => !lists(before, s) && lists(now, s),
    });
    let events = changed.map(|state| What::Link {
        node: state.peer.clone(),
        link: state.link,
        up: state.up,
    });
    events.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_core_reads_the_list_that_is_written_here() {
        let list = links_down::written([("web/01", 1)].into_iter()).unwrap();
        let attributes = [("alpha".into(), links_down::ATTRIBUTE.to_owned(), list)];
        let reports =
            protocol::reports::Reports::from_private_attributes(&Default::default(), &attributes);
        let links = reports.links_down.iter();
        let links = Vec::from_iter(links.map(|it| (&*it.node, &*it.peer, it.link)));
        assert_eq!(links, [("alpha", "web/01", 1)]);
    }

    #[test]
    fn who_is_gone_has_no_links_that_are_down() {
        let link = |peer: &str, link, up| LinkState {
            peer: peer.to_owned(),
            link,
            up,
            losses: 0,
        };
        let states = [
            link("beta", 0, true),
            link("beta", 1, false),
            link("gamma", 0, false),
            link("gamma", 1, false),
        ];
        assert_eq!(down(&states).as_deref(), Some("beta/1"));
        assert_eq!(down(&states[..1]), None);
    }
}
