//! Decides who gets a part of one resource.
//!
//! A *pool* records how much of the resource its clients hold, and queues the requests that wait.
//! Its capacity is the *guarantee*: that much is granted even if no memory is free. A client's
//! *load* is what the pool would hold if all holders were like that client. A *transfer* is a grant
//! that is held for as long as the client takes to send or read the data.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;

use crate::memory::{HEAVIEST_LOAD, LIGHTEST_LOAD};
use crate::queue::{Position, Queue, Waiter};
use crate::stalls::{Stalls, Tracked};
use crate::{Client, Demand, Grant, Limit, Memory, Resource};

/// A request is served even if the pool is full, as long as its client's load is at most a quarter
/// of the pool's capacity. The load is what the pool would hold if all its clients held as much.
const LIGHT_LOAD_DIVISOR: usize = 4;
/// While memory is free, a queue may hold this many times [`Limit::queue_bytes`]. A longer queue
/// rejects fewer requests of a burst, but the waiting requests take memory themselves.
const QUEUE_GROWTH: usize = 2;

pub(crate) struct Pool {
    resource: Resource,
    pub(crate) limit: Limit,
    /// Set if the resource is memory.
    pub(crate) memory: Option<Arc<Memory>>,
    pub(crate) used: usize,
    /// The number of clients that hold a part of `used`.
    pub(crate) holders: usize,
    pub(crate) queue: Queue,
    pub(crate) stalls: Stalls,
}

/// Changes a pool, and then serves the waiting requests that fit.
#[inline]
pub(crate) fn change<R>(mut pool: MutexGuard<'_, Pool>, edit: impl FnOnce(&mut Pool) -> R) -> R {
    let result = edit(&mut pool);
    if !pool.queue.is_empty() {
        serve(pool);
    }
    result
}

/// Grants the waiting requests in the order of the queue, and stops at the first that does not fit.
fn serve(mut pool: MutexGuard<'_, Pool>) {
    let is_next = true;
    let mut served = Vec::new();
    while let Some((client, demand)) = pool.queue.first()
        && let Some(grant) = pool.take(&client, demand, is_next)
    {
        served.push((pool.queue.pop_first(), grant));
    }

    // Unlock first: dropping an undelivered grant locks the pool again.
    drop(pool);
    for (waiter, grant) in served {
        // `waiter` is always `Some`, because the pool stayed locked between `first` and
        // `pop_first`. The send fails if the request has stopped waiting since then.
        drop(waiter.map(|waiter| waiter.sender.send(grant)));
    }
}

/// Helps the waiting requests when slow or stalled clients occupy the pool. Admits one waiting
/// request under a looser memory limit than usual, and then resets stalled streams or closes their
/// connections. Every waiting request calls this function, but the function acts at most every
/// 250 ms.
pub(crate) fn relieve(mut pool: MutexGuard<'_, Pool>) {
    let Some(stalled) = pool.stalls.check() else { return };

    // Slow clients can hold most of the pool for minutes, and `take` may refuse large requests for
    // all that time. So the pool admits one waiting request that fits into free memory, from a
    // client that holds none of the pool. In a pool that is not of memory, `free` is 0, so no
    // request is admitted this way.
    let resource = pool.resource;
    let free = pool.memory.as_ref().map_or(0, |memory| memory.free(LIGHTEST_LOAD));
    let next = pool
        .queue
        .find(|waiter| waiter.client.held(resource) == 0 && pool.new_bytes(waiter.demand) < free);
    let next = next.and_then(|position| pool.queue.remove(position));
    let served = next.map(|waiter| (pool.grant(&waiter.client, waiter.demand), waiter.sender));

    let victims = pool.choose_victims(stalled);

    // Unlock first: dropping an undelivered grant locks the pool again.
    drop(pool);
    drop(served.map(|(grant, sender)| sender.send(grant)));
    victims.iter().for_each(|victim| victim.evict(resource));
}

impl Pool {
    pub(crate) fn new(resource: Resource, limit: Limit, memory: &Arc<Memory>) -> Self {
        Self {
            resource,
            limit,
            memory: resource.is_memory().then(|| Arc::clone(memory)),
            used: 0,
            holders: 0,
            queue: Queue::default(),
            stalls: Stalls::new(resource),
        }
    }

    pub(crate) fn try_take(&mut self, client: &Client, demand: Demand) -> Option<Grant> {
        self.take(client, demand, self.queue.is_empty())
    }

    /// Grants the demand if the pool's guaranteed capacity covers it, or if enough memory is free.
    /// `is_next` is false for a request that would overtake waiting requests.
    pub(crate) fn take(&mut self, client: &Client, demand: Demand, is_next: bool) -> Option<Grant> {
        let capacity = self.limit.capacity;
        let new = self.new_bytes(demand);

        // The client's *load* is what the pool would hold if all its clients held as much as this
        // client, but at most what the pool really holds. Suppose that 20 clients hold 20 MB each.
        // A new client's request for 20 MB has a load of 400 MB, so it counts as part of the flood.
        // A new client's request for 100 kB has a load of only 2 MB.
        let own = client.held(self.resource) + demand.amount;
        let load = own.saturating_mul(self.holders).min(self.used);

        let is_guaranteed =
            self.is_light(load) || (is_next && self.used + demand.amount <= capacity);
        let fits = match &self.memory {
            // Threads, scans and writes have only their fixed capacity.
            None => is_guaranteed,
            // The guarantee holds even if no memory is free, so that a flood of one resource cannot
            // block another resource. A request above the capacity must still fit into memory.
            Some(memory) if is_guaranteed => new <= capacity.max(memory.grantable()),
            // Beyond the guarantee, a request must leave an amount of memory unused that grows with
            // its load, so the clients that hold the most are refused first. A request that
            // overtakes the queue counts as having the highest load.
            Some(memory) => new < memory.free(if is_next { load } else { HEAVIEST_LOAD }),
        };
        fits.then(|| self.grant(client, demand))
    }

