//! Orders waiting requests so that IP addresses get equal amounts, and so do the connections of one
//! address.
//!
//! Requests are served in the order of a *virtual time*, which advances by the amounts that are
//! requested and not by a clock.
//!
//! Source:     self-clocked fair queueing (Golestani, 1994).

use std::collections::BTreeMap;
use std::net::IpAddr;

use tokio::sync::oneshot;

use crate::{CALL_BYTES, Client, Demand, Grant};

/// The sort key of a waiting request: the virtual time at which it is due, and its arrival number
/// to break ties. Virtual time advances by the amounts that are requested, not by a clock.
pub(crate) type Position = (u128, u64);

pub(crate) struct Waiter {
    pub(crate) client: Client,
    pub(crate) demand: Demand,
    /// Dropping the sender rejects the request.
    pub(crate) sender: oneshot::Sender<Grant>,
}

#[derive(Default)]
pub(crate) struct Queue {
    waiters: BTreeMap<Position, Waiter>,
    bytes: usize,
    /// The virtual time: when the last served request was due.
    now: u128,
    arrivals: u64,
    /// The totals of each connection that has waiting requests, by connection ID.
    backlogs: BTreeMap<u64, Backlog>,
    /// The number of waiting connections of each address.
    hosts: BTreeMap<Option<IpAddr>, u128>,
}

/// The waiting requests of one connection.
#[derive(Default)]
struct Backlog {
    count: usize,
    amount: u128,
    last_due: u128,
}

impl Queue {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Adds a request, and rejects requests from the back of the queue until the queue uses at most
    /// `bytes_max`.
    pub(crate) fn push(&mut self, waiter: Waiter, bytes_max: usize) -> Position {
        let backlog = self.backlogs.entry(waiter.client.0.id).or_default();
        let connections = self.hosts.entry(waiter.client.host()).or_default();
        *connections += u128::from(backlog.count == 0);

        // The new request starts at the virtual time at which the connection's previous request is
        // due (`last_due`). But `last_due` also includes requests that were later cancelled or
        // rejected, and those requests must not delay the new request. So the start is no later
        // than the connection's remaining requests justify.
        let start = backlog.last_due.clamp(self.now, self.now + backlog.amount * *connections);

        // A larger request is due later. Its amount is multiplied by the number of waiting
        // connections of the address, so that an address gains nothing from opening more
        // connections.
        backlog.last_due = start + waiter.demand.amount as u128 * *connections;

        backlog.count += 1;
        backlog.amount += waiter.demand.amount as u128;
        self.arrivals += 1;
        self.bytes += CALL_BYTES + waiter.demand.waiting_bytes;
        let position = (backlog.last_due, self.arrivals);
        self.waiters.insert(position, waiter);

        // The requests that would be served last are rejected. The new request may be among them.
        while self.bytes > bytes_max
            && let Some((last, _)) = self.waiters.last_key_value()
        {
            self.remove(*last);
        }
        position
    }

    pub(crate) fn has(&self, client: &Client) -> bool {
        self.backlogs.contains_key(&client.0.id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Waiter> {
        self.waiters.values()
    }

    /// Returns the client and the demand of the next request.
    pub(crate) fn first(&self) -> Option<(Client, Demand)> {
        self.iter().next().map(|waiter| (waiter.client.clone(), waiter.demand))
    }

    pub(crate) fn pop_first(&mut self) -> Option<Waiter> {
        let position = *self.waiters.keys().next()?;
        let (due, _) = position;
        self.now = due;
        self.remove(position)
    }

    pub(crate) fn find(&self, matches: impl Fn(&Waiter) -> bool) -> Option<Position> {
        self.waiters.iter().find(|(_, waiter)| matches(waiter)).map(|(position, _)| *position)
    }

    /// Returns `None` if the request has left the queue already. That is common: every request
    /// removes itself when its wait ends, even if it was served or rejected before.
    pub(crate) fn remove(&mut self, position: Position) -> Option<Waiter> {
        let waiter = self.waiters.remove(&position)?;
        let id = waiter.client.0.id;
        let host = waiter.client.host();
        self.bytes -= CALL_BYTES + waiter.demand.waiting_bytes;

        let backlog = self.backlogs.get_mut(&id).expect("each waiter is counted");
        backlog.count -= 1;
        backlog.amount -= waiter.demand.amount as u128;

        // Only connections and addresses with waiting requests are tracked.
        if backlog.count == 0 {
            self.backlogs.remove(&id);
            if let Some(connections @ 2..) = self.hosts.remove(&host) {
                self.hosts.insert(host, connections - 1);
            }
        }
        Some(waiter)
    }
}
