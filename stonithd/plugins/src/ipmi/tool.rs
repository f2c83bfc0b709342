//! Fencing with the program `ipmitool`, which supports every login method. Passwords and keys are never passed as arguments.

use super::{Order, native, settings::Settings, suite::Accepted};
use crate::{
    Until,
    fault::{Fault, Retry},
    program,
    secret::Secret,
};
use process::End;
use std::{ffi::OsStr, os::unix::ffi::OsStrExt, path::Path, time::Duration};
use stonithd_core::Power;

/// Possible paths of ipmitool.
const PLACES: &[&str] = &[
    "/usr/bin/ipmitool",
    "/usr/sbin/ipmitool",
    "/usr/local/bin/ipmitool",
];

/// Time-out for asking this machine's own BMC, which needs no network.
const OWN: Duration = Duration::from_secs(5);

/// One run of ipmitool needs about this many answers, each of which may take `login_timeout`.
const ANSWERS: u64 = 10;

/// Returns the path of ipmitool, if it is installed.
pub(super) fn path() -> Option<&'static Path> {
    let mut places = PLACES.iter().map(Path::new);
    places.find(|path| path.is_file())
}

/// Carries out one order.
///
/// # Errors
/// The reason.
pub(super) async fn ask(
    settings: &Settings,
    accepted: &Accepted,
    address: &str,
    order: Order,
    until: Until,
) -> Result<Power, Fault> {
    let (word, wanted) = match order {
        Order::Status | Order::Rehearse => return status(settings, accepted, address, until).await,
        Order::Switch(Power::Off) => ("off", Power::Off),
        Order::Switch(Power::On) => ("on", Power::On),
        Order::Cycle => ("cycle", Power::On),
    };
    let complaint = match run(
        settings,
        accepted,
        address,
        &["chassis", "power", word],
        until,
    )
    .await
    {
        Ok(_) => return Ok(wanted),
        Err(complaint) if complaint.is_refused_login() => return Err(complaint),
        Err(complaint) => complaint,
    };
    // Some BMCs report an error if the machine is already in the wanted state.
    match status(settings, accepted, address, until).await {
        Ok(power) if power == wanted => Ok(wanted),
        _ => Err(complaint),
    }
}

/// Returns the system id that the BMC reports, in the format of `dmidecode`; `None` if it reports none.
pub(super) async fn machine(settings: &Settings, address: &str, until: Until) -> Option<String> {
    let said = run(
        settings,
        &Accepted::default(),
        address,
        &["mc", "guid"],
        until,
    )
    .await
    .ok()?;
    let lines = said.lines().filter_map(|line| line.split_once(':'));
    let mut values = lines.filter(|(name, _)| name.trim() == "System GUID");
    values.next().map(|(_, guid)| guid.trim().to_owned())
}

/// Returns the address of this machine's own BMC, if it has one and the kernel can access it.
pub async fn own_controller() -> Option<String> {
    let done = program(path()?, OWN)
        .args(["lan", "print"])
        .run()
        .await
        .ok()?;
    address(&done.stdout.text())
}

fn address(said: &str) -> Option<String> {
    let pairs = said.lines().filter_map(|line| line.split_once(':'));
    let mut pairs = pairs.map(|(name, value)| (name.trim(), value.trim()));
    let (_, address) = pairs.find(|(name, _)| *name == "IP Address")?;
    (address != "0.0.0.0" && !address.is_empty()).then(|| address.to_owned())
}

async fn status(
    settings: &Settings,
    accepted: &Accepted,
    address: &str,
    until: Until,
) -> Result<Power, Fault> {
    let said = run(
        settings,
        accepted,
        address,
        &["chassis", "power", "status"],
        until,
    )
    .await?;
    match said.trim() {
        "Chassis Power is off" => Ok(Power::Off),
        "Chassis Power is on" => Ok(Power::On),
        other => Err(Fault::lasting(format!(
            "ipmitool reports an unknown power state at {address}: '{other}'"
        ))),
    }
}

async fn run(
    settings: &Settings,
    accepted: &Accepted,
    address: &str,
    command: &[&str],
    until: Until,
) -> Result<String, Fault> {
    let tool = path().ok_or_else(|| Fault::lasting("ipmitool is not installed on this node, and this device needs it (cipher, target or lanplus=0)"))?;
    if settings.kg.as_ref().is_some_and(|key| key.0.contains(&0)) {
        return Err(Fault::lasting(
            "ipmitool takes a hexadecimal_kg with the byte 00 only as an argument, which every user could read: use cipher suite 3 or 17, or another key",
        ));
    }
    // ipmitool would take much longer to give up on a BMC that is dead.
    native::greet(settings, address, until).await?;
    if !settings.lanplus || settings.cipher.is_some() {
        return run_once(tool, settings, address, command, until).await;
    }
    let mut complaint = String::new();
    // Left to itself, ipmitool asks the BMC for a list of suites, which takes long where that question is ignored.
    for suite in accepted.to_try(settings, address) {
        let cipher = Some(suite.to_string());
        let settings = Settings {
            cipher,
            ..settings.clone()
        };
        match run_once(tool, &settings, address, command, until).await {
            // A wrong password is not tried again: BMCs lock users out.
            Err(fault) if fault.retry == Retry::OtherLogin => {
                complaint =
                    format!("{fault} (with cipher suite {suite}; to try another, set cipher)");
            }
            other => return other.inspect(|_| accepted.note(&settings, address, suite)),
        }
    }
    Err(Fault::of_login(complaint))
}

