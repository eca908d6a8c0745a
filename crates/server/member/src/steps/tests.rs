//! What must keep running while `Apply` is slow, and the order of durability.

use std::pin::{Pin, pin};
use std::sync::mpsc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use consensus::Input;
use lease::Renewal;
use membership::Release;
use mvcc::History as _;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest, LeaseRevokeRequest, PutRequest};
use proto::raftpb::{self, Entry, MessageType};
use types::{Bucket, LeaseId, NodeId, Op, RevKey, Revision};

use super::fixture::lone::{Lone, STEP};
use super::*;
use crate::message::{ApplyJob, ToApply, ToRaft};
use crate::requests::renewals;
use crate::shared::history::RowReader;

const LEASE: LeaseId = LeaseId(1);
/// More than half of the lease's TTL.
const PAST_CHECKPOINT: Duration = Duration::from_secs(40);

fn with_lease() -> Lone {
    let mut lone = Lone::start();
    lone.grant(LEASE.0, 60);
    lone.pass(5 * STEP);
    lone
}

fn renew(lone: &Lone) -> impl Future<Output = Renewal> + use<> {
    let (shared, host) = (Arc::clone(&lone.steps.shared), Arc::clone(&lone.host));
    async move { renewals::renew(&shared, &*host, &[LEASE]).await.unwrap()[0] }
}

/// Renews the lease, and asserts that the response needs raft.
fn renew_through_raft(lone: &mut Lone) -> Poll<Renewal> {
    let mut renewal = pin!(renew(lone));
    assert!(poll(renewal.as_mut()).is_pending());
    lone.pass(5 * STEP);
    poll(renewal)
}

fn poll<T>(future: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

/// Returns the result of `work`, which runs while the replicated state is locked for writing.
fn during_long_entry<T: Send>(shared: &Shared, work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let _locked = shared.state.write();
        let (sender, result) = mpsc::channel();
        scope.spawn(move || drop(sender.send(work())));
        result.recv_timeout(Duration::from_secs(20)).expect("the work does not wait for the lock")
    })
}

#[test]
fn a_slow_apply_blocks_no_proposal_from_a_go_3_7_peer() {
    let Lone { host, mut steps, .. } = Lone::start();
    steps.shared.releases.record(NodeId(2), Release::Go([3, 7, 1]));
    let (message_type, entries) = (MessageType::Prop, vec![Entry::default()]);
    let forwarded = raftpb::Message { message_type, from: 2, to: 1, entries, ..Default::default() };
    let before = steps.raft.driver().status().last_index;
    during_long_entry(&steps.shared, || {
        steps.raft.receive(ToRaft::Input(Input::Message(forwarded)));
        steps.raft.run(&*host).unwrap();
    });
    assert_eq!(steps.raft.driver().status().last_index, before.next());
}

#[test]
fn a_slow_apply_does_not_block_lease_renewal() {
    let lone = with_lease();
    let renewal = renew(&lone);
    let attempt = during_long_entry(&lone.steps.shared, || poll(pin!(renewal)));
    assert!(matches!(attempt, Poll::Ready(Renewal::Renewed(60))));
}

#[test]
fn a_renewal_after_a_stall_waits_for_a_quorum_but_not_for_apply() {
    let mut lone = with_lease();
    lone.applies = false;
    lone.grant(2, 60);
    lone.pass(5 * STEP);
    *lone.host.now.lock() += Duration::from_secs(20);
    assert_eq!(renew_through_raft(&mut lone), Poll::Ready(Renewal::Renewed(60)));
}

#[test]
fn an_unapplied_revoke_delays_renewals_of_only_the_revoked_lease() {
    let mut lone = with_lease();
    lone.applies = false;
    let mut revoke_and_renew = |id| {
        let lease_revoke = Some(LeaseRevokeRequest { id });
        lone.propose(InternalRaftRequest { lease_revoke, ..Default::default() });
        lone.pass(5 * STEP);
        poll(pin!(renew(&lone)))
    };
    assert!(matches!(revoke_and_renew(2), Poll::Ready(Renewal::Renewed(60))));
    assert!(matches!(revoke_and_renew(LEASE.0), Poll::Ready(Renewal::Undecided)));
    lone.applies = true;
    lone.pass(STEP);
    assert_eq!(renew_through_raft(&mut lone), Poll::Ready(Renewal::NotFound));
}

/// The trigger of etcd's report 20615.
#[test]
fn a_checkpointed_lease_with_a_pending_revoke_is_not_renewed() {
    let mut lone = with_lease();
    lone.pass(PAST_CHECKPOINT);
    let lease_revoke = Some(LeaseRevokeRequest { id: LEASE.0 });
    lone.propose(InternalRaftRequest { lease_revoke, ..Default::default() });
    assert_eq!(poll(pin!(renew(&lone))), Poll::Ready(Renewal::Undecided));
    lone.pass(5 * STEP);
    assert_eq!(renew_through_raft(&mut lone), Poll::Ready(Renewal::NotFound));
}

