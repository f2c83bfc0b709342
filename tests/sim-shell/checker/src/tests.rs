//! Small histories that must be accepted, and others that must be rejected.
//!
//! A line is `CALLED RETURNED OUTCOME VERSION REGISTER VALUE READ READ READ`: a client has read this version with these three
//! values, and tries to set a register to a value. As in the simulator, no value is written twice.

use super::history;

/// Returns whether the lines are linearizable, or `None` if they are not a history.
fn verdict(lines: &[&str]) -> Option<bool> {
    history(&lines.join("\n")).map(|history| porcupine_rs::check_operations(&history))
}

#[track_caller]
fn accepts(lines: &[&str]) {
    assert_eq!(verdict(lines), Some(true));
}

#[track_caller]
fn rejects(lines: &[&str]) {
    assert_eq!(verdict(lines), Some(false));
}

#[test]
fn changes_that_build_on_each_other_are_accepted() {
    accepts(&[
        "10 20 set 5 0 11 0 0 0",
        "30 40 set 6 2 12 11 0 0",
        "50 60 set 7 0 13 11 0 12",
    ]);
}

#[test]
fn overlapping_changes_may_be_answered_in_any_order() {
    accepts(&[
        // This client has read the value 11 before its writer got the answer.
        "20 30 set 6 1 12 11 0 0",
        "10 90 set 5 0 11 0 0 0",
    ]);
}

#[test]
fn a_lost_update_is_rejected() {
    // Two clients race for version 5, and both win.
    rejects(&["10 30 set 5 0 11 0 0 0", "20 40 set 5 0 12 0 0 0"]);
}

#[test]
fn an_acknowledged_value_that_vanishes_is_rejected() {
    // Version 6 lacks the value 11.
    rejects(&["10 20 set 5 0 11 0 0 0", "30 40 set 6 1 12 0 0 0"]);
}

#[test]
fn a_change_after_a_stale_read_must_be_refused() {
    let (first, second) = ("10 20 set 5 0 11 0 0 0", "30 40 set 6 1 12 11 0 0");
    // The third client reads version 6 at a member that is behind.
    accepts(&[first, second, "50 60 refused 6 2 13 11 0 0"]);
    rejects(&[first, second, "50 60 set 6 2 13 11 0 0"]);
}

#[test]
fn a_skipped_version_is_rejected() {
    rejects(&["10 20 set 5 0 11 0 0 0", "30 40 set 7 1 12 11 0 0"]);
}

#[test]
fn a_refusal_needs_a_change_that_began_before_its_answer() {
    let refusal = "10 20 refused 5 1 12 0 0 0";
    accepts(&[refusal, "15 40 set 5 0 11 0 0 0"]);
    rejects(&[refusal, "30 40 set 5 0 11 0 0 0"]);
}

#[test]
fn a_refusal_of_the_newest_version_is_rejected() {
    let refusal = "30 40 refused 6 1 12 11 0 0";
    rejects(&["10 20 set 5 0 11 0 0 0", refusal]);
    // Version 6 was read, so it exists, although its writer is still waiting for the answer.
    rejects(&["10 90 set 5 0 11 0 0 0", refusal]);
}

#[test]
fn a_read_of_a_value_that_nobody_wrote_is_rejected_whatever_follows() {
    for outcome in ["refused", "unknown"] {
        rejects(&[
            "10 20 set 5 0 11 0 0 0",
            "30 40 set 6 1 12 11 0 0",
            &format!("50 60 {outcome} 6 2 13 99 0 0"),
        ]);
    }
}

#[test]
fn a_read_of_a_refused_value_is_rejected() {
    // The refused change has taken effect.
    rejects(&["10 20 refused 5 0 11 0 0 0", "30 40 set 6 1 12 11 0 0"]);
    // Its value appears beside that of the change that won.
    rejects(&[
        "10 20 set 5 0 11 0 0 0",
        "30 40 refused 5 1 12 0 0 0",
        "50 60 set 6 2 13 11 12 0",
    ]);
}

