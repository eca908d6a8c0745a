//! Decides who gets a part of one resource.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;

use crate::queue::{Position, Queue, Waiter};
use crate::stalls::{Stalls, Tracked};
use crate::{Client, Demand, Grant, Limit, Memory, Resource};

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

fn serve(mut pool: MutexGuard<'_, Pool>) {
    let mut served = Vec::new();
    while let Some((client, demand)) = pool.queue.first()
        && let Some(grant) = pool.take(&client, demand, true)
    {
        served.push((pool.queue.pop_first(), grant));
    }
    // Unlock first: dropping an undelivered grant locks the pool again.
    drop(pool);
    for (waiter, grant) in served {
        drop(waiter.map(|waiter| waiter.sender.send(grant)));
    }
}

/// Admits one waiting request regardless of its load, because slow clients can keep the load high
/// for minutes. Then ends stalled transfers. Waiters call it, and it acts once per check interval.
pub(crate) fn relieve(mut pool: MutexGuard<'_, Pool>) {
    let Some(stalled) = pool.stalls.check() else { return };
    let (resource, free) = (pool.resource, pool.memory.as_ref().map_or(0, |it| it.free(0)));
    let next =
        pool.queue.find(|it| it.client.held(resource) == 0 && pool.new_bytes(it.demand) < free);
    let next = next.and_then(|position| pool.queue.remove(position));
    let served = next.map(|it| (pool.grant(&it.client, it.demand), it.sender));
    let victims = pool.choose_victims(stalled);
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

    /// Grants the demand if it is within the guarantee, or if memory is free. `is_next` is false for
    /// a request that would overtake waiting ones.
    pub(crate) fn take(&mut self, client: &Client, demand: Demand, is_next: bool) -> Option<Grant> {
        let (capacity, new) = (self.limit.capacity, self.new_bytes(demand));
        // The load is what the pool would hold if all holders were like this client. It is the whole
        // pool for a client that takes part in a flood, and little for a bystander.
        let own = client.held(self.resource) + demand.amount;
        let load = own.saturating_mul(self.holders).min(self.used);
        let is_guaranteed =
            self.is_light(load) || (is_next && self.used + demand.amount <= capacity);
        let fits = match &self.memory {
            None => is_guaranteed,
            Some(memory) if is_guaranteed => new <= capacity.max(memory.grantable()),
            Some(memory) => new < memory.free(if is_next { load } else { usize::MAX }),
        };
        fits.then(|| self.grant(client, demand))
    }

    fn is_light(&self, load: usize) -> bool {
        load <= self.limit.capacity / 4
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

    /// Lowers the estimated part of a demand to what can be granted some day.
    pub(crate) fn fit(&self, demand: Demand) -> Demand {
        let excess = self.new_bytes(demand).saturating_sub(self.room());
        Demand { amount: (demand.amount - excess).max(demand.at_least), ..demand }
    }

    /// The most new bytes that waiting can get a request.
    fn room(&self) -> usize {
        let later = self.memory.as_ref().map_or(0, |memory| memory.grantable_later());
        later.max(self.limit.capacity)
    }

    /// Returns the stalled transfers that must end for the waiting requests.
    fn choose_victims(&self, mut stalled: Vec<Tracked>) -> Vec<Tracked> {
        if stalled.is_empty() {
            return Vec::new();
        }
        // A client that reads nothing gains nothing from more memory.
        let ids: BTreeSet<u64> =
            stalled.iter().filter(|it| it.is_silent()).map(|it| it.client.0.id).collect();
        let first = self
            .queue
            .iter()
            .find(|it| !ids.contains(&it.client.0.id) && !self.is_too_large(it.demand));
        let Some(first) = first else { return Vec::new() };
        let freed: usize = stalled.iter().map(|it| it.amount).sum();
        let empties_pool =
            !self.is_light(self.used) && self.is_light(self.used.saturating_sub(freed));
        if freed < self.new_bytes(first.demand) && !empties_pool {
            return Vec::new();
        }
        let mut needed: usize = self.queue.iter().map(|it| it.demand.amount).sum();
        stalled.sort_by_key(|it| it.amount);
        let largest = std::iter::from_fn(|| {
            let victim = stalled.pop().filter(|_| needed > 0)?;
            needed = needed.saturating_sub(victim.amount);
            Some(victim)
        });
        largest.collect()
    }

    pub(crate) fn enqueue(&mut self, waiter: Waiter) -> Position {
        let is_free = self.memory.as_ref().is_some_and(|memory| memory.free(0) > 0);
        self.queue.push(waiter, self.limit.queue_bytes * if is_free { 2 } else { 1 })
    }

    pub(crate) fn set_held(&mut self, client: &Client, amount: usize) {
        let before = client.held(self.resource);
        self.used = self.used - before + amount;
        self.holders = self.holders - usize::from(before > 0) + usize::from(amount > 0);
        client.set_held(self.resource, amount);

        // Watchers may keep their memory for years.
        if let Some(memory) =
            self.memory.as_ref().filter(|_| self.resource != Resource::WatchMemory)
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
        let (resource, promised) = (self.resource, self.new_bytes(demand));
        self.memory.iter().for_each(|memory| memory.promise(promised));
        self.set_held(client, client.held(resource) + demand.amount);
        let mut grant = Grant {
            client: client.clone(),
            resource,
            amount: demand.amount,
            promised: promised.into(),
            transfer: None,
            on_drop: None,
        };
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
