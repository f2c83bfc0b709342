//! Runs the commands that change a cluster in an order that a seed chooses, each first as a dry run. The agents' own notes show
//! whether the prediction was true. `SYSTOLE_SEED=N` chooses the seed.

use super::{AS_USER, Pair};
use crate::everyday::expect;
use std::hash::{DefaultHasher, Hash, Hasher};

/// `SERVICE` and `NODE` are drawn. A command that cannot be carried out at its turn is a test of its refusal.
const COMMANDS: [&str; 21] = [
    "service stop SERVICE",
    "service start SERVICE",
    "service restart SERVICE",
    "service move SERVICE NODE",
    "service move SERVICE --clear",
    "service cleanup SERVICE",
    "service add tick --template job --command true --every 1h --hold 0",
    "service remove tick",
    "service set site colour=NODE",
    "node standby NODE",
    "node maintenance NODE",
    "node online NODE",
    "node rolling NODE --run true",
    "config apply /run/lab/edited.xml",
    "config apply /run/lab/misspelt.xml",
    "config rollback",
    "config restore /run/lab/backup",
    "drill move SERVICE --live",
    "drill standby NODE --live",
    "drill fail SERVICE --live",
    "drill fence alpha --live",
];

const SERVICES: [&str; 2] = ["site", "shop"];

const SHOP: &str = r#"<resources><primitive id="shop" class="ocf" provider="test" type="Noted"><instance_attributes id="shop-params">
    <nvpair id="shop-colour" name="colour" value="red"/></instance_attributes>
    <operations><op id="shop-monitor" name="monitor" interval="1h"/></operations></primitive></resources><constraints>
    <rsc_colocation id="with" rsc="shop" with-rsc="site" score="INFINITY"/><rsc_order id="after" first="site" then="shop"/></constraints>"#;

/// Makes the files that `config` is given from the present configuration.
const FILES: &str = "cd /run/lab && systole config show >shown.xml && sed 's/\"red/&d/' shown.xml >edited.xml && \
                     sed 's/\"Noted\"/\"Notde\"/' shown.xml >misspelt.xml && chmod a+r *.xml";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Condition {
    Healthy,
    /// The commands are those of a user who may only start, stop and move.
    Limited,
    /// One of the two nodes has left.
    Degraded,
}

#[test]
#[ignore = "needs a lab"]
fn commands_do_what_they_predict_or_nothing() {
    play(std::env::var("SYSTOLE_SEED").map_or(1, |seed| seed.parse().unwrap()));
}

#[test]
#[ignore = "soak: ten labs"]
fn so_do_they_with_more_seeds() {
    (2..12).for_each(play);
}

#[test]
#[ignore = "needs a lab"]
fn a_restart_that_moves_and_a_refused_removal_are_as_predicted() {
    let Some(pair) = Pair::with_users("a restart and a removal") else {
        return;
    };
    pair.root("service move site beta", 0, "");
    pair.root("service move site --clear", 0, "on beta");
    assert_eq!(
        check(&pair, Condition::Healthy, "service restart site"),
        Ok(())
    );
    pair.root(
        "service add tick --template job --command true --every 1h --hold 0",
        0,
        "",
    );
    pair.limit_user("//resources//meta_attributes");
    assert_eq!(
        check(&pair, Condition::Limited, "service remove tick"),
        Ok(())
    );
}

