//! Medians, ranges and ratios of repeated measurements.

use serde::Serialize;

use super::figures::Figure;

/// The values of one figure in all rounds, for one server.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Summary {
    /// The median. For an even number of values, it is the mean of the two middle ones.
    pub(super) median: f64,
    /// The smallest value.
    pub(super) min: f64,
    /// The largest value.
    pub(super) max: f64,
    /// All values in the order of the measurements.
    pub(super) values: Vec<f64>,
}

impl Summary {
    /// Summarises the values of one figure. Returns `None` if `values` is empty or contains a value
    /// that is not a number.
    pub(super) fn of(values: Vec<f64>) -> Option<Self> {
        if values.iter().any(|value| !value.is_finite()) {
            return None;
        }
        let mut sorted = values.clone();
        sorted.sort_by(f64::total_cmp);
        let (min, max) = (*sorted.first()?, *sorted.last()?);
        let upper = sorted.len() / 2;
        let lower = (sorted.len() - 1) / 2;
        Some(Self { median: f64::midpoint(sorted[lower], sorted[upper]), min, max, values })
    }
}

/// Returns our server's value divided by that of another server, or `None` if the other server's
/// value is zero.
pub(super) fn ratio(ours: f64, theirs: f64) -> Option<f64> {
    let ratio = ours / theirs;
    (theirs > 0.0 && ratio.is_finite()).then_some(ratio)
}

/// Returns the position of the best value of a figure, and the value itself.
pub(super) fn best(values: &[f64], figure: Figure) -> Option<(usize, f64)> {
    let cost = |value: f64| if figure == Figure::RequestsPerSecond { -value } else { value };
    values.iter().copied().enumerate().min_by(|one, other| cost(one.1).total_cmp(&cost(other.1)))
}

/// Converts a count to a floating-point number for display.
#[expect(clippy::cast_precision_loss, reason = "counts above 2^53 do not occur, and are shown")]
pub(super) fn float(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians() {
        let cases: [(&[f64], f64, f64, f64); 4] = [
            (&[3.0], 3.0, 3.0, 3.0),
            (&[9.0, 1.0], 5.0, 1.0, 9.0),
            (&[9.0, 1.0, 2.0], 2.0, 1.0, 9.0),
            (&[4.0, 1.0, 100.0, 2.0], 3.0, 1.0, 100.0),
        ];
        for (values, median, min, max) in cases {
            let summary = Summary::of(values.to_vec()).unwrap();
            assert_eq!((summary.median, summary.min, summary.max), (median, min, max));
            assert_eq!(summary.values, values);
        }
        assert_eq!(Summary::of(Vec::new()), None);
        assert_eq!(Summary::of(vec![1.0, f64::NAN]), None);
    }

    #[test]
    fn the_better_baseline_is_the_cheaper_or_faster() {
        assert_eq!(best(&[5.0, 4.0, 6.0], Figure::ServerCpuUs), Some((1, 4.0)));
        assert_eq!(best(&[5.0, 4.0, 6.0], Figure::RequestsPerSecond), Some((2, 6.0)));
        assert_eq!(best(&[], Figure::ServerCpuUs), None);
        assert_eq!(ratio(1.0, 4.0), Some(0.25));
        assert_eq!(ratio(1.0, 0.0), None);
        assert_eq!(ratio(0.0, 2.0), Some(0.0));
    }
}
