//! The arithmetic of the figures that drills and benchmarks report.

/// Rounds a figure to three decimals.
pub(crate) fn round(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

/// Returns the middle value, or the mean of the two in the middle, rounded. It is 0 if there are no values.
pub(crate) fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let at = |i: usize| sorted.get(i).copied().unwrap_or_default();
    round((at(sorted.len().saturating_sub(1) / 2) + at(sorted.len() / 2)) / 2.0)
}

#[test]
fn medians() {
    assert_eq!(median(&[9.0, 1.0, 2.0]), 2.0);
    assert_eq!(median(&[1.0, 2.0, 4.0, 9.0]), 3.0);
    assert_eq!(median(&[]), 0.0);
}
