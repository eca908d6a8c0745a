//! Decides which messages a member of the floor sends.
//!
//! Never:      does I/O or reads a clock; elects a leader, or repeats a message.
//! Invariants: the caller writes and syncs new entries before it passes in further messages.

use std::collections::VecDeque;
use std::time::Duration;

use super::wire::{Kind, Message};
use crate::numbers::count;

/// The link to the client. A follower has one more, to the leader; the leader has two more.
pub(super) const CLIENT: usize = 0;
const LEADER: usize = 1;
const FOLLOWERS: [usize; 2] = [1, 2];
/// Time between two heartbeats: etcd's default.
const HEARTBEAT: Duration = Duration::from_millis(100);
/// How long the leader waits to piggyback a commit index on another message. Applies to followers
/// that did not propose the entry.
const COMMIT_DELAY: Duration = Duration::from_millis(5);

/// The state of a member. Times count from its start.
#[derive(Debug, Default)]
pub(super) struct Protocol {
    is_leader: bool,
    /// The entries after `commit`: the number of the request, and the link on which it came.
    open: VecDeque<(u64, usize)>,
    commit: u64,
    /// The index of the last entry on the disk.
    synced: u64,
    heartbeat_at: Duration,
    /// For each link, the deadline for sending the commit index.
    commit_at: [Option<Duration>; 3],
    /// The messages to send, each with its link.
    pub(super) outbox: Vec<(usize, Message)>,
}

impl Protocol {
    /// Creates the state of the leader or of a follower.
    pub(super) fn new(is_leader: bool) -> Self {
        Self { is_leader, heartbeat_at: HEARTBEAT, ..Self::default() }
    }

    /// Handles a message that has arrived on a link.
    pub(super) fn receive(&mut self, link: usize, message: Message, now: Duration) {
        let Message { kind, number, commit } = message;
        if !self.is_leader && link == LEADER {
            self.commit_to(commit, now);
        }
        match kind {
            Kind::Get if self.is_leader => self.send(FOLLOWERS[0], Kind::ReadIndex, number),
            Kind::Get => self.send(LEADER, Kind::ReadIndex, number),
            Kind::ReadIndex => self.send(link, Kind::ReadIndexResponse, number),
            Kind::ReadIndexResponse => self.send(CLIENT, Kind::Got, number),
            Kind::Update if self.is_leader => {
                self.open.push_back((number, link));
                for to in FOLLOWERS {
                    self.send(to, if to == link { Kind::AppendOwn } else { Kind::Append }, number);
                }
            }
            Kind::Update => self.send(LEADER, Kind::Update, number),
            Kind::Append => self.open.push_back((number, LEADER)),
            Kind::AppendOwn => self.open.push_back((number, CLIENT)),
            Kind::Appended => self.commit_to(number, now),
            Kind::Heartbeat => self.send(link, Kind::Alive, 0),
            Kind::Commit | Kind::Alive | Kind::Got | Kind::Updated | Kind::Event => {}
        }
    }

    /// Sends what is due. Returns when the next thing is due, if this is the leader.
    pub(super) fn tick(&mut self, now: Duration) -> Option<Duration> {
        if !self.is_leader {
            return None;
        }
        if now >= self.heartbeat_at {
            self.heartbeat_at = now + HEARTBEAT;
            FOLLOWERS.into_iter().for_each(|link| self.send(link, Kind::Heartbeat, 0));
        }
        for link in FOLLOWERS {
            if self.commit_at[link].is_some_and(|at| now >= at) {
                self.send(link, Kind::Commit, 0);
            }
        }
        self.commit_at.into_iter().flatten().chain([self.heartbeat_at]).min()
    }

    /// Returns the number of entries that are not yet on the disk.
    pub(super) fn unsynced(&self) -> u64 {
        self.commit + count(self.open.len()) - self.synced
    }

    /// Notes that all entries are on the disk.
    pub(super) fn on_synced(&mut self) {
        self.synced += self.unsynced();
        if !self.is_leader {
            self.send(LEADER, Kind::Appended, self.synced);
        }
    }

    fn commit_to(&mut self, index: u64, now: Duration) {
        while self.commit < index
            && let Some((number, origin)) = self.open.pop_front()
        {
            self.commit += 1;
            if origin == CLIENT {
                self.send(CLIENT, Kind::Updated, number);
            }
            self.send(CLIENT, Kind::Event, number);
            for link in FOLLOWERS.into_iter().filter(|_| self.is_leader) {
                let latest = if link == origin { now } else { now + COMMIT_DELAY };
                self.commit_at[link] = self.commit_at[link].into_iter().chain([latest]).min();
            }
        }
    }

    fn send(&mut self, link: usize, kind: Kind, number: u64) {
        self.commit_at[link] = None;
        self.outbox.push((link, Message { kind, number, commit: self.commit }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a request to a member, and delivers messages until none is left at the time `until`.
    /// Returns the numbers of messages between members and of syncs, and what the clients got.
    fn run(member: usize, kind: Kind, until: Duration) -> (usize, usize, Vec<(usize, Kind)>) {
        let mut members = [true, false, false].map(Protocol::new);
        let mut flying = VecDeque::from([(member, CLIENT, Message { kind, number: 1, commit: 0 })]);
        let (mut messages, mut syncs, mut got) = (0, 0, Vec::new());
        while let Some((at, link, message)) = flying.pop_front() {
            let member = &mut members[at];
            member.receive(link, message, Duration::ZERO);
            if member.unsynced() > 0 {
                syncs += 1;
                member.on_synced();
            }
            member.tick(until);
            for (link, message) in member.outbox.drain(..) {
                match (at, link) {
                    (_, CLIENT) => got.push((at, message.kind)),
                    (0, _) => flying.push_back((link, LEADER, message)),
                    _ => flying.push_back((0, at, message)),
                }
                messages += usize::from(link != CLIENT);
            }
        }
        (messages, syncs, got)
    }

    #[test]
    fn gets_and_updates_use_the_minimum_number_of_peer_messages() {
        use Kind::{Event, Get, Got, Update, Updated};
        let (now, later) = (Duration::ZERO, COMMIT_DELAY);
        assert_eq!(run(0, Get, later), (2, 0, vec![(0, Got)]));
        assert_eq!(run(2, Get, later), (2, 0, vec![(2, Got)]));
        assert_eq!(run(0, Update, now), (4, 3, vec![(0, Updated), (0, Event)]));
        assert_eq!(run(2, Update, now), (6, 3, vec![(0, Event), (2, Updated), (2, Event)]));
        let all = vec![(0, Event), (1, Event), (2, Updated), (2, Event)];
        assert_eq!(run(2, Update, later), (7, 3, all));
    }
}
