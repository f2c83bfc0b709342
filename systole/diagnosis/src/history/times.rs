//! Times as people type and read them. Both are local, so that what the history shows can be given to `--at`.

use client::Failure;
use jiff::{Span, Timestamp, ZonedDateTime, civil::Time, tz::TimeZone};

/// Parses a time such as "03:12", "2026-12-21 01:30:05.250", "20 minutes ago" or "today". A time of day is the last one that
/// has been. Returns milliseconds since the epoch.
///
/// # Errors
/// It is none of these.
pub fn moment_ms(text: &str, now: &ZonedDateTime) -> Result<i64, Failure> {
    parse(text.trim(), now).ok_or_else(|| {
        Failure::usage(format!(
            "invalid time '{text}': write '03:12', '2026-12-21 01:30', '20 minutes ago', 'today' or 'yesterday'"
        ))
    })
}

/// The same in seconds.
pub fn moment_s(text: &str, now: &ZonedDateTime) -> Option<i64> {
    parse(text, now).map(|ms| ms.div_euclid(1_000))
}

fn parse(text: &str, now: &ZonedDateTime) -> Option<i64> {
    let zoned = match text {
        "now" => Ok(now.clone()),
        "today" => now.start_of_day(),
        "yesterday" => now.yesterday().and_then(|day| day.start_of_day()),
        _ => {
            return relative(text, now)
                .or_else(|| absolute(text, now))
                .or_else(|| ago(text, now));
        }
    };
    Some(zoned.ok()?.timestamp().as_millisecond())
}

fn relative(text: &str, now: &ZonedDateTime) -> Option<i64> {
    let zoned = match text.contains(':') {
        true if text.chars().all(|c| c.is_ascii_digit() || ":.".contains(c)) => {
            let padded = if text.find(':') == Some(1) { "0" } else { "" };
            let time: Time = format!("{padded}{text}").parse().ok()?;
            let day = if time > now.time() {
                now.yesterday().ok()?
            } else {
                now.clone()
            };
            day.with().time(time).build()
        }
        true => return None,
        false => now.checked_sub(text.parse::<Span>().ok()?.abs()),
    };
    Some(zoned.ok()?.timestamp().as_millisecond())
}

/// Takes the durations that no calendar has, such as `1.5d`. A bare number could be meant as a time, and is refused.
fn ago(text: &str, now: &ZonedDateTime) -> Option<i64> {
    let duration =
        Some(text.trim_end_matches(" ago")).filter(|text| text.ends_with(char::is_alphabetic))?;
    now.timestamp()
        .as_millisecond()
        .checked_sub_unsigned(client::values::duration_ms(duration).ok()?)
}

fn absolute(text: &str, now: &ZonedDateTime) -> Option<i64> {
    let local = || {
        text.parse::<jiff::civil::DateTime>()?
            .to_zoned_datetime(now.time_zone().clone())
    };
    let exact = text
        .parse::<Timestamp>()
        .or_else(|_| local().map(|z| z.timestamp()));
    let other = || scheduler::parse_moment(text, now.timestamp().as_second())?.checked_mul(1_000);
    exact.ok().map(Timestamp::as_millisecond).or_else(other)
}

/// A time in milliseconds since the epoch, in the zone of this machine.
pub fn shown(at_ms: i64) -> String {
    let time = Timestamp::from_millisecond(at_ms).unwrap_or_default();
    let time = time.to_zoned_datetime(TimeZone::system());
    match time.offset().is_zero() {
        true => time.strftime("%F %T%.3fZ").to_string(),
        false => time.strftime("%F %T%.3f%:z").to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn how_long_ago() {
        let now: ZonedDateTime = "2026-12-21T01:30:00+01:00[+01:00]".parse().unwrap();
        let now_ms = now.timestamp().as_millisecond();
        for (text, back_ms) in [
            ("20 minutes ago", 1_200_000),
            ("2h", 7_200_000),
            ("0.5d ago", 43_200_000),
            ("today", 5_400_000),
            ("yesterday", 91_800_000),
            ("1:20", 600_000),
            ("01:29:59.250", 750),
            ("23:30", 7_200_000),
            ("2026-12-21 01:00", 1_800_000),
            ("2026-12-21 00:00:00Z", 1_800_000),
            (&shown(now_ms - 1_234), 1_234),
        ] {
            assert_eq!(moment_ms(text, &now).unwrap(), now_ms - back_ms, "{text}");
        }
        assert!(moment_ms("once", &now).is_err());
    }
}
