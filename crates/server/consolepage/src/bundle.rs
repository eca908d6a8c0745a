//! The console's static files, embedded in the binary.
//!
//! Owns:       `generated/`, which `npm run build` in the repository's `console` directory writes.
//! Uses:       `flate2` and `crc32c`, at build time.
//! Never:      reads or compresses a file at run time.
//! Invariants: a file's entity tag changes with its content.
//! Source:     docs/decisions/0049-console.md.

macro_rules! file {
    ($name:literal, $entity_tag:literal) => {
        File {
            name: $name,
            bytes: include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/generated/", $name)),
            gzip: include_bytes!(concat!(env!("OUT_DIR"), "/", $name, ".gz")),
            entity_tag: $entity_tag,
        }
    };
}

static FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// One file of the page.
#[derive(Debug)]
pub(crate) struct File {
    name: &'static str,
    /// The content.
    pub(crate) bytes: &'static [u8],
    /// The content in gzip.
    pub(crate) gzip: &'static [u8],
    /// The value of the `ETag` header. It is weak, because it covers both encodings.
    pub(crate) entity_tag: &'static str,
}

impl File {
    /// Returns the file with this name; the empty name stands for the page itself.
    #[must_use]
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        let name = if name.is_empty() { "index.html" } else { name };
        FILES.iter().find(|file| file.name == name)
    }

    /// The value of the `Content-Type` header.
    #[must_use]
    pub(crate) fn media_type(&self) -> &'static str {
        match self.name.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gzipped_console_bundle_is_below_400_kb() {
        let bytes: usize = FILES.iter().map(|file| file.gzip.len()).sum();
        assert!((10_000..400_000).contains(&bytes), "{bytes}");
    }
}
