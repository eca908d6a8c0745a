//! Turns on the Cargo features that small third-party crates have in a build of the whole workspace.
//!
//! Cargo resolves features for the selected packages only. Without this dev-dependency,
//! `cargo test -p mvcc` would compile its own copies of `syn` and `libc`, and of all that use them.
//!
//! Owns:       nothing but its manifest.
//! Uses:       no crate for networks or cryptography; those are in `netfeatures`.
//! Never:      is part of a released binary.
//! Invariants: after `cargo test --workspace`, `cargo test -p` compiles nothing. CI checks this.
//! Source:     docs/decisions/0078-build-times.md.
