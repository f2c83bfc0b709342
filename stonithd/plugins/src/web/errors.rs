//! What the errors of a web service mean. Each service has one [`Errors`], and nothing else judges its codes.

use crate::fault::Retry;
use reqwest::StatusCode;
use std::time::Duration;

/// What an error says about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// It was not carried out, and may be repeated in a moment.
    Busy,
    /// It was not carried out. A later one may succeed, but the caller has to choose the pause.
    NotNow,
    /// The service has had a fault, and may have carried it out all the same.
    Uncertain,
    /// It will fail until somebody changes something.
    Lasting,
}

/// How one service refuses requests.
#[derive(Debug)]
pub(crate) struct Errors {
    /// The codes that its vendor lists.
    pub(crate) codes: &'static [(&'static str, Meaning)],
    /// How long a harmless request is repeated after [`Meaning::Uncertain`]. The next level of devices waits meanwhile.
    pub(crate) patience: Duration,
    /// How long it locks an address out after three refused logins; `None` if it does not.
    pub(crate) lockout: Option<Duration>,
}

impl Errors {
    /// The status decides for a code that is not listed. An error without a code may be a proxy's.
    pub(super) fn meaning(&self, status: StatusCode, code: &str) -> Meaning {
        match self.codes.iter().find(|(listed, _)| *listed == code) {
            Some((_, meaning)) => *meaning,
            None if status == StatusCode::SERVICE_UNAVAILABLE => Meaning::Busy,
            None if status == StatusCode::TOO_MANY_REQUESTS => Meaning::NotNow,
            None if status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT => {
                Meaning::Uncertain
            }
            None => Meaning::Lasting,
        }
    }
}

impl Meaning {
    pub(super) fn retry(self) -> Retry {
        match self {
            Self::Busy | Self::NotNow => Retry::Later,
            Self::Uncertain => Retry::IfHarmless,
            Self::Lasting => Retry::No,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listed_code_counts_for_more_than_the_status() {
        let errors = Errors {
            codes: &[("maintenance", Meaning::Busy)],
            patience: Duration::ZERO,
            lockout: None,
        };
        for (status, code, meaning) in [
            (StatusCode::FORBIDDEN, "maintenance", Meaning::Busy),
            (StatusCode::FORBIDDEN, "new", Meaning::Lasting),
            (StatusCode::SERVICE_UNAVAILABLE, "", Meaning::Busy),
            (StatusCode::BAD_GATEWAY, "", Meaning::Uncertain),
            (StatusCode::INTERNAL_SERVER_ERROR, "new", Meaning::Uncertain),
        ] {
            assert_eq!(errors.meaning(status, code), meaning, "{status} {code}");
        }
    }
}
