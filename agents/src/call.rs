//! What the cluster tells an agent, and how the agent answers (OCF resource agent API 1.1).

use ocf_runner::OcfCode;
use std::{
    collections::BTreeMap,
    env,
    path::PathBuf,
    time::{Duration, Instant},
};

/// The timeout of an operation that has none.
const USUAL_TIMEOUT: Duration = Duration::from_secs(60);

/// One call of an agent.
#[derive(Debug)]
pub(crate) struct Call {
    /// The id of the primitive.
    pub(crate) id: String,
    /// The folder for files that last until the next boot.
    pub(crate) scratch_dir: PathBuf,
    parameters: BTreeMap<String, String>,
    began: Instant,
}

/// Why an operation has failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: OcfCode,
    pub(crate) text: String,
}

impl Failure {
    pub(crate) fn new(code: OcfCode, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
        }
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self::new(OcfCode::ErrGeneric, text)
    }
}

/// Tells the cluster why the result is not the expected one.
pub(crate) fn give_reason(text: &str) {
    eprintln!("ocf-exit-reason:{}", text.replace('\n', " "));
}

impl Call {
    pub(crate) fn from_environment() -> Self {
        let parameters = env::vars_os().filter_map(|(name, value)| {
            let name = name.to_str()?.strip_prefix("OCF_RESKEY_")?.to_owned();
            Some((name, value.into_string().ok()?))
        });
        let instance = env::var("OCF_RESOURCE_INSTANCE").unwrap_or_default();
        let scratch_dir = env::var_os("HA_RSCTMP").unwrap_or("/run/resource-agents".into());
        Self {
            id: instance.split(':').next().unwrap_or_default().to_owned(),
            scratch_dir: scratch_dir.into(),
            parameters: parameters.collect(),
            began: Instant::now(),
        }
    }

    /// Returns a parameter, unless it is missing or empty.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        let value = self.parameters.get(name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns a meta attribute, whose name has underscores for hyphens.
    pub(crate) fn meta(&self, name: &str) -> Option<&str> {
        self.parameter(&format!("CRM_meta_{name}"))
    }

    /// Returns a parameter that is a time above zero, such as `2s`.
    pub(crate) fn time(&self, name: &str) -> Result<Option<Duration>, Failure> {
        let ms = self
            .parameter(name)
            .map(client::values::time_ms)
            .transpose();
        let wrong = |expected| Failure::new(OcfCode::ErrConfigured, format!("{name}: {expected}"));
        Ok(ms.map_err(wrong)?.map(Duration::from_millis))
    }

    pub(crate) fn is_recurring(&self) -> bool {
        self.meta("interval").is_some_and(|ms| ms != "0")
    }

    pub(crate) fn is_managed(&self) -> bool {
        let value = self.meta("is_managed").and_then(cib::value::boolean);
        value.unwrap_or(true)
    }

    /// The moment at which so many percent of the operation's timeout are over.
    pub(crate) fn after_percent(&self, percent: u32) -> Instant {
        let ms = self.meta("timeout").and_then(|ms| ms.parse().ok());
        let timeout = ms.filter(|ms| *ms > 0).map(Duration::from_millis);
        self.began + timeout.unwrap_or(USUAL_TIMEOUT) / 100 * percent
    }
}
