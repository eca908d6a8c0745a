//! Has the linker put the functions that every member runs side by side.
//!
//! Source: docs/decisions/0021-allocator-and-instructions.md.

use std::env::var;
use std::fs;
use std::process::Command;

/// Written by `cargo xtask hot-code`.
const SCRIPT: &str = "hot-code.ld";

fn main() {
    println!("cargo::rerun-if-changed={SCRIPT}");
    if get("PROFILE") != "release" {
        return;
    }
    let argument = format!("-T{}/{SCRIPT}", get("CARGO_MANIFEST_DIR"));
    if linker_takes(&argument) {
        println!("cargo::rustc-link-arg-bins={argument}");
    } else {
        println!("cargo::warning=the linker refuses {SCRIPT}; etcd will need a little more memory");
    }
}

/// Tests whether the linker accepts `argument`, by linking an empty program. gold, for one, does not.
fn linker_takes(argument: &str) -> bool {
    let directory = get("OUT_DIR");
    let source = format!("{directory}/probe.rs");
    let mut rustc = Command::new(get("RUSTC"));
    rustc.args([&source, "--out-dir", &directory, "--target", &get("TARGET")]);
    rustc.args(get("CARGO_ENCODED_RUSTFLAGS").split('\x1f').filter(|flag| !flag.is_empty()));
    rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.arg(format!("-Clink-arg={argument}"));
    fs::write(&source, "fn main() {}").is_ok() && rustc.status().is_ok_and(|it| it.success())
}

fn get(name: &str) -> String {
    var(name).unwrap_or_default()
}
