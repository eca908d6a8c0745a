//! Tests of the formats, through the public interface.

mod directories;
mod files;
mod layers;
mod round_trip;

use keyfile::Contents;

/// Returns `key=value` for each entry.
fn pairs(contents: &Contents) -> Vec<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    contents.entries.iter().map(|it| format!("{}={}", text(&it.key), text(&it.value))).collect()
}
