//! The limits of prefixes, and what has been written under each.
//!
//! Every member applies every write. So each keeps accounts of its own, and members need not coordinate.
//!
//! Owns:       one [`Account`] for each limited prefix.
//! Never:      changes the result of an entry; a write is delayed or refused only before its proposal.
//! Invariants: for a prefix with a size limit, the account has the size of its live keys after each entry.
//! Source:     docs/decisions/0084-limits-for-prefixes.md.

mod account;
mod claim;
mod write;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use apply::{Applied, Local, Machine};
use mvcc::{Event, EventKind, PairRef, Store};
use parking_lot::RwLock;
use prefix_limits::{Limit, Prefixes, ROLE, limits_in};
use proto::raftpb::Entry;
use proto::stamp::Stamp;

use crate::clock::Clock;

pub use account::{Account, PrefixUsage, Refusal};
pub use claim::{Claim, Pass, Waiter};
pub use write::Write;

/// The age up to which a write counts as new. It covers the commit, and the difference between clocks.
const FRESH_TIME: Duration = Duration::from_secs(1);

/// The accounts of one member.
pub struct PrefixLimits {
    clock: Arc<dyn Clock>,
    began: Instant,
    /// Whether `table` has any account. If not, writes skip its lock.
    has_limits: AtomicBool,
    table: RwLock<Table>,
}

#[derive(Default)]
struct Table {
    prefixes: Prefixes,
    /// In the order of `prefixes`.
    accounts: Vec<Arc<Account>>,
}

impl PrefixLimits {
    pub(crate) fn new(machine: &Machine, clock: Arc<dyn Clock>) -> Self {
        let began = clock.now();
        let limits = Self { clock, began, has_limits: false.into(), table: RwLock::default() };
        limits.reload(machine);
        limits
    }

    /// Returns the time since this member started, which is the clock of all accounts.
    pub fn now(&self) -> Duration {
        self.clock.now() - self.began
    }

    /// Returns what a write needs from each limit that covers one of its puts.
    #[inline]
    pub fn claims(&self, write: Write<'_>) -> Vec<Claim> {
        let mut claims: Vec<Claim> = Vec::new();
        if !self.has_limits.load(Ordering::Relaxed) {
            return claims;
        }

        let table = self.table.read();
        write.visit_puts(&mut |put| {
            for account in table.covering(&put.key) {
                let known = claims.iter().position(|claim| Arc::ptr_eq(&claim.account, account));
                let position = known.unwrap_or_else(|| {
                    claims.push(Claim::new(Arc::clone(account)));
                    claims.len() - 1
                });
                claims[position].add(put);
            }
        });

        claims
    }

    /// Returns the state of each account, in the order of the prefixes.
    pub fn usage(&self) -> Vec<PrefixUsage> {
        let now = self.now();
        self.table.read().accounts.iter().map(|account| account.usage(now)).collect()
    }

    /// Updates the accounts. Call this after each entry, while the state is still locked.
    #[inline]
    pub(crate) fn applied(
        &self,
        machine: &Machine,
        entry: &Entry,
        applied: &Applied,
        now: Instant,
    ) {
        if applied.local.iter().any(|local| matches!(local, Local::AuthChanged { .. })) {
            self.reload(machine);
        } else if self.has_limits.load(Ordering::Relaxed) {
            self.count(machine.store(), entry, applied, now.saturating_duration_since(self.began));
        }
    }

    /// Reads the limits and counts the sizes again, because a snapshot has replaced the state. Call this
    /// while the state is locked.
    pub(crate) fn snapshot_installed(&self, machine: &Machine) {
        self.table.read().accounts.iter().for_each(|account| account.forget_size());
        self.reload(machine);
    }

    /// Rebuilds the table from the permissions of [`ROLE`]. A prefix that was limited before keeps its
    /// account, with its counters and waiting writes.
    fn reload(&self, machine: &Machine) {
        let permissions = machine.auth().permissions(ROLE).unwrap_or_default();
        let limits = limits_in(permissions.iter().map(|it| (&it.key[..], &it.range_end[..])));

        let accounts = self.table.read().accounts.clone();
        let mut old: BTreeMap<&[u8], &Arc<Account>> =
            accounts.iter().map(|it| (it.prefix(), it)).collect();
        let mut table =
            Table { prefixes: Prefixes::new(limits.keys().cloned()), accounts: Vec::new() };
        for (prefix, limit) in limits {
            let account =
                old.remove(&prefix[..]).map_or_else(|| Arc::new(Account::new(prefix)), Arc::clone);
            account.set_limit(limit, || live_bytes(machine.store(), &account));
            table.accounts.push(account);
        }

        // Writes may still wait for a limit that is gone.
        for account in old.into_values() {
            account.set_limit(Limit::default(), || 0);
        }

        self.has_limits.store(!table.accounts.is_empty(), Ordering::Relaxed);
        *self.table.write() = table;
    }

    fn count(&self, store: &Store, entry: &Entry, applied: &Applied, now: Duration) {
        let table = self.table.read();
        let lateness = LazyCell::new(|| self.lateness(entry));

        // A transaction may change a key twice. The second change then replaces the first one's pair.
        let mut earlier = BTreeMap::<&[u8], u64>::new();
        for event in &applied.events {
            let mut accounts = table.covering(&event.key).peekable();
            if accounts.peek().is_none() {
                continue;
            }

            let new_bytes = written_bytes(event);
            let replaced = if applied.events.len() > 1 {
                earlier.insert(&event.key[..], new_bytes)
            } else {
                None
            };
            let old_bytes =
                replaced.unwrap_or_else(|| event.prev.as_ref().map_or(0, PairRef::size) as u64);
            accounts.for_each(|account| account.count(old_bytes, new_bytes, *lateness, now));
        }

        // A large delete hides its keys at once, but its events come later and do not pass through here.
        // So the prefixes that lose keys are counted again.
        if applied.deferred_keys > 0 {
            let loses_keys = |it: &&Arc<Account>| {
                store.is_deleting_between(applied.revision, it.prefix(), it.end())
            };
            for account in table.accounts.iter().filter(loses_keys) {
                account.recount(|| live_bytes(store, account));
            }
        }
    }

    /// Returns how long ago an entry should have been applied. A member that replays its log or catches
    /// up applies writes much faster than they were made, and must not hold that against the writers.
    fn lateness(&self, entry: &Entry) -> Duration {
        let age_ms =
            Stamp::of(&entry.data).map_or(0, |it| self.clock.unix_ms().saturating_sub(it.unix_ms));
        Duration::from_millis(age_ms).saturating_sub(FRESH_TIME)
    }
}

impl Table {
    fn covering(&self, key: &[u8]) -> impl Iterator<Item = &Arc<Account>> {
        self.prefixes.covering(key).map(|position| &self.accounts[position])
    }
}

fn written_bytes(event: &Event) -> u64 {
    match event.kind {
        EventKind::Put => event.kv.len() as u64,
        EventKind::Delete => 0,
    }
}

/// Adds up the stored pairs under a prefix. This reads only memory.
fn live_bytes(store: &Store, account: &Account) -> u64 {
    let mut bytes = 0;
    store.scan_latest(account.prefix(), account.end(), usize::MAX, |latest| {
        bytes += latest.pair_bytes() as u64
    });
    bytes
}
