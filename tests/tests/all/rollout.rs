//! Turns bare machines into a cluster from another machine, over ssh: with `systole cluster setup`, and with the Ansible role.

#![allow(clippy::unwrap_used)] // nothing here but tests

use std::{fs, path::Path, process::Command, time::Duration};
use tests::{
    CommandLab, Ended,
    cluster::{Cluster, FENCE, NODES, eventually},
    executable, is_root, run, sshd,
};

const WORKSTATION: &str = "guest1";
const PLAYBOOK: &str = r#"
- hosts: systole
  gather_facts: false
  roles:
    - role: systole
      systole_cluster_name: web
      systole_configuration: "{{ lookup('file', 'cluster.xml') }}"
"#;
const INVENTORY: &str = "[systole]\nalpha\nbeta\ngamma\n\
    [systole:vars]\nansible_python_interpreter=/usr/bin/python3\nansible_pipelining=true\n";

fn bare(test: &str) -> Option<Cluster> {
    let program = executable(test).filter(|_| sshd::is_installed(test))?;
    if !is_root() {
        println!("skipped: {test}: ssh in a lab needs root");
        return None;
    }
    let lab = CommandLab::up(&program, &["--bare", "--ssh", "--guests", "1"]);
    for node in NODES {
        eventually("sshd answers", || {
            lab.sh(WORKSTATION, &format!("ssh {node} true")).code == Some(0)
        });
    }
    Some(Cluster { lab })
}

#[test]
#[ignore = "needs a lab and sshd"]
fn one_command_finds_a_firewall_then_makes_a_cluster_and_extends_it() {
    let Some(cluster) = bare("cluster setup") else {
        return;
    };
    let setup = |on, nodes| {
        cluster
            .lab
            .sh(on, &format!("systole cluster setup web {nodes}"))
    };
    cluster.on("beta", "nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; tcp dport 5561 drop; }'");
    setup(WORKSTATION, "alpha beta").ends(
        1,
        &[
            "alpha: cannot reach beta at 192.0.2.2 on TCP port 5561 (",
            "beta: to open its firewall",
            "nft insert rule inet wall in tcp dport",
        ],
    );
    cluster.on("beta", "nft delete table inet wall");
    setup(WORKSTATION, "alpha beta").ends(0, &["alpha (192.0.2.1): create"]);
    setup("gamma", "gamma root@beta 192.0.2.1").ends(0, &["gamma (192.0.2.3): join"]);
    assert!(
        cluster
            .on("alpha", "crm_mon -1")
            .contains("Online: [ alpha beta gamma ]")
    );
    setup("alpha", "alpha beta gamma").ends(0, &["unchanged"]);
}

#[test]
#[ignore = "soak: runs Ansible seven times"]
fn the_role_makes_a_fenced_cluster_and_then_changes_nothing() {
    if !Path::new("/usr/bin/ansible-playbook").exists() {
        return println!("skipped: the Ansible role: ansible-core is not installed");
    }
    let Some(cluster) = bare("the Ansible role") else {
        return;
    };
    let write =
        |name, text: &str| fs::write(cluster.lab.dir().join("shared").join(name), text).unwrap();
    let configure = |service: &str| {
        let resources = format!(
            r#"{FENCE}<primitive id="{service}" class="ocf" provider="systole" type="Audited"/>"#
        );
        write(
            "cluster.xml",
            &format!(
                "<configuration><crm_config/><nodes/><resources>{resources}</resources><constraints/></configuration>"
            ),
        );
    };
    cluster.on(WORKSTATION, "systole install --export /tmp/usr");
    write("site.yml", PLAYBOOK);
    write("inventory", INVENTORY);
    configure("web");

    play(&cluster, "--limit=beta").ends(2, &["may have the cluster already"]);
    assert_eq!(changed_hosts(&play(&cluster, "--check")), 3);
    cluster.on("alpha", "test ! -e $SYSTOLE_CONFIG");
    let first = play(&cluster, "-vvv");
    assert_eq!(changed_hosts(&first), 3);
    assert!(
        !first.text.contains("SYSTOLE1."),
        "a token is in the output"
    );

    let state = || cluster.on("alpha", "systole config show; systole cluster token --list");
    let before = state();
    assert_eq!(changed_hosts(&play(&cluster, "")), 0);
    assert_eq!(changed_hosts(&play(&cluster, "--check")), 0);
    configure("mail");
    assert_eq!(changed_hosts(&play(&cluster, "--check")), 1);
    play(&cluster, "-e systole_cluster_name=shop").ends(2, &["its cluster is 'web', not 'shop'"]);
    assert_eq!(state(), before);

    cluster.lab.lab("kill", &[&cluster.place("web")]);
    eventually("the node is fenced, and the service runs again", || {
        cluster.fenced() > 0 && cluster.places().contains_key("web")
    });
}

fn play(cluster: &Cluster, options: &str) -> Ended {
    let line = format!(
        "cd /run/lab && ANSIBLE_ROLES_PATH=/tmp/usr/share/ansible/roles ansible-playbook -i inventory site.yml {options}"
    );
    let mut command = Command::new(cluster.lab.program());
    command
        .args(["lab", "exec", "--dir"])
        .arg(cluster.lab.dir());
    run(
        command.args([WORKSTATION, "sh", "-c", &line]),
        Duration::from_secs(600),
    )
}

#[track_caller]
fn changed_hosts(played: &Ended) -> usize {
    played.ends(0, &["PLAY RECAP"]);
    NODES.len() - played.text.matches(" changed=0 ").count()
}
