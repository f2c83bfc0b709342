//! Provides an ssh server for the tests. Installing Debian's package would make it a service of this machine, so it is only unpacked.

use crate::{dist, packages, run, tally::Tally};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

const INSTALLED: &str = "/usr/sbin/sshd";

/// It is not below `target`, which may lie in `/tmp`, and the nodes of a lab have their own `/tmp`.
const UNPACKED: &str = "/var/cache/systole-tests/openssh";

/// The programs into which newer servers are split, and the options that name them.
const PARTS: [(&str, &str); 2] = [
    ("sshd-session", "SshdSessionPath"),
    ("sshd-auth", "SshdAuthPath"),
];

/// Returns the path for `SYSTOLE_SSHD`. If no server is there, the tests that need one are skipped.
pub(crate) fn program() -> PathBuf {
    match Path::new(INSTALLED).exists() {
        true => INSTALLED.into(),
        false => Path::new(UNPACKED).join("sshd"),
    }
}

/// Unpacks a server if there is none, as root on Debian, and says so first.
pub(crate) fn provide(tally: &mut Tally) {
    let program = program();
    if !program.exists() && packages::can_install() {
        println!(
            "Unpacking openssh-server into {UNPACKED}, and adding its libraries and the user sshd"
        );
        if let Err(error) = unpack(&program) {
            tally.fail(&format!("cannot unpack an ssh server: {error}"));
        }
    }
}

fn unpack(program: &Path) -> io::Result<()> {
    let download = dist::empty_folder("openssh")?;
    packages::update();
    run::output(packages::apt(&["download", "openssh-server"]).current_dir(&download))?;
    let package = fs::read_dir(&download)?
        .next()
        .ok_or(io::ErrorKind::NotFound)??
        .path();
    let needs = run::output(
        Command::new("dpkg-deb")
            .arg("--field")
            .arg(&package)
            .arg("Depends"),
    )?;
    let libraries = needs.split(", ").filter(|need| need.starts_with("lib"));
    run::output(packages::apt(&["satisfy"]).args(libraries))?;
    fs::create_dir_all(UNPACKED)?;
    run::output(
        Command::new("dpkg-deb")
            .arg("--extract")
            .arg(&package)
            .arg(UNPACKED),
    )?;
    // The server does not start without the user as whom it reads from the network.
    if run::output(Command::new("id").arg("sshd")).is_err() {
        let account = [
            "--system",
            "--gid=nogroup",
            "--home-dir=/run/sshd",
            "--shell=/usr/sbin/nologin",
            "sshd",
        ];
        run::output(Command::new("useradd").args(account))?;
    }
    let option = |(part, option): &(&str, &str)| {
        let path = format!("{UNPACKED}/usr/lib/openssh/{part}");
        Path::new(&path)
            .exists()
            .then(|| format!(" -o {option}={path}"))
    };
    let options: String = PARTS.iter().filter_map(option).collect();
    fs::write(
        program,
        format!("#!/bin/sh\nexec {UNPACKED}{INSTALLED}{options} \"$@\"\n"),
    )?;
    dist::make_executable(program)
}
