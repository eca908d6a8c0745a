//! Virtual time, and the queue of simulation events.
//!
//! Owns:       the queue of simulation events.
//! Uses:       nothing.
//! Never:      reads a clock.
//! Invariants: events with the same time are processed in the order in which they were added.

use std::collections::BTreeMap;

use bytes::Bytes;
use consensus::Input;
use member::message::Query;
use proto::raftpb::Message;
use types::{NodeId, RequestId};

use crate::process::Task;

/// Identifies one process of a member, from its start to its end. The number is different after
/// each restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessRun {
    pub(crate) id: NodeId,
    pub(crate) number: u64,
}

/// An event of the simulation.
pub(crate) enum Event {
    /// A task runs because it has work.
    Task(ProcessRun, Task),
    /// A task runs because it has asked for this time.
    Timer(ProcessRun, Task),
    /// Stalled tasks continue.
    Resume(ProcessRun),
    /// A machine that was frozen runs again, and gets these old messages a second time.
    Thaw(ProcessRun, Vec<Bytes>),
    Post(ProcessRun, Box<Input>),
    /// A raft message arrives at its receiver. It is still encoded.
    Deliver(Bytes),
    /// The database of a snapshot has arrived at a follower, which starts to write the database to
    /// disk.
    SnapshotArrives {
        sender: ProcessRun,
        message: Box<Message>,
        transfer: usize,
    },
    /// A follower has written the database of a snapshot. The file gets its final name, and raft
    /// gets the message about the snapshot.
    SnapshotReceived {
        sender: ProcessRun,
        receiver: ProcessRun,
        message: Box<Message>,
        temporary: std::path::PathBuf,
    },
    /// The question of a member is answered, or its timeout has passed.
    Query {
        process: ProcessRun,
        query: Query,
        is_lost: bool,
    },
    /// A removed member stops. Before this event, it has had time to send its last messages.
    Leave(ProcessRun),
    Restart(NodeId),
    Client(usize),
    /// A client with v3 watches takes an action.
    WatchClient(usize),
    /// A client with v2 watches takes an action.
    V2WatchClient(usize),
    /// The user who watches takes an action.
    UserWatcher,
    /// The clients with leases take an action.
    LeaseClient,
    /// A client that wants the lock takes an action.
    LockClient(u8),
    GiveUp(RequestId),
    Admin,
    /// Something happens on a machine with automatic membership.
    Machine(Box<crate::machines::MachineEvent>),
    Crash,
    Partition,
    DiskFault,
    Stall,
    RepeatedFault,
    /// The holders of leases act, in a run with a repeated fault.
    Holders,
    /// The clients with thousands of leases act.
    RenewalStreams,
    ClockJump,
    TransferLeader,
    /// The fault by which a member loses synced data begins or continues.
    DataLoss,
    /// The archive is checked, and its store changes its behaviour.
    Archive,
}

/// The queue of simulation events, and the current virtual time.
#[derive(Default)]
pub(crate) struct Schedule {
    now_us: u64,
    added: u64,
    events: BTreeMap<(u64, u64), Event>,
}

impl Schedule {
    pub(crate) fn now_us(&self) -> u64 {
        self.now_us
    }

    pub(crate) fn after(&mut self, delay_us: u64, event: Event) {
        self.added += 1;
        self.events.insert((self.now_us + delay_us, self.added), event);
    }

    /// Removes the next event from the queue, and sets the virtual time to the time of the event.
    pub(crate) fn next(&mut self) -> Option<Event> {
        let ((at_us, _), event) = self.events.pop_first()?;
        self.now_us = at_us;
        Some(event)
    }
}
