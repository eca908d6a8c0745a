//! Clients with leases that expire during a run: they grant leases, attach keys and renew some of
//! the leases.
//!
//! Source:     etcd's v3 API.

use rand::RngExt;
use rand::seq::IndexedRandom;
use types::NodeId;

use crate::Violation;
use crate::clients::{Caller, KEYS};
use crate::requests::{CHECKPOINTED_LEASES, Request, SHORT_LEASES};
use crate::schedule::Event;
use crate::world::World;

/// Maximum delay between two actions of a client with leases, in microseconds.
const PAUSE_US: u64 = 120_000;
/// No more short-TTL leases are granted while this many are held.
const LEASES_MAX: usize = 8;

impl World {
    /// Executes one random action of a client with leases.
    pub(crate) fn lease_client_turn(&mut self) {
        if !self.clients_work {
            return;
        }
        let delay_us = self.rng.random_range(1..PAUSE_US);
        self.pause(delay_us, Event::LeaseClient);
        let Some(member) = self.random_member() else { return };
        let (held, id) = (self.oracles.live_leases(), self.clients.next_request());
        let request = match (self.rng.random_range(0..100), held.choose(&mut self.rng)) {
            (35.., Some(_)) => return self.renew_some(member, &held),
            (action, Some(&lease)) if action >= 15 || held.len() >= LEASES_MAX => {
                let key = self.rng.random_range(0..KEYS);
                Request::Put { key, value: format!("v{}", id.0), lease }
            }
            _ => {
                let is_long = self.config.is_long && self.rng.random_bool(0.5);
                let first = if is_long { CHECKPOINTED_LEASES } else { SHORT_LEASES };
                Request::Grant { lease: first + id.0.cast_signed() }
            }
        };
        self.call(Caller::Other, member, id, request);
    }

    /// Renews leases at the leader that a member knows. Some leases are renewed so seldom that it
    /// may happen at the last moment, or too late.
    fn renew_some(&mut self, at: NodeId, held: &[i64]) {
        let Some(running) = &self.members[&at].running else { return };
        let Some(leader) = running.service.shared.raft.view().leader else { return };
        let is_cut = self.network.is_cut((at, leader)) || self.network.is_cut((leader, at));
        if is_cut || !self.ids_up().contains(&leader) {
            return;
        }
        for &lease in held {
            let one_in = match lease {
                CHECKPOINTED_LEASES.. => 100,
                _ if lease % 3 == 0 => 20,
                _ => 2,
            };
            if self.rng.random_ratio(1, one_in) {
                let id = self.clients.next_request();
                self.call(Caller::Other, leader, id, Request::Renew { lease });
            }
        }
    }

    /// Checks that leases which no client renews have been revoked in time. This can be required
    /// only after the faults have ended.
    pub(crate) fn check_overdue_leases(&self) -> Result<(), Violation> {
        let leaders = self.members.values().filter_map(|member| {
            let service = &member.running.as_ref().filter(|it| it.leads())?.service;
            Some(service.host.virtual_us(service.shared.raft.leader_elected()?))
        });
        let Some(elected_us) = leaders.max() else { return Ok(()) };
        let since_us = elected_us.max(self.config.safety_us);
        let election_us = self.config.election_us();
        self.oracles.live_leases().into_iter().try_for_each(|lease| {
            self.oracles.leases.still_lives(lease, since_us..self.schedule.now_us(), election_us)
        })
    }

    /// Returns the number of leases with a short TTL that have not expired yet.
    pub(crate) fn leases_left(&self) -> usize {
        self.oracles.model().leases_from(SHORT_LEASES).count()
    }
}
