//! One fault is one problem with one remedy.

use super::*;

const CHECK: &str = r#"class="ocf" provider="systole" type="check""#;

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
    let kind = r#"class="ocf" provider="heartbeat" type="Dummy""#;
    let text = never_starts(&three(&resources, "", &[]), "disk", kind);
    expect![[r#"
        1. disk is down: start failed on alpha, beta, gamma (exit code 1). disk will not be tried again on alpha, beta, gamma until you clean it up. Also down in its group: server, address.
           -> fix the cause, then: crm_resource --cleanup -r disk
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
