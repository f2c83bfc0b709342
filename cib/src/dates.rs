//! Dates, durations and calendar fields in ISO 8601.

mod expression;
mod read;

pub use expression::{Expression, Standing};
use jiff::{
    SignedDuration,
    civil::{Date, date},
};
use read::Spelling;
pub use read::Written;
use std::sync::OnceLock;

const DAY_S: i64 = 86_400;
const EPOCH: Date = date(1970, 1, 1);

/// The calendar repeats after 400 years, weekdays included. jiff's ends with the year 9999 and a document's does not, so every
/// date is calculated in the cycle that begins with the epoch.
const CYCLE_YEARS: i64 = 400;
const CYCLE_DAYS: i64 = 146_097;

/// Returns how many seconds local time is ahead of UTC at a time (seconds since the epoch).
pub type Ahead = fn(i64) -> i64;

static LOCAL: OnceLock<Ahead> = OnceLock::new();

/// Sets the local time zone, once when a program starts. Times without a zone and the hours and days in rules are in local
/// time, as in Pacemaker. Without this call, they are in UTC.
pub fn set_local_time(ahead: Ahead) {
    // Only the first call counts: the zone must not change while a program runs.
    let _ = LOCAL.set(ahead);
}

fn ahead_s(at_s: i64) -> i64 {
    LOCAL.get().map_or(0, |ahead| ahead(at_s))
}

/// Returns the time at which local clocks show this value. Both are in seconds since the epoch, `shown_s` as if it were UTC.
#[must_use]
pub(crate) fn from_local(shown_s: i64) -> i64 {
    let about_s = shown_s - ahead_s(shown_s);
    shown_s - ahead_s(about_s)
}

/// The calendar fields of a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fields {
    /// Year.
    pub year: i64,
    /// Month, 1 to 12.
    pub month: i64,
    /// Day of the month, from 1.
    pub day: i64,
    /// Hour, 0 to 23.
    pub hour: i64,
    /// Minute.
    pub minute: i64,
    /// Second.
    pub second: i64,
    /// Day of the week: Monday is 1, Sunday 7.
    pub weekday: i64,
    /// Day of the year, from 1.
    pub yearday: i64,
    /// ISO week, from 1.
    pub week: i64,
    /// The year that the ISO week belongs to.
    pub weekyear: i64,
}

/// Returns the days from the epoch to a date of the proleptic Gregorian calendar.
pub(crate) fn days_of(year: i64, month: i64, day: i64) -> i64 {
    let years = year - i64::from(EPOCH.year()) + (month - 1).div_euclid(12);
    // The remainders fit their types, and every such month exists.
    let year = EPOCH.year() + years.rem_euclid(CYCLE_YEARS) as i16;
    let first = Date::new(year, (month - 1).rem_euclid(12) as i8 + 1, 1).unwrap_or(EPOCH);
    let in_cycle = first.duration_since(EPOCH).as_secs() / DAY_S;
    years.div_euclid(CYCLE_YEARS) * CYCLE_DAYS + in_cycle + day - 1
}

fn days_in_month(year: i64, month: i64) -> i64 {
    days_of(year, month + 1, 1) - days_of(year, month, 1)
}

/// Returns the calendar fields of a time in the local time zone.
pub(crate) fn local_fields(at_s: i64) -> Fields {
    fields(at_s + ahead_s(at_s))
}

/// Returns the calendar fields of a time in UTC.
pub fn fields(at_s: i64) -> Fields {
    let (days, rest) = (at_s.div_euclid(DAY_S), at_s.rem_euclid(DAY_S));
    let years = days.div_euclid(CYCLE_DAYS) * CYCLE_YEARS;
    let in_cycle = SignedDuration::from_secs(days.rem_euclid(CYCLE_DAYS) * DAY_S);
    let date = EPOCH.saturating_add(in_cycle);
    let week = date.iso_week_date();
    Fields {
        year: years + i64::from(date.year()),
        month: date.month().into(),
        day: date.day().into(),
        hour: rest / 3600,
        minute: rest / 60 % 60,
        second: rest % 60,
        weekday: week.weekday().to_monday_one_offset().into(),
        yearday: date.day_of_year().into(),
        week: week.week().into(),
        weekyear: years + i64::from(week.year()),
    }
}

/// Parses an ISO 8601 time: calendar, ordinal or week date, time of day, zone. Without a zone it is in local time; without a
/// date it is today (`now_s` gives the day). Returns seconds since the epoch.
pub fn parse_moment(text: &str, now_s: i64) -> Option<i64> {
    let written = Spelling::Lenient.moment(text, now_s + ahead_s(now_s))?;
    Some(written.shown_s - written.offset_s)
}

/// A duration in calendar units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Duration {
    /// Calendar years.
    pub years: i64,
    /// Calendar months.
    pub months: i64,
    /// Days; a week counts as seven.
    pub days: i64,
    /// Hours, minutes and seconds, in seconds.
    pub seconds: i64,
}

impl Duration {
    /// Parses an ISO 8601 duration such as `P1DT2H`.
    pub fn parse(text: &str) -> Option<Self> {
        Spelling::Lenient.duration(text)
    }

    /// Like [`Self::parse`], for what is typed: a `T` in the wrong place is refused.
    pub fn parse_strictly(text: &str) -> Option<Self> {
        Spelling::Strict.duration(text)
    }

    /// Returns the length in seconds, with months of 30 days and years of 365 days.
    pub(crate) fn approximate_s(&self) -> i64 {
        ((self.years * 365 + self.months * 30 + self.days) * 86_400).saturating_add(self.seconds)
    }

    /// Returns the time that is this much later, by the local calendar.
    pub fn after(&self, at_s: i64) -> i64 {
        from_local(self.dates_after(at_s + ahead_s(at_s))) + self.seconds
    }

