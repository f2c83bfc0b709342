//! Feeds this host's watchdog when the core says so (safety.md, 25).
//!
//! Must never open the device before the first such command, because opening feeds it; nor stop it, unless told to.

use crate::machine::Clock;
use rustix::ioctl::{Getter, Opcode, Updater, ioctl, opcode};
use std::{
    fmt::Debug,
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{FileTypeExt, MetadataExt},
    path::PathBuf,
};
use transport::config;

/// Pause before a device that could not be used is tried again.
const AGAIN_MS: u64 = 60_000;

/// How long after this daemon's last feeding the host is reset at the latest. The kernel feeds once more when it closes the
/// device for a daemon that has died, which may be at the very end of the time-out.
pub(crate) fn resets_within_ms(settings: &config::Watchdog) -> u64 {
    2 * settings.timeout_ms()
}

/// A running watchdog. If it is dropped, it keeps running.
trait Device: Debug + Send {
    /// Restarts its timer.
    fn feed(&mut self) -> io::Result<()>;

    /// Stops its timer.
    fn stop(&mut self) -> io::Result<()>;
}

/// The configured watchdog.
#[derive(Debug)]
pub(crate) struct Watchdog {
    settings: config::Watchdog,
    device: Option<Box<dyn Device>>,
    again_ms: u64,
}

impl Watchdog {
    /// Does not touch the device yet.
    pub(crate) fn new(settings: config::Watchdog) -> Self {
        Self {
            settings,
            device: None,
            again_ms: 0,
        }
    }

    /// Feeds it, unless this process has been held up beyond `until_ms`. Returns whether that has started it.
    pub(crate) fn feed(&mut self, clock: &dyn Clock, until_ms: u64, is_promised: bool) -> bool {
        let now_ms = clock.now().mono_ms;
        if now_ms > until_ms || now_ms < self.again_ms {
            return false;
        }
        let path = self.settings.device.display();
        if let Some(device) = &mut self.device {
            if let Err(error) = device.feed() {
                tracing::error!("cannot feed the watchdog {path}: {error}; it may reset this host");
            }
            return false;
        }
        match open(&self.settings, is_promised) {
            Ok(device) => {
                let timeout_s = self.settings.timeout_s;
                tracing::info!("the watchdog {path} is running, with a time-out of {timeout_s} s");
                self.device = Some(device);
            }
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                tracing::warn!(
                    "another program has the watchdog {path}, so only a device can fence this node; if that program is sbd, \
                     remove [watchdog] from systole.toml"
                );
                self.again_ms = now_ms + AGAIN_MS;
            }
            Err(error) => {
                tracing::error!(
                    "cannot use the watchdog {path}: {error}; only a device can fence this node"
                );
                self.again_ms = now_ms + AGAIN_MS;
            }
        }
        self.device.is_some()
    }

    /// Stops it, also if an earlier run of the daemon has started it.
    pub(crate) fn stop(&mut self) {
        let device = self
            .device
            .take()
            .or_else(|| open(&self.settings, false).ok());
        if let Some(Err(error)) = device.map(|mut device| device.stop()) {
            let path = self.settings.device.display();
            tracing::error!("cannot stop the watchdog {path}: {error}; it will reset this host");
        }
    }
}

fn open(settings: &config::Watchdog, is_promised: bool) -> io::Result<Box<dyn Device>> {
    let is_kernels = fs::metadata(&settings.device)?.file_type().is_char_device();
    insist(settings.reject_virtual_device_unless_allowed(), is_promised)?;
    if !is_kernels {
        let mut stand_in = StandIn(settings.device.clone(), settings.timeout_ms());
        stand_in.feed()?;
        return Ok(Box::new(stand_in));
    }
    let mut device = Kernel(File::options().write(true).open(&settings.device)?);
    match device.set_up(settings, is_promised) {
        Ok(()) => Ok(Box::new(device)),
        Err(error) if is_promised => Err(error),
        Err(error) => device.stop().and(Err(error)),
    }
}

/// Turns a failed safety check of the watchdog into an error, unless an earlier run of the daemon has already started the watchdog
/// (`is_promised`).
///
/// In that case the weakness is only logged, because the cluster already relies on the running timer. Refusing the watchdog would either
/// stop that timer or let it expire and reset this host.
fn insist(safety: Result<(), String>, is_promised: bool) -> io::Result<()> {
    match safety {
        Err(weakness) if is_promised => {
            tracing::error!(
                "the watchdog is not safe, and will be refused after the next boot or stop of this node: {weakness}"
            );
            Ok(())
        }
        checked => checked.map_err(io::Error::other),
    }
}

/// A device of the kernel's watchdog interface (Linux, `Documentation/watchdog/watchdog-api.rst`).
#[derive(Debug)]
struct Kernel(File);

/// `struct watchdog_info`: options, the firmware's version, and the driver's name.
type Info = [u8; 40];
const GET_SUPPORT: Opcode = opcode::read::<Info>(b'W', 0);
/// `WDIOF_MAGICCLOSE` among the options.
const MAGIC_CLOSE: u32 = 0x0100;
const SET_TIMEOUT: Opcode = opcode::read_write::<i32>(b'W', 6);

