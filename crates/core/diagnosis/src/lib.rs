//! Decides from the members' reports which of them take part, and what is wrong with a cluster.
//!
//! Owns:       the thresholds, and the English cause and remedy of each finding.
//! Uses:       the response of `etch.Browse/Members`, to which it adds the quorum and the findings.
//! Never:      sends a request or reads a clock: a member or `etcdctl` collects the reports.
//! Invariants: a member that could not be checked yields a finding, and never adds to `may_fail`.
//! Source:     docs/guides/doctor.md; decision 0074.

mod endpoints;
mod examination;
mod finding;
mod report;
mod resources;
mod roster;
#[cfg(test)]
mod tests;
mod waiting;

pub use endpoints::{
    EndpointCheck, add_endpoint_findings, add_stall, best_view, is_partial, is_same_cluster,
    login_blocked, own_urls, timeouts_show_stall,
};
pub use examination::Examination;
pub use finding::{Severity, name_of};
pub use report::{
    ELECTION_WINDOW, Follower, HeldPrefix, Observation, Report, SnapshotFailure, Syncs,
};
pub use waiting::{Peer, WAITING_PATH, Waiting, add_waiting, waiting_cluster};
