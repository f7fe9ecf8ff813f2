//! An empty replacement for the crate `base2histogram`, which only openraft uses.
//!
//! openraft records batch sizes in histograms, even without its feature `runtime-stats`, which is the
//! only way to read them. The first histogram computes the lookup tables for all 16 precisions. They
//! take 25 MiB, which was more than a quarter of an idle node's memory.
//!
//! Delete this crate and its `[patch]` in the root manifest once either library avoids that.
//! `base2histogram` 0.2.4 and openraft 0.10.2 do not.

use std::marker::PhantomData;

/// A histogram that records nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    pub const fn new() -> Self {
        Self(PhantomData)
    }

    pub const fn record(&mut self, _value: u64) {}

    pub const fn record_n(&mut self, _value: u64, _count: u64) {}

    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The percentiles that openraft names. All are 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl std::fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart that shows nothing.
#[derive(Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    pub const fn new() -> Self {
        Self
    }

    #[must_use]
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
