//! One fault is one problem with one remedy.

use super::*;

const CHECK: &str = r#"class="ocf" provider="systole" type="check""#;
const DUMMY: &str = r#"class="ocf" provider="heartbeat" type="Dummy""#;

fn problems(text: &str) -> String {
    let answer = Answer::at(&Element::parse(text).unwrap(), Asked::default(), 0).0;
    Vec::from_iter(numbered(&answer.problems)).join("\n")
}

#[test]
fn the_members_behind_a_failed_one_are_part_of_its_problem() {
    let members = ["disk", "server", "address"].map(|id| primitive(id, "Dummy"));
    let resources = format!(
        r#"<group id="site">{}</group>{}"#,
        members.concat(),
        primitive("other", "Dummy")
    );
    let text = never_starts(&three(&resources, "", &[]), "disk", DUMMY);
    expect![[r#"
        1. disk is down: start failed on alpha, beta, gamma (exit code 1). disk will not be tried again on alpha, beta, gamma until you clean it up. Also down in its group: server, address.
           -> fix the cause, then: systole service cleanup disk
        2. other is not running anywhere.
           -> see why: systole explain other"#]].assert_eq(&problems(&text));
}

/// The check has failed its start on beta, and goes on failing on alpha.
#[test]
fn a_check_that_fails_everywhere_is_one_problem_and_its_group_is_not_in_service() {
    let group = format!(
        r#"<group id="site">{}<primitive id="site-check" {CHECK}><operations>
        <op id="m" name="monitor" interval="10s"/></operations></primitive></group>"#,
        primitive("server", "Dummy")
    );
    let done = |id: &str, key: &str, call: u8, rc: u8| {
        let (task, interval) = key.split_once('_').unwrap();
        format!(
            r#"<lrm_rsc_op id="site-check_{id}" operation_key="site-check_{key}" operation="{task}" interval="{interval}"
            transition-key="{call}:1:0:a" transition-magic="0:{rc};{call}:1:0:a" call-id="{call}" rc-code="{rc}" op-status="0"
            op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" exit-reason="no answer"/>"#
        )
    };
    let histories = [
        done("last_0", "start_0", 4, 0) + &done("monitor_10000", "monitor_10000", 5, 190),
        done("last_failure_0", "start_0", 4, 1) + &done("last_0", "stop_0", 5, 0),
    ];
    let mut text = three(&group, "", &[("server", "Dummy", "alpha")]);
    for (id, history) in [1, 2].into_iter().zip(histories) {
        let begin = format!(r#"<lrm id="{id}"><lrm_resources>"#);
        let with =
            format!(r#"{begin}<lrm_resource id="site-check" {CHECK}>{history}</lrm_resource>"#);
        text = text.replace(&begin, &with);
    }
    expect![[r#"
        1. The check site-check FAILS on alpha, where the service stays up without a restart: no answer.
           -> repair the server or what it depends on; the check goes on. To try every node again: systole service cleanup site"#]].assert_eq(&problems(&text));

    let picture = glance::then(&Element::parse(&text).unwrap(), NodeView::default(), 0);
    let group = picture.resources.iter().find(|it| it.id == "site").unwrap();
    assert_eq!(
        (&*group.state, group.tone.name()),
        ("group, running, but DOES NOT ANSWER", "bad")
    );
}

/// A resource with these meta attributes.
fn with_meta(id: &str, pairs: &[(&str, &str)]) -> String {
    let pairs = pairs.iter();
    let pairs = pairs.map(|(n, v)| format!(r#"<nvpair id="{id}-{n}" name="{n}" value="{v}"/>"#));
    let set = format!(
        r#"<meta_attributes id="{id}-meta">{}</meta_attributes><operations>"#,
        String::from_iter(pairs)
    );
    primitive(id, "Dummy").replace("<operations>", &set)
}

/// `proxy` runs with the group `app`, which is ordered after `db`. The cause comes last in the configuration.
fn behind(db: &str) -> String {
    let [proxy, address, server] = ["proxy", "address", "server"].map(|id| primitive(id, "Dummy"));
    three(
        &format!(r#"{proxy}<group id="app">{address}{server}</group>{db}"#),
        r#"<rsc_order id="o" first="db" then="app"/><rsc_colocation id="c" rsc="proxy" with-rsc="app" score="INFINITY"/>"#,
        &[],
    )
}

#[test]
fn what_needs_a_failed_resource_is_part_of_its_problem() {
    let text = never_starts(&behind(&primitive("db", "Dummy")), "db", DUMMY);
    expect![[r#"
        1. db is down: start failed on alpha, beta, gamma (exit code 1). db will not be tried again on alpha, beta, gamma until you clean it up. Down as a result: proxy, address, server.
           -> fix the cause, then: systole service cleanup db"#]].assert_eq(&problems(&text));
}

#[test]
fn a_stopped_service_is_one_problem_with_all_that_needs_it() {
    let pairs = [(scheduler::SERVICE, "db"), ("target-role", "Stopped")];
    let db = ["db-address", "db"].map(|id| with_meta(id, &pairs));
    expect![[r#"
        1. db is configured to stay stopped (target-role=Stopped): the cluster does not start it. Down as a result: proxy, address, server.
           -> to start it again: systole service start db"#]].assert_eq(&problems(&behind(&db.concat())));
}

#[test]
fn the_members_behind_a_stopped_one_are_part_of_its_problem() {
    let group = format!(
        r#"<group id="site">{}{}</group>"#,
        with_meta("disk", &[("target-role", "Stopped")]),
        primitive("server", "Dummy")
    );
    expect![[r#"
        1. disk is configured to stay stopped (target-role=Stopped): the cluster does not start it. Also down in its group: server.
           -> to start it again: crm_resource -r disk -m -p target-role -v Started"#]].assert_eq(&problems(&three(&group, "", &[])));
}

/// The last member has failed everywhere, and the others may only run where it may.
#[test]
fn the_members_before_a_failed_one_are_part_of_its_problem() {
    let members = ["address", "server", "last"].map(|id| primitive(id, "Dummy"));
    let group = format!(r#"<group id="site">{}</group>"#, members.concat());
    let text = never_starts(&three(&group, "", &[]), "last", DUMMY);
    expect![[r#"
        1. last is down: start failed on alpha, beta, gamma (exit code 1). last will not be tried again on alpha, beta, gamma until you clean it up. Also down in its group: address, server.
           -> fix the cause, then: systole service cleanup last"#]].assert_eq(&problems(&text));
}

#[test]
fn what_waits_for_a_start_is_part_of_its_problem() {
    let starting = format!(
        r#"<lrm id="1"><lrm_resources><lrm_resource id="db" {DUMMY}><lrm_rsc_op id="db_last_0" operation="start" interval="0"
        call-id="3" rc-code="193" op-status="-1" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" transition-key="1:1:0:x"
        transition-magic="-1:193;1:1:0:x"/></lrm_resource>"#
    );
    let text = behind(&primitive("db", "Dummy"));
    let text = text.replace(r#"<lrm id="1"><lrm_resources>"#, &starting);
    let asked = Asked {
        waits: crate::waiting::Waits::of(&serde_json::from_str::<Vec<_>>(
r#"[{"awaited":{"kind":"operation","operation":"start","resource":"db","node":"alpha"},"resources":["proxy","address"]}]"#,
).unwrap()),
        ..Asked::default()
    };
    let answer = Answer::at(&Element::parse(&text).unwrap(), asked, 0).0;
    expect![[r#"
        1. db is starting on alpha: it is not in service yet. Down as a result: proxy, address, server.
           -> wait; crm_resource --wait returns when the cluster has finished"#]]
    .assert_eq(&Vec::from_iter(numbered(&answer.problems)).join("\n"));
}

#[test]
fn resources_that_wait_for_each_other_keep_their_problems() {
    let resources = ["one", "two"].map(|id| primitive(id, "Dummy")).concat();
    let ring =
        r#"<rsc_order id="a" first="one" then="two"/><rsc_order id="b" first="two" then="one"/>"#;
    expect![[r#"
        1. one is not running anywhere.
           -> see why: systole explain one
        2. two is not running anywhere.
           -> see why: systole explain two"#]]
    .assert_eq(&problems(&three(&resources, ring, &[])));
}
