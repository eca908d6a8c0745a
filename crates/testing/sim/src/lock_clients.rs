//! Clients that take a lock, write, and release it. Some stall until their lease expires.

use std::collections::BTreeMap;

use planted::Bug;
use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::clients::Caller;
use crate::requests::{ClientResponse, LOCK_KEYS, Request};
use crate::schedule::Event;
use crate::world::World;

/// What a client does next.
#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    Join,
    Wait,
    Write {
        token: i64,
    },
    Release,
}

/// The clients, by their key in the queue.
#[derive(Default)]
pub(crate) struct LockClients(BTreeMap<u8, Stage>);

impl World {
    pub(crate) fn start_lock_clients(&mut self) {
        LOCK_KEYS.for_each(|key| self.lock_client_continues(key, None));
    }

    pub(crate) fn lock_client_turn(&mut self, key: u8) {
        if !self.clients_work {
            return;
        }
        let lease = self.oracles.live_leases().choose(&mut self.rng).copied();
        let (Some(member), Some(lease)) = (self.random_member(), lease) else {
            return self.lock_client_continues(key, None);
        };
        let id = self.clients.next_request();
        let value = format!("v{}", id.0);
        let request = match self.lock_clients.0[&key] {
            Stage::Join => Request::Put { key, value, lease },
            Stage::Wait => Request::AwaitLock { key },
            Stage::Write { token } => {
                let is_fenced = !Bug::UnfencedWrite.is_on();
                Request::LockedPut { lock: key, token, is_fenced, value }
            }
            Stage::Release => Request::Delete { key },
        };
        self.call(Caller::Lock(key), member, id, request);
    }

    /// Schedules the next action of a client. Without a response, it repeats the last one.
    pub(crate) fn lock_client_continues(&mut self, key: u8, response: Option<&ClientResponse>) {
        let stage = self.lock_clients.0.entry(key).or_default();
        *stage = match response {
            None => *stage,
            Some(ClientResponse::Put { .. }) => Stage::Wait,
            Some(&ClientResponse::Locked { token, .. }) => Stage::Write { token },
            Some(ClientResponse::Swapped { .. }) => Stage::Release,
            Some(_) => Stage::Join,
        };
        let hesitates = matches!(stage, Stage::Write { .. }) && self.rng.random_bool(0.2);
        let pause_us = self.rng.random_range(1..if hesitates { 3_000_000 } else { 100_000 });
        self.pause(pause_us, Event::LockClient(key));
    }
}
