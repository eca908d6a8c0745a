//! Microbenchmarks for the parts of a request. Developers measure times on their machines; CI
//! counts instructions.
//!
//! ```text
//!   cases ──▶ benches/micro.rs   time of a run, under divan:   cargo bench -p micro
//!        └──▶ main.rs            instructions, under callgrind: cargo xtask instructions
//! ```
//!
//! Owns:       the list of cases, and the small member on which they run.
//! Uses:       the server's own functions, combined as in `runtime`, but on one thread.
//! Never:      uses sockets, other threads, a clock or random input. Every run executes the same
//!             instructions, except for hash tables with random seeds.
//! Invariants: preparation is never measured; each case checks its results.
//! Source:     docs/decisions/0021-allocator-and-instructions.md.

mod case;
mod cases;

mod directory;
mod input;
mod member;

pub use case::{Case, Run, counted_section};
pub use cases::CASES;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::CASES;

    #[test]
    fn every_case_runs_and_has_a_unique_name() {
        let mut names = BTreeSet::new();
        for case in CASES {
            assert!(names.insert(case.name), "{} is there twice", case.name);
            assert!(!case.name.contains(char::is_whitespace), "{:?}", case.name);
            assert!(case.units > 0 && case.runs > 0, "{}", case.name);
            case.prepare()();
        }
    }
}
