//! Tests the login with a BMC of our own, because OpenIPMI's simulator lacks cipher suite 17. `ipmitool` vouches for that BMC.

use super::{
    Ipmi, run,
    suite::Suite,
    tool,
    wire::{self, Keys},
};
use std::{
    collections::BTreeMap,
    net::UdpSocket,
    process::Command,
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};
use stonithd_core::{Call, CallResult, Power, Verb};

const PASSWORD: &[u8] = b"secret";
/// The BMC's id of every session, its random number, and the id of its machine.
const SESSION: [u8; 4] = [9, 0, 0, 0];
const RANDOM: [u8; 16] = [5; 16];
const MACHINE: [u8; 16] = [6; 16];

/// How a BMC differs from one that accepts everything at once.
#[derive(Clone, Copy, Default)]
struct Habits {
    /// The statuses with which it answers a request for suite 3, and for suite 17.
    statuses: [u8; 2],
    /// The time that it takes over each request. It works on one at a time.
    delay_ms: u64,
    /// The time that it takes in addition to look up a user.
    lookup_ms: u64,
}

/// A BMC whose machine is on. Like OpenBMC, it leaves out the tag when it refuses.
struct Bmc {
    port: u16,
    /// Each suite that was asked for, and each user who was named.
    asked: Arc<Mutex<Vec<String>>>,
}

impl Bmc {
    fn start(habits: Habits) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let (port, asked) = (socket.local_addr().unwrap().port(), Arc::default());
        let mut session = Session {
            habits,
            asked: Arc::clone(&asked),
            suite: Suite::Three,
            console: [0; 4],
            random: Vec::new(),
            user: Vec::new(),
            keys: None,
        };
        thread::spawn(move || {
            let mut buffer = [0; 1024];
            while let Ok((length, from)) = socket.recv_from(&mut buffer) {
                thread::sleep(Duration::from_millis(habits.delay_ms));
                if let Some(answer) = session.answer(&buffer[..length]) {
                    socket.send_to(&answer, from).unwrap();
                }
            }
        });
        Self { port, asked }
    }

    fn refusing(statuses: [u8; 2]) -> Self {
        Self::start(Habits {
            statuses,
            ..Habits::default()
        })
    }

    /// Returns what it has been asked since the last call.
    fn asked(&self) -> String {
        std::mem::take(&mut *self.asked.lock().unwrap()).join(" ")
    }

    fn status(&self, more: &[(&str, &str)]) -> Call {
        let port = self.port.to_string();
        let usual = [
            ("ip", "127.0.0.1"),
            ("ipport", port.as_str()),
            ("username", "admin"),
            ("password", "secret"),
        ];
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        Call {
            device: "bmc".to_owned(),
            kind: "ipmi".to_owned(),
            verb: Verb::Status,
            action: Verb::Status.word().to_owned(),
            target: "n1".to_owned(),
            port: "n1".to_owned(),
            host_argument: String::new(),
            parameters: usual.iter().chain(more).map(pair).collect(),
            known: BTreeMap::from([("n1".to_owned(), "n1".to_owned())]),
            timeout_ms: 60_000,
        }
    }
}

/// The BMC's side of its latest session.
struct Session {
    habits: Habits,
    asked: Arc<Mutex<Vec<String>>>,
    suite: Suite,
    console: [u8; 4],
    random: Vec<u8>,
    user: Vec<u8>,
    keys: Option<Keys>,
}

impl Session {
    fn answer(&mut self, packet: &[u8]) -> Option<Vec<u8>> {
        if let Some(request) = wire::from_sessionless(packet) {
            return Some(wire::sessionless(&response(request)));
        }
        if let Some(request) = wire::payload(0x10, packet) {
            return Some(wire::login(0x11, &self.open(request)));
        }
        if let Some(request) = wire::payload(0x12, packet) {
            return Some(wire::login(0x13, &self.challenge(request)));
        }
        if let Some(request) = wire::payload(0x14, packet) {
            return Some(wire::login(0x15, &self.admit(request)?));
        }
        let keys = self.keys.as_mut()?;
        let request = keys.open(packet)?;
        Some(keys.seal(&response(&request)))
    }

    fn open(&mut self, request: &[u8]) -> Vec<u8> {
        let is_17 = request[12] == 3;
        self.suite = [Suite::Three, Suite::Seventeen][usize::from(is_17)];
        self.asked.lock().unwrap().push(self.suite.to_string());
        self.console = request[4..8].try_into().unwrap();
        match self.habits.statuses[usize::from(is_17)] {
            0 => [
                &[request[0], 0, 4, 0],
                &self.console,
                &SESSION,
                &request[8..],
            ]
            .concat(),
            status => vec![0, status, 0, 0, 0, 0, 0, 0],
        }
    }

    fn challenge(&mut self, request: &[u8]) -> Vec<u8> {
        thread::sleep(Duration::from_millis(self.habits.lookup_ms));
        let name = String::from_utf8_lossy(&request[28..]).into_owned();
        self.asked.lock().unwrap().push(name.clone());
        if name != "admin" {
            return vec![0, 0x0d, 0, 0, 0, 0, 0, 0];
        }
        self.random = request[8..24].to_vec();
        self.user = [&[request[24]], &request[27..]].concat();
        let (console, random, user) = (&self.console, &self.random, &self.user);
        let signed: [&[u8]; 6] = [console, &SESSION, random, &RANDOM, &MACHINE, user];
        let check = self.suite.sign(PASSWORD, &signed);
        [
            &[request[0], 0, 0, 0],
            &console[..],
            &RANDOM,
            &MACHINE,
            &check,
        ]
        .concat()
    }