#[test]
fn renewal_clears_a_lease_checkpoint_once_without_waiting_for_apply() {
    let mut lone = with_lease();
    lone.pass(PAST_CHECKPOINT);
    lone.applies = false;
    assert_eq!(poll(pin!(renew(&lone))), Poll::Ready(Renewal::Undecided));
    lone.pass(5 * STEP);
    assert_eq!(poll(pin!(renew(&lone))), Poll::Ready(Renewal::Renewed(60)));
    lone.applies = true;
    lone.pass(PAST_CHECKPOINT);
    assert_eq!(poll(pin!(renew(&lone))), Poll::Ready(Renewal::Renewed(60)));
}

#[test]
fn a_lease_whose_grant_is_not_applied_is_not_reported_as_missing() {
    let mut lone = Lone::start();
    lone.applies = false;
    lone.grant(LEASE.0, 60);
    lone.pass(5 * STEP);
    assert_eq!(poll(pin!(renew(&lone))), Poll::Ready(Renewal::Undecided));
}

#[test]
fn a_process_pause_or_slow_apply_does_not_consume_lease_ttl() {
    const STALL: Duration = Duration::from_secs(100);
    let suspend: fn(&mut Lone) = |lone| *lone.host.now.lock() += STALL;
    let apply_slowly = |lone: &mut Lone| {
        lone.applies = false;
        lone.grant(2, 600);
        lone.pass(STALL);
        lone.applies = true;
    };
    for stall in [suspend, apply_slowly] {
        let mut lone = with_lease();
        stall(&mut lone);
        for (seconds, exists) in [(58, true), (3, false)] {
            lone.pass(Duration::from_secs(seconds));
            assert_eq!(lone.steps.shared.state.read().machine.leases().exists(LEASE), exists);
        }
    }
}

#[test]
fn a_slow_apply_blocks_state_reads_but_not_permission_checks() {
    let Lone { steps, .. } = with_lease();
    let shared = Arc::clone(&steps.shared);
    let mut read = pin!(steps.shared.state.read_async());
    during_long_entry(&steps.shared, || {
        assert!(poll(read.as_mut()).is_pending());
        let identity = auth::Identity::default();
        assert_eq!(shared.logins.with_authorizer(identity, |may| may.read_leases()), Ok(()));
    });
    assert!(poll(read).is_ready());
}

#[tokio::test]
#[should_panic(expected = "a task must await the state lock")]
async fn blocking_on_the_state_lock_in_an_async_task_panics() {
    let state = Arc::clone(&Lone::start().steps.shared.state);
    let executor = executor::Executor::start().unwrap();
    executor.spawn(executor::Priority::Normal, async move { drop(state.blocking_read()) }).await;
}

#[test]
#[should_panic(expected = "is applied, but the durable log ends at")]
fn flushing_entries_not_yet_confirmed_by_the_wal_panics() {
    let Lone { host, mut steps, .. } = Lone::start();
    let receipt = steps.shared.state.read().receipt;
    let entry = Entry { index: receipt.index().next().0, term: 9, ..Entry::default() };
    steps.apply.receive(ToApply::Job(ApplyJob::Entries(vec![entry].into_iter(), receipt)));
    steps.apply.run(&*host).unwrap();
    steps.flush.run(&*host).unwrap();
}

#[test]
fn a_missing_row_is_an_error_unless_a_compaction_explains_it() {
    let (host, mut steps) = fixture::start(Tuning::default(), |options| {
        options.store.memory_bytes = 0;
    });
    let put = PutRequest { key: "k".into(), value: vec![7; 1000].into(), ..Default::default() };
    let put = InternalRaftRequest { put: Some(put), ..Default::default() };
    let compaction = Some(CompactionRequest { revision: 3, physical: false });
    let shared = Arc::clone(&steps.shared);
    let mut apply = |index, request| {
        steps.apply.receive(fixture::entry(index, request));
        steps.apply.run(&*host).unwrap();
    };

    apply(1, put.clone());
    let latest = shared.state.read().machine.store().latest(b"k").unwrap().clone();
    let row = RevKey::new(Revision(2), 0).to_live().to_vec();
    shared.state.write().overlay.extend([Op::delete(Bucket::Key, row)]);
    let rows = RowReader::new(shared.state.view(), &*shared.state);
    assert!(shared.state.load(&latest).is_err());
    assert!(!rows.is_compacted(Revision(2)));

    apply(2, put);
    apply(3, InternalRaftRequest { compaction, ..Default::default() });
    assert_eq!(shared.state.load(&latest), Ok(None));
    assert!(rows.is_compacted(Revision(2)) && !rows.is_compacted(Revision(3)));
}
