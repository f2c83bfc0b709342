//! Carries over when the old cluster took over without fencing, and compares the new one's forecast with that.

use super::{found::Found, installation::Stack};
use cib::Element;
use protocol::unfenced::{Choice, Stakes};
use scheduler::{NoQuorum, Options, view::View};

/// Corosync's default `token`, and what each node beyond two adds to it.
const TOKEN_MS: (u64, u64) = (3_000, 650);
/// Corosync forms a new membership after `token` and `consensus`, which by default is 1.2 times as long. This is their sum in tenths.
const TOKEN_TENTHS: u64 = 22;
/// A forecast is no more exact than this.
const MARGIN_S: u64 = 3;

/// How the old cluster dealt with a lost node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Old {
    stack: Stack,
    /// One node of a pair had a quorum.
    two_node: bool,
    /// The silence that it rode out, if that was set.
    tolerance_ms: Option<u64>,
}

impl Old {
    pub(super) fn of(found: &Found, stack: Stack) -> Self {
        Self {
            stack,
            two_node: found.two_node || stack == Stack::Heartbeat,
            tolerance_ms: found.tolerance.as_ref().map(|(ms, _)| *ms),
        }
    }

    /// The value of `takeover-without-fencing` that stands for it. What comes from keepalived ignores the quorum instead.
    pub(super) fn choice(self) -> Option<Choice> {
        match self.stack {
            Stack::Keepalived => None,
            _ if self.two_node => Some(Choice::TwoNode),
            _ => Some(Choice::Majority),
        }
    }

    /// Returns the forecast for the new cluster, given the document in which its resources run. With fencing, there is none.
    pub(super) fn forecast(
        self,
        started: &Element,
        (nodes, has_witness): (usize, bool),
        now_s: i64,
    ) -> Vec<String> {
        let Some(new) = diagnosis::status::takeover::of_document(started, has_witness, now_s)
        else {
            return Vec::new();
        };
        let ignores = Options::of(started, now_s).no_quorum == NoQuorum::Ignore;
        let took_over = self.two_node || nodes > 2 || has_witness || ignores;
        let old = self.seconds(nodes).filter(|_| took_over);
        let slower = old.filter(|(_, old_s)| new.after_s.is_none_or(|s| s > old_s + MARGIN_S));
        let slower = slower.map(|(name, old_s)| {
            format!("That is slower than under {name}, which takes over after about {old_s} s.")
        });
        let lines = [new.what].into_iter().chain(slower);
        lines.chain([new.next]).collect()
    }

    /// The old software, and the seconds that it needs to give a node up.
    fn seconds(self, nodes: usize) -> Option<(&'static str, u64)> {
        let usual_ms = TOKEN_MS.0 + TOKEN_MS.1 * nodes.saturating_sub(2) as u64;
        let (name, ms) = match self.stack {
            Stack::Corosync => {
                let token_ms = self.tolerance_ms.unwrap_or(usual_ms);
                ("Pacemaker", token_ms.saturating_mul(TOKEN_TENTHS) / 10)
            }
            Stack::Heartbeat => ("Heartbeat", self.tolerance_ms?),
            Stack::Keepalived => return None,
        };
        Some((name, ms.div_ceil(1_000)))
    }
}

/// Whether all resources are known to keep no data, as addresses are. For any others, only the owner may choose a takeover without proof.
pub(super) fn has_no_data(document: &Element, now_s: i64) -> bool {
    let (options, view) = (Options::of(document, now_s), View::of(document, now_s));
    let stakes = Stakes::of(document, &options, &view);
    stakes.with_data.is_empty() && stakes.undeclared.is_empty()
}