#[test]
fn a_read_of_a_value_before_it_was_sent_is_rejected() {
    rejects(&[
        "30 40 set 5 0 11 0 0 0",
        // This client has the value 11 at time 10.
        "10 70 set 6 1 12 11 0 0",
        // The same read at a possible time does not excuse it.
        "50 80 refused 6 2 13 11 0 0",
    ]);
}

#[test]
fn an_unanswered_change_that_was_read_took_effect() {
    accepts(&["10 20 unknown 5 0 11 0 0 0", "30 40 set 6 1 12 11 0 0"]);
}

#[test]
fn an_unanswered_change_that_nobody_read_is_left_out() {
    accepts(&[
        "10 20 unknown 5 0 11 0 0 0",
        "30 40 set 5 1 12 0 0 0",
        "50 60 set 6 2 13 0 12 0",
    ]);
}

#[test]
fn an_unanswered_change_that_was_read_must_not_be_undone() {
    rejects(&[
        "10 20 unknown 5 0 11 0 0 0",
        // This client sees the value 11.
        "30 40 unknown 6 1 12 11 0 0",
        // This one changes version 5 once more.
        "50 60 set 5 2 13 0 0 0",
    ]);
}

#[test]
fn an_unanswered_change_that_nobody_read_justifies_no_refusal() {
    rejects(&[
        "10 20 unknown 5 0 11 0 0 0",
        "30 40 refused 5 1 12 0 0 0",
        // Version 5 was still the newest.
        "50 60 set 5 2 13 0 0 0",
        "70 80 set 6 0 21 0 0 13",
    ]);
}

#[test]
fn at_the_beginning_a_version_from_the_set_up_may_be_refused() {
    accepts(&["10 20 refused 3 1 12 0 0 0", "30 40 set 5 0 11 0 0 0"]);
}

#[test]
fn at_the_beginning_all_registers_are_zero() {
    rejects(&["10 20 set 5 0 11 0 99 0"]);
    // That holds for a version from the set-up, too.
    rejects(&["10 20 set 5 0 11 0 0 0", "30 40 refused 3 1 12 11 0 0"]);
}

#[test]
fn at_the_end_the_earliest_unanswered_change_may_justify_a_refusal() {
    let (first, refusal) = ("10 20 set 5 0 11 0 0 0", "50 60 refused 6 1 12 11 0 0");
    let (early, late) = ("30 99 unknown 6 2 13 11 0 0", "70 80 unknown 6 2 21 11 0 0");
    accepts(&[first, refusal, late, early]);
    rejects(&[first, refusal, late]);
}

#[test]
fn at_the_end_an_unanswered_change_may_have_lost_the_race() {
    accepts(&["10 20 unknown 5 0 11 0 0 0", "30 40 set 5 1 12 0 0 0"]);
}

#[test]
fn at_the_end_a_version_that_nobody_made_is_rejected() {
    rejects(&["10 20 set 5 0 11 0 0 0", "30 40 refused 9 1 12 11 0 0"]);
}

#[test]
fn a_history_without_a_change_proves_nothing() {
    assert_eq!(verdict(&[]), None);
    assert_eq!(verdict(&["10 20 refused 5 0 11 0 0 0"]), None);
    assert_eq!(verdict(&["10 20 unknown 5 0 11 0 0 0"]), None);
}

#[test]
fn a_malformed_line_is_not_skipped() {
    for (line, flaw) in [
        ("", "it is empty"),
        ("30 40 set 6 1 12 11 0", "a value is missing"),
        ("30 40 set 6 1 12 11 0 0 0", "a value is too many"),
        ("30 40 set 6 1 twelve 11 0 0", "a value is no number"),
        ("30 40 set 6 3 12 11 0 0", "there is no such register"),
        ("30 40 refused -1 1 12 0 0 0", "the version is negative"),
        ("30 40 done 6 1 12 11 0 0", "there is no such outcome"),
        ("40 30 set 6 1 12 11 0 0", "it returns before its call"),
        ("30 never unknown 6 1 12 11 0 0", "a time is no number"),
    ] {
        assert_eq!(verdict(&[line, "10 20 set 5 0 11 0 0 0"]), None, "{flaw}");
    }
}
