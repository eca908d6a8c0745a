//! Runs the processes, and routes what they send by URL.

use backend::View;
use consensus::Input;
use joining::{
    Action, Ending, Hello, Listed, Lookup, Occupant, Presence, Reply, Round, StartCheck,
};
use member::boot::repair::Peers;
use member::message::{Message, Peer, Query, ToPeers};
use member::requests::hello;
use member::steps::Next;
use member::{Host as _, Shared};
use membership::{Etch, Release};
use proto::raftpb;
use rand::RngExt as _;
use types::{LogIndex, NodeId};

use super::machine::{Phase, Running};
use super::{Checked, Sites};
use crate::Violation;
use crate::members::EPOCH_US;
use crate::process::Task;
use crate::queries::give;
use crate::transfers::{finish_image, read_image, snaps, write_image};

/// How often each task may run in one step.
const PASSES: usize = 6;

impl Running {
    pub(super) fn shared(&self) -> &Shared {
        &self.process.service.shared
    }

    pub(super) fn describe(&self, hello: &Hello) -> joining::Running {
        hello::respond(self.shared(), &*self.process.service.host, hello)
    }

    /// Runs the tasks that are due, and collects the messages to other machines.
    fn work(&mut self, now_us: u64, outgoing: &mut Vec<Message>) -> Result<(), String> {
        let process = &mut self.process;
        process.service.host.set_time(now_us, EPOCH_US + now_us);
        for _ in 0..PASSES {
            let mut is_idle = true;
            for message in process.service.host.take_output().messages {
                if matches!(message, Message::Peers(_) | Message::Ask(_)) {
                    outgoing.push(message);
                } else if let Some(task) = process.receive(message) {
                    process.timing(task).timer_us = 0;
                }
            }
            for task in Task::ALL {
                if process.timing(task).timer_us <= now_us {
                    is_idle = false;
                    process.timing(task).timer_us = match process.run(task).map_err(|it| it.0)? {
                        Next::Again | Next::Yield => 0,
                        Next::At(at) => process.service.host.virtual_us(at),
                        Next::Idle => u64::MAX,
                    };
                }
            }
            if is_idle {
                break;
            }
        }
        Ok(())
    }
}

impl Sites {
    pub(super) fn run_process(&mut self, index: usize) -> Checked {
        let (machine, mut outgoing) = (&mut self.machines[index], Vec::new());
        if let Some(Err(fault)) = machine.running().map(|it| it.work(self.now_us, &mut outgoing)) {
            let ending = machine.running().and_then(|it| hello::divergence(it.shared()));
            let ending = ending.ok_or_else(|| Violation::new("fault", &fault))?;
            if self.is_automatic() {
                self.end(index, ending);
            } else {
                self.stop_diverged(index, fault)?;
            }
        }
        for message in outgoing {
            let Some(Running { addresses, .. }) = self.machines[index].running() else { break };
            match message {
                Message::Peers(ToPeers::Add(id, urls) | ToPeers::Update(id, urls)) => {
                    drop(addresses.insert(id, urls))
                }
                Message::Peers(ToPeers::Replace(peers)) => addresses.extend(peers),
                Message::Peers(ToPeers::Send(messages)) => {
                    messages.into_iter().try_for_each(|it| self.deliver(index, it, None))?;
                }
                Message::Peers(ToPeers::Snapshot(message, view)) => {
                    self.deliver(index, *message, Some(&*view))?
                }
                Message::Ask(query) => drop(self.respond(index, query)),
                _ => {}
            }
        }
        Ok(())
    }

    fn end(&mut self, index: usize, ending: Ending) {
        drop(self.act(index, Action::End(ending), Phase::Down).expect("the disk works"));
    }

    fn deliver(
        &mut self,
        from: usize,
        message: raftpb::Message,
        database: Option<&dyn View>,
    ) -> Checked {
        let (Some(sender), id) = (self.process_of(from), NodeId(message.to)) else { return Ok(()) };
        let (own, to) = (sender.resident.own.clone(), self.peer(from, sender, id));
        if database.is_some() {
            sender
                .process
                .service
                .host
                .send(Input::SnapshotSent { to: id, ok: to.is_some() }.into());
        }
        let Some(to) = to else { return Ok(()) };
        if self.loss > 0 && self.rng.random_ratio(self.loss, 1_000) {
            return Ok(());
        }
        if self.machines[to].site != self.machines[from].site {
            return Err(Violation::new(
                "original unharmed",
                format!("{to} gets a raft message from {from}"),
            ));
        }
        let receiver = self.machines[to].running().expect("a peer runs");
        if receiver.shared().summary.membership().removed.contains(&own.id) {
            self.end(from, Ending::Removed);
            return Ok(());
        }
        if let Some((view, snapshot)) = database.zip(message.snapshot.as_ref()) {
            let path = snaps(&receiver.process).db_snapshot_path(LogIndex(snapshot.metadata.index));
            let (disk, temporary) = (&*receiver.shared().options.disk, path.with_file_name("tmp"));
            let written = write_image(disk, &temporary, &read_image(view).expect("the disk works"));
            written.and_then(|()| finish_image(disk, &temporary, &path)).expect("the disk works");
        }
        receiver.addresses.entry(own.id).or_insert(own.peer_urls);
        receiver.shared().releases.record(own.id, Release::Etch(Etch::this(false)));
        receiver.process.service.host.send(Input::Message(message).into());
        Ok(())
    }

