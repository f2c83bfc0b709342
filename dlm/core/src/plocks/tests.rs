use super::*;
use protocol::lockspaces::Member;

const TRY: [u8; 3] = [1, 0, 0];
const WAIT: [u8; 3] = [1, 1, 0];
const UNLOCK: [u8; 3] = [2, 0, 0];
const CLOSE: [u8; 3] = [2, 0, 1];
const TEST: [u8; 3] = [3, 0, 0];
const CANCEL: [u8; 3] = [4, 0, 0];
const NAMES: [&str; 3] = ["a", "b", "c"];

/// A request as the kernel writes it, of the process 7 for the file 9.
fn request(
    [operation, waits, flags]: [u8; 3],
    is_exclusive: bool,
    start: u64,
    end: u64,
) -> Request {
    let mut bytes = [0; REQUEST_BYTES];
    bytes[12..16].copy_from_slice(&[operation, is_exclusive.into(), waits, flags]);
    bytes[16..20].copy_from_slice(&7_u32.to_ne_bytes());
    bytes[28..32].copy_from_slice(&1_u32.to_ne_bytes());
    bytes[32..].copy_from_slice(&[9, start, end, 7].map(u64::to_ne_bytes).concat());
    Request::decode(&bytes).unwrap()
}

fn running(index: u64, members: &[usize]) -> Running {
    let mut space = Lockspace::default();
    (space.id, space.epoch.index) = (1, index);
    for at in members {
        let member = Member {
            id: u32::try_from(*at).unwrap() + 1,
            ..Member::default()
        };
        space.members.insert(NAMES[*at].into(), member);
    }
    [(1, space)].into()
}

/// Three nodes, of which the first arbitrates.
struct Site {
    nodes: [Plocks; 3],
    journals: [Vec<Record>; 3],
    sent: VecDeque<(usize, usize, Message)>,
    answers: Vec<(usize, [u8; REQUEST_BYTES])>,
}

impl Site {
    fn new() -> Self {
        let mut site = Self {
            nodes: NAMES.map(|name| Plocks::new(name.into(), [])),
            journals: Default::default(),
            sent: VecDeque::new(),
            answers: Vec::new(),
        };
        (0..3).for_each(|at| site.on(at, |it| it.follow(running(1, &[0, 1, 2]))));
        site.results();
        site
    }

    fn on(&mut self, at: usize, work: impl FnOnce(&mut Plocks) -> Vec<Effect>) {
        for effect in work(&mut self.nodes[at]) {
            match effect {
                Effect::Record(record) => self.journals[at].push(record),
                Effect::Answer(answer) => self.answers.push((at, answer.encode())),
                Effect::Send(to, message) => {
                    let to = NAMES.iter().position(|it| **it == *to).unwrap();
                    self.sent.push_back((at, to, message));
                }
            }
        }
    }

    fn deliver(&mut self) -> bool {
        let next = self.sent.pop_front();
        next.map(|(from, to, message)| self.on(to, |it| it.received(&NAMES[from].into(), message)))
            .is_some()
    }

    /// Delivers all messages, and returns the nodes whose kernels got an answer, with its result.
    fn results(&mut self) -> Vec<(usize, i32)> {
        while self.deliver() {}
        let result =
            |bytes: [u8; REQUEST_BYTES]| i32::from_ne_bytes(bytes[24..28].try_into().unwrap());
        self.answers
            .drain(..)
            .map(|(at, bytes)| (at, result(bytes)))
            .collect()
    }

    fn ask(
        &mut self,
        at: usize,
        kind: [u8; 3],
        is_exclusive: bool,
        start: u64,
        end: u64,
    ) -> Vec<(usize, i32)> {
        self.on(at, |it| {
            it.request(&request(kind, is_exclusive, start, end))
        });
        self.results()
    }

    fn restart(&mut self, at: usize, read: Option<(u64, Request)>) {
        self.nodes[at] = Plocks::new(NAMES[at].into(), self.journals[at].clone());
        self.on(at, |it| it.resume(running(1, &[0, 1, 2]), read));
    }
}