    /// Adds the years, months and days to what a clock shows. A day that the month lacks becomes its last.
    fn dates_after(&self, shown_s: i64) -> i64 {
        let f = fields(shown_s);
        let (year, month) = (f.year + self.years, f.month + self.months);
        let day = f.day.min(days_in_month(year, month));
        (days_of(year, month, day) + self.days) * DAY_S + shown_s.rem_euclid(DAY_S)
    }

    /// Returns what a clock without daylight saving shows this much later; `None` if that has no year of four digits.
    pub fn after_shown(&self, shown_s: i64) -> Option<i64> {
        // Larger parts lead out of those years anyway, and could overflow.
        let fits = |part: i64| i32::try_from(part).is_ok();
        let is_small = fits(self.years) && fits(self.months) && fits(self.days);
        let later_s = is_small
            .then(|| self.dates_after(shown_s))?
            .checked_add(self.seconds)?;
        (fields(later_s).year.abs() <= 9999).then_some(later_s)
    }
}

/// Formats a time as `2024-01-31 05:06:07Z`, as in messages and `recheck-by`.
pub fn show(at_s: i64) -> String {
    let f = fields(at_s);
    format!(
        "{:04}-{:02}-{:02} {:02}:{:02}:{:02}Z",
        f.year, f.month, f.day, f.hour, f.minute, f.second
    )
}

const WEEKDAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// Formats a local time as `Thu Jan  1 00:00:00 1970`. This is the format of `cib-last-written`, which other programs read.
pub fn show_written(at_s: i64) -> String {
    let f = local_fields(at_s);
    let name = |names: &[&'static str], number: i64| {
        let at = usize::try_from(number - 1).unwrap_or_default();
        names.get(at).copied().unwrap_or_default()
    };
    format!(
        "{} {} {:2} {:02}:{:02}:{:02} {}",
        name(&WEEKDAYS, f.weekday),
        name(&MONTHS, f.month),
        f.day,
        f.hour,
        f.minute,
        f.second,
        f.year
    )
}

/// Parses the format of [`show_written`], and also ISO 8601, which older documents use.
pub fn parse_written(text: &str) -> Option<i64> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let [_, month, day, time, year] = words.as_slice() else {
        return parse_moment(text, 0);
    };
    let month = MONTHS.iter().position(|name| name == month)?;
    let month = i64::try_from(month).ok()? + 1;
    let days = read::calendar(year.parse().ok()?, month, day.parse().ok()?)?;
    Some(from_local(days * DAY_S + Spelling::Lenient.time(time)?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn when_a_document_was_written() {
        assert_eq!(show_written(1_800_000_000), "Fri Jan 15 08:00:00 2027");
        for at_s in [0, 5 * 86_400 + 7, 1_800_000_000] {
            assert_eq!(parse_written(&show_written(at_s)), Some(at_s));
            assert_eq!(parse_written(&show(at_s)), Some(at_s));
        }
        assert_eq!(parse_written("Fri Foo 15 08:00:00 2027"), None);
    }

    #[test]
    fn moments_in_every_spelling() {
        assert_eq!(parse_moment("1970-01-02", 0), Some(86_400));
        assert_eq!(parse_moment("2005-020", 0), parse_moment("2005-01-20", 0));
        assert_eq!(parse_moment("2009-W53-7", 0), parse_moment("2010-01-03", 0));
        assert_eq!(parse_moment("1970-01-01T01:00:00+01:00", 0), Some(0));
        assert_eq!(parse_moment("never", 0), None);
        assert_eq!(parse_moment("02:00", 90_000), Some(86_400 + 7_200));
        assert_eq!(parse_moment("T0200", 90_000), Some(86_400 + 7_200));
        assert_eq!(show(86_399), "1970-01-01 23:59:59Z");
    }

    #[test]
    fn an_hour_may_have_one_digit() {
        for text in [
            "9:00",
            "T9:00",
            "T9",
            "1970-01-01 9:00",
            "1970-01-01 9:0:0",
            "1970-01-01 10:00+1:00",
        ] {
            assert_eq!(parse_moment(text, 0), Some(9 * 3600), "{text}");
        }
    }

    #[test]
    fn the_calendar_has_no_end() {
        for (text, at_s) in [
            ("0001-01-01 00:00:00Z", -62_135_596_800),
            ("1969-12-31 23:59:59Z", -1),
            ("9999-12-31 23:59:59Z", 253_402_300_799),
            ("10000-01-01 00:00:00Z", 253_402_300_800),
        ] {
            assert_eq!(parse_moment(text, 0), Some(at_s));
            assert_eq!(show(at_s), text);
        }
    }

    #[test]
    fn a_document_may_contain_what_may_not_be_typed() {
        for (text, meant) in [
            ("2005-1-5", "2005-01-05"),
            ("2005-366", "2006-01-01"),
            ("2005-W53-1", "2006-01-02"),
            ("2005-01-01T", "2005-01-01"),
            ("2005-01-01 25:00", "2005-01-02 01:00"),
            ("2005-01-01 10:00:00.5Z", "2005-01-01 10:00Z"),
        ] {
            assert_eq!(Written::parse_strictly(text, 0), None, "{text}");
            let meant = Written::parse_strictly(meant, 0).unwrap();
            assert_eq!(parse_moment(text, 0), Some(meant.shown_s), "{text}");
        }
    }

    #[test]
    fn months_end_where_they_end() {
        let month = Duration::parse("P1M").unwrap();
        let end = parse_moment("2024-01-31", 0).unwrap();
        assert_eq!(Some(month.after(end)), parse_moment("2024-02-29", 0));
    }
}
