use super::*;

struct Bench {
    executor: Executor,
    own: Own,
    out: Vec<Command>,
    number: u64,
}

fn life() -> Life {
    Life {
        number: 1,
        id: "boot".into(),
    }
}

fn at(ms: u64) -> Now {
    Now {
        mono_ms: ms,
        wall_s: 1_000,
    }
}

fn done(rc: i32) -> AgentOutcome {
    AgentOutcome {
        rc,
        status: ExecStatus::Done,
        reason: String::new(),
        started_wall_s: 1_000,
        exec_ms: 1,
        queue_ms: 0,
    }
}

fn action(operation: &str, interval_ms: u64) -> AgentAction {
    AgentAction {
        resource: "r".into(),
        class: "ocf".into(),
        provider: Some("systole".into()),
        kind: "Dummy".into(),
        operation: operation.into(),
        interval_ms,
        timeout_ms: 1_000,
        parameters: BTreeMap::new(),
    }
}

impl Bench {
    fn new() -> Self {
        let mut bench = Self {
            executor: Executor::new("n".into(), life(), 1),
            own: Own::new(1, life(), 1),
            out: Vec::new(),
            number: 0,
        };
        bench
            .executor
            .set_lease(at(0), true, &mut bench.own, &mut bench.out);
        bench
    }

    fn run(&mut self, term: Term, operation: &str, interval_ms: u64) -> Vec<ExecId> {
        self.run_action(term, action(operation, interval_ms), BTreeMap::new())
    }

    fn run_action(
        &mut self,
        term: Term,
        action: AgentAction,
        record: BTreeMap<String, String>,
    ) -> Vec<ExecId> {
        self.number += 1;
        let order = Order {
            number: self.number,
            transition_key: format!("{}:1:0:u", self.number),
            kind: OrderKind::Run {
                action,
                target_rc: 0,
                record,
            },
        };
        self.order(term, order)
    }

    /// Runs an operation with a parameter and returns the digest that the history contains afterwards.
    fn with(&mut self, operation: &str, file: &str) -> String {
        let action = AgentAction {
            parameters: BTreeMap::from([("state".to_owned(), file.to_owned())]),
            ..action(operation, 0)
        };
        let digest = ("op-digest".to_owned(), started::digest(&action));
        let exec = self.run_action(1, action, BTreeMap::from([digest]))[0];
        self.done(10, exec, 0);
        let history = &self.own.status().resources["r"];
        let last = history.find_id("r_last_0").unwrap();
        last.attr("op-digest").unwrap().to_owned()
    }

    fn order(&mut self, term: Term, order: Order) -> Vec<ExecId> {
        let from = "dc".into();
        let (own, out) = (&mut self.own, &mut self.out);
        self.executor
            .order(at(0), &from, term, &life(), order, own, out);
        self.started()
    }

    fn run_forget(&mut self) {
        self.executor.forget("r", &mut self.own, &mut self.out);
    }

    fn done(&mut self, ms: u64, exec: ExecId, rc: i32) -> Vec<ExecId> {
        let (own, out) = (&mut self.own, &mut self.out);
        self.executor.agent_done(at(ms), exec, &done(rc), own, out);
        self.started()
    }

    fn tick(&mut self, ms: u64) -> Vec<ExecId> {
        self.executor.tick(at(ms), &mut self.own, &mut self.out);
        self.started()
    }

    /// The numbers of the orders reported since the last call as having no result.
    fn refused(&mut self) -> Vec<u64> {
        let messages = self.executor.take_messages().into_iter();
        let numbers = messages.filter_map(|(_, m)| match m {
            Message::OrderRefused { number, .. } => Some(number),
            _ => None,
        });
        numbers.collect()
    }

    fn started(&mut self) -> Vec<ExecId> {
        let started = self.out.iter().filter_map(|c| match c {
            Command::RunAgent { exec, .. } => Some(*exec),
            _ => None,
        });
        let execs = started.collect();
        self.out.clear();
        execs
    }
}

