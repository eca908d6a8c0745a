//! Clients that hold leases. Some of them renew their leases until the end of the test, others stop
//! renewing after a while. All leader changes are recorded as well, because they affect when a
//! lease may expire.
//!
//! Owns:       the leases of the keys `lease/kept/...` and `lease/left/...`.
//! Uses:       `client`; the events that `watchers` received for the keys with leases.
//! Invariants: if the exact time of an action is unknown, the check assumes whichever possible time
//!             is more favourable to the server. A renewal took effect after its request was sent
//!             and before its response arrived. A key was deleted before any client received the
//!             event.
//! Source:     api-v3.md 4.3, 4.5.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tonic::Code;

use super::ELECTION_TIMEOUT;
use super::client::{Client, KeepAlive};
use super::watchers::Seen;

/// Number of leases that are renewed until the end of the test, and their TTL in seconds. The TTL
/// is longer than an election takes.
const KEPT: usize = 4;
const KEPT_TTL: i64 = 10;
/// Number of clients that repeatedly get a lease and then stop renewing it, and the TTLs of these
/// leases in seconds. The server permits no shorter TTL.
const LEAVERS: usize = 6;
const LEFT_TTL: [i64; 3] = [2, 3, 4];
/// Pause between two renewals of a lease: first for leases that are abandoned later, then for
/// leases that are renewed until the end of the test. The first pause is also made between two
/// abandoned leases of a client.
const LEAVER_PAUSE: Duration = Duration::from_millis(500);
const KEEPER_PAUSE: Duration = Duration::from_millis(800);
/// Maximum time for the response to a renewal. After that, the client uses another member.
const RENEWAL_PATIENCE: Duration = Duration::from_millis(1500);
/// A request without a response may still take effect until this much time has passed. A member
/// waits for the result of a request for 5 s plus two election time-outs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);
/// Interval between two checks whether a member knows a leader.
const LOOK_PAUSE: Duration = Duration::from_millis(100);
/// Time that a revoke may need after the lease has expired. The leader checks for expired leases
/// twice a second, and the revoke then needs up to half a second to go through the log.
const CHECK_PAUSE: Duration = Duration::from_secs(1);
/// Permitted delay of the expiry of a lease, in addition to the delays that etcd itself permits.
const LATE_MAX: Duration = Duration::from_secs(2);
/// The prefix of all keys with leases.
pub(super) const PREFIX: &str = "lease";

/// The running clients that hold leases.
pub(super) struct Holders {
    stop: Arc<AtomicBool>,
    tasks: JoinSet<Vec<HeldLease>>,
    looks: JoinSet<Vec<LeaderSeen>>,
}

/// A lease, with the times that its holder knows.
#[derive(Clone, Debug)]
struct HeldLease {
    key: String,
    ttl: Duration,
    is_kept: bool,
    /// When the last successful renewal was sent. If there was none, when the grant was sent.
    renewed_after: Instant,
    /// The latest time at which a renewal can have taken effect. This includes renewals that got no
    /// response.
    renewed_before: Instant,
}

/// A time at which a member knew a leader that was able to commit entries, and the term of this
/// leader.
#[derive(Clone, Copy, Debug)]
struct LeaderSeen {
    term: u64,
    at: Instant,
}

/// A change of the leader. It lasts from the last time at which the old leader was seen until the
/// first time at which the new leader could commit entries.
#[derive(Clone, Copy, Debug)]
struct Change {
    from: Instant,
    to: Instant,
}

/// All leases and leader changes of a test.
pub(super) struct Held {
    held_leases: Vec<HeldLease>,
    changes: Vec<Change>,
}

impl Holders {
    /// Starts the clients that hold leases on the current runtime.
    pub(super) fn start(clients: &[Client]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (mut tasks, mut looks) = (JoinSet::new(), JoinSet::new());
        for number in 0..KEPT {
            let holder = Holder::new(clients, number, Arc::clone(&stop));
            tasks.spawn(holder.keep());
        }
        for number in 0..LEAVERS {
            let holder = Holder::new(clients, number, Arc::clone(&stop));
            tasks.spawn(holder.leave_many());
        }
        for client in clients {
            looks.spawn(look(client.clone(), Arc::clone(&stop)));
        }
        Self { stop, tasks, looks }
    }