impl Kernel {
    #[allow(unsafe_code)]
    fn set_up(&mut self, settings: &config::Watchdog, is_promised: bool) -> io::Result<()> {
        // SAFETY: for this request the kernel writes one `watchdog_info`, which has the size of `Info`.
        let info = unsafe { ioctl(&self.0, Getter::<GET_SUPPORT, Info>::new()) }?;
        if info[8..].starts_with(b"Software Watchdog") {
            let weakness = "it is softdog, which stops counting when the kernel hangs";
            insist(settings.consent(weakness), is_promised)?;
        }
        insist(
            outlives_the_daemon(&info, self.has_no_way_out()),
            is_promised,
        )?;
        let mut timeout_s = i32::from(settings.timeout_s);
        // SAFETY: for this request the kernel reads one `int` and writes it back.
        unsafe { ioctl(&self.0, Updater::<SET_TIMEOUT, i32>::new(&mut timeout_s)) }?;
        match timeout_s <= i32::from(settings.timeout_s) {
            true => Ok(()),
            false => Err(io::Error::other(format!(
                "its time-out cannot be less than {timeout_s} s (set timeout_s = {timeout_s} under [watchdog])"
            ))),
        }
    }

    /// Whether its driver never stops the timer (`nowayout`).
    fn has_no_way_out(&self) -> bool {
        /// `/dev/watchdog`, which is another name of the first watchdog.
        const FIRST: (u32, u32) = (10, 130);
        let device = self.0.metadata().map_or(0, |file| file.rdev());
        let path = match (rustix::fs::major(device), rustix::fs::minor(device)) {
            FIRST => "/sys/class/watchdog/watchdog0/nowayout".to_owned(),
            (major, minor) => format!("/sys/dev/char/{major}:{minor}/nowayout"),
        };
        fs::read_to_string(path).is_ok_and(|flag| flag.trim() == "1")
    }
}

/// Checks that the timer keeps running when the device is closed without notice.
fn outlives_the_daemon(info: &Info, has_no_way_out: bool) -> Result<(), String> {
    let options = u32::from_ne_bytes([info[0], info[1], info[2], info[3]]);
    match options & MAGIC_CLOSE != 0 || has_no_way_out {
        true => Ok(()),
        false => Err(String::from(
            "its driver has no \"magic close\", so the timer stops when this daemon dies (load the driver with nowayout=1, or use another watchdog)",
        )),
    }
}

impl Device for Kernel {
    fn feed(&mut self) -> io::Result<()> {
        self.0.write_all(b".")
    }

    /// The kernel stops the timer when the file is closed after this character.
    fn stop(&mut self) -> io::Result<()> {
        self.0.write_all(b"V")
    }
}

/// A file with the time-out in milliseconds, for a lab: it resets the node if the file is older than that.
#[derive(Debug)]
struct StandIn(PathBuf, u64);

impl Device for StandIn {
    fn feed(&mut self) -> io::Result<()> {
        // Not emptied first: it must never look stopped.
        let mut file = File::options().write(true).open(&self.0)?;
        file.write_all(format!("{:<20}", self.1).as_bytes())
    }

    fn stop(&mut self) -> io::Result<()> {
        fs::write(&self.0, "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::Now;

    #[derive(Debug)]
    struct At(u64);

    impl Clock for At {
        fn now(&self) -> Now {
            let (mono_ms, wall_s) = (self.0, 0);
            Now { mono_ms, wall_s }
        }
    }

    fn watchdog(device: &std::path::Path, allow_virtual: bool) -> Watchdog {
        Watchdog::new(config::Watchdog {
            device: device.to_owned(),
            allow_virtual,
            ..config::Watchdog::default()
        })
    }

    #[test]
    fn it_runs_from_the_first_feeding_in_time_until_it_is_stopped() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let timeout = || fs::read_to_string(file.path()).unwrap().trim().to_owned();
        let mut first = watchdog(file.path(), true);
        assert!(!first.feed(&At(101), 100, false), "the process was held up");
        assert_eq!(timeout(), "");
        assert!(first.feed(&At(200), 300, false));
        drop(first);
        assert_eq!(timeout(), "5000", "a daemon that ends leaves it running");
        watchdog(file.path(), true).stop();
        assert_eq!(timeout(), "");
    }

    #[test]
    fn a_daemon_that_would_refuse_the_running_watchdog_does_not_let_it_reset_the_host() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(watchdog(file.path(), false).feed(&At(0), 100, true));
        assert_eq!(fs::read_to_string(file.path()).unwrap().trim(), "5000");
    }

    #[test]
    fn a_driver_that_stops_when_the_daemon_dies_does_not_count() {
        let driver = |options: u32| {
            let mut info = [0; 40];
            info[..4].copy_from_slice(&options.to_ne_bytes());
            info
        };
        // Both can be fed and have their time-out set.
        let (usual, stopping) = (driver(0x8180), driver(0x8080));
        assert!(outlives_the_daemon(&usual, false).is_ok());
        assert!(outlives_the_daemon(&stopping, true).is_ok());
        let said = outlives_the_daemon(&stopping, false).unwrap_err();
        assert!(said.contains("nowayout=1"), "{said}");
    }

    #[test]
    fn what_is_no_hardware_needs_consent_and_what_is_no_watchdog_does_not_count() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(!watchdog(file.path(), false).feed(&At(0), 100, false));
        assert!(!watchdog("/dev/null".as_ref(), true).feed(&At(0), 100, false));
    }
}