#[test]
fn one_operation_at_a_time_and_recurring_ones_from_completion() {
    let mut b = Bench::new();
    let start = b.run(1, "start", 0);
    assert_eq!(start.len(), 1);
    assert!(b.run(1, "monitor", 1_000).is_empty(), "the start runs");
    let monitor = b.done(10, start[0], 0);
    assert_eq!(monitor.len(), 1);
    assert!(b.done(50, monitor[0], 0).is_empty());
    assert_eq!(b.executor.deadline(), Some(1_050));
    assert!(b.tick(1_049).is_empty());
    let again = b.tick(1_050);
    assert_eq!(again.len(), 1);
    let before = b.own.stamp().clone();
    b.done(1_060, again[0], 0);
    assert_eq!(
        *b.own.stamp(),
        before,
        "an unchanged result is not recorded"
    );
    let third = b.tick(2_060);
    b.done(2_061, third[0], 7);
    assert_eq!(b.own.status().attributes["fail-count-r#monitor_1000"], "1");
    let stop = b.run(1, "stop", 0);
    b.done(2_100, stop[0], 0);
    assert!(b.tick(3_061).is_empty(), "a stop ends recurring operations");
    assert_eq!(b.executor.deadline(), None);
}

#[test]
fn orders_of_older_terms_and_other_lives_are_refused() {
    let mut b = Bench::new();
    assert!(b.executor.adopt(5, &mut b.out));
    assert!(b.run(4, "start", 0).is_empty());
    let messages = b.executor.take_messages();
    assert!(matches!(
        messages[..],
        [(_, Message::OrderRefused { term: 4, .. })]
    ));
    assert!(!b.executor.adopt(4, &mut b.out));
    assert_eq!(b.run(5, "start", 0).len(), 1);
}

#[test]
fn what_the_coordinator_has_given_up_does_not_begin_later() {
    let mut b = Bench::new();
    let stop = b.run(1, "stop", 0);
    assert!(b.run(1, "start", 0).is_empty(), "it waits for the stop");
    b.executor.void(1, 4);
    assert!(b.done(5, stop[0], 0).is_empty(), "the start was dropped");
    assert!(b.run(1, "start", 0).is_empty(), "the third came too late");
    let refused = |m: &(NodeName, Message)| matches!(m.1, Message::OrderRefused { .. });
    assert_eq!(
        b.executor
            .take_messages()
            .iter()
            .filter(|m| refused(m))
            .count(),
        2
    );
    assert_eq!(
        b.run(1, "start", 0).len(),
        1,
        "the fourth is a new decision"
    );
}

#[test]
fn a_repeated_order_is_acknowledged_and_not_done_twice() {
    let mut b = Bench::new();
    let first = b.run(1, "start", 0);
    assert_eq!(first.len(), 1);
    b.number -= 1;
    assert!(b.run(1, "start", 0).is_empty());
    assert!(b.done(5, first[0], 0).is_empty());
}

#[test]
fn a_new_term_drops_what_has_not_begun_and_nothing_is_brought_up_without_a_lease() {
    let mut b = Bench::new();
    let stop = b.run(1, "stop", 0);
    assert!(b.run(1, "start", 0).is_empty());
    b.executor.adopt(2, &mut b.out);
    assert!(b.done(5, stop[0], 0).is_empty(), "the start was dropped");
    b.executor.set_lease(at(6), false, &mut b.own, &mut b.out);
    assert!(b.run(2, "start", 0).is_empty());
    b.executor.set_lease(at(7), true, &mut b.own, &mut b.out);
    assert_eq!(b.started().len(), 1);
}

