//! ISO 8601 times, durations and periods as the tools take and show them. [`cib::dates`] reads them, in its strict spelling.
//!
//! A time without a zone is local time, as in the scheduler.

use cib::dates::{self, Duration, Fields, Written};
use jiff::Timestamp;

/// A point in time and the zone in which it was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment(Written);

/// Makes the whole program use this machine's time zone.
pub fn take_zone_of_this_machine() {
    dates::set_local_time(|at_s| {
        // jiff's times end a day before the year 9999 does.
        let end = if at_s < 0 {
            Timestamp::MIN
        } else {
            Timestamp::MAX
        };
        let at = Timestamp::from_second(at_s).unwrap_or(end);
        jiff::tz::TimeZone::system().to_offset(at).seconds().into()
    });
}

/// Returns the current time in seconds since the epoch.
pub fn now_s() -> i64 {
    Timestamp::now().as_second()
}

impl Moment {
    /// Returns the current time.
    pub fn now() -> Self {
        Self::at(now_s())
    }

    /// Converts seconds since the epoch.
    pub(crate) fn at(epoch_s: i64) -> Self {
        Self(Written {
            shown_s: epoch_s,
            offset_s: 0,
        })
    }

    /// Parses a time.
    pub fn parse(text: &str) -> Option<Self> {
        Written::parse_strictly(text, now_s()).map(Self)
    }

    /// Returns the seconds since the epoch.
    pub fn epoch_s(self) -> i64 {
        self.0.shown_s - self.0.offset_s
    }

    /// Returns the same time in UTC.
    pub fn utc(self) -> Self {
        Self::at(self.epoch_s())
    }

    /// Returns the time this much later, by the calendar of its zone; the last day of a month remains the last day.
    pub fn after(self, duration: &Duration) -> Option<Self> {
        let shown_s = duration.after_shown(self.0.shown_s)?;
        Some(Self(Written { shown_s, ..self.0 }))
    }

    /// Returns the time this much earlier.
    pub fn before(self, duration: &Duration) -> Option<Self> {
        self.after(&Duration {
            years: -duration.years,
            months: -duration.months,
            days: -duration.days,
            seconds: -duration.seconds,
        })
    }

    /// Returns its calendar fields in UTC.
    pub fn fields(self) -> Fields {
        dates::fields(self.epoch_s())
    }

    /// Formats it as `2024-01-31 05:06:07Z`, or with `+01:00`.
    pub fn show(self) -> String {
        let d = dates::fields(self.0.shown_s);
        let date = format!("{:04}-{:02}-{:02}", d.year, d.month, d.day);
        format!("{date} {}", self.time_and_zone())
    }

    /// Formats it as `2024-W05-3 05:06:07Z`.
    pub fn show_week(self) -> String {
        let d = dates::fields(self.0.shown_s);
        let date = format!("{:04}-W{:02}-{}", d.weekyear, d.week, d.weekday);
        format!("{date} {}", self.time_and_zone())
    }

    /// Formats it as `2024-031 05:06:07Z`.
    pub fn show_ordinal(self) -> String {
        let d = dates::fields(self.0.shown_s);
        let date = format!("{:04}-{:03}", d.year, d.yearday);
        format!("{date} {}", self.time_and_zone())
    }

