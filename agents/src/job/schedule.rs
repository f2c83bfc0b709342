//! Says when a job is due. Times are seconds since the epoch.

use super::{AT, EVERY};
use croner::{
    Cron,
    parser::{CronParser, Seconds},
};
use jiff::{Timestamp, civil::Time, tz::TimeZone};

/// As for cron, a clock that goes back further than this was wrong before, and the times that come again count.
const CORRECTION_S: i64 = 3 * 60 * 60;
/// The time of a run that never comes.
const NEVER_S: i64 = i64::MAX >> 8;

/// The times of a job.
#[derive(Clone, Debug)]
pub enum Schedule {
    /// The multiples of so many seconds.
    Every(i64),
    /// The times of a calendar, in a time zone.
    At(Box<Cron>, TimeZone),
}

impl Schedule {
    /// Reads the agent's parameters [`EVERY`] and [`AT`].
    ///
    /// # Errors
    /// Both or neither are given, or the given one is invalid.
    pub(super) fn of(
        every: Option<&str>,
        at: Option<&str>,
        zone: TimeZone,
    ) -> Result<Self, String> {
        match (every, at) {
            (Some(every), None) => match every.parse::<u32>() {
                Ok(seconds @ 1..) => Ok(Self::Every(seconds.into())),
                _ => Err(format!(
                    "{EVERY} must be a number of seconds, not '{every}'"
                )),
            },
            (None, Some(at)) => Self::at(at, zone).map_err(|text| format!("{AT}: {text}")),
            _ => Err(format!("give either {EVERY} or {AT}")),
        }
    }

    /// Reads a time of day, or the five fields of a crontab.
    ///
    /// # Errors
    /// The text is neither, or names no day that exists.
    pub fn at(text: &str, zone: TimeZone) -> Result<Self, String> {
        let fields = match Time::strptime("%H:%M", text) {
            Ok(time) => format!("{} {} * * *", time.minute(), time.hour()),
            Err(_) => text.to_owned(),
        };
        let parser = CronParser::builder().seconds(Seconds::Disallowed).build();
        let cron = parser.parse(&fields).map_err(|error| {
            format!("expected a time such as 02:30, or the five fields of a crontab such as '30 2 * * mon': {error}")
        })?;
        let schedule = Self::At(Box::new(cron), zone);
        match schedule.after(0) {
            NEVER_S => Err(format!("'{text}' names a day that does not exist")),
            _ => Ok(schedule),
        }
    }

    /// Returns the first time after `moment_s`.
    pub(super) fn after(&self, moment_s: i64) -> i64 {
        match self {
            Self::Every(every_s) => (moment_s.div_euclid(*every_s) + 1) * every_s,
            Self::At(cron, zone) => {
                let moment =
                    Timestamp::from_second(moment_s).map(|it| it.to_zoned_datetime(zone.clone()));
                let next = moment.ok().map(|it| cron.find_next_occurrence(&it, false));
                next.and_then(Result::ok)
                    .map_or(NEVER_S, |it| it.timestamp().as_second())
            }
        }
    }

    /// Returns the time of the next run, which has passed if a run was missed. All times up to `until_s` have been dealt with, but that
    /// moment goes back with a clock that has been corrected.
    pub(super) fn next(&self, until_s: &mut i64, now_s: i64) -> i64 {
        if until_s.saturating_sub(now_s) > CORRECTION_S {
            *until_s = now_s;
        }
        self.after(*until_s)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next times of a calendar in central Europe, in UTC.
    fn times(at: &str, from: &str) -> [String; 3] {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let schedule = Schedule::at(at, zone).unwrap();
        let mut moment_s = from.parse::<Timestamp>().unwrap().as_second();
        [(); 3].map(|()| {
            moment_s = schedule.after(moment_s);
            let moment = Timestamp::from_second(moment_s).unwrap();
            moment.strftime("%m-%d %H:%M").to_string()
        })
    }

    #[test]
    fn a_calendar_has_a_time_of_day_or_the_fields_of_a_crontab() {
        let from = "2027-01-09T12:00Z";
        let daily = ["01-10 01:30", "01-11 01:30", "01-12 01:30"];
        assert_eq!(times("2:30", from), daily);
        let weekly = ["01-11 05:00", "01-18 05:00", "01-25 05:00"];
        assert_eq!(times("0 6 * * mon", from), weekly);
        for (text, words) in [
            ("25:00", "a time such as 02:30"),
            ("* * * * * *", "the five fields"),
            ("0 0 30 2 *", "a day that does not exist"),
        ] {
            let error = Schedule::at(text, TimeZone::UTC).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn a_daily_job_runs_once_on_the_days_on_which_the_clocks_change() {
        let spring = ["03-27 01:30", "03-28 01:00", "03-29 00:30"];
        assert_eq!(times("02:30", "2027-03-27T00:00Z"), spring);
        let autumn = ["10-30 00:30", "10-31 00:30", "11-01 01:30"];
        assert_eq!(times("02:30", "2027-10-30T00:00Z"), autumn);
    }

    #[test]
    fn no_time_is_repeated_after_the_clock_was_set_back() {
        let next = |now_s| Schedule::Every(60).next(&mut 36_060, now_s);
        assert_eq!([36_060, 36_055, 35_910].map(next), [36_120; 3]);
    }

    #[test]
    fn a_clock_that_was_far_ahead_does_not_hold_the_job_up() {
        let mut until_s = 36_060;
        let mut next = |now_s| Schedule::Every(60).next(&mut until_s, now_s);
        assert_eq!([70, 125].map(&mut next), [120, 120]);
    }
}
