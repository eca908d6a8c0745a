//! Publishes this member's name and client URLs through the log, after each start.

use std::task::Poll;
use std::time::{Duration, Instant};

use duties::Proposal;
use membership::Member;
use tokio::sync::watch;
use types::{EtcdError, limits};

use super::proposer::{self, Pending, Proposer};
use crate::steps::asker::{Asked, Asker};
use crate::steps::handles::DutiesHandles;
use crate::waiters::ReadResult;

/// Retry interval.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// What a member publishes about itself.
pub struct Attributes {
    /// `--name`.
    pub name: String,
    /// `--advertise-client-urls`.
    pub client_urls: Vec<String>,
}

pub(super) struct PublishMember {
    attributes: Attributes,
    stage: Stage,
    published: watch::Sender<bool>,
}

enum Stage {
    Due(Instant),
    /// Waiting until the member has applied its backlog of committed entries.
    Replaying(Asked<ReadResult>),
    Proposed(Pending),
    Done,
}

impl PublishMember {
    pub(super) fn new(attributes: Attributes, now: Instant) -> Self {
        Self { attributes, stage: Stage::Due(now), published: watch::Sender::new(false) }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<bool> {
        self.published.subscribe()
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.stage, Stage::Done)
    }

    /// Returns the time of the next attempt; `None` while waiting for a message, and after the
    /// member has been published.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        asker: &Asker,
    ) -> Option<Instant> {
        let now = shared.clock.now();
        loop {
            self.stage = match &mut self.stage {
                Stage::Due(at) if now < *at => return Some(*at),
                // The entry's format depends on the releases that the peers run, which may be
                // unknown or outdated right after a start. Once there is a leader, at least the
                // leader's release is known.
                Stage::Due(_) if shared.raft.view().leader.is_none() => return None,
                // After a start, the member may have a long backlog to apply. A proposal is applied
                // only after that backlog, and could time out meanwhile.
                Stage::Due(_) if lag(shared) > limits::APPLIED_LAG_MAX => replay(shared, asker),
                Stage::Due(_) => self.propose(shared, proposer, now),
                Stage::Replaying(applied) => match applied.poll() {
                    Poll::Pending => return None,
                    Poll::Ready(Some(Ok(()))) => self.propose(shared, proposer, now),
                    Poll::Ready(_) => Stage::Due(now + RETRY_BACKOFF),
                },
                Stage::Proposed(pending) => match pending.result()? {
                    Ok(()) => self.succeed(shared),
                    // Raft rejects proposals while its backlog has too many bytes, which a few
                    // large entries can cause. If committed entries are waiting to be applied,
                    // retry as soon as they are applied. If none are waiting, the retry would be
                    // immediate and would loop, so that case is left to the next arm, which backs
                    // off.
                    Err(EtcdError::RequestTooManyRequests) if lag(shared) > 0 => {
                        replay(shared, asker)
                    }
                    Err(error) => fail(shared, error, now),
                },
                Stage::Done => return None,
            };
        }
    }

    fn propose(&self, shared: &DutiesHandles, proposer: &Proposer, now: Instant) -> Stage {
        // A joining member waits until it has applied its own addition. Applying the attributes of
        // an unknown member would stop every member.
        let known = shared.state.read().machine.membership().members.get(&shared.local).cloned();
        let Some(known) = known else { return Stage::Due(now + RETRY_BACKOFF) };

        let Attributes { name, client_urls } = &self.attributes;
        let member = Member { name: name.clone(), client_urls: client_urls.clone(), ..known };

        let proposal = duties::publish_attributes(
            &member,
            shared.releases.versions(&shared.summary.membership(), shared.local),
        );

        // Only a v3 entry has a header, which names `root` like this member's other proposals.
        Stage::Proposed(match proposal {
            Proposal::V3(request) => proposer.propose(*request),
            v2 @ Proposal::V2(_) => proposer.propose_encoded(|id| proposer::encode(id, v2)),
        })
    }

    fn succeed(&self, shared: &DutiesHandles) -> Stage {
        let name = &self.attributes.name;
        tracing::info!(local = %shared.local, name, "published local member to cluster through raft");
        self.published.send_replace(true);
        Stage::Done
    }
}

/// Returns the number of committed entries that are not applied.
fn lag(shared: &DutiesHandles) -> u64 {
    shared.raft.committed().0.saturating_sub(shared.state.applied().0)
}

fn replay(shared: &DutiesHandles, asker: &Asker) -> Stage {
    let (sender, applied) = asker.channel();
    shared.waiters.await_applied(shared.raft.committed(), sender);
    Stage::Replaying(applied)
}

fn fail(shared: &DutiesHandles, error: EtcdError, now: Instant) -> Stage {
    // A missing leader is no reason for a warning: the cluster may still be starting, and the
    // server logs which members are missing.
    let is_expected = matches!(error, EtcdError::NoLeader | EtcdError::Stopped);
    if is_expected || shared.raft.view().leader.is_none() {
        tracing::debug!(%error, "failed to publish local member");
    } else {
        tracing::warn!(%error, "failed to publish local member");
    }
    Stage::Due(now + RETRY_BACKOFF)
}
