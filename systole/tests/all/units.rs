//! Operations on units, against a stand-in for systemd that misbehaves in ways which a real one cannot be made to.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use ::ocf_runner::{Action, Config, Runner, Status};
use std::{
    collections::HashMap,
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    os::unix::net::{UnixListener, UnixStream},
    sync::{Arc, Mutex},
    thread,
};
use zbus::{Message, ObjectPath, Variant, message::PrimaryHeader};

const PATH: &str = "/org/freedesktop/systemd1";
const JOB: &str = "/org/freedesktop/systemd1/job/7";
/// Long enough for a busy machine. Only an operation that never ends gets the short one.
const LONG_MS: u64 = 20_000;
const SHORT_MS: u64 = 1_500;

/// What the stand-in does with a call.
#[derive(Clone, Copy)]
enum Answer {
    /// It says that units have this state, or that a job has this result.
    Word(&'static str),
    /// It says that units are inactive and have the cluster's drop-in, and whether they have a job.
    Managed(bool),
    Error(&'static str),
    Disconnect,
    Silence,
}
use Answer::*;

/// Chooses the answer to a method. It also gets the methods of all earlier calls.
type Behaviour = fn(&str, &[String]) -> Answer;

fn serve(stream: UnixStream, behaviour: Behaviour, calls: &Mutex<Vec<String>>) -> io::Result<()> {
    let (mut input, mut output) = (BufReader::new(&stream), &stream);
    for _ in ["AUTH", "BEGIN"] {
        input.read_line(&mut String::new())?;
    }
    output.write_all(b"OK 0123456789abcdef0123456789abcdef\r\n")?;
    loop {
        let mut bytes = vec![0; 16];
        input.read_exact(&mut bytes)?;
        bytes.resize(PrimaryHeader::parse_with_len(&bytes).unwrap().1, 0);
        input.read_exact(&mut bytes[16..])?;
        let call = Message::from_parts(bytes, &mut Vec::new()).unwrap();
        let method = call.header().member().unwrap().to_string();
        let mut calls = calls.lock().unwrap();
        let answer = behaviour(&method, &calls);
        calls.push(method.clone());
        if let Disconnect = answer {
            return Ok(());
        }
        for message in replies(&call, &method, answer) {
            output.write_all(message.unwrap().data())?;
        }
    }
}

fn replies(call: &Message, method: &str, answer: Answer) -> Vec<zbus::Result<Message>> {
    let path = |text| ObjectPath::try_from(text).unwrap();
    let reply = Message::method_return(&call.header());
    let end = |job, result| {
        let signal = Message::signal(PATH, "org.freedesktop.systemd1.Manager", "JobRemoved");
        signal.build(&(7_u32, path(job), "u.service", result))
    };
    let (word, drop_ins, job) = match answer {
        Word(word) => (word, Vec::new(), 0_u32),
        Managed(has_job) => (
            "inactive",
            vec!["/run/u.service.d/50-systole.conf"],
            has_job.into(),
        ),
        Error(name) => return vec![Message::error(&call.header(), name).build(&"No.")],
        Disconnect | Silence => return Vec::new(),
    };
    match method {
        "LoadUnit" => vec![reply.build(&path(PATH))],
        "GetAll" => vec![reply.build(&HashMap::from([
            ("LoadState", Variant::from("loaded")),
            ("ActiveState", word.into()),
            ("DropInPaths", drop_ins.into()),
            ("Job", (job, path(JOB)).into()),
        ]))],
        // The end of another job comes first.
        "StartUnit" | "StopUnit" | "ReloadUnit" => {
            vec![reply.build(&path(JOB)), end(PATH, "failed"), end(JOB, word)]
        }
        _ => vec![reply.build(&())],
    }
}

/// Runs one operation on a unit, and returns its status and exit code.
async fn run(unit: &str, operation: &str, timeout_ms: u64, behaviour: Behaviour) -> (Status, i32) {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("system")).unwrap();
    let listener = UnixListener::bind(folder.path().join("private")).unwrap();
    let calls = Arc::new(Mutex::default());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let calls = Arc::clone(&calls);
            thread::spawn(move || serve(stream, behaviour, &calls));
        }
    });
    let runner = Runner::new(Config {
        systemd_dir: folder.path().to_owned(),
        executable: env!("CARGO_BIN_EXE_systole").into(),
        ..Config::default()
    });
    let action = Action {
        class: "systemd".to_owned(),
        kind: unit.to_owned(),
        operation: operation.to_owned(),
        timeout_ms,
        ..Action::default()
    };
    let outcome = runner.run(&action, |_, _| {}).await;
    (outcome.status, outcome.rc)
}

fn has(calls: &[String], method: &str) -> bool {
    calls.iter().any(|it| it == method)
}