fn play(seed: u64) {
    let Some(pair) = Pair::with_users("seeded commands") else {
        return;
    };
    println!("to replay: SYSTOLE_SEED={seed}");
    pair.add(SHOP);
    pair.limit_user("//resources//meta_attributes | //rsc_location");
    pair.run("systole config backup /run/lab/backup && chmod a+r /run/lab/backup");
    let mut faults = Vec::new();
    for condition in [Condition::Healthy, Condition::Limited, Condition::Degraded] {
        if condition == Condition::Degraded {
            expect(&pair.lab, "beta", "systole cluster stop", 0, "");
        }
        let draw = |command: &str, purpose: &str| {
            let mut hasher = DefaultHasher::new();
            (seed, condition, command, purpose).hash(&mut hasher);
            hasher.finish() as usize
        };
        let mut commands = COMMANDS;
        commands.sort_by_key(|command| draw(command, "order"));
        let calls_before = pair.calls().len();
        for command in commands {
            let node = ["alpha", "beta"][draw(command, "node") % 2];
            let words = command
                .replace("NODE", node)
                .replace("SERVICE", SERVICES[draw(command, "service") % 2]);
            // Without these, most later commands would find nothing to do, or wait for the monitor of the job.
            let reversal = match command {
                "node maintenance NODE" | "node standby NODE" => {
                    Some(format!("node online {node}"))
                }
                "service stop SERVICE" => Some(words.replace("stop", "start")),
                _ if command.starts_with("service add") => Some("service remove tick".to_owned()),
                _ => None,
            };
            for words in [words].into_iter().chain(reversal) {
                let fault = check(&pair, condition, &words).err();
                faults.extend(fault.map(|fault| format!("{condition:?}: {words}: {fault}")));
            }
        }
        if pair.calls().len() == calls_before {
            faults.push(format!(
                "{condition:?}: no command has started or stopped anything"
            ));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

/// Runs a command as a dry run and for real.
fn check(pair: &Pair, condition: Condition, words: &str) -> Result<(), String> {
    if words.starts_with("config apply") {
        pair.run(FILES);
    }
    let is_limited = condition == Condition::Limited;
    let user = if is_limited { AS_USER } else { "" };
    let run = |option: &str| {
        let ended = pair
            .lab
            .sh("alpha", &format!("{user} systole {words} {option}"));
        println!(
            "{condition:?}$ systole {words} {option}: {:?}\n{}",
            ended.code, ended.text
        );
        assert!(!matches!(ended.code, None | Some(101)) && !ended.text.contains("Usage:"));
        ended
    };
    let require = |holds: bool, fault: &str| holds.then_some(()).ok_or_else(|| fault.to_owned());
    let before = pair.state();
    let dry = run("--dry-run");
    require(pair.state() == before, "the dry run has changed something")?;
    let (real, after) = (run("--yes"), pair.state());
    // That is no refusal: the change is made, and the exit code says that it is not enough.
    let falls_short = dry.text.contains("stays offline") && real.code == Some(1);
    // A dry run needs no right to write.
    let is_denied = is_limited && real.code == Some(4);
    require(
        dry.code == real.code || is_denied || falls_short,
        "the dry run has another exit code",
    )?;
    if real.code != Some(0) && !falls_short {
        return require(after == before, "the refusal has changed something");
    }
    let mut happened = after.1[before.1.len()..].to_vec();
    happened.sort();
    let is_as_predicted = match words.starts_with("node rolling") {
        // It predicts only that every service stays in service.
        true => {
            2 * happened
                .iter()
                .filter(|call| call.starts_with("start"))
                .count()
                == happened.len()
        }
        false => happened == predicted(&dry.text, &before.1),
    };
    require(
        is_as_predicted,
        &format!("this was not the prediction: {happened:?}"),
    )
}

/// The starts and stops in lines such as "Move site (alpha -> beta)", sorted.
fn predicted(text: &str, earlier_calls: &[String]) -> Vec<String> {
    let home = |name: &str| {
        let mut latest = earlier_calls.iter().rev();
        latest
            .find_map(|call| call.strip_prefix(&format!("start {name} ")))
            .unwrap_or_default()
    };
    let mut calls = Vec::new();
    for line in text.replace(['(', ')'], " ").lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (name, steps) = match *words {
            ["Move" | "Recover", name, from, "->", to, ..] => {
                (name, vec![("stop", from), ("start", to)])
            }
            ["Restart" | "Recover", name, node, ..] => {
                (name, vec![("stop", node), ("start", node)])
            }
            ["Restart", name] => (name, vec![("stop", home(name)), ("start", home(name))]),
            ["Start", name, node, ..] => (name, vec![("start", node)]),
            ["Stop", name, node, ..] => (name, vec![("stop", node)]),
            _ => continue,
        };
        if SERVICES.contains(&name) && !line.contains("blocked") {
            calls.extend(
                steps
                    .iter()
                    .map(|(verb, node)| format!("{verb} {name} {node}")),
            );
        }
    }
    calls.sort();
    calls
}