    fn admit(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        let (suite, console, random, user) = (self.suite, self.console, &self.random, &self.user);
        let is_proven = suite.is_signed(&request[8..], PASSWORD, &[&RANDOM, &console, user]);
        is_proven.then_some(())?;
        let key = suite.sign(PASSWORD, &[random, &RANDOM, user]);
        let check = suite.sign(&key, &[random, &SESSION, &MACHINE]);
        self.keys = Some(Keys::new(suite, SESSION, console, &key));
        let check = &check[..suite.check_length()];
        Some([&[request[0], 0, 0, 0], &console[..], check].concat())
    }
}

/// Answers the commands of a login and the question for the power. All others are unknown.
fn response(request: &[u8]) -> Vec<u8> {
    let (function, number, command) = (request[1], request[4], request[5]);
    let data: &[u8] = match (function >> 2, command) {
        (6, 0x38) => &[0, 1, 0x80, 4, 2, 0, 0, 0, 0],
        (6, 0x3b) => &[0, 4],
        (6, 0x3c) => &[0],
        (0, 0x01) => &[0, 1, 0, 0],
        _ => &[0xc1],
    };
    let head = [0x81, function | 4];
    let body = [&[0x20, number, command], data].concat();
    let sums = [wire::checksum(&head), wire::checksum(&body)];
    [&head[..], &sums[..1], &body, &sums[1..]].concat()
}

const ON: CallResult = CallResult::Status(Power::On);

#[test]
#[ignore = "needs ipmitool"]
fn ipmitool_logs_in_with_both_suites() {
    let Some(tool) = tool::path() else {
        println!("skipped: the BMC of the tests beside ipmitool: ipmitool is not installed");
        return;
    };
    let bmc = Bmc::start(Habits::default());
    for suite in ["3", "17"] {
        let mut status = Command::new(tool);
        status.args(["-C", suite, "-p", &bmc.port.to_string()]);
        status.args("-I lanplus -H 127.0.0.1 -U admin -P secret power status".split(' '));
        let said = status.output().unwrap();
        assert_eq!(said.stdout, b"Chassis Power is on\n", "{said:?}");
    }
}

#[tokio::test]
async fn any_refusal_of_suite_3_leads_to_17_which_then_comes_first() {
    for status in [0x01, 0x04, 0x09, 0x11, 0x12] {
        let (bmc, ipmi) = (Bmc::refusing([status, 0]), Ipmi::default());
        assert_eq!(run(&ipmi, &bmc.status(&[])).await, Ok(ON));
        assert_eq!(bmc.asked(), "3 17 admin");
        assert_eq!(run(&ipmi, &bmc.status(&[])).await, Ok(ON));
        assert_eq!(bmc.asked(), "17 admin");
    }
}

#[tokio::test]
async fn a_configured_suite_is_the_only_one() {
    let bmc = Bmc::refusing([0x11, 0]);
    let answer = run(&Ipmi::default(), &bmc.status(&[("cipher", "3")])).await;
    assert!(answer.is_err() && !bmc.asked().contains("17"), "{answer:?}");
}

#[tokio::test]
async fn a_bmc_without_room_for_either_suite_is_asked_again() {
    let bmc = Bmc::refusing([0x01, 0x01]);
    let call = Call {
        timeout_ms: 4_000,
        ..bmc.status(&[])
    };
    let fault = run(&Ipmi::default(), &call).await.unwrap_err();
    assert!(fault.to_string().contains("no free session"), "{fault}");
    assert!(bmc.asked().starts_with("3 17 3 17"));
}

#[tokio::test]
async fn wrong_credentials_cost_one_login() {
    for (wrong, asked) in [
        (("username", "nobody"), "3 nobody"),
        (("password", "guess"), "3 admin"),
    ] {
        let bmc = Bmc::start(Habits::default());
        let answer = run(&Ipmi::default(), &bmc.status(&[wrong])).await;
        assert!(answer.unwrap_err().is_refused_login());
        assert_eq!(bmc.asked(), asked);
    }
}

#[tokio::test]
async fn a_slow_login_is_not_begun_anew() {
    let bmc = Bmc::start(Habits {
        lookup_ms: 2_500,
        ..Habits::default()
    });
    for limit in ["20s", "0"] {
        let call = bmc.status(&[("login_timeout", limit)]);
        assert_eq!(run(&Ipmi::default(), &call).await, Ok(ON));
        assert_eq!(bmc.asked(), "3 admin");
    }
}

/// The greeting is repeated twice, so the answer to the next request comes after three times the delay.
#[tokio::test]
#[ignore = "needs half a minute"]
async fn the_time_for_our_repetitions_is_not_held_against_a_slow_bmc() {
    let bmc = Bmc::start(Habits {
        delay_ms: 3_500,
        ..Habits::default()
    });
    let call = bmc.status(&[("login_timeout", "9s")]);
    assert_eq!(run(&Ipmi::default(), &call).await, Ok(ON));
    assert_eq!(bmc.asked(), "3 admin");
}
