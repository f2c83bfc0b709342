//! The `<date_expression>` of a rule: whether it holds at a given time, and when that changes.

use super::{Duration, Fields, local_fields, parse_moment};
use crate::{Element, value};

/// Where a time lies in relation to the times at which an expression holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The time is too early.
    NotYet,
    /// The expression holds.
    InEffect,
    /// The time is too late.
    Expired,
}

/// A `<date_expression>` that has been understood.
#[derive(Clone, Copy, Debug)]
pub struct Expression<'e>(Times<'e>);

#[derive(Clone, Copy, Debug)]
enum Times<'e> {
    /// Both ends are included, in seconds since the epoch. At least one is given.
    Range {
        first_s: Option<i64>,
        last_s: Option<i64>,
    },
    /// The times whose calendar fields match a `<date_spec>`. Without that element, every time matches.
    Calendar(Option<&'e Element>),
}

impl<'e> Expression<'e> {
    /// Reads an expression. It forgives sloppy dates, and counts durations and calendar fields in local time.
    /// A time without a date is on the day of `now_s`.
    ///
    /// Returns `None` if the operation is unknown, or lacks the dates that it needs.
    pub fn read(xml: &'e Element, now_s: i64) -> Option<Self> {
        let moment = |name| parse_moment(xml.attr(name)?, now_s);
        let start_s = moment("start");
        let end_s = moment("end").or_else(|| Some(duration(xml)?.after(start_s?)));
        let (first_s, last_s) = match xml.attr("operation").unwrap_or("in_range") {
            "gt" => (Some(start_s? + 1), None),
            "lt" => (None, Some(end_s? - 1)),
            "in_range" if start_s.or(end_s).is_some() => (start_s, end_s),
            "date_spec" => {
                let spec = xml.child("date_spec");
                return Some(Self(Times::Calendar(spec)));
            }
            _ => return None,
        };
        Some(Self(Times::Range { first_s, last_s }))
    }

    /// Returns whether it holds at a time, in seconds since the epoch.
    pub fn standing(&self, at_s: i64) -> Standing {
        match self.0 {
            Times::Range { first_s, .. } if first_s.is_some_and(|first_s| at_s < first_s) => {
                Standing::NotYet
            }
            Times::Range { last_s, .. } if last_s.is_some_and(|last_s| at_s > last_s) => {
                Standing::Expired
            }
            Times::Calendar(Some(spec)) => by_calendar(spec, local_fields(at_s)),
            Times::Range { .. } | Times::Calendar(None) => Standing::InEffect,
        }
    }

    /// Returns the first time after `at_s` with another standing. That is not calculated for a `<date_spec>`.
    pub fn next_change_s(&self, at_s: i64) -> Option<i64> {
        let Times::Range { first_s, last_s } = self.0 else {
            return None;
        };
        let mut changes_s = first_s.into_iter().chain(last_s.map(|last_s| last_s + 1));
        changes_s.find(|change_s| *change_s > at_s)
    }
}

fn duration(expression: &Element) -> Option<Duration> {
    let xml = expression.child("duration")?;
    let part = |name: &str, factor: i64| {
        let count = xml.attr(name).and_then(value::integer);
        count.unwrap_or(0).saturating_mul(factor)
    };
    Some(Duration {
        years: part("years", 1),
        months: part("months", 1),
        days: part("days", 1).saturating_add(part("weeks", 7)),
        seconds: part("hours", 3600)
            .saturating_add(part("minutes", 60))
            .saturating_add(part("seconds", 1)),
    })
}

/// The first field in this order that does not match decides whether the time is too early or too late.
fn by_calendar(spec: &Element, at: Fields) -> Standing {
    let fields = [
        ("years", at.year),
        ("months", at.month),
        ("monthdays", at.day),
        ("hours", at.hour),
        ("minutes", at.minute),
        ("seconds", at.second),
        ("yeardays", at.yearday),
        ("weekyears", at.weekyear),
        ("weeks", at.week),
        ("weekdays", at.weekday),
    ];
    let standings = fields
        .into_iter()
        .filter_map(|(name, value)| Some(in_ranges(spec.attr(name)?, value)));
    let mut mismatches = standings.filter(|standing| *standing != Standing::InEffect);
    mismatches.next().unwrap_or(Standing::InEffect)
}

/// Compares a value with ranges such as `9-16`, `1,3-5` or `20-`. A range with an invalid bound matches nothing.
fn in_ranges(text: &str, value: i64) -> Standing {
    let bound = |text: &str, open: i64| match text.trim() {
        "" => Some(open),
        number => number.parse().ok(),
    };
    let mut ranges = text.split(',').filter_map(|range| {
        let (low, high) = range.split_once('-').unwrap_or((range, range));
        Some(bound(low, i64::MIN)?..=bound(high, i64::MAX)?)
    });
    if ranges.clone().any(|range| range.contains(&value)) {
        Standing::InEffect
    } else if ranges.any(|range| value < *range.start()) {
        Standing::NotYet
    } else {
        Standing::Expired
    }
}

#[cfg(test)]
mod tests {
    use super::{Standing::*, *};

    fn xml(attributes: &str, content: &str) -> Element {
        let text = format!("<date_expression {attributes}>{content}</date_expression>");
        Element::parse(&text).unwrap()
    }

    #[test]
    fn only_a_range_includes_its_ends() {
        let ends = "start='1970-01-01 00:00:10Z' end='1970-01-01 00:00:20Z'";
        for (operation, standings, changes_s) in [
            ("gt", [NotYet, InEffect, InEffect], [Some(11), None, None]),
            ("lt", [InEffect, Expired, Expired], [Some(20), None, None]),
            (
                "in_range",
                [InEffect, InEffect, Expired],
                [Some(21), Some(21), None],
            ),
        ] {
            let xml = xml(&format!("operation='{operation}' {ends}"), "");
            let (expression, times_s) = (Expression::read(&xml, 0).unwrap(), [10, 20, 21]);
            assert_eq!(times_s.map(|s| expression.standing(s)), standings);
            assert_eq!(times_s.map(|s| expression.next_change_s(s)), changes_s);
        }
    }

    #[test]
    fn a_duration_gives_the_end() {
        let xml = xml("start='1970-01-02'", "<duration weeks='1' hours='2'/>");
        let expression = Expression::read(&xml, 0).unwrap();
        assert_eq!(expression.next_change_s(0), Some(86_400));
        assert_eq!(expression.next_change_s(86_400), Some(8 * 86_400 + 7_201));
    }

    #[test]
    fn the_largest_field_that_differs_decides() {
        let at_s = parse_moment("2027-03-01 12:00:00Z", 0).unwrap();
        for (fields, standing) in [
            ("years='2027' hours='1,9-16'", InEffect),
            ("years='2028-' hours='9'", NotYet),
            ("years='2027' hours='9'", Expired),
            ("years='2020,2030'", NotYet),
            ("years='soon'", Expired),
        ] {
            let xml = xml("operation='date_spec'", &format!("<date_spec {fields}/>"));
            let expression = Expression::read(&xml, at_s).unwrap();
            assert_eq!(expression.standing(at_s), standing, "{fields}");
        }
    }

    #[test]
    fn an_operation_needs_its_dates() {
        for attributes in ["", "operation='gt' end='2027'", "operation='eq' end='2027'"] {
            assert!(Expression::read(&xml(attributes, ""), 0).is_none());
        }
        let sloppy = xml("start='2027-3-1'", "");
        assert!(Expression::read(&sloppy, 0).is_some());
    }
}
