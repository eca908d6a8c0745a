//! Machines with `--initial-cluster-state=auto`. Each has a name, an address and a volume, and
//! hosts one member at a time. This module stands in for `startup::automatic`.

mod checks;
mod losses;

use std::io;
use std::path::Path;

use joining::{
    Decision, Hello, Identity, Listed, Newcomer, Plan, Presence, Reply, Round, Source, State,
};
use member::boot::volume::{Volume, VolumeState};
use member::message::Peer;
use member::requests::hello;
use rand::RngExt;
use simdisk::SimDisk;
use types::NodeId;

use crate::Violation;
use crate::members::Member;
use crate::schedule::Event;
use crate::world::World;

/// Longest time that a round takes, and maximum delay before the next, in microseconds.
const ROUND_US: u64 = 150_000;

pub(crate) struct Machine {
    pub(crate) own: Identity,
    listed: Listed,
    disk: SimDisk,
    /// The durable plan.
    plan: Option<Plan>,
    phase: Phase,
    health: losses::Health,
    /// Whether it was given the name of another machine by mistake.
    is_duplicate: bool,
    /// Why it last had to wait.
    reason: String,
    /// Counts its rounds, so that late replies are ignored.
    rounds: u64,
}

enum Phase {
    Down,
    /// Empty; with the replies so far, if a round is under way.
    Empty(Box<Newcomer>, Option<Round>),
    /// Empty, and about to create its log.
    Planned(Box<Newcomer>),
    /// The world runs and restarts it like any other member.
    Member,
}

pub(crate) enum MachineEvent {
    /// The machine with this index takes its next step.
    Step(usize),
    /// A hello arrives, perhaps long after its round.
    Hello {
        from: usize,
        round: u64,
        to: usize,
        hello: Hello,
    },
    Loss,
}

pub(crate) fn volume(disk: &SimDisk) -> Volume {
    Volume::new(disk.disk(), Path::new("/data"))
}

impl World {
    /// Schedules the first machines, and perhaps two that join at once and one with a wrong name.
    pub(crate) fn start_machines(&mut self) {
        let entry =
            |number: usize| (format!("m{number}"), vec![format!("http://10.0.0.{number}:2380")]);
        let first = self.config.members;
        let count = if self.rng.random_ratio(1, 3) { 5 } else { first };
        let later_us = self.rng.random_range(0..self.config.safety_us);
        for index in 0..count + usize::from(self.rng.random_ratio(1, 4)) {
            let is_duplicate = index == count;
            let (name, peer_urls) = (entry(if is_duplicate { 1 } else { index }).0, entry(index).1);
            let mut listed: Listed =
                (0..if index < first { first } else { count }).map(entry).collect();
            listed.insert(name.clone(), peer_urls.clone());
            self.machines.push(Machine {
                own: Identity { id: NodeId(0), name, peer_urls },
                listed,
                disk: SimDisk::new(self.rng.random()),
                plan: None,
                phase: Phase::Down,
                health: losses::Health::Whole,
                is_duplicate,
                reason: String::new(),
                rounds: 0,
            });
            let delay_us = if index < first { self.rng.random_range(0..500_000) } else { later_us };
            self.after(delay_us, MachineEvent::Step(index));
        }
        self.after(200_000, MachineEvent::Loss);
    }

    fn after(&mut self, delay_us: u64, event: MachineEvent) {
        self.schedule.after(delay_us, Event::Machine(Box::new(event)));
    }

    pub(crate) fn machine_event(&mut self, event: MachineEvent) -> Result<(), Violation> {
        match event {
            MachineEvent::Step(index) => self.step_machine(index),
            MachineEvent::Loss => self.loss_turn(),
            MachineEvent::Hello { from, round, to, hello } => {
                let Some(reply) = self.reply_at(to, &hello)? else { return Ok(()) };
                let sender = &mut self.machines[from];
                if let Phase::Empty(_, Some(replies)) = &mut sender.phase
                    && sender.rounds == round
                    && !self.network.is_cut((reply.from.id, hello.from.id))
                {
                    replies.insert(reply.from.name.clone(), Ok(reply));
                }
                Ok(())
            }
        }
    }

    /// The power may fail during any write of a step, or after it.
    fn step_machine(&mut self, index: usize) -> Result<(), Violation> {
        let pause_us = self.rng.random_range(ROUND_US / 5..ROUND_US);
        self.after(pause_us, MachineEvent::Step(index));
        let is_allowed = !self.machines[index].is_duplicate || self.faults_last;
        let machine = &mut self.machines[index];
        if matches!(machine.phase, Phase::Member) && !self.members[&machine.own.id].is_gone {
            return Ok(());
        }
        let crashes =
            self.faults_last && self.config.faults.crash_ms > 0 && self.rng.random_ratio(1, 8);
        let (phase, disk) =
            (std::mem::replace(&mut machine.phase, Phase::Down), machine.disk.clone());
        if !is_allowed {
            return Ok(());
        }
        if crashes {
            disk.crash_at_write(disk.write_count() + self.rng.random_range(1..12));
        }
        let next = self.advance(index, phase);
        let now_us = self.schedule.now_us();
        if crashes {
            self.stats.add("fault: crash while empty", 1);
            disk.crash();
            disk.crash_at_write(u64::MAX);
            return Ok(());
        }
        let failed = |error: io::Error| Violation::new("start", error.to_string());
        let machine = &mut self.machines[index];
        machine.phase = next.map_err(failed)?;
        self.trace.line(now_us, || {
            format!("{}: on {}: {}", machine.own.id, machine.own.name, machine.reason)
        });
        let (Phase::Member, Some(bootstrap_data)) =
            (&machine.phase, volume(&disk).state().map_err(failed)?.bootstrap_data())
        else {
            return Ok(());
        };
        let (id, name) = (bootstrap_data.local, machine.own.name.clone());
        self.check_cluster(bootstrap_data.cluster_id)?;
        self.members.insert(id, Member { name, ..Member::new(id, bootstrap_data, disk) });
        self.restart(id)
    }