#[test]
fn ranges_are_split_and_joined_and_exclude_other_nodes() {
    let mut site = Site::new();
    assert_eq!(site.ask(1, TRY, true, 0, 99), [(1, 0)]);
    assert_eq!(site.ask(1, UNLOCK, false, 10, 19), [(1, 0)]);
    assert_eq!(site.ask(2, TRY, false, 9, 10), [(2, -11)]);
    assert_eq!(site.ask(2, TRY, false, 10, 19), [(2, 0)]);
    assert_eq!(site.ask(0, TRY, false, 10, 19), [(0, 0)]);
    assert_eq!(site.ask(1, WAIT, true, 10, 19), []);
    assert_eq!(site.ask(0, CLOSE, false, 0, u64::MAX), []);
    assert_eq!(site.ask(2, UNLOCK, false, 0, u64::MAX), [(1, 0), (2, 0)]);
    let ranges = site.nodes[1].own_locks(1).into_iter();
    assert_eq!(
        Vec::from_iter(ranges.map(|(_, it, _)| (it.start, it.end))),
        [(0, 99)]
    );
}

#[test]
fn a_test_names_the_lock_that_is_in_the_way_and_takes_none() {
    let mut site = Site::new();
    assert_eq!(site.ask(2, TEST, true, 0, 99), [(2, 0)]);
    assert_eq!(site.ask(1, TRY, false, 5, 6), [(1, 0)]);
    site.on(2, |it| it.request(&request(TEST, true, 0, 99)));
    while site.deliver() {}
    let (_, answer) = site.answers[0];
    assert_eq!(answer[20..28], [2, 1].map(u32::to_ne_bytes).concat());
    assert_eq!(
        Request::decode(&answer).unwrap().lock,
        request(TRY, false, 5, 6).lock
    );
}

#[test]
fn a_wait_that_is_given_up_leaves_no_lock_even_if_it_has_just_been_granted() {
    for (ending, result) in [(CANCEL, 0), (CLOSE, -4)] {
        let mut site = Site::new();
        site.ask(0, TRY, true, 0, 9);
        site.ask(1, WAIT, true, 0, 9);
        site.on(0, |it| it.request(&request(UNLOCK, false, 0, 9)));
        assert_eq!(site.ask(1, ending, true, 0, 9), [(0, 0), (1, result)]);
        assert_eq!(site.ask(2, TRY, true, 0, 9), [(2, 0)]);
    }
}

#[test]
fn a_lock_is_weakened_only_once_its_node_has_recorded_that() {
    let mut site = Site::new();
    site.ask(1, TRY, true, 0, 9);
    site.on(1, |it| it.request(&request(TRY, false, 0, 19)));
    site.deliver();
    site.sent.clear();
    assert_eq!(site.ask(2, WAIT, false, 0, 9), []);
    site.on(1, |it| it.connected(&"a".into()));
    assert_eq!(site.results(), [(2, 0), (1, 0)]);
}

#[test]
fn a_restarted_arbiter_grants_nothing_until_every_member_has_reported() {
    let mut site = Site::new();
    site.ask(2, TRY, true, 0, 9);
    site.restart(0, None);
    site.on(1, |it| it.connected(&"a".into()));
    assert_eq!(site.ask(1, TRY, true, 0, 9), []);
    assert_eq!(site.nodes[0].unheard(|_| true), ["c".into()].into());
    assert_eq!(site.nodes[0].unheard(|_| false).len(), 2);
    assert_eq!(site.nodes[1].unheard(|_| false), ["a".into()].into());
    assert!(!site.nodes[1].may_read());
    site.on(2, |it| it.connected(&"a".into()));
    assert_eq!(site.results(), [(1, -11)]);
}

#[test]
fn the_locks_of_a_lost_arbiter_go_with_the_epoch_and_the_others_stay() {
    let mut site = Site::new();
    site.ask(0, TRY, true, 0, 9);
    site.ask(2, TRY, true, 10, 19);
    assert_eq!(site.ask(1, WAIT, true, 0, 9), []);
    site.on(2, |it| it.follow(running(2, &[1, 2])));
    assert_eq!(site.results(), []);
    site.on(1, |it| it.follow(running(2, &[1, 2])));
    assert_eq!(site.results(), [(1, 0)]);
    assert_eq!(site.ask(1, TRY, true, 10, 19), [(1, -11)]);
}

#[test]
fn an_answer_is_repeated_after_a_crash_unless_the_next_request_has_been_read() {
    let mut site = Site::new();
    site.ask(2, TRY, true, 10, 19);
    site.ask(1, TRY, true, 0, 9);
    let (journal, taken) = (site.journals[1].clone(), site.nodes[1].taken());
    site.restart(1, Some((taken - 1, request(TRY, true, 0, 9))));
    site.sent.clear();
    assert_eq!(site.results(), [(1, 0)]);

    site.journals[1] = journal;
    site.restart(1, Some((taken, request(TRY, true, 10, 19))));
    assert_eq!(site.results(), [(1, -11)]);
}
