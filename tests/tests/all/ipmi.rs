//! Tests the plugin `ipmi` with the answers of a real BMC: OpenIPMI's `ipmi_sim`, over RMCP+.
#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests")]

use std::{
    collections::BTreeMap,
    fs,
    net::UdpSocket,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};
use stonithd::machine::{Call, CallResult, Machine, Power, Verb};
use tempfile::TempDir;
use tests::Wait;

const SIMULATOR: &str = "/usr/bin/ipmi_sim";

/// The machine behind the BMC. Its power state is a file, and `stuck` keeps it on. It uses only shell builtins, because its run
/// time adds to every answer.
const CHASSIS: &str = r#"#!/bin/sh
cd DIR
read power < power
shift
case "$1 $2" in
"get power") echo "power:$power" ;;
"set power") echo "power $3" >> told; [ -e stuck ] || echo "$3" > power ;;
"set "*) echo "$2 $3" >> told ;;
get*) shift; for what; do echo "$what:0"; done ;;
esac
"#;

const EMULATION: &str = "mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
sel_enable 0x20 1000 0x0a
mc_enable 0x20
";

/// A BMC on 127.0.0.1 whose machine is on.
struct Bmc {
    dir: TempDir,
    simulator: Child,
    port: u16,
}

impl Bmc {
    /// Starts the simulator. Prints the reason and returns `None` if it is not installed.
    fn start(test: &str) -> Option<Self> {
        Self::with(test, "")
    }

    /// Like [`Self::start`], with additional lines for its network configuration.
    fn with(test: &str, lan: &str) -> Option<Self> {
        if !Path::new(SIMULATOR).is_file() {
            println!("skipped: {test}: ipmi_sim is not installed (Debian: openipmi)");
            return None;
        }
        let dir = TempDir::new().unwrap();
        let d = dir.path().display().to_string();
        let port = free_port();
        let kinds = "none md2 md5 straight";
        let allowed: String = ["callback", "user", "operator", "admin"]
            .map(|level| format!("allowed_auths_{level} {kinds}\n"))
            .concat();
        let network = format!(
            "name \"test\"\nset_working_mc 0x20\nstartlan 1\naddr 127.0.0.1 {port}\npriv_limit admin\n{allowed}\
             guid a123456789abcdefa123456789abcdef\n{lan}endlan\nchassis_control \"{d}/chassis 0x20\"\n\
             user 2 true \"admin\" \"secret\" admin 10 {kinds}\nuser 3 true \"oper\" \"secret\" operator 10 {kinds}\n"
        );
        let files = [
            ("lan.conf", network.as_str()),
            ("sim.emu", EMULATION),
            ("chassis", &CHASSIS.replace("DIR", &d)),
            ("power", "1\n"),
            ("told", ""),
        ];
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let executable = fs::Permissions::from_mode(0o755);
        fs::set_permissions(dir.path().join("chassis"), executable).unwrap();
        fs::create_dir(dir.path().join("state")).unwrap();
        let simulator = Command::new(SIMULATOR)
            .args(["-n", "-c", "lan.conf", "-f", "sim.emu", "-s", "state"])
            .current_dir(dir.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let bmc = Self {
            dir,
            simulator,
            port,
        };
        bmc.listens();
        Some(bmc)
    }

    /// Waits until it listens on its port.
    fn listens(&self) {
        let is_taken = || UdpSocket::bind(("127.0.0.1", self.port)).is_err();
        Wait::USUAL.until("ipmi_sim listens", is_taken);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the power commands that its machine has received.
    fn power_commands(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path("told")).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// Returns a fence device for it.
    fn device(&self, more: &[(&str, &str)]) -> Device {
        let port = self.port.to_string();
        let usual = [
            ("ip", "127.0.0.1"),
            ("ipport", port.as_str()),
            ("username", "admin"),
            ("password", "secret"),
            ("power_wait", "0"),
        ];
        let mut device = Device::new(&usual);
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        device.parameters.extend(more.iter().map(pair));
        device
    }
}

impl Drop for Bmc {
    fn drop(&mut self) {
        let _ = self.simulator.kill();
        let _ = self.simulator.wait();
    }
}

fn free_port() -> u16 {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.local_addr().unwrap().port()
}

/// A configured fence device for node `n1`.
struct Device {
    parameters: BTreeMap<String, String>,
    known: BTreeMap<String, String>,
}

impl Device {
    fn new(parameters: &[(&str, &str)]) -> Self {
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        Self {
            parameters: parameters.iter().map(pair).collect(),
            known: BTreeMap::from([("n1".to_owned(), "n1".to_owned())]),
        }
    }

    async fn ask(&self, verb: Verb) -> CallResult {
        self.ask_as("ipmi", verb).await
    }

    /// Calls the device as this device type.
    async fn ask_as(&self, kind: &str, verb: Verb) -> CallResult {
        Machine::real().plugin.call(&self.call(kind, verb)).await
    }

    fn call(&self, kind: &str, verb: Verb) -> Call {
        Call {
            device: "bmc".into(),
            kind: kind.into(),
            verb,
            action: verb.word().into(),
            target: "n1".into(),
            port: self.known.get("n1").cloned().unwrap_or_default(),
            host_argument: String::new(),
            parameters: self.parameters.clone(),
            known: self.known.clone(),
            timeout_ms: 30_000,
        }
    }

    /// Returns the error message of a call.
    async fn fails(&self, verb: Verb) -> String {
        match self.ask(verb).await {
            CallResult::Failed(reason) => reason,
            other => panic!("{verb:?}: {other:?}"),
        }
    }
}

const ON: CallResult = CallResult::Status(Power::On);
const OFF: CallResult = CallResult::Status(Power::Off);

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn off_is_hard_and_seen() {
    let Some(bmc) = Bmc::start("off by ipmi") else {
        return;
    };
    let device = bmc.device(&[]);
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, ON);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, OFF);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done, "off already");
    assert_eq!(device.ask(Verb::On).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, ON);
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, ON);
    let hard = ["power 0", "power 0", "power 1", "power 0", "power 1"];
    assert_eq!(bmc.power_commands(), hard);

    fs::write(bmc.path("stuck"), "").unwrap();
    let device = bmc.device(&[("power_timeout", "1s")]);
    let said = device.fails(Verb::Reboot).await;
    assert!(said.contains("did not switch to Off"), "{said}");
}

