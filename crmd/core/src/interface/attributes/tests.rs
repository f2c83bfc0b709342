use super::{Attribute, Attribute::*, DoubtList, Published, WithoutQuorum as Plan};
use cib::fencing::Action;
use expect_test::expect;
use protocol::{
    ids::{Life, Stamp},
    request::PRIVATE,
    view::{KEEPS_VOTES, PLAIN_MAJORITY},
};
use std::collections::BTreeMap;

fn run() -> Stamp {
    let id = "boot".to_owned();
    Stamp {
        life: Life { number: 4, id },
        incarnation: 2,
        sequence: 9,
    }
}

fn encoded(all: impl IntoIterator<Item = Attribute>) -> BTreeMap<String, String> {
    let pairs = all.into_iter().map(Attribute::encode);
    pairs
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

fn examples() -> BTreeMap<String, String> {
    let doubts = [("b".into(), ["db".into(), "web".into()].into())].into();
    encoded([
        Applied(Some(0)),
        Arriving(vec!["vm1".into(), "vm2".into()]),
        BlockedFencing(Some(("b".into(), Action::Off))),
        Carried(Some("[]".into())),
        Clock(-5),
        Committed(7),
        Departs(true),
        Doubts(DoubtList::of(&doubts)),
        Expects(vec!["1:2:0:x".into()]),
        ExtraDelayMs(5_000),
        ForgottenPromotions("b".into(), run(), vec!["db".into()]),
        Importance(-3),
        InHalf(true),
        KeepsVotes(Some(false)),
        LostCarrier(true),
        LostPromotions(["db".into()].into()),
        NextVoters(Some([2, 10].into())),
        OpenOrders([("one".into(), ("b".into(), 100))].into()),
        Paused(vec!["b".into(), "c".into()]),
        PlainMajority(true),
        Preference(8),
        Supports(3.try_into().unwrap(), 2),
        Tolerance(6),
        UnfencedAtS(1_000),
        Unheard(vec!["b".into()]),
        Unseen(["web".into()].into()),
        WatchdogMs(Some(9_000)),
        WithoutQuorum(Some(Plan::RunsOn)),
    ])
}

#[test]
fn the_bytes_are_those_of_earlier_releases() {
    let all = examples();
    assert!(all.contains_key(&format!("{PRIVATE}{PLAIN_MAJORITY}")));
    assert!(all.contains_key(&format!("{PRIVATE}{KEEPS_VOTES}")));
    let lines = all.iter().map(|(name, value)| format!("{name}={value}\n"));
    expect![[r#"
        #node-unfenced=1000
        private:systole-applied=0
        private:systole-arriving=vm1 vm2
        private:systole-blocked-fencing=off b
        private:systole-carried=[]
        private:systole-clock=-5
        private:systole-committed=7
        private:systole-departs=true
        private:systole-doubts=b/db b/web
        private:systole-expects=1:2:0:x
        private:systole-forgotten-promotions=b boot 2 db
        private:systole-half=true
        private:systole-importance=-3
        private:systole-keeps-votes=false
        private:systole-lost-carrier=true
        private:systole-lost-promotions=db
        private:systole-next-voters=2 10
        private:systole-open-orders={"one":["b",100]}
        private:systole-patience=5000
        private:systole-paused=b c
        private:systole-plain-majority=true
        private:systole-preference=8
        private:systole-supports=3 2
        private:systole-tolerance=6
        private:systole-unheard=b
        private:systole-unseen=web
        private:systole-watchdog=9000
        private:systole-without-quorum=runs-on
    "#]]
    .assert_eq(&String::from_iter(lines));
}

#[test]
fn an_empty_value_removes_the_attribute() {
    let empty = [
        Concerns(Vec::new()),
        Doubts(DoubtList::default()),
        ExtraDelayMs(0),
        Importance(0),
        InHalf(false),
        OpenOrders(BTreeMap::new()),
        Sbd(None),
        Unheard(Vec::new()),
    ];
    assert_eq!(encoded(empty), BTreeMap::new());
}

#[test]
fn what_is_said_of_one_run_of_a_daemon_does_not_hold_for_the_next() {
    let all = examples();
    let (published, node) = (Published::new(&all), "b".into());
    assert_eq!(
        (published.supports(2), published.supports(3)),
        (Some(3), None)
    );
    assert!(published.forgotten_promotions(&node, &run()).eq(["db"]));
    let next = Stamp {
        incarnation: 3,
        ..run()
    };
    assert_eq!(published.forgotten_promotions(&node, &next).count(), 0);
}

#[test]
fn an_unreadable_value_does_not_count_as_absent() {
    let mut all = examples();
    all.values_mut().for_each(|value| *value = "?".to_owned());
    let (garbled, absent) = (Published::new(&all), Published::default());
    assert_eq!((garbled.preference(), absent.preference()), (None, Some(0)));
    assert_eq!(
        (garbled.extra_delay_ms(), absent.extra_delay_ms()),
        (None, Some(0))
    );
    assert_eq!(garbled.without_quorum(), Some(Plan::RunsOn));
    assert!(!garbled.says_it_runs_on());
    assert!(garbled.has_other_next_voters(Some(&[2, 10].into())));
    assert!(!absent.has_other_next_voters(None));
}
