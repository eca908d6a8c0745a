//! Delivers raft messages and snapshots between simulated members.
//!
//! Source:     `runtime::peer_api` (destination of a received database),
//!             internals/peer-protocol.md.

use std::io;
use std::path::Path;

use backend::View;
use bytes::Bytes;
use consensus::Input;
use disk::{Disk, OpenMode};
use member::message::ToPeers;
use member::steps::FatalError;
use planted::Bug;
use proto::raftpb::{Message, MessageType};
use rand::RngExt;
use types::{LogIndex, NodeId};
use wal::snap::SnapStore;

use crate::Violation;
use crate::process::{Process, Task};
use crate::schedule::{Event, ProcessRun};
use crate::trace::fingerprint;
use crate::world::World;

/// Number of bytes that a follower writes at once when it stores a received database.
const CHUNK_BYTES: usize = 8 << 10;

impl World {
    pub(crate) fn send_to_peers(
        &mut self,
        sender: ProcessRun,
        message: ToPeers,
    ) -> Result<(), Violation> {
        match message {
            ToPeers::Send(messages) => messages.iter().try_for_each(|it| self.send(sender, it))?,
            ToPeers::Snapshot(message, view) => {
                self.oracles.sent(&message)?;
                let now_us = self.schedule.now_us();
                self.trace.line(now_us, || format!("{}: snapshot to {:x}", sender.id, message.to));
                let delay_us = self.network.delay_us(&mut self.rng) * 3;
                // The image is read later, while the sender commits further changes.
                let transfer = self.running(sender).map_or(0, |it| it.keep_for_transfer(view));
                self.schedule.after(delay_us, Event::SnapshotArrives { sender, message, transfer });
            }
            // The simulated network needs no addresses.
            ToPeers::Add(..) | ToPeers::Update(..) | ToPeers::Remove(_) | ToPeers::Replace(_) => {}
        }
        Ok(())
    }