#[test]
fn a_restarted_daemon_resumes_monitors_and_probes_what_was_under_way() {
    let mut b = Bench::new();
    let mut journal = Vec::new();
    let keep = |journal: &mut Vec<JournalRecord>, out: &mut Vec<Command>| {
        for command in out.drain(..) {
            match command {
                Command::Journal(r) | Command::RunAgent { record: r, .. } => journal.push(r),
                _ => {}
            }
        }
    };
    let order = |number, operation: &str, interval_ms| Order {
        number,
        transition_key: format!("{number}:1:0:u"),
        kind: OrderKind::Run {
            action: AgentAction {
                resource: "r".into(),
                class: "ocf".into(),
                provider: None,
                kind: "Dummy".into(),
                operation: operation.into(),
                interval_ms,
                timeout_ms: 1_000,
                parameters: BTreeMap::new(),
            },
            target_rc: 0,
            record: BTreeMap::new(),
        },
    };
    let from: NodeName = "dc".into();
    let exec = 1 << 32;
    for (number, operation, interval) in [(1, "start", 0), (2, "monitor", 1_000)] {
        b.executor.order(
            at(0),
            &from,
            1,
            &life(),
            order(number, operation, interval),
            &mut b.own,
            &mut b.out,
        );
        b.executor
            .agent_done(at(1), exec + number - 1, &done(0), &mut b.own, &mut b.out);
        keep(&mut journal, &mut b.out);
    }
    let records = journal.clone();
    let mut own = Own::new(1, life(), 2);
    records.iter().for_each(|r| own.recover(r));
    let mut again = Executor::new("n".into(), life(), 2);
    again.recover(at(5), &records, &own);
    assert_eq!(again.term(), 1);
    assert_eq!(again.deadline(), Some(5), "the monitor goes on");
    again.tick(at(5), &mut own, &mut b.out);
    assert_eq!(b.started().len(), 1);

    b.executor.order(
        at(9),
        &from,
        1,
        &life(),
        order(3, "stop", 0),
        &mut b.own,
        &mut b.out,
    );
    keep(&mut journal, &mut b.out);
    let mut own = Own::new(1, life(), 3);
    journal.iter().for_each(|r| own.recover(r));
    let mut third = Executor::new("n".into(), life(), 3);
    third.recover(at(20), &journal, &own);
    assert_eq!(third.deadline(), None, "the stop had ended the monitor");
    third.begin_all(at(20), &mut own, &mut b.out);
    let Some(Command::RunAgent { exec, action, .. }) = b.out.pop() else {
        panic!("no probe");
    };
    assert_eq!(
        (action.operation.as_str(), action.interval_ms),
        ("monitor", 0)
    );
    third.agent_done(at(21), exec, &done(7), &mut own, &mut b.out);
    let entry = own.status().resources["r"]
        .child("lrm_rsc_op")
        .unwrap()
        .clone();
    assert_eq!(entry.attr("operation"), Some("monitor"));
    assert_eq!(entry.attr("rc-code"), Some("7"));
    assert!(
        own.status().attributes.is_empty(),
        "a probe that finds it stopped is no failure"
    );
}

#[test]
fn a_failed_migration_does_not_count() {
    let mut b = Bench::new();
    let moves = b.run(1, "migrate_to", 0);
    b.done(5, moves[0], 1);
    assert!(b.own.status().attributes.is_empty());
    let stop = b.run(1, "stop", 0);
    b.done(9, stop[0], 1);
    assert_eq!(b.own.status().attributes["fail-count-r#stop_0"], "1");
}

#[test]
fn a_probe_that_cannot_tell_is_remembered_as_a_failure_and_does_not_count() {
    let failures = |b: &Bench| {
        let entries = b.own.status().resources["r"].children();
        entries
            .filter(|e| scheduler::history::tells_of_failure(e))
            .count()
    };
    let mut b = Bench::new();
    let found = b.run(1, "monitor", 0);
    b.done(5, found[0], 7);
    assert_eq!(failures(&b), 0);
    let cannot_tell = b.run(1, "monitor", 0);
    b.done(6, cannot_tell[0], 1);
    let stop = b.run(1, "stop", 0);
    b.done(9, stop[0], 0);
    assert_eq!(failures(&b), 1, "also after the stop that follows");
    assert!(b.own.status().attributes.is_empty());
}

