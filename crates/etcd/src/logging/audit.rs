//! The file of `--audit-log`: one line of JSON for each request.

use std::path::Path;
use std::time::{Instant, SystemTime};

use config::observability::LogRotation;
use serde_json::{Map, Value, json};
use startup::{Audit, Audited, KeySubject, Operation, Subjects};

use super::output::Output;
use super::{FLUSH_LIMIT, rotation, timestamp};

/// The file and ten earlier ones are kept.
const ROTATION: LogRotation = LogRotation {
    file_max_bytes: 100 << 20,
    age_max: None,
    backups_max: Some(10),
    uses_local_time: false,
    compresses: false,
};
/// Maximum number of keys per line, and of bytes per string. The excess is omitted.
const KEYS_MAX: usize = 512;
const TEXT_MAX_BYTES: usize = 1_024;

pub(crate) struct AuditLog {
    output: Output,
    /// `--audit-log-reads`.
    has_reads: bool,
}

impl AuditLog {
    /// Opens the file for appending. Only its owner may read a new one.
    ///
    /// # Errors
    /// A message with the name of the file.
    pub(crate) fn open(path: &Path, has_reads: bool) -> Result<Self, String> {
        let missing = |count: u64| {
            format!("{}\n", json!({"time": timestamp::utc(SystemTime::now()), "missing": count}))
        };
        let output = rotation::open(path, Some(ROTATION))
            .and_then(|file| Output::start(file, Box::new(missing)));
        output
            .map(|output| Self { output, has_reads })
            .map_err(|error| format!("couldn't open --audit-log {:?}: {error}", path.display()))
    }

    /// Waits for a short time until all lines are written.
    pub(crate) fn flush(&self) {
        self.output.flush(Instant::now() + FLUSH_LIMIT);
    }
}

impl Audit for AuditLog {
    fn record(&self, &Audited { author, method, subjects, error, is_read }: &Audited<'_>) {
        // A read that failed may be somebody's attempt at keys that are not theirs.
        if is_read && error.is_none() && !self.has_reads {
            return;
        }

        let Subjects { keys, user, role, lease, member, peer_urls, revision, choices, transaction } =
            subjects;
        let key = |(key, end): &KeySubject| match [text(key), text(end)] {
            [key, end] if end.is_empty() => json!(key),
            range => json!(range),
        };

        // Writes come first, so that no number of reads can hide one.
        let mut operations = transaction.as_ref().map(|it| it.operations()).unwrap_or_default();
        operations.sort_by_key(|(operation, _)| *operation == Operation::Get);
        let operation = |&(operation, keys): &(Operation, &KeySubject)| match operation {
            Operation::Get => json!({"get": key(keys)}),
            Operation::Put => json!({"put": key(keys)}),
            Operation::Delete => json!({"delete": key(keys)}),
        };

        let name = if author.is_certificate { "certificate" } else { "user" };
        let fields = [
            ("time", Some(json!(timestamp::utc(SystemTime::now())))),
            (name, (!author.name.is_empty()).then(|| json!(text(author.name.as_bytes())))),
            ("address", author.address.map(|address| json!(address.to_canonical().to_string()))),
            ("method", Some(json!(text(method.as_bytes())))),
            ("keys", (!keys.is_empty()).then(|| keys.iter().take(KEYS_MAX).map(key).collect())),
            ("more_keys", keys.len().checked_sub(KEYS_MAX + 1).map(|more| json!(more + 1))),
            ("target_user", user.as_ref().map(|name| json!(text(name)))),
            ("role", role.as_ref().map(|name| json!(text(name)))),
            ("lease", lease.map(|id| json!(format!("{:016x}", id.0)))),
            ("member", member.map(|id| json!(id.to_string()))),
            (
                "peer_urls",
                (!peer_urls.is_empty())
                    .then(|| peer_urls.iter().take(KEYS_MAX).map(|it| text(it)).collect()),
            ),
            ("revision", revision.map(Value::from)),
            (
                "operations",
                (!operations.is_empty())
                    .then(|| operations.iter().take(KEYS_MAX).map(operation).collect()),
            ),
            (
                "more_operations",
                operations.len().checked_sub(KEYS_MAX + 1).map(|more| json!(more + 1)),
            ),
            ("succeeded", transaction.as_ref().and_then(|it| it.succeeded).map(Value::from)),
            ("error", error.map(|error| json!(text(error.as_bytes())))),
        ];
        let line: Map<_, _> = fields
            .into_iter()
            .chain(choices.iter().map(|(name, value)| (*name, Some(json!(value)))))
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect();
        self.output.push(&format!("{}\n", Value::from(line)).into());
    }

    fn missed(&self) -> u64 {
        self.output.missed()
    }
}

fn text(bytes: &[u8]) -> String {
    cli::escape(&bytes[..bytes.len().min(TEXT_MAX_BYTES)])
}