#[tokio::test]
async fn systemd_is_asked_until_it_answers() {
    let active: Behaviour = |_, calls| {
        if calls.len() < 2 {
            Disconnect
        } else {
            Word("active")
        }
    };
    assert_eq!(
        run("u", "monitor", LONG_MS, active).await,
        (Status::Done, 0)
    );
    let lost: Behaviour = |_, calls| {
        if calls.len() < 2 {
            Disconnect
        } else {
            Word("done")
        }
    };
    assert_eq!(run("u", "reload", LONG_MS, lost).await, (Status::Done, 0));
    let late: Behaviour = |_, calls| match calls.len() {
        0 => Error("org.freedesktop.DBus.Error.NoReply"),
        _ => Word("active"),
    };
    assert_eq!(run("u", "monitor", LONG_MS, late).await, (Status::Done, 0));
    let hangs: Behaviour = |_, _| Silence;
    assert_eq!(
        run("u", "monitor", SHORT_MS, hangs).await,
        (Status::TimedOut, 1)
    );
    let never: Behaviour = |_, _| Word("activating");
    assert_eq!(
        run("u", "monitor", SHORT_MS, never).await,
        (Status::TimedOut, 1)
    );
}

#[tokio::test]
async fn the_result_of_a_job_and_the_name_of_an_error_decide_the_exit_code() {
    let failed: Behaviour = |_, _| Word("failed");
    assert_eq!(run("u", "reload", LONG_MS, failed).await, (Status::Done, 1));
    let gone: Behaviour = |_, _| Error("org.freedesktop.systemd1.NoSuchUnit");
    assert_eq!(run("u", "stop", LONG_MS, gone).await, (Status::Done, 0));
    assert_eq!(run("u", "start", LONG_MS, gone).await, (Status::Done, 5));
    let denied: Behaviour = |_, _| Error("org.freedesktop.DBus.Error.AccessDenied");
    assert_eq!(run("u", "stop", LONG_MS, denied).await, (Status::Done, 4));
    assert_eq!(
        run("u", "monitor", LONG_MS, denied).await,
        (Status::Done, 1)
    );
}

#[tokio::test]
async fn a_stop_is_repeated_until_the_unit_stays_down() {
    let taken: Behaviour =
        |method, calls| match (method, calls.iter().filter(|it| *it == "StopUnit").count()) {
            ("StopUnit", 0) => Word("canceled"),
            ("StopUnit", _) => Word("done"),
            (_, 0 | 1) => Word("active"),
            _ => Word("inactive"),
        };
    assert_eq!(run("u", "stop", LONG_MS, taken).await, (Status::Done, 0));
    let started_again: Behaviour = |it, _| Word(if it == "StopUnit" { "done" } else { "active" });
    assert_eq!(
        run("u", "stop", SHORT_MS, started_again).await,
        (Status::TimedOut, 1)
    );
}

#[tokio::test]
async fn a_stop_waits_for_a_reload_only_during_a_shutdown() {
    let slow_reload: Behaviour = |method, _| match method {
        "Reload" => Silence,
        "StopUnit" => Word("done"),
        _ => Managed(false),
    };
    assert_eq!(
        run("u", "stop", LONG_MS, slow_reload).await,
        (Status::Done, 0)
    );
    let shutting_down: Behaviour = |method, calls| match method {
        "StopUnit" if has(calls, "Reload") => Word("done"),
        "StopUnit" => Silence,
        _ => Managed(true),
    };
    assert_eq!(
        run("u", "stop", LONG_MS, shutting_down).await,
        (Status::Done, 0)
    );
}

#[tokio::test]
async fn a_name_that_no_unit_can_have_is_not_installed_and_stops() {
    let failing: Behaviour = |_, _| Error("org.freedesktop.DBus.Error.Failed");
    let run = async |name: &str, operation: &str| run(name, operation, LONG_MS, failing).await;
    let long = "ü".repeat(32);
    for name in [
        "tunnel@",
        "tunnel@.socket",
        "@x",
        "x@y.mount",
        "web*",
        "a b",
        &long,
    ] {
        assert_eq!(
            run(name, "monitor").await,
            (Status::NotInstalled, 5),
            "{name}"
        );
        assert_eq!(
            run(name, "start").await,
            (Status::NotInstalled, 5),
            "{name}"
        );
        assert_eq!(run(name, "stop").await, (Status::Done, 0), "{name}");
    }
    // A failing systemd says nothing about a name that a unit can have.
    for name in ["tunnel@büro", "tunnel@a@", r"srv-my\x2ddata.mount"] {
        assert_eq!(run(name, "stop").await, (Status::Done, 1), "{name}");
    }
}
