//! The Election service.

use std::collections::VecDeque;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use mvcc::kv::Pair;
use mvcc::lock_queue::first_of;
use mvcc::{Event, EventKind};
use proto::StoredKeyValue;
use proto::etcdserverpb::RangeRequest;
use proto::v3electionpb as pb;
use runtime::WatchStream;
use types::{EtcdError, KeyRange, Revision};

use super::contenders::{Contender, contend, next_events, view, watch_spec, without_code};
use super::kv;
use crate::call::Call;
use crate::error::Result;
use crate::messages::Stream;

pub(crate) async fn campaign(
    call: &mut Call,
    request: pb::CampaignRequest,
) -> Result<pb::CampaignResponse> {
    let pb::CampaignRequest { name, lease, value } = request;
    let winner = contend(call, &name, lease, Some(value)).await.map_err(without_code)?;

    let Contender { key, create_revision: rev, lease } = winner.contender;
    let leader = Some(pb::LeaderKey { name, key, rev: rev.0, lease });
    Ok(pb::CampaignResponse { header: Some(call.header(winner.joined_revision)), leader })
}

pub(crate) async fn proclaim(
    call: &mut Call,
    request: pb::ProclaimRequest,
) -> Result<pb::ProclaimResponse> {
    let put = contender(request.leader)?.put(request.value);
    let done = kv::txn(call, put).await.map_err(without_code)?;

    // The transaction fails if the leader's key was deleted, or deleted and created again.
    if !done.succeeded {
        return Err(EtcdError::ElectionNotLeader.into());
    }
    Ok(pb::ProclaimResponse { header: done.header })
}

pub(crate) async fn resign(
    call: &mut Call,
    request: pb::ResignRequest,
) -> Result<pb::ResignResponse> {
    let done = kv::txn(call, contender(request.leader)?.delete()).await.map_err(without_code)?;
    Ok(pb::ResignResponse { header: done.header })
}

fn contender(leader: Option<pb::LeaderKey>) -> Result<Contender> {
    let pb::LeaderKey { key, rev, lease, .. } = leader.ok_or(EtcdError::MissingLeaderKey)?;
    Ok(Contender { key, create_revision: Revision(rev), lease })
}

pub(crate) async fn leader(
    call: &mut Call,
    request: pb::LeaderRequest,
) -> Result<pb::LeaderResponse> {
    let mut found = kv::range(call, first_of(&request.name)).await.map_err(without_code)?;
    let leader = found.kvs.pop().ok_or(EtcdError::ElectionNoLeader)?;
    Ok(pb::LeaderResponse { header: found.header, kv: Some(leader) })
}

/// Sends the current leader, then each new leader and each value that a leader proclaims.
pub(crate) async fn observe(
    mut call: Call,
    request: pb::LeaderRequest,
) -> Result<Stream<pb::LeaderResponse>> {
    let first = first_of(&request.name);
    kv::prepare_read(&mut call, &first).await.map_err(without_code)?;

    // The first step starts the watch. That step runs before the call returns, so the client misses
    // none of its own changes.
    let mut observer = Observer { call, first, watch: None, events: VecDeque::new(), leader: None };
    let current = observer.step().await.map_err(without_code)?;

    let later = stream::try_unfold(observer, Observer::next).map_err(without_code);
    Ok(stream::iter(current.map(Ok)).chain(later).boxed())
}

/// Follows the leader of one election.
struct Observer {
    call: Call,
    /// The request that finds the leader.
    first: RangeRequest,
    /// Watches all contenders; `None` at the start and after a compaction has removed events.
    watch: Option<WatchStream>,
    /// The events that are received but not handled yet.
    events: VecDeque<Event>,
    /// The leader's pair as of the last handled event.
    leader: Option<Pair>,
}

impl Observer {
    async fn next(mut self) -> Result<Option<(pb::LeaderResponse, Self)>> {
        loop {
            if let Some(response) = self.step().await? {
                return Ok(Some((response, self)));
            }
        }
    }

    /// Handles one event, and returns a response if there is a new leader or a new value.
    async fn step(&mut self) -> Result<Option<pb::LeaderResponse>> {
        let Some((leader, revision)) = self.next_leader().await? else { return Ok(None) };
        if leader == self.leader {
            return Ok(None);
        }
        self.leader.clone_from(&leader);

        // The user may have lost the permission since the call began.
        let Self { call, first, .. } = &*self;
        let may_read = || call.still_may(|may| may.read(&first.key, &first.range_end));
        crate::grace::wait_for_access(call.handle(), may_read).await?;

        // An election without a leader is not reported.
        let header = Some(self.call.header(revision));
        Ok(leader.map(|pair| pb::LeaderResponse { header, kv: Some(StoredKeyValue(pair)) }))
    }

    /// Returns the leader after the next event and the event's revision, if the event matters.
    async fn next_leader(&mut self) -> Result<Option<(Option<Pair>, Revision)>> {
        let handle = self.call.handle();

        // Without a watch, read the current leader, and watch from the next revision on.
        let Some(watch) = &self.watch else {
            let (mut found, _) = handle.range(&self.first).await?;
            let revision = found.revision;
            let range = KeyRange::Interval(self.first.key.clone(), self.first.range_end.clone());
            self.watch.insert(handle.watch_stream()).create(0, watch_spec(range), revision + 1);
            self.events.clear();
            return Ok(Some((found.kvs.pop(), revision)));
        };

        let Some(event) = self.events.pop_front() else {
            match next_events(watch).await? {
                Some(events) => self.events = events.into(),
                None => self.watch = None,
            }
            return Ok(None);
        };

        // While there is a leader, changes of the other contenders do not matter.
        if self.leader.as_ref().is_some_and(|leader| view(leader).key != event.key) {
            return Ok(None);
        }

        // A put is a new value of the leader, or the first contender of an empty election.
        let revision = view(&event.kv).mod_revision;
        if event.kind == EventKind::Put {
            return Ok(Some((Some(event.kv), revision)));
        }

        // The leader has left. Its successor is read at the event's revision, so that no leader is
        // skipped. If that revision is compacted, the observer starts again from the current one.
        match handle.range(&RangeRequest { revision: revision.0, ..self.first.clone() }).await {
            Err(EtcdError::Compacted) => {
                self.watch = None;
                Ok(None)
            }
            Err(error) => Err(error.into()),
            Ok((mut found, _)) => Ok(Some((found.kvs.pop(), revision))),
        }
    }
}