    /// Stops the clients. Returns the leases and the leader changes that they recorded.
    pub(super) async fn stop(mut self) -> Held {
        self.stop.store(true, Ordering::Relaxed);
        let mut held_leases = Vec::new();
        while let Some(one) = self.tasks.join_next().await {
            held_leases.extend(one.expect("a holder does not fail"));
        }
        let mut looks = Vec::new();
        while let Some(one) = self.looks.join_next().await {
            looks.extend(one.expect("nothing to fail"));
        }
        looks.sort_by_key(|look| look.at);
        Held { held_leases, changes: changes(&looks) }
    }
}

/// Repeatedly asks one member for the current term, with a linearizable read, until `stop` is set.
/// Returns each term with the time of the answer.
async fn look(client: Client, stop: Arc<AtomicBool>) -> Vec<LeaderSeen> {
    let mut looks = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let term = tokio::time::timeout(RENEWAL_PATIENCE, client.leader_term()).await;
        if let Ok(Ok(term)) = term {
            looks.push(LeaderSeen { term, at: Instant::now() });
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
    looks
}

fn changes(looks: &[LeaderSeen]) -> Vec<Change> {
    let mut changes = Vec::new();
    let Some(mut newest) = looks.first().copied() else { return changes };
    for look in looks {
        if look.term > newest.term {
            changes.push(Change { from: newest.at, to: look.at });
        }
        if look.term >= newest.term {
            newest = *look;
        }
    }
    changes
}

/// A client that holds leases.
struct Holder {
    clients: Vec<Client>,
    number: usize,
    /// The number of the member to which the next request is sent.
    member: usize,
    stream: Option<KeepAlive>,
    stop: Arc<AtomicBool>,
}

impl Holder {
    fn new(clients: &[Client], number: usize, stop: Arc<AtomicBool>) -> Self {
        Self { clients: clients.to_vec(), number, member: number, stream: None, stop }
    }

    /// Returns the gRPC client for the next member.
    fn client(&mut self) -> &Client {
        self.member += 1;
        &self.clients[self.member % self.clients.len()]
    }

    /// Renews one lease until the end of the test.
    async fn keep(mut self) -> Vec<HeldLease> {
        let key = format!("{PREFIX}/kept/{}", self.number);
        let (id, mut life) = loop {
            if let Some(begun) = self.begin(&key, KEPT_TTL, true).await {
                break begun;
            }
        };
        while !self.stop.load(Ordering::Relaxed) {
            self.renew(id, &mut life).await;
            tokio::time::sleep(KEEPER_PAUSE).await;
        }
        vec![life]
    }

    /// Repeatedly gets a lease, renews it a few times, and then stops renewing it.
    async fn leave_many(mut self) -> Vec<HeldLease> {
        let mut held_leases = Vec::new();
        for sequence in 0.. {
            if self.stop.load(Ordering::Relaxed) {
                break;
            }
            let key = format!("{PREFIX}/left/{}/{sequence}", self.number);
            let ttl = LEFT_TTL[sequence % LEFT_TTL.len()];
            if let Some((id, mut life)) = self.begin(&key, ttl, false).await {
                for _ in 0..sequence % 4 {
                    tokio::time::sleep(LEAVER_PAUSE).await;
                    self.renew(id, &mut life).await;
                }
                held_leases.push(life);
            }
            tokio::time::sleep(LEAVER_PAUSE).await;
        }
        held_leases
    }

    /// Grants a lease and puts a key with it. Returns `None` if it is unknown whether both requests
    /// succeeded.
    async fn begin(&mut self, key: &str, ttl: i64, is_kept: bool) -> Option<(i64, HeldLease)> {
        let client = self.client().clone();
        let sent = Instant::now();
        let id = client.grant(ttl).await.ok()?;
        let answered = Instant::now();
        let ttl = Duration::from_secs(ttl.unsigned_abs());
        if let Err(status) = client.put_leased(key, id).await {
            let is_gone = status.code() == Code::NotFound;
            assert!(!is_gone || sent.elapsed() >= ttl, "{key} lost its lease early: {status}");
            return None;
        }
        let (key, renewed_after, renewed_before) = (key.to_owned(), sent, answered);
        Some((id, HeldLease { key, ttl, is_kept, renewed_after, renewed_before }))
    }

    /// Renews a lease on the open keep-alive stream. If no stream is open, opens one to the next
    /// member.
    async fn renew(&mut self, id: i64, life: &mut HeldLease) {
        let sent = Instant::now();
        let renewal = tokio::time::timeout(RENEWAL_PATIENCE, async {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.client().keep_alive().await?,
            };
            let left = stream.renew(id).await?;
            Ok::<_, tonic::Status>((stream, left))
        });
        match renewal.await {
            Ok(Ok((stream, left))) => {
                self.stream = Some(stream);
                if left == 0 {
                    let lived = life.renewed_after.elapsed();
                    assert!(lived >= life.ttl, "{life:?} was refused after {lived:?}");
                    assert!(!life.is_kept, "{life:?} was kept alive and lost after {lived:?}");
                    return;
                }
                assert_eq!(left.unsigned_abs(), life.ttl.as_secs(), "{life:?}");
                life.renewed_after = sent;
                life.renewed_before = life.renewed_before.max(Instant::now());
            }
            // A renewal that got no response may still take effect.
            Ok(Err(_)) | Err(_) => life.renewed_before = Instant::now() + REQUEST_TIMEOUT,
        }
    }
}

