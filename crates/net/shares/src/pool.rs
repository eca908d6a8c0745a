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

/// A load of up to a quarter of a pool's capacity is light, and passes even if the pool is full.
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

/// Grants the waiting requests in the order of the queue, up to the first that does not fit.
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
        drop(waiter.map(|waiter| waiter.sender.send(grant)));
    }
}

/// Admits one waiting request regardless of its load, and then ends stalled transfers. Every
/// waiting request calls this function, but it acts only once per check interval.
pub(crate) fn relieve(mut pool: MutexGuard<'_, Pool>) {
    let Some(stalled) = pool.stalls.check() else { return };

    // Slow clients can keep the load high for minutes. So the pool admits one request that fits
    // into free memory, from a client that holds none of the pool.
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

    /// Grants the demand if it is within the guarantee, or if memory is free. `is_next` is false
    /// for a request that would overtake waiting requests.
    pub(crate) fn take(&mut self, client: &Client, demand: Demand, is_next: bool) -> Option<Grant> {
        let capacity = self.limit.capacity;
        let new = self.new_bytes(demand);

        // Suppose that 20 clients hold 20 MB each. Another request for 20 MB has a load of 400 MB,
        // which is all that the pool holds. A bystander's request for 100 kB has a load of 2 MB.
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
            // Beyond the guarantee, a request must leave its load unused, so the heaviest clients
            // stop first. A request that overtakes the queue counts as having the highest load.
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

    /// Returns the stalled transfers that must end for the waiting requests.
    fn choose_victims(&self, mut stalled: Vec<Tracked>) -> Vec<Tracked> {
        if stalled.is_empty() {
            return Vec::new();
        }

        // Evictions are for the first waiting request that can use the memory. A client that reads
        // nothing gains nothing from more memory, and neither does a request that cannot fit.
        let silent_clients: BTreeSet<u64> = stalled
            .iter()
            .filter(|transfer| transfer.is_silent())
            .map(|transfer| transfer.client.0.id)
            .collect();
        let first = self.queue.iter().find(|waiter| {
            !silent_clients.contains(&waiter.client.0.id) && !self.is_too_large(waiter.demand)
        });
        let Some(first) = first else { return Vec::new() };

        // An eviction harms its client, so it must help that request: either it frees enough
        // memory, or it leaves so little in the pool that any load is light.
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

        // Memory in transit is expected to become free soon, but watchers may keep their memory for
        // years. The wrapping difference also subtracts, if the client holds less than before.
        if let Some(memory) = &self.memory
            && self.resource != Resource::WatchMemory
        {
            memory.in_transit.fetch_add(amount.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// The bytes that a measurement of the memory does not include yet.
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

        // The client has yet to send the request, so it can stall from the start.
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
