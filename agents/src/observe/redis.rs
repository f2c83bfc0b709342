//! Reads the state of a server that `ocf:heartbeat:redis` runs.

use crate::{
    call::Call,
    cluster::Cluster,
    programs::in_seconds,
    redis::{client::Client, info::Info, settings::Settings},
};
use protocol::copies::{Report, State};

pub(super) fn look(call: &Call, cluster: &mut Cluster) -> Option<Report> {
    let settings = Settings::of_call(call);
    let client = Client::of(&settings, None);
    let own = client.info(in_seconds(2)).ok()?;
    cluster.refresh().ok()?;
    let me = &cluster.me;
    let primaries = cluster.primaries().into_iter().filter(|node| node != me);
    let ways = Vec::from_iter(primaries.map(|node| settings.way_to(&node)));
    let report = Report {
        has_followed: has_followed(&own),
        ..Report::of(judge(&own, &ways))
    };
    let lag = || {
        let primary = client.at(own.upstream.clone()?).info(in_seconds(2)).ok()?;
        Some(primary.position.offset.saturating_sub(own.position.offset))
    };
    Some(
        match (report.state == State::Asynchronous).then(lag).flatten() {
            Some(bytes) => report.with_lag(bytes),
            None => report,
        },
    )
}

/// `ways`: how the primaries that are known are reached.
fn judge(info: &Info, ways: &[(String, u16)]) -> State {
    let is_astray = !ways.is_empty() && !ways.iter().any(|way| info.aims_at(way));
    match info {
        _ if info.is_primary => State::Primary,
        _ if is_astray => State::Disconnected,
        _ if info.is_linked => State::Asynchronous,
        _ if info.is_syncing => State::Copying,
        _ => State::Disconnected,
    }
}

/// The primary may be lost between the end of the first synchronization and this look.
fn has_followed(info: &Info) -> bool {
    let is_whole = info.has_keys && !info.is_syncing && !info.is_loading;
    !info.is_primary && !info.is_linked && info.unlinked_s.is_some() && is_whole
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(link: &str, syncs: u8, primarys_port: u16) -> State {
        let text = format!(
            "role:slave\r\nmaster_host:alpha\r\nmaster_port:6379\r\nmaster_link_status:{link}\r\nmaster_sync_in_progress:{syncs}\r\n"
        );
        let ways = [("alpha".to_owned(), primarys_port)];
        judge(&Info::read(&text).unwrap(), &ways)
    }

    #[test]
    fn a_replica_has_followed_if_it_has_had_a_link_and_keeps_its_keys() {
        let has = |down_s: i32, syncs: u8, keys: &str| {
            let text = format!(
                "role:slave\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:{down_s}\r\nmaster_sync_in_progress:{syncs}\r\n{keys}"
            );
            has_followed(&Info::read(&text).unwrap())
        };
        let keys = "db0:keys=3,expires=0,avg_ttl=0\r\n";
        assert!(has(0, 0, keys));
        assert!(!has(-1, 0, keys), "the keys are from its own disk");
        assert!(!has(0, 1, keys) && !has(0, 0, ""));
    }

    #[test]
    fn a_replica_is_judged_by_its_link_to_the_own_primary() {
        assert_eq!(state("up", 0, 6379), State::Asynchronous);
        assert_eq!(state("down", 1, 6379), State::Copying);
        assert_eq!(state("down", 0, 6379), State::Disconnected);
        assert_eq!(state("up", 0, 6380), State::Disconnected);
    }
}