    fn send(&mut self, sender: ProcessRun, message: &Message) -> Result<(), Violation> {
        if message.message_type == MessageType::Snap {
            let detail = format!("{} sent a snapshot without its database", sender.id);
            return Err(Violation::new("fault", detail));
        }
        self.oracles.sent(message)?;
        let bytes = message.encode();
        self.trace.number(fingerprint(&bytes) ^ message.to);
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || {
            let Message { message_type, to, term, log_term, index, commit, reject, .. } = message;
            let count = message.entries.len();
            format!(
                "{}: {message_type:?} to {to:x} term {term} at {log_term}/{index} +{count} \
                 commit {commit} reject {reject}",
                sender.id
            )
        });
        let link = (NodeId(message.from), NodeId(message.to));
        let is_query = message.message_type == MessageType::HeartbeatResp && message.term == 0;
        if is_query && Bug::UnheardQueries.is_on() {
            return Ok(());
        }
        let may_repeat = message.message_type != MessageType::Prop;
        let arrivals = self.network.fate(&mut self.rng, link, may_repeat);
        if arrivals.is_empty() && self.rng.random_bool(0.3) {
            let input = Box::new(Input::Unreachable(link.1));
            self.schedule.after(1_000, Event::Post(sender, input));
        }
        if may_repeat && !arrivals.is_empty() {
            self.network.remember(link.1, bytes.clone());
        }
        let held_us = self.network.held_us(link, now_us);
        for delay_us in arrivals {
            self.schedule.after(held_us + delay_us, Event::Deliver(bytes.clone()));
        }
        Ok(())
    }

    /// Delivers a raft message, unless the receiver is down or refuses the sender.
    pub(crate) fn deliver(&mut self, bytes: Bytes) -> Result<(), Violation> {
        let message = Message::decode(bytes)
            .map_err(|error| Violation::new("codec", format!("message: {error}")))?;
        let Some(receiver) = self.members.get(&NodeId(message.to)) else { return Ok(()) };
        let Some(running) = &receiver.running else { return Ok(()) };
        let from = NodeId(message.from);
        if running.state().machine.membership().removed.contains(&from) {
            if let Some(sender) = self.members.get(&from) {
                self.schedule.after(10_000, Event::Leave(sender.process()));
            }
            return Ok(());
        }
        let process = receiver.process();
        self.post(process, Input::Message(message))
    }

    /// Writes the database that a follower has received to a temporary file.
    pub(crate) fn snapshot_arrives(
        &mut self,
        sender: ProcessRun,
        message: Box<Message>,
        transfer: usize,
    ) -> Result<(), Violation> {
        let view = self.running(sender).and_then(|running| running.take_transfer(transfer));
        // Corruption between the sender's check and its read would affect two members.
        let is_suspect = self.members.get(&sender.id).is_some_and(|it| it.may_be_damaged);
        let check = |view: &dyn View| if is_suspect { view.check() } else { Ok(()) };
        let image = match view.map(|view| check(&*view).and_then(|()| read_image(&*view))) {
            None => return Ok(()),
            Some(Ok(image)) => image,
            Some(Err(error)) => return self.after_step(sender, Err(FatalError(error.to_string()))),
        };
        self.trace.bytes(&image);
        let to = NodeId(message.to);
        let fate = self.network.fate(&mut self.rng, (sender.id, to), false);
        let receiver = self.members.get(&to).filter(|it| it.running.is_some());
        let Some(receiver) = receiver.filter(|_| !fate.is_empty()) else {
            return self.snapshot_sent(sender, to, false);
        };
        let Some(running) = &receiver.running else { return Ok(()) };
        let name = format!("tmp{}-{}-{transfer}", sender.id, sender.number);
        let temporary = running.service.shared.options.paths.snap.join(name);
        let written = write_image(receiver.disk.disk().as_ref(), &temporary, &image);
        let process = receiver.process();
        match written {
            Ok(()) => {
                let delay_us = self.rng.random_range(10..20_000);
                let received =
                    Event::SnapshotReceived { sender, receiver: process, message, temporary };
                self.schedule.after(delay_us, received);
                self.after_step(process, Ok(()))
            }
            Err(error) => self.receiving_failed(sender, process, &error),
        }
    }

    /// Gives the received database its final file name, and passes the message about the snapshot
    /// to raft.
    pub(crate) fn snapshot_received(
        &mut self,
        sender: ProcessRun,
        process: ProcessRun,
        message: Message,
        temporary: &Path,
    ) -> Result<(), Violation> {
        let receiver = self.members.get(&process.id).filter(|it| it.process() == process);
        let Some(running) = receiver.and_then(|it| it.running.as_ref()) else {
            return self.snapshot_sent(sender, process.id, false);
        };
        let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.metadata.index);
        let target = snaps(running).db_snapshot_path(LogIndex(index));
        let disk = running.service.shared.options.disk.clone();
        if Bug::SecondSnapshot.is_on() {
            drop(snaps(running).release_snap_dbs(LogIndex(u64::MAX)));
        }
        if let Err(error) = finish_image(disk.as_ref(), temporary, &target) {
            return self.receiving_failed(sender, process, &error);
        }
        self.post(process, Input::Message(message))?;
        let may_stall = self.config.faults.stall_ms > 0 && !self.data_loss.is_under_way();
        if self.faults_last && may_stall && self.rng.random_bool(0.5) {
            self.stall(process.id, "fault: slow installation", &[Task::Apply]);
            // The follower falls behind again, so it may get a second snapshot before installing
            // this one.
            if self.config.faults.partition_ms > 0 {
                self.network.cut_off(&[process.id], self.members.keys().copied());
            }
        }
        let is_told = !self.faults_last || self.rng.random_bool(0.9);
        self.snapshot_sent(sender, process.id, is_told)
    }

    fn snapshot_sent(&mut self, sender: ProcessRun, to: NodeId, ok: bool) -> Result<(), Violation> {
        self.post(sender, Input::SnapshotSent { to, ok })
    }

    /// Lets a follower continue after it could not store a received database.
    fn receiving_failed(
        &mut self,
        sender: ProcessRun,
        receiver: ProcessRun,
        error: &io::Error,
    ) -> Result<(), Violation> {
        if !self.is_excused(receiver.id) {
            let detail = format!("{}: receive database: {error}", receiver.id);
            return Err(Violation::new("fault", detail));
        }
        self.snapshot_sent(sender, receiver.id, false)?;
        self.after_step(receiver, Ok(()))
    }
}

pub(crate) fn read_image(view: &dyn View) -> Result<Vec<u8>, backend::EngineError> {
    let len = usize::try_from(view.image_len()).unwrap_or(0);
    let mut image = vec![0; len];
    let mut at = 0;
    while at < len {
        let got = view.read_image(at as u64, &mut image[at..])?;
        if got == 0 {
            break;
        }
        at += got;
    }
    image.truncate(at);
    Ok(image)
}

pub(crate) fn snaps(process: &Process) -> SnapStore {
    let options = &process.service.shared.options;
    SnapStore::new(options.disk.clone(), &options.paths.snap)
}

pub(crate) fn write_image(disk: &dyn Disk, temporary: &Path, image: &[u8]) -> io::Result<()> {
    if disk.exists(temporary)? {
        disk.remove_file(temporary)?;
    }
    let file = disk.open(temporary, OpenMode::CreateNew)?;
    let mut at = 0;
    for piece in image.chunks(CHUNK_BYTES) {
        file.write_at(at, piece)?;
        at += piece.len() as u64;
    }
    Ok(())
}

pub(crate) fn finish_image(disk: &dyn Disk, temporary: &Path, target: &Path) -> io::Result<()> {
    disk.open(temporary, OpenMode::ReadWrite)?.sync_data()?;
    disk.rename(temporary, target)?;
    target.parent().map_or(Ok(()), |dir| disk.sync_dir(dir))
}
