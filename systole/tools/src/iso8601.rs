//! `iso8601`: shows and calculates dates and durations as used in rules.

use cib::{Element, dates::Duration};
use clap::{ArgGroup, Parser};
use client::{
    CommonArguments, Failure, Tool, exit,
    output::{Output, text_element},
    time::{self, Moment},
};
use std::{ffi::OsString, process::ExitCode};

/// From the beginning of year 0 to the epoch.
const YEAR_ZERO_S: i64 = 719_528 * 86_400;

/// Show ISO 8601 dates, durations and periods.
#[derive(Debug, Parser)]
#[command(name = "iso8601", version, disable_version_flag = true)]
#[command(group = ArgGroup::new("what").args(["now", "date", "period"]))]
#[command(group = ArgGroup::new("form").args(["seconds", "epoch", "ordinal", "week"]))]
pub struct Arguments {
    /// Show the current time.
    #[arg(short = 'n', long)]
    now: bool,
    /// Show this date.
    #[arg(short = 'd', long, value_name = "DATE", allow_hyphen_values = true)]
    date: Option<String>,
    /// Show this period: START/END, START/DURATION or DURATION/END.
    #[arg(short = 'p', long, value_name = "PERIOD", allow_hyphen_values = true)]
    period: Option<String>,
    /// Show this duration. With a date, also show when it ends.
    #[arg(short = 'D', long, value_name = "DURATION")]
    duration: Option<String>,
    /// Fail unless the result is this date.
    #[arg(short = 'E', long, value_name = "DATE")]
    expected: Option<String>,
    /// Show seconds since the beginning of year 0.
    #[arg(short = 's', long)]
    seconds: bool,
    /// Show seconds since 1970.
    #[arg(short = 'S', long)]
    epoch: bool,
    /// Show year and day of the year.
    #[arg(short = 'O', long)]
    ordinal: bool,
    /// Show year, week and day of the week.
    #[arg(short = 'W', long)]
    week: bool,
    /// Keep the time zone of the input instead of UTC.
    #[arg(short = 'L', long)]
    local: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "iso8601";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if let Some(period) = &self.period {
            self.show_period(period, output)?;
        }
        let date = match &self.date {
            Some(text) => Some(parsed(text)?),
            None if self.now => Some(Moment::now()),
            None => None,
        };
        if let Some(date) = date {
            let name = if self.now { "now" } else { "date" };
            self.tell(name, &self.form(self.zoned(date)), output);
        }
        let mut result = date;
        if let Some(text) = &self.duration {
            let duration = Duration::parse_strictly(text)
                .ok_or_else(|| invalid(&format!("Invalid duration specified: {text}")))?;
            self.tell("duration", &time::show_duration(&duration), output);
            if let Some(date) = date {
                let end = date.after(&duration);
                let end =
                    end.ok_or_else(|| invalid("the end of the duration is outside the calendar"))?;
                self.tell("duration_ends", &self.form(end), output);
                result = Some(end);
            }
        }
        self.compare(result)
    }
}

fn invalid(text: &str) -> Failure {
    Failure::new(exit::INVALID_PARAMETER, text)
}

fn parsed(text: &str) -> Result<Moment, Failure> {
    Moment::parse(text).ok_or_else(|| invalid(&format!("Invalid date/time specified: {text}")))
}

impl Arguments {
    fn zoned(&self, moment: Moment) -> Moment {
        if self.local { moment } else { moment.utc() }
    }

    fn form(&self, moment: Moment) -> String {
        if self.epoch {
            moment.epoch_s().to_string()
        } else if self.seconds {
            moment.epoch_s().saturating_add(YEAR_ZERO_S).to_string()
        } else if self.ordinal {
            moment.show_ordinal()
        } else if self.week {
            moment.show_week()
        } else {
            moment.show()
        }
    }

    fn tell(&self, name: &str, text: &str, output: &mut Output) {
        let title = match name {
            "now" => "Current date/time",
            "duration" => "Duration",
            "duration_ends" => "Duration ends at",
            _ => "Date",
        };
        output.line(&format!("{title}: {text}"));
        output.element(text_element(name, text));
    }

    fn show_period(&self, text: &str, output: &mut Output) -> Result<(), Failure> {
        let (start, end) = time::parse_period(text)
            .ok_or_else(|| invalid(&format!("Invalid interval specified: {text}")))?;
        let form = |moment| self.form(self.zoned(moment));
        output.line(&format!("Period: {} to {}", form(start), form(end)));
        output.element(
            Element::new("period")
                .with_child(text_element("start", &form(start)))
                .with_child(text_element("end", &form(end))),
        );
        Ok(())
    }

    fn compare(&self, result: Option<Moment>) -> Result<u8, Failure> {
        let Some(text) = &self.expected else {
            return Ok(exit::OK);
        };
        let expected = parsed(text)?;
        let same = result.is_some_and(|r| r.epoch_s() == expected.epoch_s());
        Ok(if same { exit::OK } else { exit::ERROR })
    }
}
