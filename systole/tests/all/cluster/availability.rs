//! Tests how much of an old record `systole availability` reads.

use super::{Host, WAIT, json_of};
use recorder::{
    What,
    event::Role,
    store::{Store, write_event},
};
use std::{
    fs,
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

const RESOURCES: &str = r#"<resources>
  <primitive id="web" class="ocf" provider="systole" type="Dummy"/>
  <primitive id="db" class="ocf" provider="systole" type="Dummy"/>
</resources>"#;

/// db has been down for 40 days, and web was in service a month ago. The oldest file is damaged, which whoever reads it reports.
fn write_record(host: &Host) {
    let config = transport::config::Config::load(&host.config()).unwrap();
    let directory = config.paths.recorder_dir().join(recorder::EVENTS);
    let mut store = Store::open(&directory, 64 * 1024).unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let now_ms = i64::try_from(now.as_millis()).unwrap();
    let runs = |name: &str, role| What::Running(vec![(name.to_owned(), role)]);
    let filler = (0..200).map(|count| (60 * DAY_MS, What::Dropped { count }));
    let events = filler.chain([
        (50 * DAY_MS, runs("db", Some(Role::Started))),
        (40 * DAY_MS, runs("db", None)),
        (30 * DAY_MS + HOUR_MS, runs("web", Some(Role::Started))),
    ]);
    for (number, (age_ms, what)) in (1..).zip(events) {
        let mut line = Vec::new();
        write_event(&mut line, ("n1/old", number), now_ms - age_ms, &what);
        store.add(&line).unwrap();
    }
    let oldest = directory.join("00000000.lz4");
    let content = fs::read(&oldest).unwrap();
    fs::write(&oldest, &content[..content.len() - 10]).unwrap();
}

#[test]
fn only_a_resource_that_was_down_is_followed_back_beyond_the_period() {
    let dir = tempfile::tempdir().unwrap();
    let host = Host::new(dir.path(), "n1", "127.77.32.1");
    host.init();
    write_record(&host);
    host.does(&["start"]);
    let run = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
        command.args(args).env("SYSTOLE_CONFIG", host.config());
        command.output().unwrap()
    };
    WAIT.until("the resources are configured", || {
        let added = run(&["cibadmin", "-R", "-o", "resources", "-X", RESOURCES]);
        added.status.success() && run(&["availability", "db"]).status.success()
    });
    let report = |resource| json_of(&run(&["availability", resource, "--json"]), 0);
    let month_ms = Some(29 * DAY_MS);

    let web = report("web");
    assert!(!web["gaps"].to_string().contains("damaged"), "{web:#}");
    let measured_ms = web["services"][0]["measured_ms"].as_i64();
    assert!(measured_ms > month_ms, "{web:#}");

    let db = report("db");
    assert!(db["gaps"].to_string().contains("damaged"), "{db:#}");
    let down_ms = db["services"][0]["unplanned_ms"].as_i64();
    assert!(down_ms > month_ms, "{db:#}");
}
