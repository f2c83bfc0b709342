//! `deb DIR`: creates a Debian package from the files of `dist`, and tests installation, upgrade and removal.

mod policy;
mod stand_ins;
mod trial;

use crate::{
    architecture::Executable,
    dist::{self, Compression, put},
    programs::{self, executable},
    run,
    tally::Tally,
};
use clap::Args;
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

pub use trial::few;
pub(crate) use trial::try_all;

/// Scripts that dpkg runs.
const SCRIPTS: [&str; 4] = ["preinst", "postinst", "prerm", "postrm"];

/// What to package.
#[derive(Args)]
pub struct DebArgs {
    /// Directory for the package. It is created if it does not exist.
    dir: PathBuf,
    /// Cargo profile of the executable: `dist` (small, but slow to build) or `release`.
    #[arg(long, default_value = "dist")]
    profile: String,
    /// The program `systole`, if it is already built.
    #[arg(long)]
    program: Option<PathBuf>,
    /// Revision of the package, for several packages of one version.
    #[arg(long, default_value_t = 1)]
    revision: u32,
    /// Also test it: install, upgrade with a service running, and remove it in a fresh Debian (as root).
    #[arg(long = "try")]
    is_tried: bool,
}

/// Builds the executable and packages it.
pub fn deb(args: &DebArgs) -> ExitCode {
    let program = match &args.program {
        Some(program) => program.clone(),
        None => {
            if !programs::build(&args.profile) {
                return ExitCode::FAILURE;
            }
            executable(&args.profile)
        }
    };
    match package(&args.dir, &program, args.revision) {
        Ok(package) => println!("created {}", package.display()),
        Err(error) => {
            eprintln!("xtask deb: {error}");
            return ExitCode::FAILURE;
        }
    }
    if !args.is_tried {
        return ExitCode::SUCCESS;
    }
    let mut tally = Tally::default();
    trial::try_it(&program, "deb", trial::DEBIAN_12, &mut tally);
    tally.finish()
}

/// Creates a package with an existing program, and returns its file name.
pub fn package(dir: &Path, program: &Path, revision: u32) -> io::Result<PathBuf> {
    package_with(dir, &Executable::native(program), revision, Compression::Xz)
}

pub(crate) fn package_with(
    dir: &Path,
    program: &Executable,
    revision: u32,
    compression: Compression,
) -> io::Result<PathBuf> {
    fs::create_dir_all(dir)?;
    let root = dist::empty_folder("deb")?;
    dist::lay_out_package(&root.join("usr"), program)?;
    let version = format!("{}-{revision}", dist::VERSION);
    policy::apply(&root.join("usr"), &version)?;
    let source = run::root().join("packaging/debian");
    let setting = "etc/needrestart/conf.d/systole.conf";
    put(&source.join("needrestart.conf"), &root.join(setting), 0o644)?;
    stand_ins::add_to(&root)?;

    let control = root.join("DEBIAN");
    fs::create_dir(&control)?;
    for script in SCRIPTS {
        let file = control.join(script);
        fs::write(&file, maintainer_script(script)?)?;
        dist::make_executable(&file)?;
    }
    fs::write(control.join("conffiles"), format!("/{setting}\n"))?;
    let architecture = program.debian_architecture()?;
    let values = [
        ("@VERSION@", version.clone()),
        ("@MAINTAINER@", policy::maintainer()),
        ("@ARCHITECTURE@", architecture.clone()),
        ("@SIZE_KIB@", (size(&root)? / 1024).to_string()),
        (
            "@LIBC@",
            format!("2.{}", libc_minor(&fs::read(&program.file)?)),
        ),
    ];
    let text = fs::read_to_string(source.join("control"))?;
    let filled = values
        .iter()
        .fold(text, |text, (name, value)| text.replace(name, value));
    fs::write(control.join("control"), filled)?;

    let package = dir.join(format!("systole_{version}_{architecture}.deb"));
    build(&root, &package, compression)?;
    Ok(package)
}

fn build(root: &Path, package: &Path, compression: Compression) -> io::Result<()> {
    let mut build = Command::new("dpkg-deb");
    build.args(match compression {
        Compression::Xz => ["-Zxz", "-z3"],
        Compression::None => ["-Znone", "-z0"],
    });
    build.args(["--root-owner-group", "--build"]);
    run::output(build.arg(root).arg(package)).map(drop)
}

