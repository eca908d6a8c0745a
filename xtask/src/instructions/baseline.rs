//! The stored instruction counts.
//!
//! Owns:       the text format of the baseline, and the tolerances.
//! Uses:       nothing.
//! Never:      counts instructions.
//! Invariants: `parse` reads everything that `render` writes.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

/// By how much a count may exceed the baseline. Counts vary a little, because changes in
/// neighbouring code affect inlining.
const TOLERANCE: f64 = 0.03;
/// By how much a count may exceed a baseline that was made with another compiler version.
const TOLERANCE_OTHER_COMPILER: f64 = 0.15;
const HOST: &str = "host ";
const PREAMBLE: &str = "\
# Instructions per unit of each case of crates/testing/micro, counted by callgrind. Compared by
# `cargo xtask instructions`, written by `cargo xtask instructions --bless`; commit a change of this
# file together with the change of the code that explains it.
";

/// The stored instruction counts, with the compiler version and architecture for which they are
/// valid.
#[derive(Debug, PartialEq)]
pub(super) struct Baseline {
    host: String,
    counts: BTreeMap<String, f64>,
}

/// The result of comparing an instruction count with the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Same,
    Less,
    More,
    Unknown,
}

/// The result of comparing an instruction count, with the expected count and the tolerance.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Comparison {
    pub(super) verdict: Verdict,
    pub(super) expected: Option<f64>,
    pub(super) tolerance: f64,
}

impl Baseline {
    pub(super) fn render(host: &str, counts: &[(String, f64)]) -> String {
        let lines = counts.iter().map(|(name, count)| format!("{name:<24} {count:>10.0}\n"));
        format!("{PREAMBLE}{HOST}{host}\n{}", lines.collect::<String>())
    }

    pub(super) fn parse(text: &str) -> Result<Self> {
        let mut lines = text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
        let host = lines.next().and_then(|line| line.strip_prefix(HOST));
        let host = host.context("baseline does not begin with its host")?.to_owned();
        let count = |line: &str| {
            let (name, count) = line.split_once(' ')?;
            Some((name.to_owned(), count.trim().parse().ok()?))
        };
        let counts = lines.map(|line| count(line).with_context(|| format!("baseline: {line}")));
        Ok(Self { host, counts: counts.collect::<Result<_>>()? })
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.counts.keys()
    }

    /// Returns a message if the baseline was made with another compiler version or architecture.
    pub(super) fn difference(&self, host: &str) -> Option<String> {
        (self.host != host).then(|| {
            let percent = self.tolerance(host).map(|tolerance| tolerance * 100.0);
            let tolerance = percent.map_or_else(
                || "another architecture: nothing is compared".to_owned(),
                |percent| format!("up to {percent:.0} % more is let pass"),
            );
            format!("the baseline is of {}, this is {host}: {tolerance}", self.host)
        })
    }

    pub(super) fn compare(&self, host: &str, name: &str, count: f64) -> Comparison {
        let tolerance = self.tolerance(host).unwrap_or(f64::INFINITY);
        let expected = self.counts.get(name).copied();
        let verdict = match expected {
            None => Verdict::Unknown,
            Some(expected) if count > expected * (1.0 + tolerance) => Verdict::More,
            Some(expected) if count < expected * (1.0 - tolerance) => Verdict::Less,
            Some(_) => Verdict::Same,
        };
        Comparison { verdict, expected, tolerance }
    }

    /// The tolerance for this host; `None` if the baseline is from another architecture and cannot
    /// be compared.
    fn tolerance(&self, host: &str) -> Option<f64> {
        let architecture = |host: &str| host.split(' ').next().unwrap_or_default().to_owned();
        if self.host == host {
            Some(TOLERANCE)
        } else if architecture(&self.host) == architecture(host) {
            Some(TOLERANCE_OTHER_COMPILER)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: &str = "x86_64 rustc 1.95.0";

    fn baseline() -> Baseline {
        let counts = [("get".to_owned(), 1_000.0), ("put/batch".to_owned(), 20_000.0)];
        Baseline::parse(&Baseline::render(HERE, &counts)).unwrap()
    }

    #[test]
    fn a_written_baseline_parses_back_to_the_same_counts() {
        let read = baseline();
        assert_eq!(read.host, HERE);
        assert_eq!(read.names().collect::<Vec<_>>(), ["get", "put/batch"]);
        assert_eq!(read.counts["put/batch"], 20_000.0);
    }

    #[test]
    fn a_malformed_baseline_is_an_error() {
        for text in ["", "get 1000", "host a b\nget", "host a b\nget many"] {
            assert!(Baseline::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn the_instruction_count_tolerance_depends_on_compiler_and_architecture() {
        let read = baseline();
        let verdict = |host, count| read.compare(host, "get", count).verdict;
        for (host, count, expected) in [
            (HERE, 1_000.0, Verdict::Same),
            (HERE, 1_029.0, Verdict::Same),
            (HERE, 1_031.0, Verdict::More),
            (HERE, 969.0, Verdict::Less),
            ("x86_64 rustc 1.96.0", 1_100.0, Verdict::Same),
            ("x86_64 rustc 1.96.0", 1_151.0, Verdict::More),
            ("aarch64 rustc 1.95.0", 5_000.0, Verdict::Same),
        ] {
            assert_eq!(verdict(host, count), expected, "{host} {count}");
        }
        assert_eq!(read.compare(HERE, "txn", 1.0).verdict, Verdict::Unknown);
    }

    #[test]
    fn a_baseline_from_another_compiler_or_architecture_is_pointed_out() {
        let read = baseline();
        assert_eq!(read.difference(HERE), None);
        assert!(read.difference("x86_64 rustc 1.96.0").unwrap().contains("15 %"));
        assert!(read.difference("aarch64 rustc 1.95.0").unwrap().contains("nothing"));
    }
}