#[test]
fn what_is_degraded_works_and_does_not_count() {
    let mut b = Bench::new();
    let monitor = b.run(1, "monitor", 1_000);
    b.done(5, monitor[0], 190);
    assert!(b.own.status().attributes.is_empty());
    let monitor = b.tick(1_005);
    b.done(1_010, monitor[0], 1);
    assert_eq!(b.own.status().attributes["fail-count-r#monitor_1000"], "1");
}

/// A coordinator waits for the first result of the monitor it ordered. It must get one even if the monitor ordered by
/// an earlier coordinator has just had the same result.
#[test]
fn whoever_ordered_a_monitor_sees_its_first_result() {
    let key = |b: &Bench| {
        let entry = b.own.status().resources["r"].find_id("r_monitor_1000");
        entry
            .and_then(|e| e.attr("transition-key"))
            .map(str::to_owned)
    };
    let mut b = Bench::new();
    let first = b.run(1, "monitor", 1_000);
    assert!(b.run(2, "monitor", 1_000).is_empty(), "one at a time");
    let second = b.done(5, first[0], 0);
    assert_eq!(key(&b).as_deref(), Some("1:1:0:u"));
    b.done(6, second[0], 0);
    assert_eq!(key(&b).as_deref(), Some("2:1:0:u"));
    let again = b.tick(1_010);
    assert_eq!(again.len(), 1);
    b.out.clear();
    b.done(1_011, again[0], 0);
    let is_resource_record =
        |c: &Command| matches!(c, Command::Journal(JournalRecord::Resource { .. }));
    assert!(
        !b.out.iter().any(is_resource_record),
        "an unchanged result is not recorded"
    );
}

/// After a clean-up during the first run of a monitor, the coordinator would otherwise wait for the result until the
/// time-out.
#[test]
fn whoever_ordered_what_nobody_wants_any_more_hears_of_it() {
    let mut b = Bench::new();
    b.run(1, "monitor", 1_000);
    b.run(1, "monitor", 2_000);
    b.executor.take_messages();
    b.run_forget();
    assert_eq!(b.refused(), [2], "it had not begun");
    let running = *b.executor.running.keys().next().unwrap();
    b.done(5, running, 0);
    assert_eq!(b.refused(), [1]);
    assert!(!b.own.status().resources.contains_key("r"));
}

/// A node without a quorum accepts an order, and then stops the resource itself as soon as the ordered operation has
/// ended. The stop replaces the result in the history before anyone has read it.
#[test]
fn whoever_ordered_what_was_overtaken_hears_of_it() {
    let mut b = Bench::new();
    let reload = b.run(1, "reload-agent", 0);
    b.executor.run_own(
        at(1),
        action("stop", 0),
        "1:1:0:isolated-1".to_owned(),
        &mut b.own,
        &mut b.out,
    );
    let stop = b.done(5, reload[0], 0);
    assert_eq!(b.refused(), [1]);
    b.done(9, stop[0], 0);
    assert!(b.refused().is_empty(), "nobody ordered the stop");
}

#[test]
fn values_are_reckoned() {
    let s = |t: &str| Some(t.to_owned());
    assert_eq!(evaluated(None, s("x++")), s("1"));
    assert_eq!(evaluated(Some(&"4".into()), s("x+=3")), s("7"));
    assert_eq!(evaluated(Some(&"INFINITY".into()), s("x++")), s("INFINITY"));
    assert_eq!(evaluated(Some(&"4".into()), s("5")), s("5"));
}

/// A parameter of a promoted instance was changed. Its demote still runs with the old value, and the history must not
/// claim that the instance runs with the new one.
#[test]
fn the_history_says_with_what_a_resource_runs() {
    let mut bench = Bench::new();
    let old = bench.with("start", "old");
    assert_eq!(bench.with("demote", "new"), old);
    assert_eq!(bench.with("stop", "new"), old);
    assert_ne!(bench.with("start", "new"), old);
}