impl Held {
    /// Returns the time by which all abandoned leases must have expired.
    pub(super) fn all_gone_by(&self) -> Instant {
        let left = self.held_leases.iter().filter(|life| !life.is_kept);
        left.map(|life| self.deadline(life)).max().unwrap_or_else(Instant::now)
    }

    /// Returns the latest time at which a lease may expire. etcd counts the TTL from the last
    /// renewal. After a change of the leader, the new leader starts the TTL again and adds two
    /// election time-outs.
    fn deadline(&self, life: &HeldLease) -> Instant {
        let slack = CHECK_PAUSE + LATE_MAX;
        let mut deadline = life.renewed_before + life.ttl + slack;
        for change in &self.changes {
            if change.from < deadline && change.to > life.renewed_after {
                deadline = deadline.max(change.to + life.ttl + 2 * ELECTION_TIMEOUT + slack);
            }
        }
        deadline
    }

    /// Checks that no key with a lease was deleted too early or much too late.
    ///
    /// # Panics
    /// If a key was deleted at a wrong time.
    pub(super) fn check(&self, watched: &[Seen]) {
        let deleted = first_deletions(watched);
        let mut latest = Duration::ZERO;
        for life in &self.held_leases {
            let Some(at) = deleted.get(life.key.as_str()) else {
                assert!(life.is_kept, "never expired: {life:?}");
                continue;
            };
            // A lease that is renewed until the end of the test may have expired before this check,
            // but not before its full TTL had passed since the last renewal.
            let lived = at.duration_since(life.renewed_after);
            assert!(lived >= life.ttl, "{life:?} expired after {lived:?}");
            let deadline = self.deadline(life);
            let late = at.saturating_duration_since(deadline);
            assert_eq!(late, Duration::ZERO, "{life:?} expired too late; {:?}", self.changes);
            let promised = deadline - LATE_MAX - CHECK_PAUSE;
            latest = latest.max(at.saturating_duration_since(promised));
        }
        let (count, changes) = (self.held_leases.len(), self.changes.len());
        println!("{count} leases, {changes} changes of leader, latest {latest:?} after its time");
        assert!(count > KEPT + LEAVERS && changes > 0, "too few leases or leader changes");
    }
}

/// Returns for each deleted key the time at which the first watcher received the deletion.
fn first_deletions(watched: &[Seen]) -> BTreeMap<&str, Instant> {
    let mut deleted: BTreeMap<&str, Instant> = BTreeMap::new();
    for event in watched.iter().flat_map(|seen| &seen.events).filter(|event| !event.is_put) {
        let at = deleted.entry(&event.key).or_insert(event.at);
        *at = event.at.min(*at);
    }
    deleted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_new_leader_extends_the_permitted_expiry() {
        let begun = Instant::now();
        let at = |seconds: u64| begun + Duration::from_secs(seconds);
        let life = HeldLease {
            key: "k".to_owned(),
            ttl: Duration::from_secs(4),
            is_kept: false,
            renewed_after: at(10),
            renewed_before: at(11),
        };
        let deadline = |changes: &[(u64, u64)]| {
            let change = |(from, to): &(u64, u64)| Change { from: at(*from), to: at(*to) };
            let changes = changes.iter().map(change).collect();
            let slack = CHECK_PAUSE + LATE_MAX;
            (Held { held_leases: Vec::new(), changes }.deadline(&life) - slack - begun).as_secs()
        };
        assert_eq!(deadline(&[]), 15);
        assert_eq!(deadline(&[(5, 9), (40, 42)]), 15, "changes before and after its life");
        assert_eq!(deadline(&[(12, 14)]), 20, "four seconds and two election time-outs more");
        assert_eq!(deadline(&[(12, 14), (19, 21), (50, 51)]), 27);
        assert_eq!(deadline(&[(9, 12)]), 18, "a renewal while nobody led");
    }
}
