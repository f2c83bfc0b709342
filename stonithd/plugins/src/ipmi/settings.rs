//! The parameters of an IPMI device.

use super::{DECLARATION, suite::Suite};
use crate::{
    Until,
    fault::Fault,
    secret::{Secret, secret},
};
use ipmi_rs::app::auth::PrivilegeLevel;
use std::collections::BTreeMap;
use stonithd_core::host_list;

/// Longest user name, in bytes.
const LONGEST_NAME: usize = 16;

/// Longest password of IPMI 2.0, in bytes.
const LONGEST_PASSWORD: usize = 20;

/// Length of a Kg key, in bytes.
const KEY: usize = 20;

/// All parameters of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    /// Addresses of the device's one BMC; empty: each node's BMC is set in `pcmk_host_map`.
    pub(super) addresses: Vec<String>,
    pub(super) port: u16,
    pub(super) user: String,
    pub(super) password: Option<Secret>,
    /// Whether to use IPMI 2.0 instead of 1.5.
    pub(super) lanplus: bool,
    pub(super) cipher: Option<String>,
    pub(super) kg: Option<Key>,
    pub(super) privilege: String,
    pub(super) auth: Option<String>,
    /// Address on the IPMB behind the BMC.
    pub(super) bridge: Option<String>,
    pub(super) delay_ms: u64,
    pub(super) power_wait_ms: u64,
    pub(super) power_timeout_ms: u64,
    pub(super) login_timeout_ms: u64,
}

/// The Kg key of a BMC.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Key(pub(super) Vec<u8>);

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(secret)")
    }
}

impl Settings {
    /// Reads the parameters, and the password from where it is kept.
    ///
    /// # Errors
    /// What is wrong, and what would be correct.
    pub(super) async fn read(
        parameters: &BTreeMap<String, String>,
        until: Until,
    ) -> Result<Self, Fault> {
        let given = DECLARATION.read(parameters)?;
        let own = |name: &str| given.own(name).map(str::to_owned);
        let names = ["password", "password_file", "password_script"];
        Ok(Self {
            addresses: host_list(given.text("ip").unwrap_or_default()),
            port: given.port("ipport")?,
            user: own("username").unwrap_or_default(),
            password: secret(&given, names, until).await?,
            lanplus: given.flag("lanplus")?,
            cipher: own("cipher"),
            kg: given.own("hexadecimal_kg").map(key).transpose()?,
            privilege: given.right("privlvl")?.unwrap_or_default().to_lowercase(),
            auth: given.right("auth")?.map(str::to_lowercase),
            bridge: own("target"),
            delay_ms: given.time_ms("delay")?,
            power_wait_ms: given.time_ms("power_wait")?,
            power_timeout_ms: given.limit_ms("power_timeout")?,
            login_timeout_ms: given.limit_ms("login_timeout")?,
        })
    }

    pub(super) fn level(&self) -> PrivilegeLevel {
        match self.privilege.as_str() {
            "callback" => PrivilegeLevel::Callback,
            "user" => PrivilegeLevel::User,
            "operator" => PrivilegeLevel::Operator,
            _ => PrivilegeLevel::Administrator,
        }
    }

    /// Whether these settings work without `ipmitool`, which supports more login methods.
    pub(super) fn is_native(&self) -> bool {
        let password = self.password.as_ref().map_or("", Secret::reveal);
        self.lanplus
            && self
                .cipher
                .as_ref()
                .is_none_or(|c| Suite::named(c).is_some())
            && self.bridge.is_none()
            && self.user.is_ascii()
            && self.user.len() <= LONGEST_NAME
            && password.len() <= LONGEST_PASSWORD
    }
}

/// Parses a key in hexadecimal digits.
fn key(text: &str) -> Result<Key, Fault> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let wrong = || {
        Fault::lasting(format!(
            "hexadecimal_kg: must be 1 to {KEY} bytes in pairs of hexadecimal digits, and not all 00"
        ))
    };
    let pair = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(pair).collect();
    let mut bytes = bytes.ok_or_else(wrong)?;
    // Trailing zeros can be dropped: shorter keys are padded with zeros anyway.
    while bytes.last() == Some(&0) {
        bytes.pop();
    }
    match bytes.len() <= KEY && !bytes.is_empty() {
        true => Ok(Key(bytes)),
        false => Err(wrong()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(pairs: &[(&str, &str)]) -> Result<Settings, Fault> {
        let pair = |(n, v): &(&str, &str)| ((*n).to_owned(), (*v).to_owned());
        Settings::read(&pairs.iter().map(pair).collect(), Until::after(5_000)).await
    }

    #[tokio::test]
    async fn a_device_of_fence_ipmilan_is_understood() {
        let device = [
            ("ipaddr", "192.0.2.1 198.51.100.1"),
            ("login", "admin"),
            ("passwd_script", "echo s3cret; echo more"),
            ("lanplus", "true"),
            ("privlvl", "ADMINISTRATOR"),
            ("method", "onoff"),
            ("power_wait", "4"),
        ];
        let settings = read(&device).await.unwrap();
        assert_eq!(settings.addresses.len(), 2);
        assert_eq!(settings.password.as_ref().unwrap().reveal(), "s3cret");
        assert_eq!((settings.port, settings.power_wait_ms), (623, 4_000));
        assert!(settings.is_native());
        assert!(!format!("{settings:?}").contains("s3cret"));
    }

    #[tokio::test]
    async fn what_needs_ipmitool() {
        for (name, value) in [
            ("lanplus", "0"),
            ("cipher", "8"),
            ("target", "0x24"),
            ("username", "somebody_with_a_long_name"),
            ("password", "more than twenty bytes"),
        ] {
            assert!(!read(&[(name, value)]).await.unwrap().is_native(), "{name}");
        }
        for suite in ["3", "17"] {
            assert!(read(&[("cipher", suite)]).await.unwrap().is_native());
        }
    }

    #[test]
    fn keys() {
        assert_eq!(key("0x6b656700"), Ok(Key(b"keg".to_vec())));
        assert_eq!(key("6b0065"), Ok(Key(b"k\0e".to_vec())));
        for wrong in ["", "6b6", "xy", "00", &"61".repeat(21), "ä1"] {
            assert!(key(wrong).is_err(), "{wrong}");
        }
    }
}
