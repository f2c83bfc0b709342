//! Creates an RPM package from the files of `dist`, and checks it with rpmlint.

use crate::{
    architecture::Executable,
    dist::{self, Compression},
    notices, run,
    tally::Tally,
};
use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

/// Our agents that stand in for Pacemaker's, which these distributions have only in the packages that ours replaces.
/// They are the `STAND_INS` of `ocf-runner`, on which this crate does not depend, so that it builds quickly.
const PACEMAKER_AGENTS: [&str; 7] = [
    "ClusterMon",
    "Dummy",
    "HealthCPU",
    "Stateful",
    "attribute",
    "ping",
    "remote",
];

/// How the directories end that belong to the package as a whole. The others are shared.
const OWNED: [&str; 3] = ["/systole", "/pacemaker", ".service.d"];

/// The folder that is installed even where documentation is left out.
const LICENSES: &str = "usr/share/licenses/systole";

/// The empty packages of the spec file that stand in for those of the distribution.
const STAND_INS: [&str; 4] = ["corosync", "pacemaker", "pacemaker-cli", "pacemaker-remote"];

/// Returns the files of the stand-ins beside a package. They are the same for every architecture.
pub(crate) fn stand_ins(package: &Path) -> [PathBuf; 4] {
    let stem = package.with_extension("");
    STAND_INS.map(|name| stem.with_extension(format!("as-{name}.rpm")))
}

/// Whether this is one of the files of [`stand_ins`].
pub(crate) fn is_stand_in(file: &Path) -> bool {
    let name = file.to_string_lossy();
    STAND_INS
        .iter()
        .any(|it| name.ends_with(&format!(".as-{it}.rpm")))
}

/// Creates a package with an existing program, and its stand-ins. Returns the file name of the package.
pub(crate) fn package(
    dir: &Path,
    program: &Executable,
    revision: u32,
    compression: Compression,
) -> io::Result<PathBuf> {
    let work = dist::empty_folder("rpm")?;
    let root = work.join("root");
    dist::lay_out_package(&root.join("usr"), program)?;
    let provider = root.join("usr/lib/ocf/resource.d/pacemaker");
    fs::create_dir_all(&provider)?;
    for agent in PACEMAKER_AGENTS {
        symlink(format!("../systole/{agent}"), provider.join(agent))?;
    }
    // The package pacemaker-schemas has these files, and sbd cannot be installed without it.
    fs::remove_dir_all(root.join("usr/share/pacemaker"))?;
    let spec = write_spec(&work, revision, &files(&root, "/usr")?)?;
    // The spec file names this folder itself, so it must not be among the files above.
    let (doc, licenses) = (root.join("usr/share/doc/systole"), root.join(LICENSES));
    dist::put(&doc.join("copyright"), &licenses.join("LICENSE"), 0o644)?;
    dist::put(
        &doc.join(notices::FILE),
        &licenses.join(notices::FILE),
        0o644,
    )?;
    fs::remove_file(doc.join(notices::FILE))?;
    let architecture = program.architecture();
    build(&work, &root, &spec, architecture, compression)?;
    let name = format!("systole-{}-{revision}.{architecture}.rpm", dist::VERSION);
    fs::create_dir_all(dir)?;
    let (built, package) = (work.join("RPMS"), dir.join(name));
    fs::copy(built.join("systole.rpm"), &package)?;
    for (name, file) in STAND_INS.iter().zip(stand_ins(&package)) {
        fs::copy(built.join(format!("{name}.rpm")), file)?;
    }
    Ok(package)
}

/// Runs `rpmbuild` on a spec file, with the files to be packaged staged under `root`. The packages are written to the directory `RPMS` in `work`.
fn build(
    work: &Path,
    root: &Path,
    spec: &Path,
    architecture: &str,
    compression: Compression,
) -> io::Result<()> {
    let mut build = Command::new("rpmbuild");
    for (name, path) in [
        ("_topdir", work),
        ("_dbpath", &work.join("db")),
        ("staged", root),
    ] {
        build
            .arg("--define")
            .arg(format!("{name} {}", path.display()));
    }
    build.arg(format!("--target={architecture}-linux"));
    build.arg("--define=packager The Systole developers <systole@localhost>");
    build.arg("--define=_build_name_fmt %%{NAME}.rpm");
    build.arg(match compression {
        Compression::Xz => "--define=_binary_payload w3.xzdio",
        Compression::None => "--define=_binary_payload w0.gzdio",
    });
    run::output(build.args(["-bb", "--quiet"]).arg(spec)).map(drop)
}

/// Checks the spec file alone, which needs no build.
pub(crate) fn lint_spec(tally: &mut Tally) {
    let spec = dist::empty_folder("rpm-spec").and_then(|work| write_spec(&work, 1, ""));
    if let Some(spec) = tally.made("the spec file", spec) {
        lint(&spec, tally);
    }
}

/// Checks a package or a spec file. Only errors count.
pub(crate) fn lint(file: &Path, tally: &mut Tally) {
    let mut rpmlint = Command::new("rpmlint");
    tally.linter(
        rpmlint
            .args(["--config", "packaging/rpm/rpmlint.toml"])
            .arg(file),
    );
}

