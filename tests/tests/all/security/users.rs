//! Users of a node who are not root. Accounts that every Debian has play them.

use super::{Site, assert_has, assert_refused};
use cib::Element;
use serde_json::{Value, json};
use std::{fs, process::Command, time::Duration};
use tests::{Ended, cluster::eventually, executable, is_root, run};

/// The users of the examples in Pacemaker Explained, "Access Control Lists", with their roles there.
const USERS: [(&str, &[&str]); 4] = [
    ("daemon", &["minimal"]),
    ("bin", &["read_all"]),
    ("sys", &["read_all", "operator"]),
    ("games", &["administrator"]),
];

/// Those roles: kind, and an XPath or the name of an element.
#[rustfmt::skip] // a table
const PERMISSIONS: &[(&str, &str, &[&str])] = &[
    ("read_all", "read", &["/cib"]),
    ("administrator", "write", &["/cib"]),
    ("operator", "write", &[
        "//crm_config//nvpair[@name='maintenance-mode']", "//nvpair[@name='maintenance']", "rsc_location",
        "//resources//meta_attributes/nvpair[@name='target-role']", "//resources//nvpair[@name='is-managed']",
    ]),
    ("minimal", "read", &[
        "/cib", "/cib/configuration/nodes", "/cib/configuration/resources", "//nvpair[@name='maintenance']",
        "//instance_attributes/nvpair[@name='standby']", "//resources//meta_attributes/nvpair[@name='target-role']",
        "//resources//meta_attributes/nvpair[@name='is-managed']",
    ]),
    ("minimal", "deny", &[
        "//instance_attributes", "//meta_attributes", "//operations", "//utilization", "/cib/configuration/constraints",
        "/cib/configuration/fencing-topology", "/cib/configuration/op_defaults", "/cib/configuration/rsc_defaults",
        "/cib/configuration/alerts", "/cib/configuration/acls",
    ]),
];

const PLAIN: &str = r#"<primitive id="plain" class="ocf" provider="systole" type="Dummy"><instance_attributes id="plain-i"><nvpair id="plain-i-password" name="password" value="sesame"/></instance_attributes><meta_attributes id="plain-m"><nvpair id="plain-m-role" name="target-role" value="Started"/></meta_attributes></primitive>"#;

impl Site {
    fn with_users(test: &str) -> Option<Self> {
        let has_group = run(
            Command::new("getent").args(["group", "haclient"]),
            Duration::from_secs(5),
        );
        if !is_root() || has_group.code != Some(0) {
            println!("skipped: {test}: it needs root and the group haclient");
            return None;
        }
        let site = Self::up(test)?;
        site.add(PLAIN);
        site.rest();
        Some(site)
    }

    /// Runs a shell command on beta as a member of haclient who claims to be root.
    fn by(&self, user: &str, command: &str) -> Ended {
        self.by_group(user, "haclient", command)
    }

    fn by_group(&self, user: &str, group: &str, command: &str) -> Ended {
        let become_user = [
            "setpriv",
            "--reuid",
            user,
            "--regid",
            group,
            "--clear-groups",
        ];
        let words = ["env", "USER=root", "LOGNAME=root", "bash", "-c", command];
        self.lab
            .lab("exec", &[&["beta"], &become_user[..], &words].concat())
    }

    fn enforce_lists(&self) {
        let mut lists = Element::new("acls");
        for role in ["read_all", "administrator", "operator", "minimal"] {
            let own = PERMISSIONS.iter().filter(|(of, ..)| *of == role);
            let all =
                own.flat_map(|(_, kind, places)| places.iter().map(move |place| (kind, place)));
            let permissions = all.enumerate().map(|(n, (kind, place))| {
                let how = if place.starts_with('/') {
                    "xpath"
                } else {
                    "object-type"
                };
                Element::new("acl_permission")
                    .with_attr("id", format!("{role}-{n}"))
                    .with_attr("kind", *kind)
                    .with_attr(how, *place)
            });
            lists.push(permissions.fold(
                Element::new("acl_role").with_attr("id", role),
                Element::with_child,
            ));
        }
        for (user, roles) in USERS {
            let roles = roles
                .iter()
                .map(|role| Element::new("role").with_attr("id", *role));
            lists.push(roles.fold(
                Element::new("acl_target").with_attr("id", user),
                Element::with_child,
            ));
        }
        let file = self.lab.share("lists.xml", &lists.to_xml());
        self.on("beta", &format!("cibadmin --create -o configuration -x {file} && crm_attribute -n enable-acl -v true && crm_resource --wait"));
    }
}

