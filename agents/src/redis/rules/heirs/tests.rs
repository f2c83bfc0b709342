use super::{Obstacle::*, *};
use crate::replicated::tests::nodes;

fn at(history: &str, offset: u64) -> Option<Position> {
    Some(Position {
        history: history.to_owned(),
        parent: None,
        offset,
    })
}

/// A server that has followed the primary up to this offset.
fn live(offset: u64) -> Copy {
    Copy {
        position: at("h", offset),
        is_live: true,
        has_keys: true,
        ..Copy::default()
    }
}

/// A server that has crashed, and has loaded its log.
fn logged() -> Copy {
    Copy {
        is_remembered: true,
        is_saved: true,
        is_logged: true,
        has_keys: true,
        ..Copy::default()
    }
}

/// One that has loaded a snapshot, or the log of a server that was stopped in order.
fn saved(offset: u64) -> Copy {
    Copy {
        position: at("h", offset),
        is_logged: false,
        ..logged()
    }
}

/// A server whose disk has lost everything.
fn wiped() -> Copy {
    Copy {
        is_saved: true,
        is_logged: true,
        ..Copy::default()
    }
}

/// The last primary was on a. Only b was current.
fn scene(copies: &[(&str, Copy)]) -> Scene {
    let copies = copies.iter().cloned();
    Scene {
        record: Record {
            primary: "a".to_owned(),
            standbys: nodes("b"),
            lineage: 7,
            system: 7,
            history: "h".to_owned(),
            ..Record::default()
        },
        copies: copies.map(|(node, it)| (node.to_owned(), it)).collect(),
        waits_for_last: true,
        ..Scene::default()
    }
}

fn heirs(copies: &[(&str, Copy)]) -> Result<Nodes, Obstacle> {
    scene(copies).heirs()
}

#[test]
fn a_replica_outside_the_record_counts_only_if_it_has_all_that_a_current_one_has() {
    assert_eq!(heirs(&[("b", live(50)), ("c", live(49))]), Ok(nodes("b")));
    assert_eq!(heirs(&[("b", live(50)), ("c", live(50))]), Ok(nodes("b c")));
    assert_eq!(heirs(&[("b", live(50)), ("c", live(51))]), Ok(nodes("c")));
    assert_eq!(heirs(&[("c", live(51))]), Err(LastPrimaryIsAway));
}

#[test]
fn a_restarted_primary_gives_way_to_a_replica_that_has_run_all_the_time() {
    for restarted in [logged(), saved(10), wiped(), Copy::default()] {
        let mut scene = scene(&[("a", restarted)]);
        scene.unsettled = nodes("b");
        assert_eq!(scene.heirs(), Err(Unsettled(nodes("b"))));
        scene.unsettled.clear();
        scene.copies.insert("b".to_owned(), live(50));
        assert_eq!(scene.heirs(), Ok(nodes("b")));
    }
}

#[test]
fn after_a_blackout_the_last_primary_counts_unless_another_has_saved_more() {
    assert_eq!(heirs(&[("b", logged())]), Err(LastPrimaryIsAway));
    assert_eq!(heirs(&[("a", logged())]), Ok(nodes("a")));
    assert_eq!(heirs(&[("a", logged()), ("c", live(9))]), Ok(nodes("a")));
    assert_eq!(heirs(&[("a", saved(10)), ("b", saved(20))]), Ok(nodes("b")));
    let mut eager = scene(&[("b", logged()), ("c", logged())]);
    eager.waits_for_last = false;
    assert_eq!(eager.heirs(), Ok(nodes("b")));
}

#[test]
fn an_emptied_primary_is_not_promoted_over_a_copy_with_data() {
    assert_eq!(heirs(&[("a", wiped()), ("b", logged())]), Ok(nodes("b")));
    assert_eq!(heirs(&[("a", wiped())]), Err(ReplicaIsAway("b".to_owned())));
    let only_old = [("a", wiped()), ("b", wiped()), ("c", logged())];
    assert_eq!(heirs(&only_old), Err(DataIsMissing));
    assert_eq!(
        heirs(&[("a", Copy::default()), ("c", live(9))]),
        Ok(nodes("c"))
    );
}

#[test]
fn a_replica_that_an_interrupted_copy_has_emptied_is_not_promoted() {
    let emptied = Copy {
        is_live: true,
        is_emptied: true,
        has_keys: false,
        ..logged()
    };
    assert_eq!(
        heirs(&[("a", saved(10)), ("b", emptied.clone())]),
        Ok(nodes("a"))
    );
    let eagerly = |copies: &[_]| {
        let mut scene = scene(copies);
        scene.waits_for_last = false;
        scene.heirs()
    };
    assert_eq!(eagerly(&[("b", emptied)]), Err(LastPrimaryIsAway));
    let restarted = Copy {
        is_remembered: true,
        is_saved: true,
        ..Copy::default()
    };
    assert_eq!(
        eagerly(&[("b", restarted), ("c", live(9))]),
        Err(LastPrimaryIsAway)
    );
    assert_eq!(eagerly(&[("b", Copy::default())]), Ok(nodes("b")));
}

