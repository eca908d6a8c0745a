//! A checksum of keys, by which a printed command notices that it would write other keys than it
//! was printed for. It covers no values, because a log would then allow guessing them.

use std::num::Wrapping;

use aws_lc_rs::digest::{SHA256, digest};
use cli::{Call, Flag, Kind};

pub(crate) const DIGEST: Flag = Flag::new(
    &["digest"],
    Kind::Text,
    "fail unless the keys to write have this checksum; printed commands have it",
);

/// The sum of the hashes of a set of keys, so their order does not matter.
#[derive(Clone, Copy, Default)]
pub(crate) struct Digest(Wrapping<u32>);

impl Digest {
    pub(crate) fn add(&mut self, key: &[u8]) {
        self.0 += hash(key);
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        self.0 -= hash(key);
    }

    /// Returns the flag after a space.
    pub(crate) fn flag(self) -> String {
        format!(" --digest {:08x}", self.0)
    }

    /// Whether `--digest` has this value.
    pub(crate) fn is_in(self, call: &Call) -> bool {
        u32::from_str_radix(&call.flags.string("digest"), 16) == Ok(self.0.0)
    }
}

fn hash(key: &[u8]) -> u32 {
    let hash = digest(&SHA256, key);
    u32::from_be_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default())
}