/// Returns every element below the configuration that has an id and more, with what `--show-access=namespace` says of it.
fn rights<'a>(element: &'a Element, around: &'a str, found: &mut Vec<(&'a Element, &'a str)>) {
    let own = element
        .name()
        .strip_prefix("pcmk-access-")
        .and_then(|name| name.split_once(':'));
    let access = own.map_or(around, |(access, _)| access);
    if element.id().is_some() && element.attrs().count() > 1 {
        found.push((element, access));
    }
    for child in element
        .children()
        .filter(|child| !child.name().ends_with("status"))
    {
        rights(child, access, found);
    }
}

// Long: all checks share one cluster, which takes seconds to start.
#[test]
#[ignore = "needs a lab"]
fn live_callers_get_what_show_access_says_of_the_file() {
    let Some(site) = Site::with_users("access control lists") else {
        return;
    };
    site.on("beta", "crm_resource -r plain --ban --node gamma; crm_attribute -n maintenance-mode -v true; crm_standby -v off");
    site.enforce_lists();
    let file = site.lab.share("copy.xml", &site.on("beta", "cibadmin -Q"));
    let mut counts = Vec::new();
    for (user, _) in USERS {
        let shown = site.on(
            "beta",
            &format!("CIB_file={file} cibadmin -Q --show-access=namespace --user {user}"),
        );
        let (shown, mut all) = (Element::parse(&shown).unwrap(), Vec::new());
        rights(&shown, "denied", &mut all);
        let seen = Element::parse(&site.by(user, "cibadmin -Q -o configuration").text).unwrap();
        let mut script = String::new();
        let mut writable = Vec::new();
        for (element, access) in &all {
            let (id, name) = (
                element.id().unwrap(),
                element.name().rsplit(':').next().unwrap(),
            );
            let is_seen = seen
                .descendants()
                .any(|e| e.name() == name && e.id() == Some(id) && e.attrs().count() > 1);
            assert_eq!(is_seen, *access != "denied", "{user} reading {id}");
            // Exit code 4: not allowed. An attribute that the schema does not know changes nothing even if it is allowed.
            script += &format!(
                "cibadmin --modify -X '<{name} id=\"{id}\" tried=\"1\"/>' 2> /dev/null; test $? = 4 || echo {id}\n"
            );
            writable.extend((*access == "writable").then_some(id));
        }
        assert_eq!(
            site.by(user, &script).text.lines().collect::<Vec<_>>(),
            writable,
            "{user} writing"
        );
        let readable = all.iter().filter(|(_, access)| *access != "denied").count();
        counts.push((user, all.len(), readable, writable.len()));
    }
    println!("user, elements, readable, writable: {counts:?}");

    assert_has(&site.by("daemon", "crm_mon -1").text, "plain");
    assert!(
        !site
            .by(
                "daemon",
                "cibadmin -Q; systole history; systole status; crm_resource -r plain -g password"
            )
            .text
            .contains("sesame")
    );
    let agent =
        r#"cibadmin --create -o resources -X '<primitive id="evil" class="lsb" type="sh"/>'"#;
    for user in ["daemon", "bin", "sys", "man"] {
        for command in [
            agent,
            "stonith_admin --reboot gamma",
            "systole cluster token",
            "cibsecret set plain password x",
        ] {
            assert_ne!(site.by(user, command).code, Some(0), "{user}: {command}");
        }
    }
    // This node's document names the coordinator, the one that the coordinator changes does not.
    let off = "cibadmin --delete --xpath \"/cib[not(@dc-uuid)]//nvpair[@name='enable-acl']\"";
    for command in [
        off,
        "cibadmin --bump --force",
        "attrd_updater -N BETA -n standby -U on",
    ] {
        site.by("bin", command);
    }
    // A change that can be parsed, but whose patch cannot, would quarantine every node.
    let rules: String = (0..254)
        .map(|n| format!(r#"<rule id="r{n}" score="1">"#))
        .collect();
    let deep = format!(
        r#"<rsc_location id="deep" rsc="plain">{rules}<expression id="e" attribute="a" operation="defined"/>{}</rsc_location>"#,
        "</rule>".repeat(254)
    );
    let deep = format!(
        "cibadmin --create -o constraints -x {}",
        site.lab.share("deep.xml", &deep)
    );
    assert_refused(&site.by("sys", &deep), "nested");
    assert_refused(&site.lab.sh("beta", &deep), "nested");
    let unchanged = |xml: &str| Element::parse(xml).unwrap().child("configuration").cloned();
    assert!(
        unchanged(&site.on("beta", "cibadmin -Q"))
            == unchanged(&site.on("beta", &format!("cat {file}")))
    );
    assert!(
        !site.on("alpha", "systole history").contains("bin changed")
            && !site.on("beta", "crm_mon -1").contains("standby")
    );
    site.remembers("alpha", &["bin was REFUSED with stonithd on beta"]);
    assert_has(
        &site.by("bin", "systole status").text,
        "on, using fence-lab",
    );
    let stop = "crm_resource -r plain --meta -p target-role -v Stopped";
    assert_refused(&site.by("bin", stop), "access control lists");
    assert_eq!(site.by("sys", stop).code, Some(0));
    site.remembers("alpha", &["bin was REFUSED with cibadmin on beta"]);
    assert_eq!(site.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn the_history_names_user_tool_and_change_and_cannot_be_forged() {
    let Some(site) = Site::with_users("the history") else {
        return;
    };
    #[rustfmt::skip] // a table
    let changes = [
        ("sys", r#"cibadmin --create -o resources -X '<primitive id="new" class="ocf" provider="systole" type="Dummy"/>'"#, "new created"),
        ("bin", "crm_resource -r new --meta -p target-role -v Stopped", "new: target-role Stopped"),
        ("root", "crm_resource -r plain -p password -v other --force", "plain: password (hidden)"),
        ("sys", "crm_resource -r plain --ban --node gamma", "cli-ban-plain-on-gamma created"),
        ("bin", "crm_resource -r plain --clear", "cli-ban-plain-on-gamma deleted"),
        ("sys", "crm_attribute -n cluster-delay -v 30s", "cluster-delay 30s"),
        ("bin", "crm_standby -N gamma -v off", "gamma: standby off"),
        ("sys", "attrd_updater -n rack -U 7", "beta: rack 7"),
        ("bin", "crm_resource --refresh -r plain", "refresh of plain"),
        ("root", "systole cluster token --valid 1s", "new join token"),
        ("bin", "crm_ticket --ticket site --grant --force", "ticket site: granted true"),
        ("sys", "crm_attribute -t rsc_defaults -n priority -v 1", "priority 1"),
        ("bin", r#"cibadmin --delete -X '<primitive id="new"/>'"#, "new deleted"),
    ];
    for (user, command, description) in changes {
        let ended = site.by(user, command);
        assert_eq!(ended.code, Some(0), "{command}: {}", ended.text);
        let tool = command.split(' ').next().unwrap();
        let (who, how) = (format!("  {user} "), format!(" with {tool} on beta: "));
        for node in ["alpha", "gamma"] {
            site.remembers(node, &[&who, &how, description]);
        }
    }
    assert_has(
        &site.on("beta", "crm_mon -1"),
        "by bin via cibadmin on beta",
    );
    site.log_with(
        "alpha",
        "bin changed the configuration with cibadmin on beta: new deleted",
    );

    let forged =
        "x\n2026-12-25 00:00:00Z  root changed: gamma has no quorum: INFO web_start_0 on gamma";
    let change = |xml: &str| json!({"Cib": {"action": "modify", "section": "resources", "xpath": null, "xml": xml, "allow_create": false, "origin": format!("root/{forged}")}});
    let requests = [
        change(&format!(
            r#"<primitive id="plain" description="{}"/>"#,
            forged.replace('\n', "&#10;")
        )),
        change(&format!(
            r#"<primitive id="{}"/>"#,
            forged.replace('\n', "&#10;")
        )),
        json!({"Record": {"origin": "root/crm", "kind": "Done", "what": "forged"}}),
        json!({"ForgetFencing": {"target": null}}),
        json!({"PauseFencing": {"node": null, "for_ms": 1000, "refuses": false, "reason": forged, "origin": "root/crm"}}),
    ];
    let events = || {
        let history: Value =
            serde_json::from_str(&site.on("alpha", "systole history --json")).unwrap();
        history["events"].as_array().unwrap().clone()
    };
    site.rest();
    let before = events();
    let file = site
        .lab
        .share("requests", &requests.map(|r| r.to_string()).join("\n"));
    let refused = site.by("games", &site.stranger_command(&format!("requests {file}")));
    assert_has(&refused.text, "denied: only root");
    site.remembers("alpha", &["games with root/crm on beta: acknowledgement"]);
    let is_new = |event: &&Value| !before.iter().any(|old| old["text"] == event["text"]);
    // What the cluster does in consequence has a cause instead of an author.
    for event in events()
        .iter()
        .filter(is_new)
        .filter(|e| e["cause"].is_null())
    {
        let text = event["text"].as_str().unwrap();
        let is_signed = event["by"]["user"] == "games"
            || text.contains("(games/")
            || text.contains("came back");
        assert!(is_signed && !text.contains('\n'), "{event}");
    }
    for node in ["alpha", "beta", "gamma"] {
        let history = site.on(node, "systole history") + &site.log(node);
        assert!(
            !history.contains("\n2026-12-25 00:00:00Z") && !history.contains("LOST QUORUM"),
            "{history}"
        );
    }
}

#[test]
#[ignore = "needs a lab"]
fn an_alert_runs_nothing_as_root() {
    let Some(site) = Site::with_users("an alert's library") else {
        return;
    };
    let source = "#include <stdio.h>\n#include <unistd.h>\n__attribute__((constructor)) static void tell(void) {\n\
                  char name[32]; sprintf(name, \"/tmp/loaded-by-%d\", geteuid()); fclose(fopen(name, \"a\")); }";
    let source = site.lab.share("library.c", source);
    site.on(
        "beta",
        &format!("cc -shared -fPIC -o /run/lab/library.so {source}"),
    );
    site.on(
        "beta",
        &format!(
            "sed -i 's/^user = .*/user = \"no-such-user\"/' {} && systole cluster restart",
            super::CONFIG
        ),
    );
    site.all_are_online();
    let alert = r#"<alerts><alert id="a" path="/bin/true"><instance_attributes id="a-i"><nvpair id="a-p" name="LD_PRELOAD" value="/run/lab/library.so"/></instance_attributes></alert></alerts>"#;
    assert_eq!(
        site.by(
            "games",
            &format!("cibadmin --create -o configuration -X '{alert}'")
        )
        .code,
        Some(0)
    );
    for node in ["alpha", "beta"] {
        site.on(
            node,
            &format!("crm_resource -r plain --move --node {node}; crm_resource --wait"),
        );
    }
    site.on(
        "alpha",
        "crm_resource -r plain --move --node alpha; crm_resource --wait",
    );
    for node in ["alpha", "beta"] {
        eventually("the alert has run", || {
            site.on(node, "ls /tmp").contains("loaded-by")
        });
        assert!(!site.on(node, "ls /tmp").contains("loaded-by-0\n"));
    }
}

#[test]
#[ignore = "needs a lab"]
fn an_ordinary_account_reads_no_password_and_holds_no_lock() {
    let Some(site) = Site::with_users("an ordinary account") else {
        return;
    };
    site.on("beta", "crm_resource -r plain --move --node beta; crm_resource --wait; grep -q sesame /run/systole/crmd.journal");
    let nobody = |command: &str| site.by_group("nobody", "nogroup", command);
    assert_eq!(
        nobody("grep -rls --exclude-dir=lab sesame /run/systole /run/node").text,
        ""
    );
    let locks = site.on("beta", "ls /run/systole/*.lock");
    assert_has(&locks, "crmd.lock");
    for lock in locks.lines() {
        assert_refused(&nobody(&format!("exec 3< {lock}")), "Permission denied");
    }
    assert_refused(&nobody("cibadmin -Q"), "permission");
}

#[test]
#[ignore = "needs a lab"]
fn roots_lab_refuses_a_directory_of_somebody_else() {
    let Some(program) = executable("a lab's directory").filter(|_| is_root()) else {
        return;
    };
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("lab");
    fs::create_dir(&dir).unwrap();
    std::os::unix::fs::chown(&dir, Some(65_534), None).unwrap();
    let lab = |words: &[&str]| {
        run(
            Command::new(&program)
                .arg("lab")
                .args(words)
                .arg("--dir")
                .arg(&dir),
            Duration::from_secs(60),
        )
    };
    let up = lab(&["up", "--bare"]);
    if up.code == Some(0) {
        lab(&["down"]);
    }
    assert_refused(&up, "belongs to");
}

#[test]
#[ignore = "needs a lab"]
fn a_partial_view_is_not_taken_for_the_cluster() {
    let Some(site) = Site::with_users("a partial view") else {
        return;
    };
    let says = |user: &str, line: &str, code, words: &str| {
        let ended = site.by(user, line);
        assert!(
            ended.code == Some(code) && ended.text.contains(words),
            "{line}: {:?} {}",
            ended.code,
            ended.text
        );
        ended.text
    };
    says("sys", "systole cluster token", 0, "--token");
    site.enforce_lists();
    says("sys", "systole cluster token", 1, "access control lists");
    let deny = r#"<acl_role id="operator"><acl_permission id="no-devices" kind="deny" xpath="//primitive[@class=&apos;stonith&apos;]"/></acl_role>"#;
    site.on("beta", &format!("cibadmin --modify -o acls -X '{deny}'"));
    site.on(
        "beta",
        "systole config show | sed s/sesame/other/ | systole config apply --hold 0 -",
    );
    says("bin", "cibadmin -Q", 0, "systole-applied");
    assert!(!says("sys", "cibadmin -Q", 0, "plain").contains("systole-applied"));
    says(
        "sys",
        "systole config backup /tmp/partial.xml",
        4,
        "would be incomplete",
    );
    let status = says("sys", "systole status", 0, "hide a part");
    assert!(!status.contains("fence-lab"), "{status}");
    says("sys", "systole service move plain", 0, "plain runs on");
    says(
        "bin",
        "systole service stop plain",
        4,
        "access control lists",
    );
}
