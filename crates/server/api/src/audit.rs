//! What the audit log records about each request, including reads and rejected requests.

use proto::stamp::Author;

use crate::subjects::Subjects;

/// The outcome of a request that was abandoned before it got a response. It may have taken effect.
pub const NO_RESPONSE: &str = "ended without an answer";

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
}

/// Where requests are recorded.
pub trait Audit: Send + Sync {
    /// Records a request, without blocking.
    fn record(&self, request: &Audited<'_>);

    /// Returns the number of records that could not be written.
    fn missed(&self) -> u64;
}