#[test]
#[ignore = "needs ipmi_sim"]
fn time_outs_of_zero_leave_the_limit_to_the_action() {
    let Some(bmc) = Bmc::start("time-outs of 0") else {
        return;
    };
    fs::write(bmc.path("stuck"), "").unwrap();
    let device = bmc.device(&[("power_timeout", "0"), ("login_timeout", "0")]);
    thread::scope(|scope| {
        scope.spawn(|| {
            let is_told = || !bmc.power_commands().is_empty();
            Wait::USUAL.until("the order arrives", is_told);
            // The machine takes its time, so that the first checks still find it on.
            thread::sleep(Duration::from_secs(1));
            fs::remove_file(bmc.path("stuck")).unwrap();
            fs::write(bmc.path("next"), "0\n").unwrap();
            fs::rename(bmc.path("next"), bmc.path("power")).unwrap();
        });
        let runtime = tokio::runtime::Runtime::new().unwrap();
        assert_eq!(runtime.block_on(device.ask(Verb::Reboot)), CallResult::Done);
    });
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn who_may_not_is_told_why() {
    let Some(bmc) = Bmc::start("credentials of ipmi") else {
        return;
    };
    for wrong in [
        ("password", "guess"),
        ("username", "nobody"),
        // This user is not an administrator, but that privilege is requested.
        ("username", "oper"),
    ] {
        let said = bmc.device(&[wrong]).fails(Verb::Off).await;
        assert!(said.contains("rejects user"), "{said}");
        assert!(!said.contains("guess"), "{said}");
    }
    let slip = bmc
        .device(&[("pasword", "secret")])
        .fails(Verb::Monitor)
        .await;
    assert!(slip.contains("did you mean 'password'"), "{slip}");
    assert_eq!(bmc.power_commands(), Vec::<String>::new());
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_bmc_switches_one_machine() {
    let Some(bmc) = Bmc::start("one machine for a BMC") else {
        return;
    };
    let mut device = bmc.device(&[]);
    device.known.insert("n2".into(), "n2".into());
    let said = device.fails(Verb::Off).await;
    assert!(said.contains("for 2 nodes"), "{said}");
    device.known.clear();
    let said = device.fails(Verb::Status).await;
    assert!(said.contains("pcmk_host_list"), "{said}");
    assert_eq!(bmc.power_commands(), Vec::<String>::new());

    // The map may give the BMC of each node.
    device.parameters.remove("ip");
    device.known.insert("n1".into(), "127.0.0.1".into());
    device.known.insert("n2".into(), "127.0.0.1".into());
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn silence_is_no_answer_and_soon_said() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = silent.local_addr().unwrap().port().to_string();
    let device = [
        ("ip", "127.0.0.1"),
        ("ipport", &port),
        ("login_timeout", "2s"),
    ];
    let device = Device::new(&device);
    let before = Instant::now();
    let said = device.fails(Verb::Status).await;
    assert!(said.contains("does not answer"), "{said}");
    assert!(
        before.elapsed() < Duration::from_secs(4),
        "{:?}",
        before.elapsed()
    );
    drop(silent);
    let said = device.fails(Verb::Status).await;
    assert!(said.contains("but not to IPMI"), "{said}");
}

/// Forwards packets between us and a BMC, and lets `fate` change or drop each of its answers.
fn wire(bmc: &Bmc, fate: fn(usize, &mut Vec<u8>)) -> (String, Arc<AtomicUsize>) {
    let near = UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = near.local_addr().unwrap().port().to_string();
    let (count, to) = (Arc::new(AtomicUsize::new(0)), bmc.port);
    let passed = Arc::clone(&count);
    thread::spawn(move || {
        let far = UdpSocket::bind("127.0.0.1:0").unwrap();
        far.set_read_timeout(Some(Duration::from_millis(500)))
            .unwrap();
        let mut buffer = [0; 1024];
        loop {
            let Ok((length, client)) = near.recv_from(&mut buffer) else {
                return;
            };
            far.send_to(&buffer[..length], ("127.0.0.1", to)).unwrap();
            let Ok(length) = far.recv(&mut buffer) else {
                continue;
            };
            let mut answer = buffer[..length].to_vec();
            fate(passed.fetch_add(1, Ordering::Relaxed), &mut answer);
            if !answer.is_empty() {
                near.send_to(&answer, client).unwrap();
            }
        }
    });
    (port, count)
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_session_that_breaks_is_begun_anew() {
    let Some(bmc) = Bmc::start("broken sessions of ipmi") else {
        return;
    };
    // The answers to opening a session and to the order itself are lost.
    let (port, count) = wire(&bmc, |at, answer| {
        if at == 3 || at == 10 {
            answer.clear();
        }
    });
    let device = bmc.device(&[("ipport", &port), ("login_timeout", "0")]);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert!(count.load(Ordering::Relaxed) > 10);
    assert_eq!(
        bmc.power_commands().first().map(String::as_str),
        Some("power 0")
    );

    // An answer is cut short.
    let (port, _) = wire(&bmc, |at, answer| {
        if at == 4 {
            answer.truncate(12);
        }
    });
    let device = bmc.device(&[("ipport", &port), ("login_timeout", "16s")]);
    assert_eq!(device.ask(Verb::Status).await, OFF);
}

/// Busy BMCs sometimes take seconds to answer.
#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_late_answer_is_one() {
    let Some(bmc) = Bmc::start("late answers of ipmi") else {
        return;
    };
    let (port, _) = wire(&bmc, |at, _| {
        if at == 2 || at == 10 {
            thread::sleep(Duration::from_millis(1_500));
        }
    });
    let device = bmc.device(&[("ipport", &port), ("login_timeout", "16s")]);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(
        bmc.power_commands().first().map(String::as_str),
        Some("power 0")
    );
}

/// The simulator allows 63 sessions, real BMCs only four.
#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn sessions_are_closed() {
    let Some(bmc) = Bmc::start("places for sessions") else {
        return;
    };
    let device = bmc.device(&[]);
    for at in 0..70 {
        assert_eq!(device.ask(Verb::Status).await, ON, "{at}");
    }
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_closed_way_does_not_hold_up_the_other() {
    let Some(bmc) = Bmc::start("two ways to a BMC") else {
        return;
    };
    let silent = UdpSocket::bind(("127.0.0.2", bmc.port)).unwrap();
    let device = bmc.device(&[("ip", "127.0.0.2 127.0.0.1")]);
    let before = Instant::now();
    assert_eq!(device.ask(Verb::Status).await, ON);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert!(
        before.elapsed() < Duration::from_secs(2),
        "{:?}",
        before.elapsed()
    );
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    drop(silent);
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn ipmitool_knows_the_other_ways() {
    let test = "ipmi through ipmitool";
    if !Path::new("/usr/bin/ipmitool").is_file() {
        println!("skipped: {test}: ipmitool is not installed");
        return;
    }
    let Some(bmc) = Bmc::with(test, "bmc_key \"key\"\n") else {
        return;
    };
    let key = ("hexadecimal_kg", "6b6579");
    let operator = [
        ("username", "oper"),
        ("privlvl", "operator"),
        ("cipher", "3"),
        key,
    ];
    let device = bmc.device(&operator);
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, OFF);
    let older = bmc.device(&[("lanplus", "0")]);
    assert_eq!(older.ask(Verb::Status).await, OFF);
    let wrong = bmc.device(&[
        operator[0],
        operator[1],
        operator[2],
        ("hexadecimal_kg", "6b65"),
    ]);
    let said = wrong.fails(Verb::Off).await;
    assert!(said.contains("ipmitool"), "{said}");
    assert_eq!(bmc.power_commands(), ["power 0"]);
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_slow_bmc_has_its_time_for_each_answer() {
    let Some(bmc) = Bmc::start("a slow BMC") else {
        return;
    };
    let (port, _) = wire(&bmc, |_, _| thread::sleep(Duration::from_millis(400)));
    let device = bmc.device(&[("ipport", &port)]);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(bmc.power_commands()[0], "power 0");
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_user_is_told_that_it_cannot_fence() {
    let Some(bmc) = Bmc::start("privileges of ipmi") else {
        return;
    };
    let user = bmc.device(&[("privlvl", "user"), ("cipher", "3")]);
    for kind in ["ipmi", "fence_ipmilan"] {
        let said = format!("{:?}", user.ask_as(kind, Verb::Monitor).await);
        assert!(said.contains("privlvl=operator"), "{kind}: {said}");
    }
    let said = user.fails(Verb::Off).await;
    assert!(said.contains("may not switch"), "{said}");
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_cycle_is_one_order_and_leaves_a_machine_that_is_off_alone() {
    let Some(bmc) = Bmc::start("a power cycle") else {
        return;
    };
    let device = bmc.device(&[("method", "cycle"), ("power_wait", "0")]);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Reboot).await, OFF);
    assert_eq!(device.ask(Verb::On).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Reboot).await, CallResult::Done);
    assert_eq!(bmc.power_commands()[..3], ["power 0", "power 1", "power 0"]);
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn an_operator_needs_no_cipher() {
    let Some(bmc) = Bmc::start("an operator of a BMC") else {
        return;
    };
    let device = bmc.device(&[("username", "oper"), ("privlvl", "operator")]);
    assert_eq!(device.ask(Verb::Monitor).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    assert_eq!(device.ask(Verb::Status).await, OFF);
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn sessions_are_closed_after_a_failed_command() {
    let (test, tool) = ("sessions after a failure", Path::new("/usr/bin/ipmitool"));
    let Some(bmc) = Bmc::start(test).filter(|_| tool.is_file()) else {
        println!("skipped: {test}: ipmitool or ipmi_sim is not installed");
        return;
    };
    let chassis = fs::read_to_string(bmc.path("chassis")).unwrap();
    let refusing = chassis.replace("shift\ncase", "shift\n[ $1 = set ] && exit 1\ncase");
    fs::write(bmc.path("chassis"), refusing).unwrap();
    let device = bmc.device(&[("cipher", "3")]);
    for _ in 0..3 {
        let said = device.fails(Verb::Off).await;
        assert!(said.contains("refuses the command"), "{said}");
    }
    // The third byte of the answer to "Get Session Info" counts the open sessions.
    let ask = "-I lanplus -C 3 -H 127.0.0.1 -U admin -P secret raw 6 0x3d 0";
    let mut info = Command::new(tool);
    info.args(["-p", &bmc.port.to_string()])
        .args(ask.split(' '));
    tests::cluster::eventually("no session is open but this one", || {
        let info = String::from_utf8(info.output().unwrap().stdout).unwrap();
        info.split_whitespace().nth(2) == Some("01")
    });
}

/// Places in a packet of IPMI 2.0, and the types of the BMC's first two answers during a login.
const TYPE: usize = 5;
const PAYLOAD: usize = 16;
const OPENED: u8 = 0x11;
const CHALLENGED: u8 = 0x13;

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_bmc_without_a_free_session_is_not_said_to_reject_the_password() {
    let Some(bmc) = Bmc::start("a full BMC") else {
        return;
    };
    let (port, _) = wire(&bmc, |_, answer| {
        if answer[TYPE] == CHALLENGED {
            answer[PAYLOAD + 1] = 0x01;
        }
    });
    let device = bmc.device(&[("ipport", &port)]);
    let said = device.fails(Verb::Status).await;
    assert!(said.contains("no free session"), "{said}");
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_session_without_integrity_is_refused() {
    let Some(bmc) = Bmc::start("a BMC without integrity") else {
        return;
    };
    let (port, _) = wire(&bmc, |_, answer| {
        if answer[TYPE] == OPENED && answer.len() > PAYLOAD + 24 {
            answer[PAYLOAD + 24] = 0;
        }
    });
    let device = bmc.device(&[("ipport", &port), ("cipher", "3")]);
    let said = device.fails(Verb::Off).await;
    assert!(said.contains("less protection"), "{said}");
    assert_eq!(bmc.power_commands(), Vec::<String>::new());
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_key_may_hold_any_byte() {
    let key = "6b00650102030405060708090a0b0c0d";
    let Some(bmc) = Bmc::with("a zero in Kg", &format!("bmc_key {key}\n")) else {
        return;
    };
    let device = bmc.device(&[("hexadecimal_kg", key)]);
    assert_eq!(device.ask(Verb::Off).await, CallResult::Done);
    let cut_at_the_zero = bmc.device(&[("hexadecimal_kg", "6b")]);
    let said = cut_at_the_zero.fails(Verb::Status).await;
    assert!(said.contains("hexadecimal_kg"), "{said}");
}

/// The simulator does not have suite 17, so this shows only that it is asked for.
#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_bmc_that_refuses_suite_3_is_asked_for_17() {
    let test = "cipher suite 17";
    let Some(bmc) = Bmc::start(test).filter(|_| Path::new("/usr/bin/ipmitool").is_file()) else {
        println!("skipped: {test}: ipmitool or ipmi_sim is not installed");
        return;
    };
    let no_suite_matches = wire(&bmc, refuse_session::<0x11>);
    let suite_has_no_privilege = wire(&bmc, refuse_session::<0x09>);
    for (port, _) in [no_suite_matches, suite_has_no_privilege] {
        let said = bmc.device(&[("ipport", &port)]).fails(Verb::Status).await;
        assert!(said.contains("with cipher suite 17"), "{said}");
    }
}

#[allow(clippy::ptr_arg, reason = "the signature that `wire` takes")]
fn refuse_session<const STATUS: u8>(_: usize, answer: &mut Vec<u8>) {
    if answer[TYPE] == OPENED {
        answer[PAYLOAD + 1] = STATUS;
    }
}

#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn a_monitor_does_not_repeat_a_refused_login_but_an_order_does() {
    static LOGINS: AtomicUsize = AtomicUsize::new(0);
    let Some(bmc) = Bmc::start("a wrong password") else {
        return;
    };
    let (port, _) = wire(&bmc, |_, answer| {
        LOGINS.fetch_add(usize::from(answer[TYPE] == CHALLENGED), Ordering::Relaxed);
    });
    let device = bmc.device(&[("ipport", &port), ("password", "guess")]);
    let plugin = Machine::real().plugin;
    for (verb, logins) in [(Verb::Monitor, 1), (Verb::Monitor, 1), (Verb::Off, 2)] {
        let answer = plugin.call(&device.call("ipmi", verb)).await;
        assert!(matches!(answer, CallResult::Failed(_)), "{answer:?}");
        assert_eq!(LOGINS.load(Ordering::Relaxed), logins, "{verb:?}");
    }
}

/// Prints how long each takes, compared with `fence_ipmilan` when called as by a cluster.
#[tokio::test]
#[ignore = "needs ipmi_sim"]
async fn it_is_faster_than_the_fence_agent() {
    let test = "ipmi beside fence_ipmilan";
    let agent = Path::new("/usr/sbin/fence_ipmilan");
    let Some(bmc) = Bmc::start(test).filter(|_| agent.is_file()) else {
        println!("skipped: {test}: fence_ipmilan or ipmi_sim is not installed");
        return;
    };
    let mut medians = Vec::new();
    for kind in ["ipmi", "fence_ipmilan"] {
        // Without a given cipher suite, ipmitool asks the simulator for its list. The simulator does not support that, which
        // takes ten seconds.
        let device = bmc.device(&[("lanplus", "1"), ("cipher", "3")]);
        let mut times = Vec::new();
        for _ in 0..9 {
            let before = Instant::now();
            assert_eq!(device.ask_as(kind, Verb::Status).await, ON);
            times.push(before.elapsed());
        }
        times.sort();
        println!("{kind} status: median {:?}, worst {:?}", times[4], times[8]);
        medians.push(times[4]);
        let before = Instant::now();
        assert_eq!(device.ask_as(kind, Verb::Off).await, CallResult::Done);
        assert_eq!(device.ask_as(kind, Verb::Status).await, OFF);
        println!("{kind} off, seen to be off: {:?}", before.elapsed());
        assert_eq!(device.ask_as(kind, Verb::On).await, CallResult::Done);
    }
    assert!(medians[0] < medians[1], "{medians:?}");
}