/// A removal does the same as that of the Debian package, so its scripts are taken from there.
fn write_spec(work: &Path, revision: u32, files: &str) -> io::Result<PathBuf> {
    let read = |name| fs::read_to_string(run::root().join("packaging").join(name));
    let script = |name| {
        read(name).map(|text| {
            text.replace("#!/bin/sh\n", "")
                .replace("@LEVEL_CHECK@\n", &dist::level_check())
                .replace('%', "%%")
                .replace('\t', "    ")
        })
    };
    let date = run::output(
        Command::new("date")
            .args(["-u", "+%a %b %d %Y"])
            .env("LC_ALL", "C"),
    )?;
    let text = read("rpm/systole.spec")?
        .replace("@VERSION@", dist::VERSION)
        .replace("@REVISION@", &revision.to_string())
        .replace("@DATE@", &date)
        .replace("@REFUSAL@", &script("rpm/refuse.lua")?)
        .replace("@KERNEL@", dist::oldest_kernel())
        .replace("@PRERM@", &script("debian/prerm")?)
        .replace("@POSTRM@", &script("debian/postrm")?)
        .replace("@FILES@", files);
    let spec = work.join("systole.spec");
    fs::write(&spec, text)?;
    Ok(spec)
}

/// Returns the lines of `%files` for a path.
fn files(root: &Path, path: &str) -> io::Result<String> {
    let staged = root.join(path.trim_start_matches('/'));
    if !staged.is_dir() || OWNED.iter().any(|end| path.ends_with(end)) {
        return Ok(format!("{path}\n"));
    }
    let below = fs::read_dir(staged)?
        .map(|entry| files(root, &format!("{path}/{}", entry?.file_name().display())));
    below.collect()
}

/// Builds the packages with their scripts but without files, and returns their folder.
#[cfg(test)]
pub(crate) fn empty_packages(work: &Path) -> PathBuf {
    let (root, spec) = (work.join("root"), write_spec(work, 1, "").unwrap());
    for line in fs::read_to_string(&spec).unwrap().lines() {
        if let Some(folder) = line.strip_prefix("%dir /") {
            fs::create_dir_all(root.join(folder)).unwrap();
        }
    }
    fs::create_dir_all(root.join(LICENSES)).unwrap();
    build(
        work,
        &root,
        &spec,
        std::env::consts::ARCH,
        Compression::None,
    )
    .unwrap();
    work.join("RPMS")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A shell script that tests the installation of the RPM packages while a given process runs. It starts the program `$1` in the
    /// background, waits for a process named `$2`, installs the packages into a private RPM database, and prints which were installed. It
    /// skips the files under `/usr` and the `%pre`, `%post` and `%posttrans` scriptlets, because they would change this machine.
    const INSTALL: &str = r#"rm -rf installed; $1 1h >/dev/null 2>&1 &
        until pgrep -x "$2" >/dev/null; do sleep 0.01; done
        rpm --dbpath "$PWD/installed" --upgrade --nodeps --nopre --nopost --noposttrans --excludepath /usr RPMS/*.rpm 2>&1
        echo installed: $(rpm --dbpath "$PWD/installed" --query --all --queryformat '%{NAME}\n' | sort)."#;

    #[test]
    #[ignore = "needs root and rpm"]
    fn no_package_is_installed_on_an_old_kernel_or_while_a_real_pacemaker_runs() {
        if !run::is_root() || !run::exists("rpmbuild") {
            return println!("skipped: the refusal of the RPM package: it needs root and rpm");
        }
        let work = dist::empty_folder("rpm-refusal").unwrap();
        empty_packages(&work);
        for program in ["corosync", "pacemaker-execd", "systole"] {
            fs::copy("/bin/sleep", work.join(program)).unwrap();
        }
        symlink("systole", work.join("pacemakerd")).unwrap();
        let script = work.join("script/pacemakerd");
        fs::create_dir(work.join("script")).unwrap();
        fs::write(&script, "#!/bin/sh\nsleep 1h\nexit\n").unwrap();
        dist::make_executable(&script).unwrap();
        let beside = |command: &str, name: &str| {
            let mut shell = Command::new("unshare");
            shell.args(["--pid", "--fork", "--kill-child", "--mount-proc", "--net"]);
            shell.args(["sh", "-c", INSTALL, "sh", command, name]);
            run::output(shell.current_dir(&work)).unwrap()
        };
        for name in ["corosync", "pacemaker-execd"] {
            let said = beside(&format!("./{name}"), name);
            let is_refused = said.contains(&format!("because {name} (process "));
            assert!(is_refused && said.ends_with("installed: ."), "{said}");
        }
        let mut old = Command::new("setarch");
        old.args([
            "--uname-2.6",
            "unshare",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
        ]);
        old.args(["sh", "-c", INSTALL, "sh", "sleep", "sleep"]);
        let said = run::output(old.current_dir(&work)).unwrap();
        assert!(
            said.contains("needs Linux 5.10") && said.ends_with("installed: ."),
            "{said}"
        );
        let installed = work.join("installed-program/systole");
        fs::create_dir(work.join("installed-program")).unwrap();
        let status = "#!/bin/sh\necho '  alpha online (life 1)'\necho 'feature level 6'\n";
        fs::write(&installed, status).unwrap();
        dist::make_executable(&installed).unwrap();
        let mut low = Command::new("unshare");
        low.args(["--pid", "--fork", "--kill-child", "--mount-proc", "--net"]);
        let script = format!("PATH=$PWD/installed-program:$PATH; {INSTALL}");
        low.args(["sh", "-c", &script, "sh", "sleep", "sleep"]);
        let said = run::output(low.current_dir(&work)).unwrap();
        assert!(
            said.contains("runs at feature level 6,") && said.ends_with("installed: ."),
            "{said}"
        );
        let in_container = beside("unshare --pid --fork ./corosync", "corosync");
        let ours = ["./pacemakerd", "script/pacemakerd"].map(|it| beside(it, "pacemakerd"));
        for said in ours.into_iter().chain([in_container]) {
            let all = "installed: corosync pacemaker pacemaker-cli pacemaker-remote systole.";
            assert!(said.ends_with(all), "{said}");
        }
    }
}