    fn respond(&self, from: usize, query: Query) -> bool {
        let shared = |peer: Peer| Some(self.process_of(self.reach(from, &peer.urls)?)?.shared());
        match query {
            Query::Version(peer, to) => give(to, shared(peer).map(Shared::announced_version)),
            Query::Presence(peer, to) => {
                give(to, self.reach(from, &peer.urls).map(|it| self.presence(it)))
            }
            Query::IsConnected(id, to) => {
                give(to, self.process_of(from).map(|it| self.peer(from, it, id).is_some()))
            }
            _ => false,
        }
    }

    fn presence(&self, index: usize) -> Presence {
        match &self.machines[index].phase {
            Phase::Empty(newcomer) => newcomer.presence(),
            Phase::Running(it) => hello::presence(it.shared(), self.connected(index, it)),
            _ => Presence { id: self.machines[index].own.id, ..Presence::default() },
        }
    }

    pub(super) fn round(&mut self, from: usize, (hello, receivers): (Hello, Listed)) -> Round {
        let ask = |(name, urls): (String, Vec<String>)| {
            let reply = match self.reach(from, &urls).map(|to| &mut self.machines[to].phase) {
                None | Some(Phase::Down) => Err("timeout".to_owned()),
                Some(Phase::Empty(newcomer)) => Ok(newcomer.reply(&hello)),
                Some(Phase::Damaged(damaged, _)) => Ok(damaged.reply(&hello)),
                Some(Phase::Checking(checking)) => Ok(checking.check.reply(&hello)),
                Some(Phase::Running(running)) => {
                    let (membership, state) =
                        (running.shared().summary.membership(), running.describe(&hello));
                    Ok(Reply {
                        plan: running.plan.clone(),
                        ..running.resident.reply(&hello, &membership, state)
                    })
                }
            };
            (name, reply)
        };
        receivers.into_iter().map(ask).collect()
    }

    pub(super) fn lookup(&self, from: usize, check: &StartCheck, round: &Round) -> Lookup {
        let own = &self.machines[from].own;
        let registered_at = |url: &[String]| {
            let peer = self.process_of(self.reach(from, url)?)?;
            Some(peer.shared().summary.membership().members.get(&own.id)?.peer_urls.clone())
        };
        let registered =
            check.peer_urls(round).chunks(1).find_map(registered_at).unwrap_or_default();

        let at = |url: String| match self.reach(from, std::slice::from_ref(&url)) {
            Some(other) if self.machines[other].own.id == own.id => Occupant::Original(url),
            _ if own.peer_urls.contains(&url) => Occupant::Own,
            _ => Occupant::Nobody,
        };
        let urls = check.own_urls(round).into_iter().chain(registered.clone());
        Lookup { occupant: urls.map(at).max().unwrap_or(Occupant::Nobody), registered }
    }

    pub(super) fn repair_peers(&self, from: usize) -> Peers {
        let listed = self.machines[from].listed.values();
        let running =
            listed.filter_map(|urls| Some(self.process_of(self.reach(from, urls)?)?.shared()));
        let mut peers = Peers::default();
        for shared in running.filter(|it| !it.summary.membership().members.is_empty()) {
            peers.members = shared.summary.membership().members.values().cloned().collect();
            peers.running.insert(shared.local);
        }
        peers
    }

    /// The members to which a process has raft streams.
    pub(super) fn connected(&self, index: usize, running: &Running) -> Vec<NodeId> {
        let knows = |to| {
            self.process_of(to).is_some_and(|it| {
                it.shared().summary.membership().members.contains_key(&running.shared().local)
            })
        };
        let ids = running.addresses.keys().copied();
        ids.filter(|id| self.peer(index, running, *id).is_some_and(|to| to != index && knows(to)))
            .collect()
    }

    pub(super) fn process_of(&self, index: usize) -> Option<&Running> {
        if let Phase::Running(running) = &self.machines[index].phase { Some(running) } else { None }
    }

    /// The machine that accepts a process's messages for a member.
    fn peer(&self, from: usize, sender: &Running, id: NodeId) -> Option<usize> {
        let to = self.reach(from, sender.addresses.get(&id)?)?;
        let (receiver, cluster) =
            (self.process_of(to)?, |it: &Running| it.shared().summary.membership().cluster_id);
        (receiver.shared().local == id && cluster(receiver) == cluster(sender)).then_some(to)
    }

    fn reach(&self, from: usize, urls: &[String]) -> Option<usize> {
        let is_cut_off = self.machines[from].is_cut_off;
        self.machines.iter().position(|it| {
            it.own.peer_urls == urls
                && it.is_cut_off == is_cut_off
                && !matches!(it.phase, Phase::Down)
        })
    }
}