    fn time_and_zone(self) -> String {
        let t = dates::fields(self.0.shown_s);
        let time = format!("{:02}:{:02}:{:02}", t.hour, t.minute, t.second);
        let minutes = self.0.offset_s.abs() / 60;
        match self.0.offset_s {
            0 => format!("{time}Z"),
            offset => {
                let sign = if offset < 0 { '-' } else { '+' };
                format!("{time} {sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
    }
}

/// Formats a duration as text, the way Pacemaker does.
pub fn show_duration(duration: &Duration) -> String {
    let mut text = String::new();
    let plural = |n: i64| if n == 1 { "" } else { "s" };
    let parts = [
        (duration.years, "year", 4),
        (duration.months, "month", 2),
        (duration.days, "day", 2),
    ];
    for (n, unit, width) in parts.into_iter().filter(|(n, ..)| *n != 0) {
        text.push_str(&format!("{n:width$} {unit}{} ", plural(n)));
    }
    if duration.seconds != 0 {
        let s = duration.seconds.abs();
        let parts = [
            (s / 3600, "hour"),
            (s / 60 % 60, "minute"),
            (s % 60, "second"),
        ];
        let words: Vec<String> = parts
            .into_iter()
            .filter(|(n, _)| *n != 0)
            .map(|(n, unit)| format!("{n} {unit}{}", plural(n)))
            .collect();
        let seconds = duration.seconds;
        text.push_str(&format!("{seconds} second{}", plural(seconds)));
        if s >= 60 {
            text.push_str(&format!(" ({})", words.join(" ")));
        }
    }
    text
}

/// Parses `start/end`, `start/duration` or `duration/end`.
pub fn parse_period(text: &str) -> Option<(Moment, Moment)> {
    let (first, second) = text.split_once('/')?;
    let (start, end) = match (
        Duration::parse_strictly(first),
        Duration::parse_strictly(second),
    ) {
        (Some(_), Some(_)) => return None,
        (Some(length), None) => {
            let end = Moment::parse(second)?;
            (end.before(&length)?, end)
        }
        (None, Some(length)) => {
            let start = Moment::parse(first)?;
            (start, start.after(&length)?)
        }
        (None, None) => (Moment::parse(first)?, Moment::parse(second)?),
    };
    (start.epoch_s() <= end.epoch_s()).then_some((start, end))
}

/// Formats a duration: `2 h`, `1 h 52 min`, `40 s`.
pub fn lasting(ms: u64) -> String {
    let s = ms.div_ceil(1_000);
    let (hours, minutes) = (s.div_ceil(60) / 60, s.div_ceil(60) % 60);
    match (hours, minutes) {
        _ if s < 120 => format!("{s} s"),
        (0, minutes) => format!("{minutes} min"),
        (hours, 0) => format!("{hours} h"),
        (hours, minutes) => format!("{hours} h {minutes} min"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_as_people_say_them() {
        let texts = [1, 119_000, 120_000, 7_199_000, 7_200_000, 6_720_000].map(lasting);
        assert_eq!(texts, ["1 s", "119 s", "2 min", "2 h", "2 h", "1 h 52 min"]);
    }

    fn shown(text: &str) -> Option<String> {
        Moment::parse(text).map(|m| m.utc().show())
    }

    #[test]
    fn every_spelling_of_a_date() {
        let day = Some("2005-01-20 00:00:00Z".to_owned());
        for text in [
            "2005-01-20",
            "20050120",
            "2005-020",
            "2005020",
            "2005-W03-4",
            "2005W034",
        ] {
            assert_eq!(shown(text), day, "{text}");
        }
        let next = Some("2005-01-21 00:00:00Z".to_owned());
        assert_eq!(shown("2005-01-20 24:00:00Z"), next);
        assert_eq!(shown("2005-01-21T01:30:00 +01:30"), next);
    }

    #[test]
    fn what_no_calendar_has_is_refused() {
        for text in [
            "2005-13-01",
            "2005-02-29",
            "2005-366",
            "0000-01-01",
            "10000-01-01",
            "2005-01-01 25:00",
            "2005-01-01 00:00:80Z",
            "2005-01-01 00:00:00 +25:00",
            "2005-01-01 00:00 -00:61",
            "",
        ] {
            assert_eq!(shown(text), None, "{text}");
        }
    }

    #[test]
    fn the_last_day_of_the_calendar_is_not_the_epoch() {
        let last = Moment::parse("9999-12-31").unwrap();
        assert_eq!(last.epoch_s(), 253_402_214_400);
        assert_eq!(last.utc().show(), "9999-12-31 00:00:00Z");
        assert_eq!(
            shown("9999-12-31 23:00 -05:00").unwrap(),
            "10000-01-01 04:00:00Z"
        );
    }

    #[test]
    fn the_end_of_a_month_stays_one() {
        let month = Duration::parse_strictly("P1M").unwrap();
        let end = Moment::parse("2024-01-31").unwrap();
        assert_eq!(end.after(&month).unwrap().show(), "2024-02-29 00:00:00Z");
        for wrong in ["P", "P1Z", "P1YM", "1Y", "PT"] {
            assert_eq!(Duration::parse_strictly(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_period_has_two_ends() {
        assert!(parse_period("2019-01-01/P1M").is_some());
        assert!(parse_period("P1M/2019-01-01").is_some());
        for wrong in [
            "2019-01-01",
            "2019-01-01/",
            "PT2S/P1M",
            "2019-02-01/2019-01-01",
        ] {
            assert_eq!(parse_period(wrong), None, "{wrong}");
        }
    }
}
