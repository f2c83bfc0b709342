//! Signs a release of empty packages with a new key, and has apt and dnf judge the repositories. Neither installs anything.

use super::*;
use crate::packages;
use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpListener},
    thread,
};

/// gpg's agent has its socket in the key's directory, whose path must therefore be short. The agent ends with the directory.
struct Home(PathBuf);

impl Drop for Home {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn write(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

fn alter(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(file, bytes).unwrap();
}

fn empty_release(dir: &Path) {
    let control =
        "Package: systole\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n";
    write(&dir.join("deb/DEBIAN/control"), control);
    let mut build = Command::new("dpkg-deb");
    run::output(
        build
            .args(["--build", "deb", "systole.deb"])
            .current_dir(dir),
    )
    .unwrap();
    let package = dir.join("systole.all.rpm");
    let built = rpm::empty_packages(&dist::empty_folder("sign-test-rpm").unwrap());
    let stand_in = rpm::stand_ins(&package)[0].clone();
    fs::copy(built.join("systole.rpm"), &package).unwrap();
    fs::copy(built.join("corosync.rpm"), &stand_in).unwrap();
    checksums(dir, &[dir.join("systole.deb"), package, stand_in]).unwrap();
}

/// Serves the files of a folder over HTTP. With a local file as its source, apt 3 does not say why it refuses a package.
fn serve(folder: PathBuf) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head.first().and_then(|line| line.split(' ').nth(1));
            let (status, body) = match fs::read(folder.join(format!(".{}", path.unwrap_or("/")))) {
                Ok(body) => ("200 OK", body),
                Err(_) => ("404 Not Found", Vec::new()),
            };
            let length = body.len();
            let head = format!("HTTP/1.0 {status}\r\nContent-Length: {length}\r\n\r\n");
            let _ = stream.write_all(&[head.into_bytes(), body].concat());
        }
    });
    address
}

/// Runs `apt-get` as a machine whose only source is the repository.
fn apt(dir: &Path, repository: &Path, server: SocketAddr, words: &[&str]) -> io::Result<String> {
    let (root, from) = (dir.join("apt"), repository.display());
    let source = format!("deb [signed-by={from}/{PUBLIC_KEY}] http://{server}/apt ./\n");
    write(&root.join("etc/apt/sources.list"), &source);
    let settings = format!(
        "Dir \"{}\";\nAPT::Sandbox::User \"root\";\nAcquire::http {{ Proxy \"DIRECT\"; Pipeline-Depth \"0\"; }};\n",
        root.display()
    );
    write(&root.join("apt.conf"), &settings);
    write(&root.join("var/lib/dpkg/status"), "");
    fs::create_dir_all(root.join("var/lib/apt/lists/partial"))?;
    let _ = fs::remove_file(root.join("systole_1_all.deb"));
    let mut apt = Command::new("apt-get");
    run::output(
        apt.env("APT_CONFIG", root.join("apt.conf"))
            .args(words)
            .current_dir(root),
    )
}

/// Returns the packages that dnf finds in the repository, after it has verified the index.
fn offered_by_dnf(repository: &Path) -> io::Result<String> {
    let (root, from) = (dist::empty_folder("sign-test-dnf")?, repository.display());
    let source = format!(
        "[systole]\nname=x\nbaseurl=file://{from}/rpm\ngpgkey=file://{from}/{PUBLIC_KEY}\nrepo_gpgcheck=1\nskip_if_unavailable=0\n"
    );
    write(&root.join("etc/yum.repos.d/systole.repo"), &source);
    let mut dnf = Command::new("dnf");
    dnf.args(["--assumeyes", "--quiet", "--releasever=9", "--installroot"])
        .arg(&root);
    let offered = run::output(dnf.args(["repoquery", "--queryformat=%{name}"]));
    // dnf has started an agent of gpg, which ends with its directory.
    fs::remove_dir_all(root)?;
    offered
}

#[test]
#[ignore = "slow: needs root, makes a key and runs apt and dnf"]
fn apt_and_dnf_accept_the_repositories_until_a_file_is_altered() {
    let mut needed = PROGRAMS.iter().map(|(program, _)| *program).chain(["dnf"]);
    if !run::is_root() || !needed.all(run::exists) {
        let names = packages::FOR_SIGNING.join(", ");
        return println!("skipped: the signed repositories: they need root, {names}");
    }
    let dir = dist::empty_folder("sign-test").unwrap();
    let home = Home(std::env::temp_dir().join(format!("sign-test-{}", std::process::id())));
    fs::create_dir(&home.0).unwrap();
    let key = Key {
        name: "test@example.org",
        home: Some(&home.0),
    };
    let mut generate = key.command("gpg");
    generate.args([
        "--batch",
        "--passphrase=",
        "--quick-generate-key",
        key.name,
        "rsa2048",
    ]);
    run::output(&mut generate).unwrap();
    empty_release(&dir);
    let signed = key.sign_release(&dir).unwrap();
    let (downloads, repository) = (signed.join("downloads"), signed.join("repository"));

    let check = "gpg --verify SHA256SUMS.asc SHA256SUMS && sha256sum --check SHA256SUMS";
    run::output(key.command("sh").args(["-c", check]).current_dir(downloads)).unwrap();

    let server = serve(repository.clone());
    let apt = |words: &[&str]| apt(&dir, &repository, server, words);
    apt(&["update", "--error-on=any"]).unwrap();
    apt(&["download", "systole"]).unwrap();
    alter(&repository.join("apt/systole.deb"));
    let refusal = apt(&["download", "systole"]).unwrap_err();
    assert!(
        refusal.to_string().contains("Hash Sum mismatch"),
        "{refusal}"
    );

    assert_eq!(offered_by_dnf(&repository).unwrap(), "systole");
    let rpmkeys = |words: [&str; 2]| {
        let mut rpmkeys = Command::new("rpmkeys");
        rpmkeys.arg("--dbpath").arg(dir.join("db")).args(words);
        run::output(rpmkeys.current_dir(&repository))
    };
    rpmkeys(["--import", PUBLIC_KEY]).unwrap();
    let verdict = rpmkeys(["--checksig", "rpm/systole.all.rpm"]).unwrap();
    assert!(verdict.ends_with("signatures OK"), "{verdict}");
    alter(&repository.join("rpm/repodata/repomd.xml"));
    let refusal = offered_by_dnf(&repository).unwrap_err().to_string();
    assert!(refusal.contains("signature"), "{refusal}");

    alter(&dir.join("systole.deb"));
    assert!(key.sign_release(&dir).is_err() && !signed.exists());
}
