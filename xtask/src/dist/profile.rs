//! Profile-guided optimisation: runs an instrumented server under load, to learn which code is hot.
//!
//! Source:     docs/decisions/0070-builds-and-platforms.md.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::build::{command, rust_libraries, rustflags};
use super::{Target, cargo, output, write};

/// A run of the benchmark.
struct Training {
    rows: &'static str,
    window_seconds: &'static str,
    /// How often the run's counts are added to the profile.
    weight: u32,
}

/// Code that none of these runs is optimised for size.
const TRAININGS: [Training; 3] = [
    // Typical load sends far fewer requests than the saturated loads below. Without a weight, the
    // compiler would not treat all the code that serves typical load as hot.
    Training { rows: "real", window_seconds: "1", weight: 4 },
    Training {
        rows: "put-3,put-100k,put-auth,training,count,page-500,watch-1000,lock,gateway-put,\
            v2-set,v2-get,v2-watch,dns,start,stall-compaction,archive",
        window_seconds: "1",
        weight: 1,
    },
    // Puts must continue throughout the snapshot, also on a slow machine.
    Training { rows: "stall-snapshot", window_seconds: "15", weight: 1 },
];
const SIZE: &str = "--warm-up 0.5 --rounds 1 --steady 15 --idle 1 --keys 20000";
/// A server ends by a signal, so its counters must live in a mapped file (`%c`).
const MAPPED_COUNTERS: &str = "-Cllvm-args=-runtime-counter-relocation";
/// The mapped counter file has no room for the targets of indirect calls.
const NO_VALUES: &str = "-Cllvm-args=-disable-vp";
/// Zig rejects the flag that links the profiler's runtime.
const SYSTEM_LINKER: &str = "-Clinker=cc";
/// Keeps hot functions together, so that a request touches few pages. Cold functions get pages of
/// their own, which do not become resident.
const LAYOUT: &str = "SECTIONS {
    .text.hot : { *(.text.hot.*) }
    .text.unlikely : { *(.text.unlikely.*) }
} INSERT AFTER .text;";

/// The tools that record a profile for a target that runs on this machine.
pub(super) struct Profiler {
    target: Target,
    profdata: PathBuf,
}

impl Profiler {
    pub(super) fn find(target: Target) -> Result<Self> {
        let profdata = rust_libraries()?.join(target.triple()).join("bin/llvm-profdata");
        ensure!(profdata.exists(), "llvm-profdata is missing: rustup component add llvm-tools");
        Ok(Self { target, profdata })
    }

    /// Records a new profile, and returns the argument that makes Cargo use it.
    pub(super) fn record(&self, target_dir: &Path) -> Result<String> {
        let directory = target_dir.join("profile");
        let server = self.build_instrumented(&directory)?;
        let counters = directory.join("counters");
        if counters.exists() {
            fs::remove_dir_all(&counters).context("remove the previous counters")?;
        }

        let (profile, layout) = (directory.join("etcd.profdata"), directory.join("layout.ld"));
        let mut merge = Command::new(&self.profdata);
        merge.args(["merge", "-o"]).arg(&profile);
        for (number, Training { rows, window_seconds, weight }) in TRAININGS.iter().enumerate() {
            let counters = counters.join(number.to_string());
            let mut bench = cargo("run");
            bench.args(["--package=bench", "--", "compare"]);
            bench.args(["--only", rows, "--window", window_seconds]).args(SIZE.split(' '));
            bench.arg("--etch").arg(&server).arg("--out").arg(directory.join("bench"));
            output(bench.env("LLVM_PROFILE_FILE", counters.join("%p%c.profraw")))?;
            merge.arg(format!("--weighted-input={weight},{}", counters.display()));
        }
        output(&mut merge)?;

        write(&layout, LAYOUT.to_owned())?;
        let profile = format!("-Cprofile-use={}", profile.display());
        let layout = format!("-Clink-arg=-Wl,-T,{}", layout.display());
        Ok(rustflags(self.target, &[&profile, NO_VALUES, &layout]))
    }

    /// Only `rustflags` may differ from the final build. Any other setting of Cargo can change the
    /// hashes in symbol names, and the profile would then silently match nothing.
    fn build_instrumented(&self, directory: &Path) -> Result<PathBuf> {
        let triple = self.target.triple();
        let flags = ["-Cprofile-generate", MAPPED_COUNTERS, NO_VALUES, SYSTEM_LINKER];
        let mut command = command(self.target)?;
        command.arg("--bin=etcd").arg(rustflags(self.target, &flags));
        output(command.arg("--target-dir").arg(directory))?;
        Ok(directory.join(triple).join("dist/etcd"))
    }
}