#[test]
fn a_cache_without_any_data_goes_on() {
    assert_eq!(heirs(&[("a", Copy::default())]), Ok(nodes("a")));
    let mut scene = scene(&[("a", wiped()), ("b", wiped())]);
    assert_eq!(scene.heirs(), Ok(nodes("a")));
    scene.is_any_away = true;
    assert_eq!(scene.heirs(), Err(DataIsMissing));
}

#[test]
fn a_primary_that_has_emptied_its_log_itself_is_believed() {
    let drained = Copy {
        has_keys: false,
        ..logged()
    };
    assert_eq!(heirs(&[("a", drained), ("c", logged())]), Ok(nodes("a")));
}

#[test]
fn a_sealed_record_lets_a_restarted_replica_with_the_last_write_take_over() {
    let heirs = |copy| {
        let mut scene = scene(&[("b", copy), ("c", logged())]);
        (scene.record.is_sealed, scene.record.position) = (true, 50);
        scene.heirs()
    };
    assert_eq!(heirs(saved(50)), Ok(nodes("b")));
    for short in [saved(49), live(49), logged()] {
        assert_eq!(heirs(short), Err(LastPrimaryIsAway));
    }
}

#[test]
fn of_two_branches_the_last_primarys_counts() {
    let (mut newer, mut older) = (live(60), live(90));
    older.position = at("before", 90);
    newer
        .position
        .iter_mut()
        .for_each(|it| it.parent = Some(("before".to_owned(), 50)));
    let mut scene = scene(&[("b", newer), ("c", older)]);
    (scene.record.parent, scene.record.standbys) = ("before".to_owned(), nodes("b c"));
    assert_eq!(scene.heirs(), Ok(nodes("b")));
}

#[test]
fn a_copy_that_has_followed_another_service_does_not_count() {
    let astray = Copy {
        position: at("other", 900),
        ..live(0)
    };
    assert_eq!(heirs(&[("b", astray)]), Err(LastPrimaryIsAway));
}

#[test]
fn a_persons_choice_counts_as_it_is() {
    let mut scene = scene(&[("b", live(50)), ("c", wiped())]);
    scene.record = Record::chosen("c", Some(&scene.record), 9);
    assert_eq!(scene.heirs(), Ok(nodes("c")));
}

#[test]
fn nothing_older_than_a_remote_copy_is_promoted() {
    let remote = |offset| Copy {
        is_remote: true,
        ..live(offset)
    };
    assert_eq!(heirs(&[("b", live(50)), ("x", remote(50))]), Ok(nodes("b")));
    let behind = heirs(&[("b", live(50)), ("x", remote(51))]);
    assert_eq!(behind, Err(NewestIsRemote("x".to_owned())));
}

/// The cluster has no record, and names this node as the last primary.
fn of_earlier_release(last: &str, copies: &[(&str, Copy)]) -> Scene {
    let mut scene = scene(copies);
    scene.record = Record {
        primary: last.to_owned(),
        ..Record::default()
    };
    scene
}

#[test]
fn without_a_record_the_last_primary_of_an_earlier_release_counts() {
    let unknown = Copy {
        is_remembered: false,
        ..logged()
    };
    let mut scene = of_earlier_release("a", &[("a", unknown.clone()), ("b", unknown)]);
    assert_eq!(scene.heirs(), Ok(nodes("a")));
    scene.rivals = nodes("x");
    assert_eq!(scene.heirs(), Err(RemoteMayBeNewer));
    let emptied = of_earlier_release("a", &[("a", Copy::default()), ("b", live(50))]);
    assert_eq!(emptied.heirs(), Ok(nodes("b")));
}

#[test]
fn a_new_service_begins_with_a_copy_that_has_data() {
    let heirs = |of_b| of_earlier_release("", &[("a", wiped()), ("b", of_b)]).heirs();
    assert_eq!(heirs(wiped()), Ok(nodes("a b")));
    assert_eq!(heirs(logged()), Ok(nodes("b")));
}

#[test]
fn nobody_waits_for_a_primary_that_has_kept_nothing_on_its_disk() {
    let after_cache = |copies: &[(&str, Copy)]| {
        let mut scene = scene(copies);
        assert_eq!(scene.heirs(), Err(LastPrimaryIsAway));
        scene.record.is_volatile = true;
        scene.heirs()
    };
    let empty = Copy::default;
    assert_eq!(
        after_cache(&[("b", empty()), ("c", empty())]),
        Ok(nodes("b"))
    );
    assert_eq!(after_cache(&[("c", empty())]), Ok(nodes("c")));
    assert_eq!(
        after_cache(&[("b", empty()), ("c", live(9))]),
        Ok(nodes("c"))
    );
    assert_eq!(
        after_cache(&[("b", logged()), ("c", live(9))]),
        Ok(nodes("b"))
    );
    assert_eq!(
        after_cache(&[("c", logged())]),
        Err(ReplicaIsAway("b".to_owned()))
    );
}

#[test]
fn only_the_primary_itself_says_that_it_keeps_nothing() {
    let mut scene = scene(&[("b", live(50))]);
    scene.record.is_volatile = true;
    assert!(!scene.claim("b", &at("h", 50).unwrap(), 1).is_volatile);
    assert!(!scene.record.begun("b", 1).is_volatile);
}
