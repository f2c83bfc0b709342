//! Adds the time of an event to a call, in the three formats that agents get.

use crmd_core::alerts::{Call, DEFAULT_FORMAT};
use jiff::{ZonedDateTime, fmt::strtime};

/// Adds the time to a call's environment.
pub(super) fn stamp(call: &mut Call, now: &ZonedDateTime) {
    // With an invalid format, using the default is better than losing the event.
    let text = shown(&call.timestamp_format, now)
        .or_else(|| shown(DEFAULT_FORMAT, now))
        .unwrap_or_default();
    let micros = now.subsec_nanosecond() / 1000;
    let epoch = now.timestamp().as_second();
    let variables = [
        ("CRM_alert_timestamp", text),
        ("CRM_alert_timestamp_epoch", epoch.to_string()),
        ("CRM_alert_timestamp_usec", format!("{micros:06}")),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value));
    call.environment.extend(variables);
}

/// Returns the time in a format of `date`.
fn shown(format: &str, now: &ZonedDateTime) -> Option<String> {
    strtime::format(with_fraction(format, now), now).ok()
}

/// Replaces `%N` (and `%3N`, `%06N`) in the format with the fraction of the second, to that many digits.
fn with_fraction(format: &str, now: &ZonedDateTime) -> String {
    let nanos = format!("{:09}", now.subsec_nanosecond());
    let mut out = String::new();
    let mut rest = format;
    while let Some(at) = rest.find('%') {
        let (before, directive) = rest.split_at(at);
        out.push_str(before);
        let inside = directive.get(1..).unwrap_or_default();
        let digits = inside.bytes().take_while(u8::is_ascii_digit).count();
        if inside.as_bytes().get(digits) == Some(&b'N') {
            let wanted = inside
                .get(..digits)
                .and_then(|d| d.parse().ok())
                .unwrap_or(9);
            out.push_str(nanos.get(..wanted).unwrap_or(&nanos));
            rest = inside.get(digits + 1..).unwrap_or_default();
        } else {
            // Skip two characters, so that the second `%` of `%%` does not start a directive.
            let length = 1 + inside.chars().next().map_or(0, char::len_utf8);
            let (whole, after) = directive.split_at(length);
            out.push_str(whole);
            rest = after;
        }
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_of_date_with_parts_of_a_second() {
        let moment: ZonedDateTime = "2026-02-03T04:05:06.000123456+00:00[UTC]".parse().unwrap();
        let cases = [
            ("%H:%M:%S.%06N", "04:05:06.000123"),
            ("%H:%M:%S.%3N", "04:05:06.000"),
            ("%F %T %N", "2026-02-03 04:05:06 000123456"),
            ("%s", "1770091506"),
            ("%%6N %d", "%6N 03"),
            ("plain", "plain"),
            ("", ""),
        ];
        for (format, expected) in cases {
            assert_eq!(
                shown(format, &moment).as_deref(),
                Some(expected),
                "{format}"
            );
        }
        assert_eq!(shown("%", &moment), None);
        let mut call = Call {
            alert: "a".into(),
            path: "/a".into(),
            timeout_ms: 1,
            timestamp_format: "%".into(),
            environment: [].into(),
        };
        stamp(&mut call, &moment);
        assert_eq!(call.environment["CRM_alert_timestamp"], "04:05:06.000123");
        assert_eq!(call.environment["CRM_alert_timestamp_usec"], "000123");
        assert_eq!(call.environment["CRM_alert_timestamp_epoch"], "1770091506");
    }
}