    fn is_light(&self, load: usize) -> bool {
        load <= self.limit.capacity / LIGHT_LOAD_DIVISOR
    }

    /// Whether the demand would exceed the memory limit even if all other requests had finished.
    pub(crate) fn is_too_large(&self, demand: Demand) -> bool {
        self.new_bytes(demand.without_estimate()) > self.room()
    }

    /// Whether the demand would exceed the memory limit even in an empty process.
    pub(crate) fn exceeds_limit(&self, demand: Demand) -> bool {
        let new = self.new_bytes(demand.without_estimate());
        self.memory.as_ref().is_some_and(|memory| new > memory.limit().max(self.limit.capacity))
    }

    /// Lowers the estimated part of a demand to what can be granted once other requests finish.
    pub(crate) fn fit(&self, demand: Demand) -> Demand {
        let excess = self.new_bytes(demand).saturating_sub(self.room());
        Demand { amount: (demand.amount - excess).max(demand.at_least), ..demand }
    }

    /// The largest number of new bytes that a request can get by waiting.
    fn room(&self) -> usize {
        let later = self.memory.as_ref().map_or(0, |memory| memory.grantable_later());
        later.max(self.limit.capacity)
    }

    /// Chooses which of the `stalled` requests and responses to *evict*, by resetting their streams
    /// or closing their connections, so that their memory goes to the waiting requests.
    fn choose_victims(&self, mut stalled: Vec<Tracked>) -> Vec<Tracked> {
        if stalled.is_empty() {
            return Vec::new();
        }

        // Find the first waiting request that would benefit from an eviction. Two kinds would not:
        // a request whose own client has stopped sending and reading, and a request that is too
        // large to fit anyway.
        let silent_clients: BTreeSet<u64> = stalled
            .iter()
            .filter(|transfer| transfer.is_silent())
            .map(|transfer| transfer.client.0.id)
            .collect();
        let first = self.queue.iter().find(|waiter| {
            !silent_clients.contains(&waiter.client.0.id) && !self.is_too_large(waiter.demand)
        });
        let Some(first) = first else { return Vec::new() };

        // An eviction harms the evicted client, so it is done only if it helps `first`. Either it
        // frees the memory that `first` needs, or it takes the pool down to a quarter of its
        // capacity, at which the guarantee covers every client (see `is_light`).
        let freed: usize = stalled.iter().map(|transfer| transfer.amount).sum();
        let empties_pool =
            !self.is_light(self.used) && self.is_light(self.used.saturating_sub(freed));
        if freed < self.new_bytes(first.demand) && !empties_pool {
            return Vec::new();
        }

        // Taking the largest transfers first covers the whole queue with the fewest evictions.
        let mut needed: usize = self.queue.iter().map(|waiter| waiter.demand.amount).sum();
        let mut victims = Vec::new();
        stalled.sort_by_key(|transfer| transfer.amount);
        while needed > 0
            && let Some(victim) = stalled.pop()
        {
            needed = needed.saturating_sub(victim.amount);
            victims.push(victim);
        }
        victims
    }

    pub(crate) fn enqueue(&mut self, waiter: Waiter) -> Position {
        let is_free = self.memory.as_ref().is_some_and(|memory| memory.free(LIGHTEST_LOAD) > 0);
        let growth = if is_free { QUEUE_GROWTH } else { 1 };
        self.queue.push(waiter, self.limit.queue_bytes * growth)
    }

    pub(crate) fn set_held(&mut self, client: &Client, amount: usize) {
        let before = client.held(self.resource);
        self.used = self.used - before + amount;
        self.holders = self.holders - usize::from(before > 0) + usize::from(amount > 0);
        client.set_held(self.resource, amount);

        // `in_transit` counts the memory that is expected to become free soon. Watchers may keep
        // their memory for years, so it is left out. If the client holds less than before, the
        // difference wraps around, and adding it acts as a subtraction.
        if let Some(memory) = &self.memory
            && self.resource != Resource::WatchMemory
        {
            memory.in_transit.fetch_add(amount.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Returns how much free memory a grant of `demand` would take. Bytes that exist already are
    /// left out if the process is measured, because the measurement includes them.
    fn new_bytes(&self, demand: Demand) -> usize {
        match &self.memory {
            None => 0,
            Some(memory) if memory.is_measured => demand.new_bytes(),
            Some(_) => demand.amount,
        }
    }

    /// Grants the demand even if the pool is full.
    pub(crate) fn grant(&mut self, client: &Client, demand: Demand) -> Grant {
        let resource = self.resource;
        let promised = self.new_bytes(demand);
        if let Some(memory) = &self.memory {
            memory.promise(promised);
        }
        self.set_held(client, client.held(resource) + demand.amount);

        let mut grant = Grant {
            client: client.clone(),
            resource,
            amount: demand.amount,
            promised: promised.into(),
            transfer: None,
            on_drop: None,
        };

        // Request memory is granted while the client is still sending the request. The client can
        // stall at any time from here on, so stall detection starts at once.
        if resource == Resource::RequestMemory {
            self.begin_transfer(&mut grant);
        }
        grant
    }

    pub(crate) fn begin_transfer(&mut self, grant: &mut Grant) {
        let amount = grant.amount();
        grant.transfer.get_or_insert_with(|| self.stalls.begin(&grant.client, amount));
    }
}
