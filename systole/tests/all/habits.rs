//! Tests command lines that people, scripts and agents use with other cluster managers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::place::{Answer, Place};
use std::{fs, io::Write as _, os::unix::fs::PermissionsExt as _, process::Command};
use tests::cluster::eventually;

const DOCUMENT: &str = include_str!("../views/cluster.xml");

/// Constraints left by earlier moves and bans.
const LEFT: &str = r#"<rsc_location id="cli-prefer-db" rsc="db" role="Started" node="beta" score="INFINITY"/>
      <rsc_location id="cli-ban-db-on-alpha" rsc="db" role="Started" node="alpha" score="-INFINITY"/>
      <rsc_location id="cli-ban-spare-on-alpha" rsc="spare" role="Started" node="alpha" score="-INFINITY"/>
    </constraints>"#;

/// Exit code, standard output and standard error.
type Printed = (Option<i32>, String, String);

impl Place {
    fn after_moves() -> Self {
        Self::with(&DOCUMENT.replace("</constraints>", LEFT))
    }

    fn read_so_far(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    fn program(&self, name: &str, script: &str) {
        self.write(name, script);
        fs::set_permissions(self.file(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn enter(&self, line: &str) -> Printed {
        answer(&mut self.command(line))
    }

    /// The ids of constraints left by moves and bans.
    fn left(&self) -> Vec<String> {
        let cib = self.read("cib.xml");
        let ids = cib.split("id=\"cli-").skip(1);
        ids.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned()))
            .collect()
    }
}

fn answer(command: &mut Command) -> Printed {
    let answer = Answer::of(command);
    (answer.code, answer.out, answer.err)
}

#[test]
fn clear_is_about_one_resource() {
    let place = Place::after_moves();
    let all = ["prefer-db", "ban-db-on-alpha", "ban-spare-on-alpha"];
    for line in ["crm_resource --clear", "crm_resource --clear --node alpha"] {
        let (code, _, stderr) = place.enter(line);
        assert_eq!(code, Some(64), "{line}");
        assert!(stderr.contains("-r"), "{stderr}");
        assert_eq!(place.left(), all, "{line}");
    }
    assert_eq!(place.enter("crm_resource --clear --expired").0, Some(0));
    assert_eq!(place.left(), all);

    place.enter("crm_resource --clear -r db -N alpha");
    assert_eq!(place.left(), ["prefer-db", "ban-spare-on-alpha"]);
    place.enter("crm_resource --clear -r db -N alpha --force");
    assert_eq!(place.left(), ["ban-spare-on-alpha"]);
}

#[test]
fn another_cluster_is_not_mistaken_for_this_one() {
    let place = Place::after_moves();
    for variable in ["CIB_server", "CIB_port", "CIB_user"] {
        let mut command = place.command("crm_attribute -n other -v yes");
        command.env_remove("CIB_file").env(variable, "1234");
        let (code, _, stderr) = answer(&mut command);
        assert_eq!(code, Some(64), "{stderr}");
        assert!(stderr.contains(variable), "{stderr}");
    }
    let mut on_a_file = place.command("crm_attribute -n other -v yes");
    assert_eq!(answer(on_a_file.env("CIB_port", "1234")).0, Some(0));
}

#[test]
fn agents_name_the_section_of_an_attribute() {
    let place = Place::after_moves();
    for line in [
        "attrd_updater -N alpha -S status -n cpus -v 4",
        "attrd_updater -N alpha -l reboot -n cpus -v 8",
    ] {
        assert_eq!(place.enter(line).0, Some(0), "{line}");
    }
    assert!(place.read("cib.xml").contains(r#"name="cpus" value="8""#));
}

#[test]
fn what_is_not_there_cannot_be_cleaned_up() {
    let place = Place::after_moves();
    for line in [
        "crm_resource --cleanup --node nix",
        "crm_resource --refresh -r db --node nix",
        "crm_resource --cleanup -r nix",
        "crm_failcount --delete -r nix -N alpha",
    ] {
        let (code, _, stderr) = place.enter(line);
        assert_eq!(code, Some(105), "{line}: {stderr}");
        assert!(stderr.contains("'nix' not found"), "{line}: {stderr}");
    }
    assert_eq!(place.enter("crm_failcount -D -r db -N alpha").0, Some(0));
}

#[test]
fn the_last_of_several_commands_counts() {
    let place = Place::after_moves();
    let (code, members, _) = place.enter("crm_node -l -p");
    assert_eq!(code, Some(0));
    assert_eq!(members, place.enter("crm_node -p").1);
    assert_eq!(
        place.enter("crm_node -p -l").1,
        place.enter("crm_node -l").1
    );
}

#[test]
fn attributes_are_shown_without_a_name() {
    let place = Place::after_moves();
    let (code, all, _) = place.enter("crm_attribute -G");
    assert_eq!((code, all.lines().count()), (Some(0), 4), "{all}");
    let (_, one, _) = place.enter("crm_attribute -G -i options-fencing");
    assert_eq!(one, "scope=crm_config name=fencing-enabled value=false\n");
    assert_eq!(place.enter("crm_attribute -v yes").0, Some(64));
    assert_eq!(place.enter("crm_attribute -D").0, Some(64));
}

#[test]
fn one_line_tells_nodes_that_run_nothing() {
    let place = Place::after_moves();
    let (before, rest) = DOCUMENT.split_once("      <bundle").unwrap();
    let (_, after) = rest.split_once("</bundle>\n").unwrap();
    let up = format!("{before}{after}")
        .replace("crmd=\"offline\"", "crmd=\"online\"")
        .replace("join=\"down\"", "join=\"member\"")
        .replace("in_ccm=\"false\"", "in_ccm=\"true\"");
    place.write("cib.xml", &up);
    assert_eq!(place.enter("crm_standby -N beta -v on").0, Some(0));
    assert_eq!(
        place.enter("crm_mon -s").1,
        "CLUSTER OK: 2 nodes online, 1 standby node, 6 resource instances configured\n"
    );
}

#[test]
fn a_simulation_shows_attributes_and_fail_counts() {
    let place = Place::after_moves();
    let (_, plain, _) = place.enter("crm_simulate -L");
    assert!(!plain.contains("Node Attributes") && !plain.contains("fail-count"));
    let (_, shown, _) = place.enter("crm_simulate -L -A -c");
    assert!(
        shown.contains("    * Node: alpha:\n      * rack"),
        "{shown}"
    );
    assert!(
        shown.contains("web: migration-threshold=1000000 fail-count=1"),
        "{shown}"
    );
}

#[test]
fn options_are_shown_if_they_are_wanted() {
    let place = Place::after_moves();
    let (_, shown, _) = place.enter("crm_mon -1 --include=none,options");
    assert!(shown.contains("* Without quorum: ignore"), "{shown}");
    let (_, shown, _) = place.enter("crm_mon -1 --include=all --exclude=summary");
    assert!(!shown.contains("Without quorum"), "{shown}");
}

#[test]
fn a_level_says_how_thoroughly() {
    let place = Place::after_moves();
    let dir = place.dir().display();
    fs::create_dir(place.file("test")).unwrap();
    place.program("test/Told", "#!/bin/sh\necho \"level $OCF_CHECK_LEVEL\"\n");
    let node = format!(
        "[cluster]\nname = 'shop'\nid = '3f6c1d0a8b7e4c52'\n\
         [node]\nname = 'alpha'\nraft_id = 1\naddresses = ['192.0.2.1']\n\
         [paths]\nrun_dir = '{dir}/run'\nagents_dirs = ['{dir}']\n"
    );
    place.write("systole.toml", &node);
    let line = "crm_resource -V --validate=10 --class ocf --provider test --agent Told";
    let (_, stdout, _) = place.enter(line);
    assert!(stdout.contains("level 10\n"), "{stdout}");
}

#[test]
fn a_ticket_says_when_it_was_granted() {
    let place = Place::after_moves();
    let (code, stdout, _) = place.enter("crm_ticket --details -Q");
    assert_eq!(code, Some(0));
    assert!(
        stdout.contains("last-granted='Fri Nov  6 21:20:00 2026'"),
        "{stdout}"
    );
}

#[test]
fn standby_may_have_an_id_of_its_own() {
    let place = Place::after_moves();
    place.enter("crm_standby -N beta -v on -i mine");
    let is_there = || {
        place
            .read("cib.xml")
            .contains(r#"id="mine" name="standby""#)
    };
    assert!(is_there());
    place.enter("crm_standby -N beta -D -i another");
    assert!(is_there());
    place.enter("crm_standby -N beta -D -i mine");
    assert!(!is_there());
}

#[test]
fn options_without_an_effect_here_are_no_mistake() {
    let place = Place::after_moves();
    for line in ["cibadmin -Q -N beta", "crmadmin -N -i crmadmin"] {
        assert_eq!(place.enter(line).0, Some(0), "{line}");
    }
}

#[test]
fn packed_documents_are_read() {
    let place = Place::after_moves();
    // No cluster can run a resource inside a bundle, so crm_verify would object to it.
    let inside = r#"<primitive id="inside" class="ocf" provider="systole" type="Dummy"/>"#;
    let text = DOCUMENT.replace(inside, "");
    let text = text.as_bytes();
    let packed = [
        ("1.xml.bz2", {
            let mut packer = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::best());
            packer.write_all(text).unwrap();
            packer.finish().unwrap()
        }),
        ("1.xml.gz", {
            let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
            packer.write_all(text).unwrap();
            packer.finish().unwrap()
        }),
    ];
    for (name, bytes) in packed {
        fs::write(place.file(name), &bytes).unwrap();
        let (code, _, stderr) = place.enter(&format!("crm_verify -x {name}"));
        assert_eq!(code, Some(0), "{name}: {stderr}");
        let (code, shown, _) = place.enter(&format!("crm_simulate -x {name}"));
        assert!(code == Some(0) && shown.contains("Online: [ alpha beta ]"));
        // A truncated file must be rejected.
        fs::write(place.file(name), &bytes[..bytes.len() / 2]).unwrap();
        let (code, _, stderr) = place.enter(&format!("crm_verify -x {name}"));
        assert!(code != Some(0) && stderr.contains(name), "{stderr}");
    }
}

/// A background process, killed when the test ends.
struct InBackground(String);

impl Drop for InBackground {
    fn drop(&mut self) {
        let _ = Command::new("kill").arg(&self.0).status();
    }
}

#[test]
fn the_state_is_written_in_the_background() {
    let place = Place::after_moves();
    place.program("tell", "#!/bin/sh\nenv | grep ^CRM_notify_ | sort >>told\n");
    // This is how ocf:pacemaker:ClusterMon calls it.
    let line = "crm_mon -p my.pid -d -i 1 -E ./tell -e ops --output-as=html --output-to=page.html";
    let (code, _, stderr) = place.enter(line);
    assert_eq!(code, Some(0), "{stderr}");
    let pid = place.read_so_far("my.pid").trim().to_owned();
    let _ended = InBackground(pid.clone());
    let command = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap();
    assert!(command.starts_with("crm_mon\0-p\0my.pid\0"), "{command}");
    let (code, _, stderr) = place.enter(line);
    assert_eq!(code, Some(108), "{stderr}");
    assert!(stderr.contains(&pid), "{stderr}");

    eventually("the page is written", || {
        place.read_so_far("page.html").ends_with("</html>\n")
    });
    assert!(
        place
            .read_so_far("page.html")
            .contains(r#"http-equiv="refresh" content="1""#)
    );
    let failed = DOCUMENT.replace(r#"call-id="6" rc-code="0""#, r#"call-id="60" rc-code="7""#);
    place.write("cib.xml", &failed);
    eventually("the program is told", || {
        place.read_so_far("told").contains("_task=")
    });
    let notified = place.read_so_far("told");
    for said in [
        "node=alpha",
        "rsc=db",
        "task=start",
        "rc=7",
        "recipient=ops",
    ] {
        assert!(
            notified.contains(&format!("CRM_notify_{said}\n")),
            "{notified}"
        );
    }
    assert_eq!(notified.matches("_task=").count(), 1, "{notified}");
    assert_eq!(place.enter("crm_mon -d").0, Some(64));
}
