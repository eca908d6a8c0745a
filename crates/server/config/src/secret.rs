//! The rules for files that hold a secret, shared by the server and `etcdctl`.

use std::io::{self, Read as _};
use std::ops::RangeInclusive;
use std::path::Path;

const FILE_MAX_BYTES: u64 = 64 << 10;
/// bcrypt ignores bytes beyond this length.
const PASSWORD_BYTES: RangeInclusive<usize> = 1..=72;

/// Reads and decodes the first 64 KiB of a file.
///
/// # Errors
/// The file cannot be read, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(textfile::decode(&bytes).map_err(io::Error::other)?.into_owned())
}

/// Returns the password in a file's text.
///
/// # Errors
/// As [`line()`], for 1 to 72 bytes.
pub fn password(text: &str) -> Result<String, String> {
    line(text, PASSWORD_BYTES)
}

/// Returns the only line in a file's text, without trailing line breaks.
///
/// # Errors
/// There is surrounding whitespace or a control character, or the length is not within `bytes`.
pub fn line(text: &str, bytes: RangeInclusive<usize>) -> Result<String, String> {
    let line = text.trim_end_matches(['\r', '\n']);
    if line != line.trim() {
        return Err("remove the whitespace before or after the text".to_owned());
    }
    if !line.contains(char::is_control) && bytes.contains(&line.len()) {
        return Ok(line.to_owned());
    }
    Err(format!("expected one line of text with {} to {} bytes", bytes.start(), bytes.end()))
}
