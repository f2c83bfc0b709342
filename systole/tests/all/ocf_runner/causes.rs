//! Tests that `ocf-runner test` reports each mistake of an agent once, and says what to change.

use super::{run, write_agent};
use tempfile::TempDir;

/// Its monitor passes on the 3 of an init script, and its stop does not wait for a server that takes a minute to end.
const TWO_MISTAKES: &str = r#"#!/bin/sh
file=$OCF_RESKEY_state
pid=$(cat "$file" 2>/dev/null)
runs() { grep -qs trap "/proc/${pid:-0}/cmdline"; }
case $1 in
meta-data) echo '<resource-agent name="Mine"><version>1.1</version><longdesc>x</longdesc><shortdesc>x</shortdesc>
<parameters><parameter name="state"><shortdesc>x</shortdesc></parameter></parameters><actions><action name="start" timeout="60s"/>
<action name="stop" timeout="60s"/><action name="monitor" timeout="60s"/><action name="meta-data"/></actions></resource-agent>' ;;
start) runs && exit
    setsid sh -c 'trap "sleep 60; exit" TERM; echo $$ >"$0"; sleep 300 & wait' "$file" >/dev/null 2>&1 </dev/null &
    until runs; do sleep 0.1; pid=$(cat "$file"); done ;;
stop) runs && kill -TERM -$pid; rm -f "$file"; exit 0 ;;
monitor) runs || exit 3 ;;
*) exit 3 ;;
esac
"#;

#[test]
fn two_mistakes_are_two_problems() {
    let dir = TempDir::new().unwrap();
    write_agent(dir.path(), "x/Mine", TWO_MISTAKES);
    let path = |name: &str| dir.path().join(name).display().to_string();
    let (state, junit) = (format!("state={}", path("state")), path("junit.xml"));
    let answer = run(&["test", &path("x/Mine"), "-p", &state, "--junit", &junit]);
    let out = answer.out;
    assert_eq!(answer.code, 1, "{out}");
    let failed = Vec::from_iter(out.lines().filter(|line| line.contains("FAILED")));
    let titles = [
        "  FAILED  monitor does not return 7 for a stopped resource (problem 1)",
        "  FAILED  stop returns while the resource is still active (problem 2)",
    ];
    assert_eq!(failed, titles, "{out}");
    let problem = |start: &str| out.split("\n\n").find(|it| it.starts_with(start)).unwrap();
    let (code, stop) = (problem("Problem 1:"), problem("Problem 2:"));
    for words in ["probe returned 3", "exit with 7", "several probes"] {
        assert!(code.contains(words), "{words}: {out}");
    }
    assert!(!code.contains("two nodes"), "{out}");
    for words in ["Make stop wait", "a stop ends a frozen service"] {
        assert!(stop.contains(words), "{words}: {out}");
    }

    // A build server still gets every check under its name, with a consequence that is true.
    let suite = cib::Element::parse(&std::fs::read_to_string(junit).unwrap()).unwrap();
    let name = Some("it is stopped as soon as 'stop' has returned");
    let case = suite.descendants().find(|it| it.attr("name") == name);
    let case = case.unwrap().to_xml();
    assert!(
        case.contains("<failure") && !case.contains("two nodes"),
        "{case}"
    );
}

#[test]
fn json_names_the_problem_of_each_failure() {
    let dir = TempDir::new().unwrap();
    let dummy = std::fs::read_to_string(super::agents().join("systole/Dummy")).unwrap();
    let wrong = dummy.replace("monitor ;;", "monitor || exit 3 ;;");
    write_agent(dir.path(), "x/Dummy", &wrong);
    let path = |name: &str| dir.path().join(name).display().to_string();
    let state = format!("state={}", path("state"));
    let out = run(&["test", &path("x/Dummy"), "-p", &state, "--json"]).out;
    let report: serde_json::Value = serde_json::from_str(&out).unwrap();
    let findings = report["findings"].as_array().unwrap().iter();
    let failed = findings.filter(|it| it["verdict"] == "failed");
    let failed = Vec::from_iter(failed.map(|it| it["check"].clone()));
    assert!(failed.len() > 1, "{out}");
    assert_eq!(report["problems"].as_array().unwrap().len(), 1, "{out}");
    assert_eq!(report["problems"][0]["checks"], serde_json::json!(failed));
}

/// Tests a changed copy of the agent Dummy, and returns the exit code and the titles of the problems.
fn problems_of_dummy(change: impl Fn(&str) -> String) -> (i32, Vec<String>) {
    let dir = TempDir::new().unwrap();
    let dummy = std::fs::read_to_string(super::agents().join("systole/Dummy")).unwrap();
    write_agent(dir.path(), "x/Dummy", &change(&dummy));
    let path = |name: &str| dir.path().join(name).display().to_string();
    let state = format!("state={}", path("state"));
    let answer = run(&["test", &path("x/Dummy"), "-p", &state]);
    let titles = answer.out.lines().filter(|it| it.starts_with("Problem "));
    (answer.code, titles.map(str::to_owned).collect())
}

#[test]
fn a_script_that_cannot_run_is_one_problem() {
    let title = "Problem 1: the agent fails before it does any action";
    for (old, new) in [("\n", "\r\n"), ("#!/bin/sh\n", "#!/bin/sh\ndone\n")] {
        let found = problems_of_dummy(|it| it.replace(old, new));
        assert_eq!(found, (1, vec![title.to_owned()]), "{new:?}");
    }
}

#[test]
fn a_validation_that_refuses_working_parameters_is_a_warning() {
    let refusal = "\n[ \"$1\" != validate-all ] || exit 6\n";
    let (code, titles) = problems_of_dummy(|it| it.replacen('\n', refusal, 1));
    let title =
        "Problem 1 (a warning): validate-all fails for parameters with which the resource starts";
    assert_eq!((code, titles), (0, vec![title.to_owned()]));
}
