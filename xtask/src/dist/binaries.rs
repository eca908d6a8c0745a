//! The platforms of a release, and the built binaries for one of them.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{BINARIES, copy, output};

/// A processor architecture, by its names in different tools.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Architecture {
    /// The name in Go, Debian and container images.
    pub(super) go: &'static str,
    /// The name in Rust and rpm.
    pub(super) rust: &'static str,
    readelf: &'static str,
}

const AMD64: Architecture = Architecture { go: "amd64", rust: "x86_64", readelf: "X86-64" };
const ARM64: Architecture = Architecture { go: "arm64", rust: "aarch64", readelf: "AArch64" };

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) architecture: Architecture,
    /// Whether the binaries contain musl, or use the system's glibc.
    pub(super) is_static: bool,
}

impl Target {
    pub(super) const ALL: [Self; 4] = [
        Self { architecture: AMD64, is_static: false },
        Self { architecture: ARM64, is_static: false },
        Self { architecture: AMD64, is_static: true },
        Self { architecture: ARM64, is_static: true },
    ];

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|target| target.to_string() == name)
    }

    pub(super) fn triple(self) -> String {
        let library = if self.is_static { "musl" } else { "gnu" };
        format!("{}-unknown-linux-{library}", self.architecture.rust)
    }

    pub(super) fn runs_here(self) -> bool {
        self.architecture.rust == std::env::consts::ARCH
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.architecture.go, if self.is_static { "-static" } else { "" })
    }
}

/// A directory with the three binaries. Artifacts are labelled with the target of these files, not
/// of the machine that packs them.
pub(super) struct Binaries {
    pub(super) directory: PathBuf,
    pub(super) target: Target,
    /// What `readelf` prints about all three.
    headers: String,
}

impl Binaries {
    pub(super) fn inspect(directory: PathBuf) -> Result<Self> {
        let mut targets = Vec::new();
        let mut headers = String::new();
        for path in BINARIES.map(|name| directory.join(name)) {
            let parts = ["--wide", "--headers", "--dynamic", "--version-info"];
            let text = output(Command::new("readelf").env("LC_ALL", "C").args(parts).arg(&path))?;
            let target = Target::ALL.into_iter().find(|target| {
                text.contains(target.architecture.readelf)
                    && text.contains("(NEEDED)") != target.is_static
            });
            targets.push(target.with_context(|| {
                format!("{} is neither for amd64 nor for arm64", path.display())
            })?);
            headers += &text;
        }
        targets.dedup();
        ensure!(
            targets.len() == 1,
            "the binaries in {} are for different targets",
            directory.display()
        );
        Ok(Self { directory, target: targets[0], headers })
    }

    /// Whether each binary has the section in which `cargo auditable` lists its crates.
    pub(super) fn are_auditable(&self) -> bool {
        self.headers.matches("] .dep-v0 ").count() == BINARIES.len()
    }

    /// Whether each binary has its symbol table, which holds the names of its functions.
    pub(super) fn have_symbols(&self) -> bool {
        self.headers.matches("] .symtab ").count() == BINARIES.len()
    }

    /// Copies the binaries into `directory`.
    pub(super) fn install(&self, directory: &Path) -> Result<()> {
        for name in BINARIES {
            copy(&self.directory.join(name), &directory.join(name))?;
        }
        Ok(())
    }

    /// Returns the Debian packages of the libraries that the binaries need.
    pub(super) fn debian_libraries(&self) -> String {
        let minor =
            |rest: &str| rest.split(|it: char| !it.is_ascii_digit()).next()?.parse::<u32>().ok();
        let glibc = self.headers.split("GLIBC_2.").skip(1).filter_map(minor).max().unwrap_or(0);
        let libgcc = if self.headers.contains("libgcc_s.so") { ", libgcc-s1" } else { "" };
        format!("libc6 (>= 2.{glibc}){libgcc}")
    }
}
