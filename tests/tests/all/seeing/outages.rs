//! Compares the ledger with what a client outside the cluster has seen.

use super::{Lab, others};
use std::{fs, thread::sleep, time::Duration};
use tests::cluster::eventually;

const KINDS: [&str; 7] = [
    "killed server",
    "deleted address",
    "move",
    "standby",
    "crash",
    "power loss",
    "cut",
];

/// How far the ends may be apart, in milliseconds.
const AGREEMENT_MS: i64 = 100;

/// One request: when it began and ended, and whether it was answered.
type Request = (i64, i64, bool);

fn requests(lab: &Lab) -> Vec<Request> {
    let text = fs::read_to_string(lab.home("guest1").join("requests")).unwrap_or_default();
    let read = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
        [began, ended, ok @ ("0" | "1")] => {
            Some((began.parse().ok()?, ended.parse().ok()?, ok == "1"))
        }
        _ => None,
    };
    let mut all: Vec<Request> = text.lines().filter_map(read).collect();
    all.sort_unstable();
    all
}

fn cause(lab: &Lab, kind: &str) {
    let node = lab.server();
    let other = others(&node)[0];
    match kind {
        "killed server" => drop(lab.on(&node, "kill -KILL $(cat /run/page-web.pid)")),
        "deleted address" => drop(lab.on(&node, "ip address del 192.0.2.100/24 dev link0")),
        "move" => drop(lab.on(
            other,
            "crm_resource --move -r site && crm_resource --wait && crm_resource --clear -r site",
        )),
        "standby" => drop(lab.on(
            other,
            &format!(
                "crm_standby -N {node} -v on && crm_resource --wait && crm_standby -N {node} -D"
            ),
        )),
        "crash" => lab.fault("kill", &[&node]),
        "power loss" => lab.fault("off", &[&node]),
        _ => others(&node)
            .iter()
            .for_each(|other| lab.fault("cut", &[&node, other])),
    }
}

/// The outage after request `from`: the last request answered before it, the first that failed, and when the next answer came.
fn seen(all: &[Request], from: usize) -> Option<(Request, Request, i64)> {
    let bad = from + all.get(from..)?.iter().position(|request| !request.2)?;
    let is_over = all.iter().rev().take(50).all(|request| request.2);
    let back = all[bad..]
        .iter()
        .filter(|request| request.2)
        .map(|request| request.1)
        .min();
    back.filter(|_| is_over)
        .map(|back_ms| (all[bad - 1], all[bad], back_ms))
}

#[test]
#[ignore = "soak: a measurement of several minutes, for a quiet machine"]
fn the_ledger_agrees_with_a_client() {
    let Some(lab) = Lab::up("50 outages") else {
        return;
    };
    lab.lab.share("client.pl", include_str!("client.pl"));
    lab.on(
        "guest1",
        "setsid perl /run/lab/client.pl 192.0.2.100:80 > /run/node/requests 2>&1 &",
    );
    let mut wrong = 0;
    for (number, kind) in KINDS.iter().cycle().take(50).enumerate() {
        // Until the address has passed a monitor, the ledger cannot tell its next outage from the last one.
        let pause_ms = if *kind == "deleted address" {
            2_500
        } else {
            700
        };
        sleep(Duration::from_millis(pause_ms));
        let from = requests(&lab).len();
        cause(&lab, kind);
        eventually("the client sees an outage end", || {
            sleep(Duration::from_millis(300));
            seen(&requests(&lab), from).is_some()
        });
        let (good, bad, back_ms) = seen(&requests(&lab), from).unwrap();
        lab.fault("heal", &[]);
        lab.settle();
        // Forget the fencing, or the cluster takes the test for a fence loop.
        lab.on("alpha", "stonith_admin --cleanup --history '*'");
        let report = lab.json("alpha", "systole availability site --json");
        let outages = report["services"][0]["outages"].as_array().unwrap();
        assert_eq!(
            outages.len(),
            number + 1,
            "{kind}: {}",
            lab.on("alpha", "systole history --last 30")
        );
        let ms = |name: &str| outages[number][name].as_i64().unwrap();
        // The client, too, knows the beginning only to within two of its requests.
        let contains = ms("last_good_ms") <= bad.1 && good.0 <= ms("first_bad_ms");
        let apart_ms = ms("end_ms") - back_ms;
        wrong += usize::from(!contains || apart_ms.abs() > AGREEMENT_MS);
        println!(
            "{kind}: client {} ms; ledger from {} to {} ms after its first failed request, end {apart_ms:+} ms; {}",
            back_ms - bad.0,
            ms("last_good_ms") - bad.0,
            ms("first_bad_ms") - bad.0,
            outages[number]["reason"],
        );
    }
    assert_eq!(wrong, 0, "outages on which they disagree");
}
