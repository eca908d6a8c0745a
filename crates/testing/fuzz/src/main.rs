//! The libFuzzer binary that `cargo xtask fuzz` runs. `ETCH_FUZZ_TARGET` selects the target.
//!
//! Owns:       the seed files in `target/fuzz/<target>`.
//! Uses:       the library of this crate; libFuzzer, which reads the command line.
//! Never:      changes the regression corpus.
//! Invariants: the seeds are written before libFuzzer reads their directory.
//! Source:     docs/internals/fuzzing.md.

#![no_main]

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs, io, process};

use fuzz::{TARGETS, Target};

static TARGET: LazyLock<&Target> = LazyLock::new(select_target);

libfuzzer_sys::fuzz_target!(
    init: write_seeds(&TARGET).expect("target/fuzz is writable"),
    |input: &[u8]| {
        (TARGET.run)(input);
    }
);

fn select_target() -> &'static Target {
    let name = env::var("ETCH_FUZZ_TARGET").unwrap_or_default();
    if name == "--list" {
        TARGETS.iter().for_each(|target| println!("{}", target.name));
        process::exit(0);
    }
    TARGETS.iter().find(|target| target.name == name).unwrap_or_else(|| {
        eprintln!("unknown target {name:?}: see cargo xtask fuzz --list");
        process::exit(2);
    })
}

fn write_seeds(target: &Target) -> io::Result<()> {
    let directory = Path::new("target/fuzz").join(target.name);
    fs::create_dir_all(&directory)?;
    for (number, input) in (target.valid)().iter().chain(&target.saved()).enumerate() {
        fs::write(directory.join(format!("seed-{number}")), input)?;
    }
    Ok(())
}
