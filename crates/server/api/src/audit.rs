//! What the audit log records about each request, including reads and rejected requests.

use proto::stamp::Author;

use crate::subjects::Subjects;
use crate::transaction::Transaction;

/// The outcome of a request that was abandoned before it got a response. It may have taken effect.
pub const NO_RESPONSE: &str = "ended without an answer";

/// The methods that only read keys or the cluster's state. An audit log that omits reads still
/// records all other methods. That includes `Snapshot`, which returns every secret at once.
const READS: [&str; 27] = [
    "Range",
    "RangeStream",
    "Watch",
    "LeaseTimeToLive",
    "LeaseLeases",
    "Leader",
    "Observe",
    "MemberList",
    "Status",
    "AuthStatus",
    "Search",
    "Session",
    "Children",
    "Find",
    "Summary",
    "History",
    "Decode",
    "Permitted",
    "Leases",
    "Locks",
    "Members",
    "Samples",
    "Events",
    "Changes",
    "Moment",
    "Space",
    "Check",
];

/// Whether a call of this method, with these subjects, only reads.
pub(crate) fn is_read(method: &str, subjects: &Subjects) -> bool {
    READS.contains(&method) || subjects.transaction.as_ref().is_some_and(Transaction::is_read_only)
}

/// An audit record: a finished request, or the start of a stream or watcher.
#[derive(Clone, Copy, Debug)]
pub struct Audited<'a> {
    /// Who made the request.
    pub author: Author<'a>,
    /// The name of its method.
    pub method: &'a str,
    /// What it is about.
    pub subjects: &'a Subjects,
    /// Why it failed.
    pub error: Option<&'a str>,
    /// Whether it only reads.
    pub is_read: bool,
}

/// Where requests are recorded.
pub trait Audit: Send + Sync {
    /// Records a request, without blocking.
    fn record(&self, request: &Audited<'_>);

    /// Returns the number of records that could not be written.
    fn missed(&self) -> u64;
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_listed_read_is_a_method() {
        for name in super::READS {
            assert!(crate::METHODS.iter().any(|method| method.name == name), "{name}");
        }
    }
}
