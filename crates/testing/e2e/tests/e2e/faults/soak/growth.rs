//! Decides from a series of measurements whether something keeps growing.

use std::collections::BTreeMap;

/// What is measured. Each has a tolerance for the noise between two medians.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quantity {
    /// Resident memory without file pages.
    MemoryKib,
    OpenFiles,
    Threads,
    MetricsLines,
    DatabaseKib,
    /// The files in the data directory. Each WAL segment has 64 MB from its start.
    DataFiles,
}

impl Quantity {
    fn tolerance(self) -> u64 {
        match self {
            Self::MemoryKib => 2_048,
            Self::OpenFiles => 8,
            Self::Threads | Self::DataFiles => 2,
            // A rare error or method adds its series when it first occurs.
            Self::MetricsLines => 50,
            Self::DatabaseKib => 2_048,
        }
    }
}

/// The values of one moment, each with the name of its process.
pub(super) type Sample = Vec<(&'static str, Quantity, u64)>;

#[derive(Default)]
pub(super) struct Samples(BTreeMap<(&'static str, Quantity), Vec<u64>>);

impl Samples {
    pub(super) fn add(&mut self, sample: Sample) {
        for (process, quantity, value) in sample {
            self.0.entry((process, quantity)).or_default().push(value);
        }
    }

    /// Prints the median of each quarter of the run, and fails if anything keeps growing.
    pub(super) fn assert_flat(&self) {
        let mut growing = Vec::new();
        for (&(process, quantity), values) in &self.0 {
            println!("{process} {quantity:?} by quarter: {:?}", medians_of_quarters(values));
            if keeps_growing(values, quantity.tolerance()) {
                growing.push((process, quantity));
            }
        }
        assert_eq!(growing, [], "these keep growing");
    }
}

/// The first quarter is left to warm up. So the second quarter is the base for the last one.
fn keeps_growing(values: &[u64], tolerance: u64) -> bool {
    let [_, second, _, last] = medians_of_quarters(values);
    last > second + tolerance
}

fn medians_of_quarters(values: &[u64]) -> [u64; 4] {
    assert!(values.len() >= 4, "the run is too short to show growth");
    std::array::from_fn(|quarter| {
        let mut part =
            values[values.len() * quarter / 4..values.len() * (quarter + 1) / 4].to_vec();
        part.sort_unstable();
        part[part.len() / 2]
    })
}

#[test]
fn a_leak_counts_as_growth_but_warming_up_a_sawtooth_and_a_spike_do_not() {
    let grows = |value: fn(u64) -> u64| keeps_growing(&Vec::from_iter((0..400).map(value)), 10);

    assert!(grows(|time| 1_000 + time / 10));
    assert!(grows(|time| 1_000 + time / 10 + time % 20 * 50));
    assert!(!grows(|time| 1_000 + time.min(100)));
    assert!(!grows(|time| 1_000 + time % 20 * 50));
    assert!(!grows(|time| if time == 390 { 9_000 } else { 1_000 }));
}
