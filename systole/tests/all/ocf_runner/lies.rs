//! Tests that `ocf-runner test` finds the agents that report what is not so, and accuses no honest one.

use super::{findings, write_agent};
use tempfile::TempDir;

/// Returns the exit code and all objections to an agent with these operations. Its required parameter `program` has this default.
fn objections(default: &str, operations: &str) -> (i32, Vec<String>) {
    let script = format!(
        r#"#!/bin/sh
file=$OCF_RESKEY_state program=${{OCF_RESKEY_program:-{default}}}
pid=$(cat "$file" 2>/dev/null)
case $1 in
meta-data) echo '<resource-agent name="Mine"><version>1.1</version><longdesc>x</longdesc><shortdesc>x</shortdesc><parameters>
<parameter name="state"><shortdesc>x</shortdesc></parameter>
<parameter name="program" required="1"><shortdesc>x</shortdesc><content type="string" default="{default}"/></parameter></parameters>
<actions><action name="start" timeout="60s"/><action name="stop" timeout="60s"/><action name="monitor" timeout="60s"/>
<action name="meta-data"/></actions></resource-agent>' ;;
{operations}
*) exit 3 ;;
esac
"#
    );
    let dir = TempDir::new().unwrap();
    // It tells this test's servers from those of others.
    let seconds = format!("300.{}{}", std::process::id(), operations.len());
    write_agent(dir.path(), "x/Mine", &script.replace("SECONDS", &seconds));
    let program = ["-p", "program=/bin/sleep"];
    findings(dir.path(), "ocf:x:Mine", &program, &["warning", "failed"])
}

#[test]
fn an_honest_server_with_a_default_gets_no_warning() {
    let honest = r#"start) [ -x "$program" ] || exit 5; "$0" monitor && exit
    setsid "$program" SECONDS >/dev/null 2>&1 </dev/null & echo $! >"$file"; until "$0" monitor; do sleep 0.1; done ;;
stop) while kill -9 $(pgrep -fx "/bin/sleep SECONDS") 2>/dev/null; do sleep 0.1; done; rm -f "$file" ;;
monitor) grep -qs SECONDS "/proc/${pid:-0}/cmdline" || exit 7 ;;"#;
    assert_eq!(objections("/bin/sleep", honest), (0, Vec::new()));
}

/// Its start never looks: neither for a server that runs, nor for the one that it has started.
#[test]
fn a_stranger_a_second_server_and_a_missing_one_are_found() {
    let trusting = r#"start) setsid "$program" SECONDS >/dev/null 2>&1 </dev/null & echo $! >"$file"; sleep 0.3 ;;
stop) while kill -9 $pid $(pgrep -fx "/bin/sleep SECONDS") 2>/dev/null; do pid=; sleep 0.1; done; rm -f "$file" ;;
monitor) [ -n "$pid" ] && grep -qs . "/proc/$pid/cmdline" || exit 7 ;;"#;
    let found = [
        "a second start runs no second server",
        "another process with the id in its pid file is not taken for the server",
        "if the program of 'program' is missing, start fails",
    ];
    let found = found.map(str::to_owned).to_vec();
    assert_eq!(objections("/bin/sleep", trusting), (1, found));
}

#[test]
fn a_start_that_ignores_its_script_is_found() {
    let careless = r#"start) "$program" 0; touch "$file" ;;
stop) rm -f "$file" ;;
monitor) [ -e "$file" ] || exit 7 ;;"#;
    let found = [
        "a start without 'program' reports the mistake",
        "if the program of 'program' is missing, start fails",
        "if the program of 'program' fails, start fails",
    ];
    let found = found.map(str::to_owned).to_vec();
    assert_eq!(objections("", careless), (1, found));
    let careful = careless.replace("0; touch", "0 || exit 5; touch");
    assert_eq!(objections("", &careful), (0, Vec::new()));
}

/// The agent of the manual, without its question to the server.
#[test]
#[ignore = "slow: waits for a monitor that notices nothing"]
fn a_monitor_that_passes_a_frozen_server_is_found() {
    let (script, question) = (super::agent_of_the_manual(), "answers || fail");
    assert!(script.contains(question));
    let dir = TempDir::new().unwrap();
    write_agent(dir.path(), "x/webdir", &script.replace(question, ": fail"));
    let more = ["-p", "directory=/usr/share", "-p", "port=18474"];
    let (_, found) = findings(dir.path(), "ocf:x:webdir", &more, &["warning", "failed"]);
    assert_eq!(found, ["a monitor notices that the server is frozen"]);
}

/// These leave a process running, and need nothing but this program.
#[test]
#[ignore = "slow: runs all checks on three servers"]
fn our_servers_get_no_warning() {
    let dir = TempDir::new().unwrap();
    let locks = format!("dir={}", dir.path().display());
    let ours = super::agents().display().to_string();
    let name = format!("lies{}", std::process::id());
    for (agent, parameters) in [
        ("Audited", &["-p", &locks][..]),
        ("job", &["-p", "command=/bin/true", "-p", "every_s=3600"]),
        ("notify", &["-p", "service=web"]),
    ] {
        let more = [parameters, &["--agents", &ours, "--name", &name]].concat();
        let agent = format!("ocf:systole:{agent}");
        let found = findings(dir.path(), &agent, &more, &["warning", "failed"]);
        assert_eq!(found, (0, Vec::new()), "{agent}");
    }
}
