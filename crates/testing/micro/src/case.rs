//! The description of a benchmark case.

use std::hint::black_box;

/// The measured function; it can be called repeatedly.
pub type Run = Box<dyn FnMut()>;

/// A benchmark case.
pub struct Case {
    /// Name of the case: subject and variant, separated by a slash, without spaces.
    pub name: &'static str,
    /// What one unit is, for example a request. Results are given per unit.
    pub unit: &'static str,
    /// Number of units, such as requests, in one run.
    pub units: u64,
    /// Number of runs counted under callgrind, which slows execution down about fifty times.
    pub runs: u64,
    /// Prepares the data of the runs.
    pub(crate) set_up: fn() -> Run,
}

impl Case {
    /// A case in which each run is one request.
    pub(crate) const fn of(name: &'static str, runs: u64, set_up: fn() -> Run) -> Self {
        Self { name, unit: "request", units: 1, runs, set_up }
    }

    /// Changes the case so that each run processes several units.
    pub(crate) const fn per(mut self, units: u64, unit: &'static str) -> Self {
        self.units = units;
        self.unit = unit;
        self
    }

    /// Prepares the data and makes one run, so that buffers have their final size.
    pub fn prepare(&self) -> Run {
        let mut run = (self.set_up)();
        run();
        run
    }
}

/// Executes the runs whose instructions callgrind counts. callgrind finds this function by its
/// name, and counts from its start to its end.
#[inline(never)]
pub fn counted_section(run: &mut Run, runs: u64) {
    for _ in 0..black_box(runs) {
        run();
    }
}
