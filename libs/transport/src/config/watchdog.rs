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

    /// Checks that the watchdog is a character device on a physical machine, or that `allow_virtual` is set. A virtual machine's
    /// watchdog is unsafe, because it stops counting while the machine is paused. This does not open the device, which would arm it.
    ///
    /// # Errors
    /// The watchdog may only be used with `allow_virtual`, which is not set. The message says why.
    pub fn reject_virtual_device_unless_allowed(&self) -> Result<(), String> {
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

    /// Checks that the setting `allow_virtual` permits an unreliable watchdog. `weakness` says what makes the watchdog unreliable, and
    /// starts the error message.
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
