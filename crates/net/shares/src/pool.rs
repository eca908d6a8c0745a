//! Decides who gets a part of one resource.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, MutexGuard};

use crate::queue::{Position, Queue, Waiter};
use crate::stalls::{Stalls, Tracked};
use crate::{Client, Demand, Grant, Limit, Memory, Resource};

pub(crate) struct Pool {
    resource: Resource,
    pub(crate) limit: Limit,
    /// Set if the resource is memory.
    pub(crate) memory: Option<Arc<Memory>>,
    pub(crate) used: usize,
    pub(crate) reserve_free: usize,
    reserved_by_host: BTreeMap<Option<IpAddr>, usize>,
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

/// Admits one waiting request from spare memory, and ends stalled transfers. Waiters call it regularly.
pub(crate) fn relieve(mut pool: MutexGuard<'_, Pool>) {
    let Some(stalled) = pool.stalls.check() else { return };
    // Slow clients can hold the free memory and the capacity for minutes. Only one request passes
    // them per check, so that a flood of fast ones does not pile up.
    let (resource, spare) = (pool.resource, pool.spare());
    let fits = |it: &Waiter| it.demand.amount < spare && it.client.held(resource) == 0;
    let served = pool.queue.remove_first(fits).map(|it| (pool.grant(&it.client, it.demand, 0), it));
    let victims = pool.choose_victims(stalled);
    drop(pool);
    drop(served.map(|(grant, waiter)| waiter.sender.send(grant)));
    victims.iter().for_each(|victim| victim.evict(resource));
}

impl Pool {
    pub(crate) fn new(resource: Resource, limit: Limit, memory: &Arc<Memory>) -> Self {
        Self {
            resource,
            limit,
            memory: resource.is_memory().then(|| Arc::clone(memory)),
            used: 0,
            reserve_free: limit.capacity / 4,
            queue: Queue::default(),
            reserved_by_host: BTreeMap::new(),
            stalls: Stalls::new(resource),
        }
    }

    pub(crate) fn try_take(&mut self, client: &Client, demand: Demand) -> Option<Grant> {
        self.take(client, demand, self.queue.is_empty())
    }

    pub(crate) fn overdraw(&mut self, client: &Client, demand: Demand) -> Grant {
        self.grant(client, demand, 0)
    }

    /// What a request that has waited may take. If little of the process is this pool's, waiting
    /// longer would not free much.
    fn spare(&self) -> usize {
        let own = self.limit.capacity.saturating_mul(3).saturating_sub(self.used);
        self.memory.as_ref().map_or(0, |memory| memory.spare().max(own.min(memory.unused() / 2)))
    }

    /// Whether the demand would exceed the memory limit even if this pool were unused.
    pub(crate) fn is_too_large(&self, demand: Demand) -> bool {
        let new = self.new_bytes(demand);
        new > self.limit.capacity
            && self.memory.as_ref().is_some_and(|it| new > it.unused().saturating_add(self.used))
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
        let opens_capacity =
            self.used >= self.limit.capacity && self.used < self.limit.capacity + freed;
        if freed < self.new_bytes(first.demand) && !opens_capacity {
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
        let has_spare = self.memory.as_ref().is_some_and(|memory| memory.spare() > 0);
        self.queue.push(waiter, self.limit.queue_bytes * if has_spare { 2 } else { 1 })
    }

    pub(crate) fn give_back(&mut self, client: &Client, common: usize, reserved: usize) {
        self.used -= common;
        if reserved > 0 {
            self.reserve_free += reserved;
            let before = self.reserved_by_host.remove(&client.host());
            let left = before.map(|it| it - reserved).filter(|it| *it > 0);
            self.reserved_by_host.extend(left.map(|left| (client.host(), left)));
        }
        client.set_held(self.resource, client.held(self.resource) - common - reserved);
    }

    fn take(&mut self, client: &Client, demand: Demand, is_next: bool) -> Option<Grant> {
        let (capacity, new) = (self.limit.capacity, self.new_bytes(demand));
        // The last request may exceed the capacity, so that no small holder blocks a large one.
        let has_capacity = is_next && self.used < capacity;
        let fits = match &self.memory {
            None => has_capacity,
            Some(memory) if has_capacity => new <= capacity.max(memory.unused()),
            Some(memory) => new < memory.free_for(client.held(self.resource)),
        };
        if fits { Some(self.grant(client, demand, 0)) } else { self.take_reserved(client, demand) }
    }

    /// The bytes that a measurement of the memory does not include yet.
    fn new_bytes(&self, demand: Demand) -> usize {
        match &self.memory {
            None => 0,
            Some(memory) if memory.is_measured => demand.amount - demand.existing,
            Some(_) => demand.amount,
        }
    }

    /// Takes from the reserve, if at least as much stays free as the client would then hold. That
    /// always leaves room for a client that needs less than half as much. The connections of one IP
    /// address together must leave a quarter of the reserve free.
    fn take_reserved(&mut self, client: &Client, demand: Demand) -> Option<Grant> {
        let amount = demand.amount;
        let of_host = self.reserved_by_host.get(&client.host()).copied().unwrap_or(0);
        if client.held(self.resource) + 2 * amount + of_host / 3 > self.reserve_free {
            return None;
        }
        if amount > 0 {
            self.reserved_by_host.insert(client.host(), of_host + amount);
        }
        Some(self.grant(client, demand, amount))
    }

    fn grant(&mut self, client: &Client, demand: Demand, reserved: usize) -> Grant {
        let (resource, common) = (self.resource, demand.amount - reserved);
        let promised = self.new_bytes(demand);
        self.memory.iter().for_each(|memory| memory.promise(promised));
        self.used += common;
        self.reserve_free -= reserved;
        client.set_held(resource, client.held(resource) + common + reserved);
        let mut grant = Grant {
            client: client.clone(),
            resource,
            common,
            reserved,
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