/// In maintenance mode someone changes a resource by hand, changes the configuration to match, and has the resource
/// probed again. It must not be restarted for that.
#[test]
fn what_was_changed_by_hand_is_taken_over() {
    for by_hand in [true, false] {
        let mut bench = Bench::new();
        let old = bench.with("start", "old");
        if by_hand {
            bench.executor.left_alone.insert("r".to_owned());
        }
        let resource = "r".to_owned();
        bench.number += 1;
        let forget = Order {
            number: bench.number,
            transition_key: String::new(),
            kind: OrderKind::Forget { resource },
        };
        bench.order(1, forget);
        assert_eq!(bench.with("monitor", "new") == old, !by_hand);
    }
}

/// A live migration takes minutes. Without its record, the target was probed before the resource arrived, and the next
/// coordinator started it a second time.
#[test]
fn a_clean_up_leaves_the_record_of_what_is_under_way() {
    let forget = |bench: &mut Bench| {
        bench.number += 1;
        let order = Order {
            number: bench.number,
            transition_key: String::new(),
            kind: OrderKind::Forget {
                resource: "r".to_owned(),
            },
        };
        bench.order(1, order);
    };
    let mut bench = Bench::new();
    let start = bench.run(1, "start", 0)[0];
    bench.done(10, start, 0);
    let moves = bench.run(1, "migrate_to", 0)[0];
    forget(&mut bench);
    let known = bench.own.status();
    let entries = known.resources["r"].children();
    let operations: Vec<_> = entries.filter_map(|e| e.attr("operation")).collect();
    assert_eq!(operations, ["migrate_to"]);
    assert!(known.moves.contains_key("r"));
    bench.done(30, moves, 0);
    forget(&mut bench);
    let known = bench.own.status();
    assert!(!known.resources.contains_key("r") && !known.moves.contains_key("r"));
}

/// `crm_resource --fail`
#[test]
fn a_failure_reported_from_outside_is_in_the_history_and_counted() {
    let mut bench = Bench::new();
    let exec = bench.run(1, "start", 0)[0];
    bench.done(10, exec, 0);
    let name = "fail-count-r#asyncmon_0";
    let mut count = |value: Option<&str>| {
        bench.number += 1;
        let order = Order {
            number: bench.number,
            transition_key: String::new(),
            kind: OrderKind::SetAttribute {
                name: name.to_owned(),
                value: value.map(str::to_owned),
            },
        };
        bench.order(1, order);
        let known = bench.own.status();
        let failure = known.resources["r"].find_id("r_last_failure_0").cloned();
        (known.attributes.get(name).cloned(), failure)
    };
    assert_eq!(count(Some("0")), (Some("0".to_owned()), None), "a reset");
    let (counted, failure) = count(Some("value++"));
    assert_eq!(counted.as_deref(), Some("1"));
    let failure = failure.unwrap();
    assert_eq!(failure.attr("operation"), Some("asyncmon"));
    assert_eq!(failure.attr("rc-code"), Some("1"));
    let history = &bench.own.status().resources["r"];
    assert!(scheduler::history::is_running(history));
    let started = history.find_id("r_last_0").unwrap();
    let call = |e: &Element| e.attr("call-id").unwrap().parse::<i64>().unwrap();
    assert!(call(&failure) > call(started), "it is the newest event");
}

#[test]
fn a_reload_leaves_a_resource_in_its_role() {
    let promoted = |bench: &Bench| {
        let history = &bench.own.status().resources["r"];
        assert!(scheduler::history::is_running(history));
        scheduler::history::is_promoted(history)
    };
    let mut bench = Bench::new();
    for (operation, before) in [("start", false), ("promote", true), ("demote", false)] {
        let exec = bench.run(1, operation, 0)[0];
        bench.done(10, exec, 0);
        for rc in [0, 0, 1] {
            let exec = bench.run(1, "reload-agent", 0)[0];
            assert_eq!(
                promoted(&bench),
                before,
                "during a reload after {operation}"
            );
            bench.done(20, exec, rc);
            assert_eq!(
                promoted(&bench),
                before,
                "after {operation} and a reload: {rc}"
            );
            let history = &bench.own.status().resources["r"];
            let mut entries = history.children();
            assert!(entries.any(|e| e.attr(scheduler::history::RELOADED).is_some()));
        }
    }
}

