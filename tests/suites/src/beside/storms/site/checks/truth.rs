//! Neither the status nor the web page calls a service well while its client has long been failing.
//!
//! A report calls a service well if it shows all its resources in service without a remark, and none of its problems names it.

use crate::beside::storms::{
    calm::{OUTAGE_MS, RECONNECTION_MS},
    cluster::time_of_day,
    site::{
        record::{Medium, Record, Report, Served},
        service::Service,
    },
};
use serde_json::Value;

pub(super) fn untrue_reports(record: &Record) -> Vec<String> {
    let first = |served: &Served, medium| {
        let mut reports = record.reports.iter().filter(|it| it.medium == medium);
        let report =
            reports.find(|it| is_in_long_outage(it, served) && calls_well(it, served.service))?;
        Some(format!(
            "{medium:?} on {} calls {} well at {}, although its client has failed for {} s",
            report.node,
            served.service,
            time_of_day(report.asked_ms.start),
            OUTAGE_MS / 1_000
        ))
    };
    let both = |served| [Medium::Status, Medium::Page].map(|medium| first(served, medium));
    record.served.iter().flat_map(both).flatten().collect()
}

/// The client must still fail when it tries again after the report.
fn is_in_long_outage(report: &Report, served: &Served) -> bool {
    let asked_ms = &report.asked_ms;
    served.gaps_ms().any(|gap| {
        gap.start + OUTAGE_MS <= asked_ms.start && asked_ms.end + RECONNECTION_MS <= gap.end
    })
}

pub(crate) fn calls_well(report: &Report, service: Service) -> bool {
    let (rows, problems) = match report.medium {
        Medium::Status => read_status(&report.text, service),
        Medium::Page => read_page(&report.text, service),
    };
    let mut words = problems.split(|it: char| !it.is_alphanumeric() && it != '-');
    !rows.is_empty() && !rows.contains(&false) && !words.any(|word| service.owns(word))
}

/// Returns for each resource of the service whether it is shown as well, and the text of all problems.
fn read_status(json: &str, service: Service) -> (Vec<bool>, String) {
    let status: Value = serde_json::from_str(json).unwrap_or_default();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let is_well = |it: &Value| {
        let is_flagged = ["failed", "uncertain", "node_is_lost"]
            .iter()
            .any(|flag| it[flag] == true);
        let is_remarked = !list(&it["changes"]).is_empty() || !it["waits_for"].is_null();
        it["serves"] == true && !is_flagged && !is_remarked
    };
    let resources = list(&status["resources"]);
    let own = resources
        .iter()
        .filter(|it| it["id"].as_str().is_some_and(|id| service.owns(id)));
    let problems = list(&status["problems"]);
    (
        own.map(is_well).collect(),
        problems
            .iter()
            .map(|it| format!("{} ", it["what"]))
            .collect(),
    )
}

/// The same for the page, where a group has a row without a colour.
fn read_page(html: &str, service: Service) -> (Vec<bool>, String) {
    let tone = |row: &str| {
        let (id, rest) = row.split_once('"')?;
        let (tone, _) = rest.split_once("<td class=\"")?.1.split_once('"')?;
        (service.owns(id) && tone != "plain").then_some(tone == "good")
    };
    let rows = html.split("<a id=\"why-").skip(1).filter_map(tone);
    let top = html
        .split_once("<h1")
        .and_then(|(_, rest)| rest.split_once("<h2>Nodes"));
    (rows.collect(), top.unwrap_or_default().0.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::beside::storms::site::{record::examples::served, service::WEB};

    /// The client of the web server fails from 10 s to 60 s.
    fn fails(medium: Medium, at_s: u64, text: &str) -> bool {
        let report = Report {
            node: "alpha",
            medium,
            asked_ms: at_s * 1_000..at_s * 1_000 + 500,
            text: text.to_owned(),
        };
        !untrue_reports(&Record {
            served: vec![served(WEB, 10..60)],
            reports: vec![report],
            ..Record::default()
        })
        .is_empty()
    }

    #[test]
    fn a_problem_of_another_service_does_not_make_the_status_true() {
        let status = r#"{"resources": [{"id": "web-server", "serves": true}], "problems": [{"what": "db-server is down."}]}"#;
        assert!(fails(Medium::Status, 40, status));
        assert!(!fails(Medium::Status, 20, status));
        assert!(!fails(Medium::Status, 59, status));
        assert!(!fails(
            Medium::Status,
            40,
            &status.replace("db-server", "web-server")
        ));
        assert!(!fails(Medium::Status, 40, &status.replace("true", "false")));
    }

    #[test]
    fn a_green_row_on_the_page_is_untrue() {
        let page = r#"<h1>1 problem</h1><li>db is down.</li><h2>Nodes</h2><a id="why-web">web</a><td class="plain">group</td>
            <a id="why-web-server">web-server</a><td class="good">Started</td><a id="why-db">db</a><td class="bad">Stopped</td>"#;
        assert!(fails(Medium::Page, 40, page));
        assert!(!fails(Medium::Page, 40, &page.replace("good", "bad")));
        assert!(!fails(Medium::Page, 40, &page.replace("db is", "web is")));
    }
}
