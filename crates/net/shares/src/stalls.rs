//! Finds the connections that hold memory without transferring it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use tokio::time::Instant;

use crate::{Client, Resource};

/// A connection has stalled if this many checks in a row find that it has transferred nothing.
/// Checks are counted instead of time, because this process may be the one that was paused.
pub(crate) const STALL_CHECKS: u32 = 12;
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct Stalls {
    resource: Resource,
    /// By connection ID.
    transfers: BTreeMap<u64, Transfers>,
    next_check: Instant,
}

/// The requests or responses that one connection is sending or receiving.
struct Transfers {
    client: Client,
    amount: usize,
    /// [`Client::transferred`] at the last check.
    transferred: Option<u64>,
    silent_checks: u32,
}

impl Stalls {
    pub(crate) fn new(resource: Resource) -> Self {
        Self { resource, transfers: BTreeMap::new(), next_check: Instant::now() }
    }

    pub(crate) fn begin(&mut self, client: &Client, amount: usize) {
        let first =
            || Transfers { client: client.clone(), amount: 0, transferred: None, silent_checks: 0 };
        self.transfers.entry(client.0.id).or_insert_with(first).amount += amount;
    }

    pub(crate) fn end(&mut self, client: &Client, amount: usize) {
        if let Entry::Occupied(mut entry) = self.transfers.entry(client.0.id) {
            entry.get_mut().amount -= amount;
            if entry.get().amount == 0 {
                entry.remove();
            }
        }
    }

    /// Returns the stalled connections with their amounts. Each waiting request calls this every
    /// [`CHECK_INTERVAL`].
    pub(crate) fn check(&mut self) -> Vec<(Client, usize)> {
        let (now, mut stalled) = (Instant::now(), Vec::new());
        if now < self.next_check {
            return stalled;
        }
        self.next_check = now + CHECK_INTERVAL;
        for Transfers { client, amount, transferred, silent_checks } in self.transfers.values_mut()
        {
            let before = transferred.replace(client.transferred(self.resource));
            *silent_checks =
                if before == *transferred { silent_checks.saturating_add(1) } else { 0 };
            if *silent_checks >= STALL_CHECKS {
                stalled.push((client.clone(), *amount));
            }
        }
        stalled
    }
}
