//! The files of the console's page, inside the program.
//!
//! Owns:       `generated/`, which `npm run build` in the repository's folder `console` writes.
//! Uses:       `flate2`, `crc32c`.
//! Never:      reads a file while the program runs.
//! Invariants: a file is compressed at most once, and only after somebody has asked for it.
//! Source:     docs/decisions/0049-console.md.

use std::io::Read as _;
use std::sync::OnceLock;

use flate2::Compression;
use flate2::read::GzEncoder;

include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// One file of the page.
#[derive(Debug)]
pub struct File {
    name: &'static str,
    /// The content.
    pub bytes: &'static [u8],
    gzip: OnceLock<Vec<u8>>,
}

impl File {
    const fn new(name: &'static str, bytes: &'static [u8]) -> Self {
        Self { name, bytes, gzip: OnceLock::new() }
    }

    /// Returns the file with this name; the empty name stands for the page itself.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        let name = if name.is_empty() { "index.html" } else { name };
        FILES.iter().find(|file| file.name == name)
    }

    /// The value of the header `Content-Type`.
    #[must_use]
    pub fn media_type(&self) -> &'static str {
        match self.name.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }

    /// The value of the header `ETag`. It is weak, because it also stands for the compressed form.
    #[must_use]
    pub fn entity_tag(&self) -> String {
        format!("W/\"{:x}-{:08x}\"", self.bytes.len(), crc32c::crc32c(self.bytes))
    }

    /// The content in gzip. The first call takes some tens of milliseconds.
    #[must_use]
    pub fn gzip(&self) -> &[u8] {
        self.gzip.get_or_init(|| {
            let mut packed = Vec::new();
            let mut encoder = GzEncoder::new(self.bytes, Compression::default());
            encoder.read_to_end(&mut packed).expect("memory can be read and written");
            packed
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_files_together_stay_below_400_kb() {
        let bytes: usize = FILES.iter().map(|file| file.gzip().len()).sum();
        assert!((10_000..400_000).contains(&bytes), "{bytes}");
    }
}
