//! Keeps a member out of its cluster if its data was restored from a snapshot, but the data of its
//! peers was not.
//!
//! A restore begins a new log. Its indexes and terms can match those of the running cluster while
//! its data differs, so raft would not notice the divergence.
//!
//! Never:      changes the data directory.
//! Invariants: a member that starts from a restored snapshot stays passive until a peer confirms
//!             that the member has never run in the cluster.
//! Source:     docs/decisions/0039.

use std::time::{Duration, Instant};

use consensus::{Driver, Input};
use membership::Member;

use crate::boot::lost_log::how_to_replace;
use crate::host::Host;
use crate::message::Query;
use crate::steps::FatalError;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::DutiesHandles;

/// Timeout for one peer to return its member list.
const LIST_TIMEOUT: Duration = Duration::from_secs(1);
/// Backoff before asking all peers again, if no peer has listed this member.
const LIST_INTERVAL: Duration = Duration::from_millis(100);

/// Keeps a newly restored member out of raft until a peer's member list shows that the member has
/// never run in the peer's cluster.
pub(super) enum Admission {
    Due(Instant),
    Asking(Round<Vec<Member>>),
    Admitted,
}

impl Admission {
    /// If the member has peers and has not run since it was restored from a snapshot, makes
    /// `driver` passive, so that it takes no part in raft, and returns the check that will end this
    /// state. Otherwise returns `None`.
    pub(super) fn begin(shared: &DutiesHandles, driver: &mut Driver) -> Option<Self> {
        if !driver.has_peers() || !is_newly_restored(&driver.status()) {
            return None;
        }

        driver.become_passive();
        tracing::info!(
            local = %shared.local,
            "this member starts from a restored snapshot; it stays passive until a peer \
             confirms that it has never run in the cluster"
        );
        Some(Self::Due(shared.clock.now()))
    }

    /// Returns when to ask the peers for their member lists again; `None` while waiting for their
    /// responses, and once the member is admitted.
    ///
    /// # Errors
    /// The member has run in the cluster of a peer. Its restored data is then not part of the
    /// cluster's history, even if its log seems to match.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        asker: &Asker,
        host: &dyn Host,
    ) -> Result<Option<Instant>, FatalError> {
        let now = shared.clock.now();
        match self {
            Self::Due(at) if now >= *at => {
                *self = Self::Asking(asker.ask_peers(shared, LIST_TIMEOUT, Query::Members));
            }
            Self::Asking(round) => {
                let Some(lists) = round.take_responses() else { return Ok(None) };
                let members = lists.iter().filter_map(|(_, list)| list.as_ref()).flatten();
                let listed: Vec<_> = members.filter(|member| member.id == shared.local).collect();

                // A member publishes its client URLs when it starts, so they prove an earlier run.
                if listed.iter().any(|member| !member.client_urls.is_empty()) {
                    return Err(has_run_before(shared));
                }

                // If no peer has responded with a list that contains this member, it is still
                // unknown whether the member has run before, so ask again. A member without peers
                // is admitted.
                *self = if listed.is_empty() && !lists.is_empty() {
                    Self::Due(now + LIST_INTERVAL)
                } else {
                    host.send(Input::Admitted.into());
                    Self::Admitted
                };
            }
            Self::Due(_) | Self::Admitted => {}
        }

        Ok(if let Self::Due(at) = self { Some(*at) } else { None })
    }
}

/// Whether the member was restored from a snapshot and has not taken part in raft since. Its log
/// then has a snapshot and no entries, and its term is still 1. No leader is ever elected in term
/// 1, so only a restore can have created that snapshot.
fn is_newly_restored(status: &consensus::Status) -> bool {
    let has_seen_no_election = status.term.0 <= 1;
    let begins_with_snapshot = status.first_index.0 > 1;
    let has_no_entries = status.last_index.0 + 1 == status.first_index.0;
    has_seen_no_election && begins_with_snapshot && has_no_entries
}

fn has_run_before(shared: &DutiesHandles) -> FatalError {
    let local = shared.local;
    let replace = how_to_replace(&shared.options, shared.state.read().machine.membership(), local);
    FatalError(format!(
        "member {local} has already run in this cluster, and its data directory has since been \
         replaced by a restored snapshot, which is not a part of the cluster's history. To \
         keep that snapshot instead, restore it on all members. To bring the member back, {replace}"
    ))
}