/// Returns the size of all files below a directory, in bytes.
fn size(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        bytes += match entry.file_type()?.is_dir() {
            true => size(&entry.path())?,
            false => entry.path().symlink_metadata()?.len(),
        };
    }
    Ok(bytes)
}

/// Returns the minor version of the C library that a program needs: the newest one in its symbols (`GLIBC_2.34`).
pub(crate) fn libc_minor(program: &[u8]) -> u32 {
    const MARK: &[u8] = b"GLIBC_2.";
    let named = program.windows(MARK.len()).enumerate();
    let named = named.filter(|(_, bytes)| *bytes == MARK);
    let minor = named.filter_map(|(at, _)| {
        let digits = program.get(at + MARK.len()..)?.iter();
        let digits = digits.take_while(|b| b.is_ascii_digit()).copied().collect();
        String::from_utf8(digits).ok()?.parse::<u32>().ok()
    });
    minor.max().unwrap_or(31)
}

fn maintainer_script(name: &str) -> io::Result<String> {
    let text = fs::read_to_string(run::root().join("packaging/debian").join(name))?;
    Ok(text
        .replace("@KERNEL@", dist::oldest_kernel())
        .replace("@LEVEL_CHECK@\n", &dist::level_check()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_package_refuses_an_old_kernel() {
        if !run::exists("dpkg") {
            return println!("skipped: the check of the kernel: dpkg is not installed");
        }
        let script = maintainer_script("preinst").unwrap();
        let preinst = |options: &[&str], action| {
            let mut shell = Command::new("setarch");
            shell.arg(std::env::consts::ARCH).args(options);
            run::output(shell.args(["sh", "-c", &script, "preinst", action]))
        };
        for action in ["install", "upgrade"] {
            preinst(&[], action).unwrap();
            let refusal = preinst(&["--uname-2.6"], action).unwrap_err().to_string();
            assert!(
                refusal.contains("5.10 or later, but this machine runs 2.6."),
                "{refusal}"
            );
        }
        preinst(&["--uname-2.6"], "abort-upgrade").unwrap();
    }

    #[test]
    fn the_package_refuses_a_running_cluster_whose_level_is_too_low() {
        if !run::exists("dpkg") {
            return println!("skipped: the check of the feature level: dpkg is not installed");
        }
        // A function takes the place of the installed program. It fails if no daemon answers.
        let installed = r#"systole() { [ -n "$STATUS" ] && echo "$STATUS"; }"#;
        let script = format!("{installed}\n{}", maintainer_script("preinst").unwrap());
        let upgrade = |status: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &script, "preinst", "upgrade"]);
            run::output(shell.env("STATUS", status)).map_err(|error| error.to_string())
        };
        let running = |version: &str, rest: &str| {
            upgrade(&format!(
                "  version    {version} (1a2b3c4d)\n  alpha            online (life 1)\n{rest}"
            ))
        };
        for (version, rest, said) in [
            ("0.1.0", "", "runs at feature level 1,"),
            ("0.6.0", "feature level 6", "runs at feature level 6,"),
            (
                "0.7.0",
                "feature level 5, held back by c (not heard)",
                "held back by c (not heard)",
            ),
            (
                "0.7.0",
                "feature level 4\nthe option x holds that level",
                "the option x holds",
            ),
            (
                dist::VERSION,
                "crmd still runs version 0.3.0: x\nfeature level 3",
                "runs at feature level 3,",
            ),
        ] {
            let refusal = running(version, rest).unwrap_err();
            assert!(refusal.contains(said), "{refusal}");
        }
        running("0.7.0", "feature level 7").unwrap();
        running(dist::VERSION, "feature level 6").unwrap();
        upgrade("  version    0.7.0\nfeature level 1").unwrap();
        upgrade("").unwrap();
    }

    #[test]
    fn the_newest_symbol_counts() {
        let program = b"\0GLIBC_2.2.5\0x\0GLIBC_2.34\0GLIBC_2.17\0GLIBC_2.";
        assert_eq!(libc_minor(program), 34);
    }
}
