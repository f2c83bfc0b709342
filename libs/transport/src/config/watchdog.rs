//! Settings of this host's watchdog.

use crate::hardware::is_virtual_machine;
use serde::{Deserialize, Serialize};
use std::{
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

/// The device that resets this host when it has lost its quorum with resources running, or its daemon hangs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Watchdog {
    /// The device.
    pub device: PathBuf,
    /// Seconds from the last feeding to the reset (the kernel counts in seconds).
    pub timeout_s: u16,
    /// Accept a watchdog that is not hardware. It stands still when the kernel does, or the virtual machine is paused,
    /// and then resources may run twice.
    pub allow_virtual: bool,
}

impl Default for Watchdog {
    fn default() -> Self {
        Self {
            device: "/dev/watchdog".into(),
            timeout_s: 5,
            allow_virtual: false,
        }
    }
}

impl Watchdog {
    /// Returns the time-out in milliseconds.
    #[must_use]
    pub fn timeout_ms(&self) -> u64 {
        u64::from(self.timeout_s) * 1_000
    }

    /// Checks, without opening the device, that it keeps counting when this machine is paused, or else is allowed not to.
    ///
    /// # Errors
    /// It needs `allow_virtual`. The text says why.
    pub fn check_hardware(&self) -> Result<(), String> {
        match self
            .device
            .metadata()
            .map(|it| it.file_type().is_char_device())
        {
            Ok(false) => self.consent("it is not a device"),
            Ok(true) if is_virtual_machine(Path::new("/")) => {
                self.consent("it stops counting when this virtual machine is paused")
            }
            _ => Ok(()),
        }
    }

    /// Checks that a watchdog with this weakness may be used.
    ///
    /// # Errors
    /// `allow_virtual` is not set.
    pub fn consent(&self, weakness: &str) -> Result<(), String> {
        match self.allow_virtual {
            true => Ok(()),
            false => Err(format!(
                "{weakness}, so resources could run twice (to accept that, set allow_virtual = true under [watchdog])"
            )),
        }
    }
}
