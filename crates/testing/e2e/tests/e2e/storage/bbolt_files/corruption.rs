//! Corrupts database files for tests. Each file is corrupt at one position, in a page that is in
//! use.
//!
//! Owns:       a small parser for database pages, which is independent of our engine.
//! Source:     internals/disk-formats.md.

use std::path::{Path, PathBuf};

use super::writer;

const PAGE_BYTES: u64 = 4096;
const HEADER_BYTES: u64 = 16;
const ELEMENT_BYTES: u64 = 16;
const BRANCH: u16 = 1;
/// Maximum number of seeds to try until a file has a `key` bucket with several pages.
const SEEDS_MAX: u64 = 50;

/// The ways in which a file can be corrupted.
#[derive(Clone, Copy, Debug)]
pub(super) enum Corruption {
    /// Two elements of a branch page refer to the same child.
    PageReferencedTwice,
    /// A child page has invalid type flags.
    WrongPageType,
    /// A branch page refers to a page after the end of the file.
    PageOutOfBounds,
    /// The first two keys of a leaf page are swapped.
    KeysOutOfOrder,
    /// Both meta pages are unreadable.
    MetasOverwritten,
}

/// All kinds of corruption.
pub(super) const ALL: [Corruption; 5] = [
    Corruption::PageReferencedTwice,
    Corruption::WrongPageType,
    Corruption::PageOutOfBounds,
    Corruption::KeysOutOfOrder,
    Corruption::MetasOverwritten,
];

impl Corruption {
    /// The error of Go's `etcdutl` for a file with this corruption. It is `None` for keys in the wrong
    /// order: release 3.5.1 uses bbolt 1.3.6, which does not check the order (bbolt 1.3.7 does).
    /// Our engine's own check verifies the order in every file.
    pub(super) fn refusal_of_go(self) -> Option<&'static str> {
        match self {
            Self::PageReferencedTwice => Some("multiple references"),
            // Two goroutines of Go's `etcdutl` read the corrupt page and report different errors.
            // Either error can come first, so only their common start is compared.
            Self::WrongPageType | Self::PageOutOfBounds => Some("panic: "),
            Self::KeysOutOfOrder => None,
            Self::MetasOverwritten => Some("checksum error"),
        }
    }
}

/// Writes a database in which this corruption is possible, and corrupts it. Tries one seed after the
/// other, beginning with `first_seed`. Returns the seed and the path of the corrupt file.
pub(super) fn apply(damage: Corruption, first_seed: u64, directory: &Path) -> (u64, PathBuf) {
    for seed in first_seed..first_seed + SEEDS_MAX {
        let path = writer::write(seed, directory).expect("write database").path;
        let mut image = Image(std::fs::read(&path).expect("read database"));
        if let Some(branch) = image.branch_of_keys() {
            image.damage(damage, branch);
            std::fs::write(&path, &image.0).expect("write damaged database");
            return (seed, path);
        }
    }
    panic!("no file with a branch page from seed {first_seed} on");
}

struct Image(Vec<u8>);

impl Image {
    fn damage(&mut self, damage: Corruption, branch: u64) {
        let child = |number| branch + HEADER_BYTES + number * ELEMENT_BYTES + 8;
        match damage {
            Corruption::PageReferencedTwice => self.set_u64(child(1), self.u64(child(0))),
            Corruption::WrongPageType => self.set(self.u64(child(0)) * PAGE_BYTES + 8, &[0x40, 0]),
            Corruption::PageOutOfBounds => self.set_u64(child(0), 1 << 40),
            Corruption::KeysOutOfOrder => {
                let first = self.u64(child(0)) * PAGE_BYTES + HEADER_BYTES;
                let key = first + self.u32(first + 4);
                self.set(key, &[0xff]);
            }
            Corruption::MetasOverwritten => {
                self.set(HEADER_BYTES + 40, &[0xff]);
                self.set(PAGE_BYTES + HEADER_BYTES + 40, &[0xff]);
            }
        }
    }

    /// The position of the root page of the `key` bucket, if it is a branch page.
    fn branch_of_keys(&self) -> Option<u64> {
        let newest = [0, PAGE_BYTES].into_iter().max_by_key(|meta| self.u64(meta + 64))?;
        let root = self.u64(newest + HEADER_BYTES + 16) * PAGE_BYTES;
        let elements = (0..u64::from(self.u16(root + 10))).map(|at| root + 16 * (at + 1));
        let key = elements.into_iter().find(|element| {
            let (start, len) = (element + self.u32(element + 4), self.u32(element + 8));
            self.get(start, len) == b"key"
        })?;
        let bucket = key + self.u32(key + 4) + self.u32(key + 8);
        let page = self.u64(bucket) * PAGE_BYTES;
        (page != 0 && self.u16(page + 8) == BRANCH && self.u16(page + 10) > 1).then_some(page)
    }

    fn get(&self, at: u64, len: u64) -> &[u8] {
        let at = usize::try_from(at).expect("an offset in memory");
        &self.0[at..at + usize::try_from(len).expect("a length in memory")]
    }

    fn u16(&self, at: u64) -> u16 {
        u16::from_le_bytes(self.get(at, 2).try_into().expect("two bytes"))
    }

    fn u32(&self, at: u64) -> u64 {
        u64::from(u32::from_le_bytes(self.get(at, 4).try_into().expect("four bytes")))
    }

    fn u64(&self, at: u64) -> u64 {
        u64::from_le_bytes(self.get(at, 8).try_into().expect("eight bytes"))
    }

    fn set_u64(&mut self, at: u64, value: u64) {
        self.set(at, &value.to_le_bytes());
    }

    fn set(&mut self, at: u64, bytes: &[u8]) {
        let at = usize::try_from(at).expect("an offset in memory");
        self.0[at..at + bytes.len()].copy_from_slice(bytes);
    }
}
