//! Parses values that the command lines of several tools take.

use crate::Failure;

const EXPECTED_TIME: &str = "expected a time such as 120s or 2min";

/// Parses a duration as all of Systole's own commands take it: `90` (seconds), `500ms`, `1.5h`, `1h30m`, `2d` or `PT1M`.
///
/// ```
/// use client::values::duration_ms;
/// for text in ["5400", "1.5h", "1h30m", "90 min", "0.0625d", "PT1.5H"] {
///     assert_eq!(duration_ms(text), Ok(5_400_000), "{text}");
/// }
/// assert!(["", "-1h", "1.5.5h", "soon"].iter().all(|text| duration_ms(text).is_err()));
/// ```
pub fn duration_ms(text: &str) -> Result<u64, String> {
    let lower = text.trim().to_ascii_lowercase();
    let span_ms = |text: &str| {
        let span: jiff::Span = text.parse().ok()?;
        let exact = span
            .to_duration(jiff::SpanRelativeTo::days_are_24_hours())
            .ok()?;
        u64::try_from(exact.as_millis()).ok()
    };
    // jiff takes fractions only of hours and smaller units.
    let days_ms = |unit: &str| span_ms(&format!("{}h", lower.strip_suffix(unit)?))?.checked_mul(24);
    span_ms(&lower)
        .or_else(|| ["d", "day", "days"].into_iter().find_map(days_ms))
        .or_else(|| cib::value::exact_duration_ms(text))
        .ok_or_else(|| EXPECTED_TIME.to_owned())
}

/// Parses a [duration](duration_ms), and rounds it up to seconds.
pub fn duration_s(text: &str) -> Result<u64, String> {
    text.parse()
        .or_else(|_| duration_ms(text).map(|ms| ms.div_ceil(1_000)))
}

/// Parses a [duration](duration_ms) greater than zero.
pub fn time_ms(text: &str) -> Result<u64, String> {
    match duration_ms(text)? {
        0 => Err(EXPECTED_TIME.to_owned()),
        ms => Ok(ms),
    }
}

/// Parses `NAME=VALUE`.
pub fn parameter(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    pair.map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| "expected NAME=VALUE".to_owned())
}

/// Parses `NAME=VALUE` words.
///
/// # Errors
/// A word has another form.
pub fn overrides(words: &[String]) -> Result<Vec<(String, String)>, Failure> {
    let split = |word: &String| {
        let pair = word.split_once('=').filter(|(name, _)| !name.is_empty());
        pair.map(|(name, value)| (name.to_owned(), value.to_owned()))
            .ok_or_else(|| Failure::usage(format!("'{word}' is not NAME=VALUE")))
    };
    words.iter().map(split).collect()
}
