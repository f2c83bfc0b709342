//! Tests what other programs (pcs, crmsh, exporters, scripts) rely on: exact output formats, names of daemons, and files
//! that are overwritten in place.

#![allow(clippy::unwrap_used)]

use crate::place::{Answer, Place};
use std::{
    fs,
    io::{Read as _, Seek as _, Write as _},
    os::unix::fs::{PermissionsExt as _, symlink},
    process::{Command, Stdio},
};

const DOCUMENT: &str = r#"<cib crm_feature_set="3.0.14" validate-with="pacemaker-3.0" admin_epoch="0" epoch="5" num_updates="2">
  <configuration>
    <crm_config/>
    <nodes/>
    <resources>
      <primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/>
    </resources>
    <constraints/>
  </configuration>
</cib>
"#;

impl Place {
    /// Runs a command line with `input`; returns exit code and standard output.
    fn feed(&self, line: &str, input: &str) -> (i32, String) {
        let mut child = self
            .command(line)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    fn first_line(&self) -> String {
        self.cib().lines().next().unwrap().to_owned()
    }
}

/// pcs creates the file, keeps it open and reads it again after each tool.
#[test]
fn a_configuration_file_stays_the_same_file() {
    let place = Place::with(DOCUMENT);
    let mut held = fs::File::open(place.file("cib.xml")).unwrap();
    let add = r#"cibadmin --create --scope resources --xml-pipe"#;
    let group = r#"<primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/>"#;
    assert_eq!(place.feed(add, group).0, 0);
    let mut text = String::new();
    held.read_to_string(&mut text).unwrap();
    assert!(text.contains(group), "{text}");
    // A shorter text leaves no remains of the longer one.
    assert_eq!(
        place
            .feed("cibadmin --delete --xml-pipe", r#"<primitive id="db"/>"#)
            .0,
        0
    );
    held.rewind().unwrap();
    text.clear();
    held.read_to_string(&mut text).unwrap();
    assert!(text.ends_with("</cib>\n") && !text.contains("db"), "{text}");
}

/// crmsh commits by comparing its document, given on standard input, and sending the difference without versions.
#[test]
fn a_difference_without_versions_is_made_and_applied() {
    let place = Place::with(DOCUMENT);
    let new = DOCUMENT.replace(r#"id="web""#, r#"id="www""#);
    let (code, patch) = place.feed("crm_diff --no-version -o cib.xml -n -", &new);
    assert_eq!(code, 1, "{patch}");
    assert_eq!(place.feed("cibadmin -p -P", &patch).0, 0);
    assert!(place.first_line().contains(r#"epoch="6" num_updates="0""#));
    // The documents that crmsh verifies have no status.
    let (code, _) = place.feed(
        "crm_verify -VV -p",
        &new.replace("<crm_config/>", FENCING_OFF),
    );
    assert_eq!(code, 0);
}

const FENCING_OFF: &str = r#"<crm_config><cluster_property_set id="o"><nvpair id="o-1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>"#;

#[test]
fn an_old_configuration_is_upgraded_when_that_is_meant() {
    let place = Place::with(DOCUMENT);
    assert_eq!(place.feed("cibadmin --upgrade", "").0, 107);
    assert_eq!(place.feed("cibadmin --upgrade --force", "").0, 0);
    assert!(place.first_line().contains("pacemaker-3.10"));
    let done = place.first_line();
    assert_eq!(place.feed("cibadmin --upgrade --force", "").0, 0);
    assert_eq!(place.first_line(), done);
}

#[test]
fn the_daemons_names_tell_options_and_version() {
    let place = Place::with(DOCUMENT);
    for (daemon, option) in [
        ("pacemaker-based", "enable-acl"),
        ("pacemaker-controld", "cluster-recheck-interval"),
        ("pacemaker-schedulerd", "stonith-enabled"),
        ("pacemaker-fenced", "pcmk_host_map"),
    ] {
        let (code, text) = place.feed(&format!("{daemon} metadata"), "");
        let parameter = format!(r#"<parameter name="{option}">"#);
        assert!(code == 0 && text.contains(&parameter), "{daemon}: {text}");
        // crmsh takes the third word for the version.
        let (_, text) = place.feed(&format!("{daemon} version"), "");
        let version = text.split(' ').nth(2).unwrap();
        assert!(
            version.split('.').all(|n| n.parse::<u32>().is_ok()),
            "{text}"
        );
        assert_eq!(place.feed(daemon, "").0, 64);
    }
}

/// pcs searches the help to find out what a tool supports.
#[test]
fn the_help_names_what_programs_look_for() {
    let place = Place::with(DOCUMENT);
    for (tool, options) in [
        ("crm_mon", ["--fence-history", "--one-shot"]),
        ("crm_resource", ["--digests", "--expired"]),
        ("stonith_admin", ["--history", "--broadcast"]),
        ("cibadmin", ["--upgrade", "--patch"]),
    ] {
        let (code, help) = place.feed(&format!("{tool} --help-all"), "");
        assert!(
            code == 0 && options.iter().all(|o| help.contains(o)),
            "{help}"
        );
    }
}

#[test]
fn crm_diff_reads_the_other_document_from_standard_input() {
    let place = Place::with(DOCUMENT);
    let differs = |line: &str| {
        let (code, patch) = place.feed(line, r#"<a x="1"/>"#);
        assert_eq!(code, 1, "{patch}");
        patch
    };
    let to = differs("crm_diff --stdin --new-string <a/>");
    assert!(to.contains(r#"name="x" operation="unset""#), "{to}");
    let from = differs("crm_diff --stdin --original-string <a/>");
    assert!(from.contains(r#"name="x" operation="set""#), "{from}");
    assert_eq!(place.feed("crm_diff --original-string <a/>", "").0, 64);
}

#[test]
fn booth_changes_a_ticket_with_one_command() {
    let place = Place::with(DOCUMENT);
    let run = |words: &str| place.feed(&format!("crm_ticket -t site {words}"), "");
    assert_eq!(run("-g -S owner -v1").0, 4);
    assert_eq!(run("-S owner -v1 -S term").0, 64);
    assert_eq!(run("-g -r --force").0, 64);
    assert_eq!(run("-q").0, 105, "nothing was written");
    assert_eq!(
        run("-g --force -S owner -v7 -S expires -v99 -S term --attr-value=2").0,
        0
    );
    let values = || {
        ["granted", "owner", "expires", "term"]
            .map(|name| run(&format!("-G {name}")).1)
            .concat()
    };
    assert_eq!(values(), "true\n7\n99\n2\n");
    assert_eq!(run("-r --force -S owner -v-1 -D expires").0, 0);
    assert_eq!(values(), "false\n-1\n2\n");
}

/// pcs 0.12 refuses every property that is not in this list, and crmsh 5 warns of it.
#[test]
fn the_xml_list_of_options_has_every_name() {
    let place = Place::with(DOCUMENT);
    let (code, list) = place.feed("crm_attribute --list-options cluster --output-as xml", "");
    assert_eq!(code, 0);
    for name in ["fencing-enabled", "stonith-enabled", "enable-acl"] {
        assert!(list.contains(&format!("name=\"{name}\"")), "no {name}");
    }
}

#[test]
fn the_tools_name_pacemakers_version_before_their_own() {
    let place = Place::with(DOCUMENT);
    for tool in [
        "crm_mon",
        "cibadmin",
        "crm_resource",
        "crm_attribute",
        "crm_diff",
        "crm_simulate",
        "stonith_admin",
    ] {
        let expected = format!("Pacemaker 3.0.2\n{tool} {}\n", env!("CARGO_PKG_VERSION"));
        assert_eq!(place.feed(&format!("{tool} --version"), ""), (0, expected));
    }
}

#[test]
fn corosync_tells_a_good_file_from_a_bad_one() {
    let place = Place::with(DOCUMENT);
    place.write(
        "good",
        "totem {\n}\nnodelist {\nnode {\nname: a\nnodeid: 1\nring0_addr: 192.0.2.1\n}\n}\n",
    );
    place.write("bad", "totem {\n");
    let codes = ["good", "bad", "missing"].map(|name| {
        place
            .feed(
                &format!("corosync -t -c {}", place.file(name).display()),
                "",
            )
            .0
    });
    assert_eq!(codes, [0, 78, 78]);
}

/// Parameters may be passwords.
#[test]
fn new_files_with_the_configuration_are_private() {
    let place = Place::with(DOCUMENT);
    for (number, line) in [
        "crm_simulate -L -S --save-input",
        "crm_simulate -L -S --save-output",
        "crm_simulate -L -S --save-graph",
        "crm_verify -L --save-xml",
    ]
    .into_iter()
    .enumerate()
    {
        let file = place.file(&number.to_string());
        place.feed(&format!("{line} {}", file.display()), "");
        let mode = fs::metadata(file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{line}");
    }
}

/// pcs's own tests compare that.
#[test]
fn xml_names_the_tool_by_the_path_that_was_called() {
    let place = Place::with(DOCUMENT);
    let link = place.file("crm_mon");
    symlink(env!("CARGO_BIN_EXE_systole"), &link).unwrap();
    let mut command = Command::new(&link);
    command.env("CIB_file", place.file("cib.xml"));
    let xml = Answer::of(command.arg("--output-as=xml")).out;
    let request = format!(r#"request="{} --output-as=xml""#, link.display());
    assert!(xml.contains(&request), "{xml}");
}