/// For example, because its package is being upgraded or /opt is not mounted.
#[test]
fn a_missing_program_does_not_prove_that_nothing_runs() {
    let runs = |bench: &Bench| {
        let history = &bench.own.status().resources["r"];
        scheduler::history::is_running(history)
    };
    let probe = |bench: &mut Bench, rc| {
        let resource = "r".to_owned();
        bench.order(
            1,
            Order {
                number: 90 + bench.number,
                transition_key: String::new(),
                kind: OrderKind::Forget { resource },
            },
        );
        let exec = bench.run(1, "monitor", 0)[0];
        bench.done(20, exec, rc);
    };
    for rc in [5, 2] {
        let mut bench = Bench::new();
        probe(&mut bench, rc);
        assert!(!runs(&bench), "it was never started");
        let exec = bench.run(1, "start", 0)[0];
        bench.done(10, exec, 0);
        probe(&mut bench, rc);
        assert!(runs(&bench), "it was started, and not stopped");
        let exec = bench.run(1, "stop", 0)[0];
        bench.done(30, exec, 0);
        probe(&mut bench, rc);
        assert!(!runs(&bench), "it was stopped");
    }
}

/// Simulates a daemon restart during a migration away from this node. Returns the recorded `migrate_to`, given the
/// result of the probe.
fn after_an_interrupted_move(found: i32) -> cib::Element {
    let mut bench = Bench::new();
    bench.run(1, "migrate_to", 0);
    let began = JournalRecord::Began {
        exec: 1,
        action: action("migrate_to", 0),
        transition_key: "1:1:0:u".into(),
        target_rc: 0,
        record: BTreeMap::new(),
    };
    let mut own = Own::new(1, life(), 2);
    let mut again = Executor::new("n".into(), life(), 2);
    again.recover(at(5), &[began], &own);
    let mut out = Vec::new();
    again.begin_all(at(5), &mut own, &mut out);
    let run = out.iter().find_map(|c| match c {
        Command::RunAgent { exec, action, .. } => Some((*exec, action.operation.clone())),
        _ => None,
    });
    let (exec, operation) = run.unwrap();
    assert_eq!(operation, "monitor", "it is looked for, not moved again");
    again.agent_done(at(6), exec, &done(found), &mut own, &mut out);
    let history = &own.status().resources["r"];
    history.child("lrm_rsc_op").unwrap().clone()
}

#[test]
fn an_interrupted_move_is_not_forgotten() {
    let left = after_an_interrupted_move(7);
    assert_eq!(left.attr("operation"), Some("migrate_to"));
    assert_eq!(left.attr("rc-code"), Some("0"), "the target has it");
    let stayed = after_an_interrupted_move(0);
    assert_eq!(
        stayed.attr("rc-code"),
        Some("1"),
        "both ends are stopped then"
    );
}

/// Everything that a restarted daemon needs, after these resources were started and monitored with these results.
fn monitored(resources: &[&str], results: &[i32]) -> Bench {
    let mut b = Bench::new();
    for resource in resources {
        for (operation, interval_ms) in [("start", 0), ("monitor", 10_000)] {
            let resource = (*resource).to_owned();
            let action = AgentAction {
                resource,
                ..action(operation, interval_ms)
            };
            let exec = b.run_action(1, action, BTreeMap::new())[0];
            b.done(0, exec, 0);
        }
    }
    for (round, rc) in (1..).zip(results) {
        for exec in b.tick(round * 10_000) {
            b.done(round * 10_000, exec, *rc);
        }
    }
    b
}

fn restart(b: &mut Bench, ms: u64) {
    let records = b.executor.records();
    b.executor = Executor::new("n".into(), life(), 2);
    b.executor.recover(at(ms), &records, &b.own);
}

