//! Removes the constraints that `crm_resource --move` and `--ban` created with a lifetime, once it has expired.
//!
//! The rule in such a constraint already ends its effect; deleting it saves people the clean-up. Constraints written by
//! people are never touched.

use crate::{command::Severity, evaluate, lead::Lead};
use cib::Element;
use protocol::{ids::RequestId, request::CibChange};

/// Id prefixes of constraints created by tools.
const OURS: [&str; 2] = ["cli-prefer-", "cli-ban-"];

/// A constraint whose lifetime has expired.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Expired {
    /// Its id.
    id: String,
    /// When it expired, as written in the constraint.
    end: String,
}

/// The tool-created constraints that have expired by `now_s` (seconds since the epoch).
fn expired(document: &Element, now_s: i64) -> Vec<Expired> {
    let constraints = document
        .child("configuration")
        .and_then(|c| c.child("constraints"));
    let locations = constraints
        .into_iter()
        .flat_map(|c| c.children_named("rsc_location"));
    locations
        .filter_map(|location| {
            let id = location.id()?;
            let end = end_of(location)?;
            let ours = OURS.iter().any(|prefix| id.starts_with(prefix));
            let over = scheduler::parse_moment(end, now_s)? <= now_s;
            (ours && over && is_plain(id) && is_plain(end)).then(|| Expired {
                id: id.to_owned(),
                end: end.to_owned(),
            })
        })
        .collect()
}

/// The end date, if the constraint has the exact form that the tools create: one `and` rule with one date expression of
/// the type "before".
fn end_of(location: &Element) -> Option<&str> {
    let mut rules = location.children_named("rule");
    let rule = rules.next().filter(|_| rules.next().is_none())?;
    if rule.attr("boolean-op").is_some_and(|op| op != "and") {
        return None;
    }
    let mut dates = rule.children_named("date_expression");
    let date = dates.next().filter(|_| dates.next().is_none())?;
    date.attr("end")
        .filter(|_| date.attr("operation") == Some("lt"))
}

/// Whether the text can be quoted in an XPath expression.
fn is_plain(text: &str) -> bool {
    !text.contains(['\'', '"'])
}

impl Lead<'_> {
    /// Deletes expired constraints; each attempt is repeated only after a while.
    pub(in crate::lead) fn expire_constraints(&mut self) {
        for Expired { id, end } in expired(&self.local.facts.state.cib, self.local.facts.now.wall_s)
        {
            if !self.once(&id, "expired constraint") {
                continue;
            }
            let (admin_epoch, epoch, _) = evaluate::version(&self.local.facts.state.cib);
            let request_id = RequestId {
                node: self.local.facts.me().to_string(),
                unique: format!("expired-{id}-{admin_epoch}.{epoch}"),
            };
            // Do not delete another constraint that was created under the same id since.
            let xpath = format!(
                "/cib/configuration/constraints/rsc_location[@id='{id}']\
                 [rule/date_expression/@end='{end}']"
            );
            let change = CibChange {
                action: "delete".to_owned(),
                section: None,
                xpath: Some(xpath),
                xml: String::new(),
                allow_create: false,
                origin: format!("coordinator/{}", self.local.facts.me()),
            };
            let text = format!("constraint {id} expired at {end}: removing it");
            self.log(Severity::Info, text);
            self.c.work.changes.queue(request_id, change);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(constraints: &str) -> Element {
        let text = format!(
            "<cib><configuration><constraints>{constraints}</constraints></configuration></cib>"
        );
        Element::parse(&text).unwrap()
    }

    fn location(id: &str, operation: &str, end: &str) -> String {
        format!(
            r##"<rsc_location id="{id}" rsc="r"><rule id="{id}-rule" score="INFINITY" boolean-op="and">
            <expression id="{id}-expr" attribute="#uname" operation="eq" value="n"/>
            <date_expression id="{id}-end" operation="{operation}" end="{end}"/></rule></rsc_location>"##
        )
    }

    fn ids(document: &Element, now_s: i64) -> Vec<String> {
        expired(document, now_s).into_iter().map(|e| e.id).collect()
    }

    #[test]
    fn only_those_of_tools_and_only_after_their_end() {
        let all = [
            location("cli-prefer-r", "lt", "1970-01-01 00:01:00Z"),
            location("cli-ban-r-on-n", "lt", "1970-01-01 00:02:00Z"),
            location("by-hand", "lt", "1970-01-01 00:01:00Z"),
            location("cli-ban-r-on-m", "gt", "1970-01-01 00:01:00Z"),
            r#"<rsc_location id="cli-ban-r-on-o" rsc="r" node="o" score="-INFINITY"/>"#.to_owned(),
        ];
        let document = document(&all.concat());
        assert!(ids(&document, 59).is_empty());
        assert_eq!(ids(&document, 60), ["cli-prefer-r"]);
        assert_eq!(ids(&document, 120), ["cli-prefer-r", "cli-ban-r-on-n"]);
    }

    #[test]
    fn what_nobody_can_read_stays() {
        let odd = location("cli-prefer-r", "lt", "tomorrow");
        assert!(ids(&document(&odd), i64::MAX).is_empty());
    }
}
