//! Formats the samples of a row as a table, with a line per metric and a column per server.

use std::collections::BTreeSet;

use crate::sample::{Metric, Sample};

/// Shows the median and the range of the rounds, and our ratio to each other server.
pub(super) fn format(labels: &[String], samples: &[Vec<Sample>]) -> String {
    let labels = &labels[..samples.len()];
    let mut table = line("", labels.iter().cloned());
    let metrics = samples.iter().flatten().flat_map(|sample| sample.metrics.keys());
    for metric in metrics.collect::<BTreeSet<_>>() {
        let ours = summarize(&samples[0], *metric);
        let cells = samples.iter().enumerate().map(|(server, rounds)| {
            let Some([min, median, max]) = summarize(rounds, *metric) else { return "-".into() };
            let mut cell = number(median);
            if min < max {
                cell += &format!(" ({}-{})", number(min), number(max));
            }
            match ours {
                Some([_, ours, _]) if server > 0 && median > 0.0 => {
                    format!("{cell} [{:.2}]", ours / median)
                }
                _ => cell,
            }
        });
        table += &match metric {
            Metric::Named(name) => line(name, cells),
            _ => line(&format!("{metric:?}"), cells),
        };
    }
    for (label, rounds) in labels.iter().zip(samples) {
        let failed: u64 = rounds.iter().map(|sample| sample.failed).sum();
        table.extend((failed > 0).then(|| format!("  {label}: {failed} FAILED\n")));
        let notes: BTreeSet<_> = rounds.iter().flat_map(|sample| &sample.notes).collect();
        table.extend(notes.iter().map(|note| format!("  {label}: {note}\n")));
    }
    table
}

/// Returns the minimum, median and maximum of a metric, unless no round has it.
fn summarize(rounds: &[Sample], metric: Metric) -> Option<[f64; 3]> {
    let values = rounds.iter().filter_map(|sample| sample.metrics.get(&metric));
    let mut values: Vec<f64> = values.copied().collect();
    values.sort_by(f64::total_cmp);
    let last = values.len().checked_sub(1)?;
    Some([values[0], f64::midpoint(values[last / 2], values[last.div_ceil(2)]), values[last]])
}

fn line(heading: &str, cells: impl Iterator<Item = String>) -> String {
    let cells: String = cells.map(|cell| format!(" {cell:30}")).collect();
    format!("  {heading:20}{}\n", cells.trim_end())
}

/// Formats a value with about three significant digits.
fn number(value: f64) -> String {
    let decimals = [1.0, 10.0, 100.0].into_iter().filter(|limit| value < *limit).count();
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_medians_ranges_ratios_and_failures() {
        let sample = |value| Sample::new([(Metric::P50Ms, value)]);
        let mut failed = Sample::default();
        failed.fail(&"timed out");
        let samples = [[4.0, 0.5, 123.4, 2.0].map(sample).into(), vec![sample(12.0)], vec![failed]];
        let table = format(&["a", "b", "c"].map(String::from), &samples);
        assert_eq!(
            table.split_whitespace().collect::<Vec<_>>().join(" "),
            "a b c P50Ms 3.00 (0.500-123) 12.0 [0.25] - c: 1 FAILED c: timed out"
        );
    }
}