async fn run_once(
    tool: &Path,
    settings: &Settings,
    address: &str,
    command: &[&str],
    until: Until,
) -> Result<String, Fault> {
    let password = settings.password.as_ref().map_or("", Secret::reveal);
    let limit_ms = settings.login_timeout_ms.saturating_mul(ANSWERS);
    let limit = until.within(limit_ms).left();
    let mut program = program(tool, limit)
        .args(arguments(settings, address))
        .args(command)
        .stdin(format!("{password}\n"));
    if let Some(key) = &settings.kg {
        program = program.env("IPMI_KGKEY", OsStr::from_bytes(&key.0));
    }
    let done = program.run().await.map_err(Fault::passing)?;
    match done.end {
        End::Exited(0) => Ok(done.stdout.text()),
        End::TimedOut => Err(Fault::uncertain(format!(
            "ipmitool got no answer in time from the BMC at {address}"
        ))),
        _ => {
            let (what, said) = (command.last().unwrap_or(&""), done.stderr.text());
            let subject = format!("ipmitool failed with '{what}' at {address}");
            Err(complaint(&said).about(subject))
        }
    }
}

/// Translates what ipmitool has written, because its exit code is the same for every failure. Warnings may come first.
fn complaint(said: &str) -> Fault {
    let lines = || said.lines().map(str::trim).filter(|l| !l.is_empty());
    let line_with = |words: &str| lines().find(|line| line.contains(words));
    // The cipher suite is agreed on in this exchange, before a password is used.
    if let Some(line) = line_with("open session response") {
        return Fault::of_login(line);
    }
    // The BMC has just answered a greeting, and has no objection to the suite.
    if let Some(line) = line_with("Unable to establish") {
        return Fault::refused_login(format!("{line}; check the user and the password"));
    }
    let cause = lines().find(|line| !line.contains("IANA PEN registry"));
    Fault::uncertain(cause.unwrap_or("no error message"))
}

fn arguments(settings: &Settings, address: &str) -> Vec<String> {
    let interface = match settings.lanplus {
        true => "lanplus",
        false => "lan",
    };
    let port = settings.port.to_string();
    let privilege = settings.privilege.to_uppercase();
    let mut all = vec![
        "-I", interface, "-H", address, "-p", &port, "-L", &privilege,
    ];
    // It would otherwise repeat a step of the login after a second, which spoils the login.
    let patience_s = settings.login_timeout_ms.div_ceil(1_000).to_string();
    all.extend(["-N", &patience_s, "-R", "2"]);
    // The password is passed over a pipe that no other process can read.
    all.extend(["-f", "/dev/stdin", "-U", &settings.user]);
    let auth = settings.auth.as_ref().map(|auth| auth.to_uppercase());
    let more = [
        ("-C", &settings.cipher),
        ("-t", &settings.bridge),
        ("-A", &auth),
    ];
    for (option, value) in more {
        all.extend(value.iter().flat_map(|value| [option, value.as_str()]));
    }
    if settings.kg.is_some() {
        all.push("-K");
    }
    all.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn where_the_own_controller_is() {
        let said = "Set in Progress         : Set Complete\nIP Address Source       : Static Address\n\
            IP Address              : 192.0.2.11\nSubnet Mask             : 255.255.255.0\n";
        assert_eq!(address(said), Some("192.0.2.11".to_owned()));
        assert_eq!(address(&said.replace("192.0.2.11", "0.0.0.0")), None);
    }

    #[test]
    fn a_warning_does_not_hide_the_cause() {
        let after_warning = |cause: &str| {
            complaint(&format!(
                "IANA PEN registry open failed: No such file or directory\n{cause}\n"
            ))
        };
        let no_session = "Error: Unable to establish IPMI v2 / RMCP+ session";
        let no_suite =
            format!("Error in open session response message : invalid role\n\n{no_session}");
        assert_eq!(after_warning(&no_suite).retry, Retry::OtherLogin);
        assert!(after_warning(no_session).is_refused_login());
        let busy = "Set Chassis Power Control to Down/Off failed: Node busy";
        assert_eq!(after_warning(busy), Fault::uncertain(busy));
    }

    #[tokio::test]
    async fn no_secret_is_an_argument() {
        let parameters = [
            ("username", "admin"),
            ("password", "s3cret"),
            ("hexadecimal_kg", "6b6579"),
            ("cipher", "17"),
            ("auth", "md5"),
        ];
        let parameters = parameters.map(|(n, v)| (n.to_owned(), v.to_owned()));
        let settings = Settings::read(&parameters.into(), Until::after(1_000)).await;
        let all = arguments(&settings.unwrap(), "192.0.2.1").join(" ");
        assert_eq!(
            all,
            "-I lanplus -H 192.0.2.1 -p 623 -L ADMINISTRATOR -N 5 -R 2 -f /dev/stdin -U admin -C 17 -A MD5 -K"
        );
    }
}
