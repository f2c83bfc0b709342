//! Predicts and measures the outage of an address that Hetzner has to switch.
//!
//! A probe cannot do that, because a node answers its own requests to such an address wherever that leads. So the outage is the
//! time in which the route was out of service: from the stop or the loss of the old server until Hetzner has confirmed the new one.

use super::{
    plan::{Act, Plan},
    verdict::{self, Check, Seen},
};
use crate::routes::{self, Switch};
use cib::Element;
use dashboard::model::span;
use diagnosis::drill::Forecast;

/// A switch that a fault causes.
pub(super) struct Expected {
    pub(super) switch: Switch,
    /// The outage, in words.
    outage: String,
}

pub(super) fn expected(document: &Element, plan: &Plan, forecast: &Forecast) -> Vec<Expected> {
    let all = routes::switches(document, &forecast.before, &forecast.during).into_iter();
    let expected = all.map(|switch| {
        let Switch { from, takes, .. } = &switch;
        let outage = match &plan.act {
            _ if forecast.fenced.contains(from) => {
                format!("{takes}, plus the time to fence {from}")
            }
            Act::Ban(_) if switch.route.migrates => {
                format!("none, because {from} answers meanwhile")
            }
            _ => format!("{takes}, plus the time to stop and start the service"),
        };
        Expected { switch, outage }
    });
    expected.collect()
}

impl Expected {
    pub(super) fn prediction(&self) -> String {
        let Switch {
            route, to, takes, ..
        } = &self.switch;
        format!(
            "Hetzner would switch {} to {to}, which takes {takes}. Predicted outage: {}.\n",
            route.address, self.outage
        )
    }

    /// Compares the prediction with what was seen. `after` is the document at the end.
    pub(super) fn check(&self, seen: &Seen, after: Option<&Element>, max_ms: Option<u64>) -> Check {
        let route = &self.switch.route;
        let down_ms = seen
            .downtime_ms
            .as_ref()
            .map(|all| all.get(&route.id).copied());
        let mut summary = match down_ms {
            None => "outage unknown".to_owned(),
            Some(None) => "no outage".to_owned(),
            Some(Some(ms)) => format!("outage of {}", span(ms)),
        };
        let mut now = after.into_iter().flat_map(diagnosis::routes::all);
        let has_moved = seen
            .cluster
            .during
            .get(&route.id)
            .nodes
            .contains(&self.switch.to);
        if let Some(s) = now
            .find(|it| it.id == route.id && has_moved)
            .and_then(|it| it.record.took_s)
        {
            summary += &format!("; the switch took {s} s");
        }
        Check {
            kind: "address",
            name: route.address.clone(),
            summary: format!("{summary}; predicted: {}", self.outage),
            broken: Vec::from_iter(verdict::too_long(down_ms.flatten(), max_ms)),
        }
    }
}
