//! Has the linker put the functions that every member runs side by side.
//!
//! Source: docs/decisions/0021-allocator-and-instructions.md.

use std::env::var;

/// Written by `cargo xtask hot-code`.
const SCRIPT: &str = "hot-code.ld";
/// These linkers cannot add a script to their own layout.
const PLAIN_LINKERS: [&str; 4] = ["gold", "mold", "wild", "zig"];

fn main() {
    println!("cargo::rerun-if-changed={SCRIPT}");
    let get = |name| var(name).unwrap_or_default();
    let linker = get("RUSTC_LINKER") + &get("CARGO_ENCODED_RUSTFLAGS");
    if get("PROFILE") == "release" && !PLAIN_LINKERS.iter().any(|name| linker.contains(name)) {
        println!("cargo::rustc-link-arg-bins=-T{}/{SCRIPT}", get("CARGO_MANIFEST_DIR"));
    }
}
