//! Reads the state of a server that `ocf:heartbeat:redis` runs.

use crate::{
    call::Call,
    cluster::Cluster,
    programs::in_seconds,
    redis::{
        CHECKED,
        client::Client,
        info::Info,
        rules::{Bar, LINKED},
        settings::Settings,
        succession,
    },
};
use crmd_core::copies::{Advice, Report, State};

pub(super) fn look(call: &Call, cluster: &mut Cluster) -> Option<Report> {
    let settings = Settings::of_call(call);
    let client = Client::of(call, &settings);
    let own = client.info(in_seconds(2))?;
    cluster.refresh().ok()?;
    let me = &cluster.me;
    let primaries = cluster.primaries().into_iter().filter(|node| node != me);
    let ways = Vec::from_iter(primaries.map(|node| settings.way_to(&node)));
    let is_remote = cluster.is_remote(me);
    let bar = succession::bar_of(call, cluster, me).filter(|_| !is_remote);
    let mut report = judge(&own, &ways, bar.is_some());
    if let Some(bar) = bar.filter(|bar| !bar.rivals.is_empty() && ways.is_empty()) {
        return Some(Report::of(State::Waiting).with_problem(in_doubt(call, cluster, &bar)));
    }
    if is_remote && cluster.scores().get(&**me) == Some(&crate::cluster::NEVER) {
        report.note = Some(cluster.never_promoted_here());
    }
    let lag = || {
        let (host, port) = own.upstream.as_ref()?;
        let place = ["-h", host, "-p", &port.to_string()];
        let text = client.ask_at(&place, &["info", "replication"], in_seconds(2));
        let written = Info::read(&text.ok()?)?.position.offset;
        Some(written.saturating_sub(own.position.offset))
    };
    Some(
        match (report.state == State::Asynchronous).then(lag).flatten() {
            Some(bytes) => report.with_lag(bytes),
            None => report,
        },
    )
}

/// `ways`: how the primaries that are known are reached. `is_barred`: the primary has found that this copy does not follow.
fn judge(info: &Info, ways: &[(String, u16)], is_barred: bool) -> Report {
    let is_astray = !ways.is_empty() && !ways.iter().any(|way| info.aims_at(way));
    let mut report = Report::of(match info {
        _ if info.is_primary => State::Primary,
        _ if is_astray => State::Disconnected,
        _ if info.is_linked && !is_barred => State::Asynchronous,
        _ if info.is_syncing => State::Copying,
        _ => State::Disconnected,
    });
    if is_barred && info.is_linked && !is_astray {
        report.for_agents = LINKED.into();
    }
    report
}

fn in_doubt(call: &Call, cluster: &Cluster, bar: &Bar) -> Advice {
    let (service, me, rivals) = (cluster.service(), &cluster.me, bar.rivals.join(" or "));
    Advice::new(
        format!(
            "{service} has no primary: {me} was the last one on a member, but the remote node {rivals} may have served later and have newer data"
        ),
        format!(
            "see in 'systole history' which ran last. If it was a remote node, stop {service} and copy that node's data files to {me}. \
             To go on with the data on {me}: crm_attribute --name {}{CHECKED} --update true",
            call.id
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(link: &str, syncs: u8, primarys_port: u16, is_barred: bool) -> State {
        let text = format!(
            "role:slave\r\nmaster_host:alpha\r\nmaster_port:6379\r\nmaster_link_status:{link}\r\nmaster_sync_in_progress:{syncs}\r\n"
        );
        let ways = [("alpha".to_owned(), primarys_port)];
        judge(&Info::read(&text).unwrap(), &ways, is_barred).state
    }

    #[test]
    fn a_replica_is_judged_by_its_link() {
        assert_eq!(state("up", 0, 6379, false), State::Asynchronous);
        assert_eq!(state("down", 1, 6379, false), State::Copying);
        assert_eq!(state("down", 0, 6379, false), State::Disconnected);
    }

    #[test]
    fn a_link_counts_only_if_it_leads_to_the_own_primary_and_that_hears_it() {
        assert_eq!(state("up", 0, 6380, false), State::Disconnected);
        assert_eq!(state("up", 0, 6379, true), State::Disconnected);
    }
}
