//! Cross-compiles the binaries, with Zig as C compiler and linker.
//!
//! Source:     docs/decisions/0070-builds-and-platforms.md.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::profile::Profiler;
use super::{Binaries, Target, cargo, cargo_on_binaries, output};

/// The glibc of RHEL 7, and the oldest that Rust supports.
const GLIBC: &str = "2.17";
const INSTALL_ZIG: &str = "install Zig: pip install -r packaging/requirements.txt";
const INSTALL_AUDITABLE: &str = "install cargo-auditable: cargo install --locked cargo-auditable";

/// Builds the targets one after another, once the tools for all of them are found.
pub(super) fn all(targets: &[Target], target_dir: &Path) -> Result<Vec<Binaries>> {
    let mut builds = Vec::new();
    for &target in targets {
        // A profile fits only the target that recorded it, which the system's compiler must link.
        let profiler = (target.runs_here() && !target.is_static).then(|| Profiler::find(target));
        builds.push((target, command(target)?, profiler.transpose()?));
    }
    let mut built = Vec::new();
    for (target, mut command, profiler) in builds {
        if let Some(profiler) = profiler {
            command.arg(profiler.record(target_dir)?);
        }
        output(command.arg("--target-dir").arg(target_dir))?;
        let binaries = Binaries::inspect(target_dir.join(target.triple()).join("dist"))?;
        ensure!(binaries.are_auditable(), "the linker dropped the list of crates for {target}");
        built.push(binaries);
    }
    Ok(built)
}

/// Returns the licence of the C library in the static binaries.
pub(super) fn musl_licence() -> Result<String> {
    let script = "import ziglang; print(ziglang.__path__[0])";
    let zig = output(Command::new("python3").args(["-c", script])).context(INSTALL_ZIG)?;
    fs::read_to_string(Path::new(zig.trim()).join("lib/libc/musl/COPYRIGHT")).context(INSTALL_ZIG)
}

pub(super) fn command(target: Target) -> Result<Command> {
    output(Command::new("cargo-zigbuild").arg("--version")).context(INSTALL_ZIG)?;
    output(cargo("auditable").arg("--version")).context(INSTALL_AUDITABLE)?;
    let triple = target.triple();
    let mut command = cargo_on_binaries("auditable zigbuild");
    command.args(["--profile", "dist", "--target"]);
    command.arg(if target.is_static { triple.clone() } else { format!("{triple}.{GLIBC}") });

    let libraries = rust_libraries()?;
    if !libraries.join(&triple).exists() {
        let has_source = libraries.join("src/rust/library").exists();
        ensure!(
            has_source,
            "Rust has no standard library for {target}: rustup target add {triple}"
        );
        // Toolchains that do not come from rustup lack some targets, but can compile them.
        command.env("RUSTC_BOOTSTRAP", "1").arg("-Zbuild-std");
        if target.is_static {
            command.arg(rustflags(target, &["-Clink-self-contained=no"]));
        }
    }
    Ok(command)
}

/// Returns the argument that adds `flags` to those of .cargo/config.toml, which `RUSTFLAGS` would replace.
pub(super) fn rustflags(target: Target, flags: &[&str]) -> String {
    format!("--config=target.{}.rustflags={}", target.triple(), serde_json::json!(flags))
}

pub(super) fn rust_libraries() -> Result<PathBuf> {
    let sysroot = output(Command::new("rustc").arg("--print=sysroot"))?;
    Ok(Path::new(sysroot.trim()).join("lib/rustlib"))
}