    fn advance(&mut self, index: usize, phase: Phase) -> io::Result<Phase> {
        let machine = &mut self.machines[index];
        let volume = volume(&machine.disk);
        Ok(match phase {
            Phase::Member => {
                // The removed member may have had a failing disk.
                machine.disk.crash();
                machine.disk.crash_at_write(u64::MAX);
                Phase::Down
            }
            Phase::Down => {
                if volume.has_data()? {
                    volume.set_aside()?;
                    self.stats.add("volumes set aside", 1);
                }
                (machine.own.id, machine.plan) = volume.identify(self.rng.random())?;
                let newcomer = Newcomer::new(
                    machine.own.clone(),
                    machine.plan.clone(),
                    machine.listed.clone(),
                    false,
                );
                Phase::Empty(Box::new(newcomer), None)
            }
            Phase::Empty(mut newcomer, None) => {
                let round = self.begin_round(index, &mut newcomer);
                Phase::Empty(newcomer, Some(round))
            }
            Phase::Empty(mut newcomer, Some(round)) => {
                newcomer.plan = Some(match newcomer.decide(&round) {
                    Decision::Follow(plan) => plan,
                    Decision::Bootstrap(members) => Plan::bootstrap(members, Source::Nothing),
                    Decision::ChangeId => return volume.spend_id().map(|()| Phase::Down),
                    Decision::Wait(reason) => {
                        machine.reason = reason;
                        return Ok(Phase::Empty(newcomer, None));
                    }
                });
                let (id, plan) = (newcomer.own.id, newcomer.plan.clone());
                volume.save(&VolumeState {
                    unused_id: Some(id),
                    plan: plan.clone(),
                    ..VolumeState::default()
                })?;
                (machine.own.id, machine.plan) = (id, plan);
                Phase::Planned(newcomer)
            }
            Phase::Planned(_) => Phase::Member,
        })
    }

    fn begin_round(&mut self, from: usize, newcomer: &mut Newcomer) -> Round {
        let (hello, receivers) = newcomer.begin_round();
        self.machines[from].rounds += 1;
        let round = self.machines[from].rounds;
        for urls in receivers.values() {
            let Some(to) = self.machines.iter().position(|it| it.own.peer_urls == *urls) else {
                continue;
            };
            for delay_us in
                self.network.fate(&mut self.rng, (hello.from.id, self.machines[to].own.id), true)
            {
                self.after(delay_us, MachineEvent::Hello { from, round, to, hello: hello.clone() });
            }
        }
        receivers.into_keys().map(|name| (name, Err("timeout".to_owned()))).collect()
    }

    fn reply_at(&mut self, index: usize, hello: &Hello) -> Result<Option<Reply>, Violation> {
        let machine = &mut self.machines[index];
        let process = match &mut machine.phase {
            Phase::Down => return Ok(None),
            Phase::Empty(newcomer, _) | Phase::Planned(newcomer) => {
                return Ok(Some(newcomer.reply(hello)));
            }
            Phase::Member => self.members[&machine.own.id].process(),
        };
        let (from, plan) = (machine.own.clone(), machine.plan.clone());
        let Some(running) = self.running(process) else { return Ok(None) };
        let state = State::Running(Box::new(hello::respond(
            &running.service.shared,
            &*running.service.host,
            hello,
        )));
        self.pass_on_output(process)?;
        Ok(Some(Reply { from, plan, state }))
    }

    /// Returns who listens at a peer's URLs, if `from` reaches it.
    pub(crate) fn presence_at(&self, from: NodeId, peer: &Peer) -> Option<Presence> {
        let machine = self.machines.iter().find(|it| it.own.peer_urls == peer.urls);
        let id = machine.map_or(peer.id, |machine| machine.own.id);
        let reaches = |other: &NodeId| {
            !self.network.is_cut((*other, id)) && !self.network.is_cut((id, *other))
        };
        if !reaches(&from) {
            return None;
        }
        if let Some(Phase::Empty(newcomer, _) | Phase::Planned(newcomer)) =
            machine.map(|it| &it.phase)
        {
            return Some(newcomer.presence());
        }
        let shared = &self.members.get(&id)?.running.as_ref()?.service.shared;
        Some(hello::presence(shared, self.ids_up().into_iter().filter(reaches).collect()))
    }
}
