//! What the cluster tells an agent, and how the agent answers (OCF resource agent API 1.1).

use ocf_runner::OcfCode;
use replication::Nodes;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    env,
    path::PathBuf,
    time::{Duration, Instant},
};

/// The timeout of an operation that has none.
const USUAL_TIMEOUT: Duration = Duration::from_secs(60);

/// How the names of the variables with the parameters begin.
pub(crate) const PREFIX: &str = "OCF_RESKEY_";

/// How the names of the parameters with the meta attributes begin.
const META: &str = "CRM_meta_";

/// One call of an agent.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// The id of the primitive.
    pub(crate) id: String,
    /// The folder for files that last until the next boot.
    pub(crate) scratch_dir: PathBuf,
    parameters: BTreeMap<String, String>,
    began: Instant,
}

/// What another process of the same resource needs to carry out a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sent {
    parameters: BTreeMap<String, String>,
    elapsed: Duration,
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

/// Gives the reason for a failure, and returns the exit code.
pub(crate) fn conclude(result: Result<OcfCode, Failure>) -> u8 {
    let code = result.unwrap_or_else(|failure| {
        give_reason(&failure.text);
        failure.code
    });
    u8::try_from(code.number()).unwrap_or(1)
}

impl Call {
    pub(crate) fn from_environment() -> Self {
        let parameters = env::vars_os().filter_map(|(name, value)| {
            let name = name.to_str()?.strip_prefix(PREFIX)?.to_owned();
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

    pub(crate) fn sent(&self) -> Sent {
        Sent {
            parameters: self.parameters.clone(),
            elapsed: self.began.elapsed(),
        }
    }

    /// The same without what differs from one operation to the next.
    pub(crate) fn lasting(&self) -> Sent {
        let mut parameters = self.parameters.clone();
        parameters.retain(|name, _| {
            name.strip_prefix(META)
                .is_none_or(|meta| ["on_node", "clone_max", "promoted_max"].contains(&meta))
        });
        Sent {
            parameters,
            elapsed: Duration::ZERO,
        }
    }

    /// The call for the same resource that another process has sent.
    pub(crate) fn with(&self, sent: Sent) -> Self {
        let now = Instant::now();
        Self {
            parameters: sent.parameters,
            began: now.checked_sub(sent.elapsed).unwrap_or(now),
            ..self.clone()
        }
    }

    pub(crate) fn with_meta(mut self, pairs: &[(&str, &str)]) -> Self {
        for (name, value) in pairs {
            self.parameters
                .insert(format!("{META}{name}"), (*value).to_owned());
        }
        self
    }

    /// The variables from which a child process reads the same parameters.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (String, &String)> {
        let all = self.parameters.iter();
        all.map(|(name, value)| (format!("{PREFIX}{name}"), value))
    }

    /// Returns a parameter, unless it is missing or empty.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        let value = self.parameters.get(name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns a meta attribute, whose name has underscores for hyphens.
    pub(crate) fn meta(&self, name: &str) -> Option<&str> {
        self.parameter(&format!("{META}{name}"))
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

    /// The time and the operation of a notification, such as `("pre", "promote")`.
    pub(crate) fn notification(&self) -> (&str, &str) {
        let event = self.meta("notify_type").zip(self.meta("notify_operation"));
        event.unwrap_or_default()
    }

    /// The nodes in one of the lists of a notification, or of an operation of a clone with notifications.
    pub(crate) fn named(&self, list: &str) -> Nodes {
        let nodes = self
            .meta(&format!("notify_{list}_uname"))
            .unwrap_or_default();
        nodes.split_whitespace().map(str::to_owned).collect()
    }

    /// Whether this node is in that list.
    pub(crate) fn is_named_in(&self, list: &str) -> bool {
        self.meta("on_node")
            .is_some_and(|me| self.named(list).contains(me))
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