#[test]
fn the_results_of_a_monitor_are_in_order_although_their_times_are_the_same() {
    let runs = |b: &Bench| scheduler::history::is_running(&b.own.status().resources["r"]);
    assert!(!runs(&monitored(&["r"], &[7])));
    assert!(runs(&monitored(&["r"], &[7, 0])));
    let mut b = monitored(&["r"], &[7, 0, 7]);
    assert!(!runs(&b));
    restart(&mut b, 40_000);
    let exec = b.tick(40_000)[0];
    b.done(40_000, exec, 0);
    assert!(runs(&b), "the first result after a restart is news, too");
}

#[test]
fn monitors_resume_spread_over_their_interval() {
    let mut b = monitored(&["a", "b", "c", "d"], &[]);
    restart(&mut b, 100_000);
    let times = (100_000..110_000)
        .step_by(100)
        .filter(|ms| !b.tick(*ms).is_empty());
    assert_eq!(Vec::from_iter(times), [100_000, 102_500, 105_000, 107_500]);
}

/// The node has lost its quorum and demotes the resource by itself. Returns what is killed, and what is started.
fn demote_without_quorum(b: &mut Bench) -> (Vec<ExecId>, Vec<ExecId>) {
    let (own, out) = (&mut b.own, &mut b.out);
    let key = "1:1:0:isolated".to_owned();
    b.executor
        .run_own(at(5_000), action("demote", 0), key, own, out);
    let killed = b.out.iter().filter_map(|command| match command {
        Command::KillAgent { exec } => Some(*exec),
        _ => None,
    });
    (killed.collect(), b.started())
}

#[test]
fn without_a_quorum_a_demotion_waits_for_no_monitor_or_notification() {
    for (operation, interval_ms) in [("monitor", 3_000), ("monitor", 0), ("notify", 0)] {
        let mut b = Bench::new();
        let start = b.run(1, "start", 0)[0];
        b.done(10, start, 0);
        // The agent retries a change of the configuration until it has a quorum, and a deeper monitor is queued behind it.
        let hanging = b.run(1, operation, interval_ms)[0];
        assert!(b.run(1, "monitor", 60_000).is_empty());
        assert_eq!(demote_without_quorum(&mut b), (vec![hanging], vec![]));

        let cancelled = AgentOutcome {
            status: ExecStatus::Cancelled,
            ..done(1)
        };
        b.executor
            .agent_done(at(5_010), hanging, &cancelled, &mut b.own, &mut b.out);
        let begun = b.out.iter().filter_map(|command| match command {
            Command::RunAgent { action, .. } => Some(action.operation.as_str()),
            _ => None,
        });
        assert_eq!(begun.collect::<Vec<_>>(), ["demote"], "after {operation}");
        // Being killed is no failure of the resource.
        assert!(b.own.status().attributes.is_empty());
        assert!(
            !b.own.status().resources["r"]
                .children()
                .any(history::is_last_failure)
        );
    }
}

#[test]
fn without_a_quorum_a_stop_that_is_under_way_is_not_killed() {
    let mut b = Bench::new();
    b.run(1, "stop", 0);
    assert_eq!(demote_without_quorum(&mut b), (vec![], vec![]));
}

#[test]
fn old_orders_are_forgotten_but_never_carried_out_again() {
    let mut bench = Bench::new();
    for _ in 0..ORDERS_REMEMBERED + 2 {
        let exec = bench.run(1, "start", 0)[0];
        bench.done(0, exec, 0);
        bench.out.clear();
        assert!(bench.refused().is_empty());
    }
    assert_eq!(bench.executor.taken.len(), ORDERS_REMEMBERED);
    bench.number = 1;
    assert!(
        bench.run(1, "start", 0).is_empty(),
        "the last one forgotten"
    );
    assert!(bench.run(1, "start", 0).is_empty(), "the first one kept");
    assert_eq!(bench.refused(), [2]);
    assert_eq!(bench.run(2, "start", 0).len(), 1, "a new term counts anew");
}
