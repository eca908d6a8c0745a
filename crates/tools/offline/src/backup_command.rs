//! `backup`, which is the same command in both tools.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use cli::{Call, Stop, note};
use datadir::v2::{self, Options};

/// Copies the data directory of a member. The command must have the flags of etcd's tool: `data-dir`, `wal-dir`,
/// `backup-dir`, `backup-wal-dir` and `with-v3`.
///
/// # Errors
/// Fails if the source cannot be read or the backup cannot be written.
pub fn back_up(call: &Call) -> Result<(), Stop> {
    let path = |flag: &str| call.flags.text(flag).map(PathBuf::from);
    let options = Options {
        // An empty path means the working directory, as in etcd's tool.
        data_dir: path("data-dir").unwrap_or_default(),
        backup_dir: path("backup-dir").unwrap_or_default(),
        wal_dir: path("wal-dir"),
        backup_wal_dir: path("backup-wal-dir"),
        with_v3: call.flags.is("with-v3"),
    };
    let mut left_out = Counts::default();
    let done = v2::run(&options, &mut |entry| left_out.add(entry.to_string()));
    for text in left_out.lines() {
        note(&line(&text));
    }
    let index = done.map_err(|error| Stop::plain(line(&error)))?;
    let (from, to) = (options.data_dir.display(), options.backup_dir.display());
    note(&line(&format_args!("backed up {from:?} to {to:?} with all entries up to {index}")));
    Ok(())
}

/// Counts how often each message occurs, and keeps the messages in the order of their first
/// occurrence.
#[derive(Default)]
struct Counts(Vec<(String, u64)>);

impl Counts {
    fn add(&mut self, text: String) {
        match self.0.iter_mut().find(|(known, _)| *known == text) {
            Some((_, count)) => *count += 1,
            None => self.0.push((text, 1)),
        }
    }

    /// The lines to print. A message that occurs only once is printed exactly as etcd's tool prints
    /// it.
    fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(text, count)| match count {
            1 => text.clone(),
            count => format!("{text} ({count} times)"),
        })
    }
}

/// Formats a message as a line in the log format of etcd's tool.
fn line(text: &dyn Display) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    v2::log_line(i64::try_from(now.as_nanos()).unwrap_or(i64::MAX), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_lines_are_printed_once_with_a_count() {
        let mut counts = Counts::default();
        for text in ["a", "b", "a", "a"] {
            counts.add(text.to_owned());
        }
        assert_eq!(counts.lines().collect::<Vec<_>>(), ["a (3 times)", "b"]);
    }
}
