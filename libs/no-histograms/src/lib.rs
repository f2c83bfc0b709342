//! Takes the place of the crate `base2histogram` in openraft, and records nothing.
//!
//! openraft fills histograms even without its feature `runtime-stats`, although only that feature can read them. The real crate
//! (up to 0.2.4) computes 25 MiB of tables for its first histogram, which is more than all the rest of an idle node, and crmd
//! locks its memory. Remove this crate, and the patch in the workspace's manifest, once either of them has changed that.
//!
//! It has only the names that openraft needs without that feature, so a build with the feature fails.

use std::{fmt, marker::PhantomData};

/// A histogram that stays empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates one.
    #[must_use]
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a value.
    pub fn record(&mut self, _value: u64) {}

    /// Discards a value that occurred several times.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns the percentiles of no samples.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The number of samples and their percentiles, all zero.
#[allow(missing_docs)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart that cannot be shown.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates one.
    #[must_use]
    pub fn new() -> Self {
        Self
    }

    /// Discards a histogram.
    #[must_use]
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
