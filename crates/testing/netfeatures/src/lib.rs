//! Like `corefeatures`, for the crates that use tokio or aws-lc.
//!
//! The two are separate, so that the tests of a core crate do not have to build the network stack.
//!
//! Owns:       nothing but its manifest.
//! Uses:       the third-party crates that ask for the most features.
//! Never:      is part of a released binary.
//! Invariants: after `cargo test --workspace`, `cargo test -p` compiles nothing. CI checks this.
//! Source:     docs/decisions/0078-build-times.md.
