//! One machine, from its start to the end of its member. Stands in for `startup::automatic`.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use datadir::recover::{Found, Recovery};
use joining::{
    Action, Damaged, Decision, Ending, Hello, Identity, Listed, Newcomer, Orders, Plan, Resident,
    Round, Source, StartCheck,
};
use member::boot::volume::VolumeState;
use member::boot::{self, Booted, BootstrapData, repair};
use rand::RngExt as _;
use simdisk::SimDisk;
use types::{ClusterId, NodeId};

use super::{Checked, SECOND_US, Sites};
use crate::Violation;
use crate::machines::volume;
use crate::members::Member;
use crate::process::{Pending, Process, poll_once};

pub(super) type Started<T = Phase> = Result<T, Box<dyn Error>>;

pub(super) struct Machine {
    pub(super) site: usize,
    pub(super) own: Identity,
    pub(super) listed: Listed,
    pub(super) orders: Orders,
    pub(super) disk: SimDisk,
    pub(super) phase: Phase,
    /// Machines reach each other if this is equal.
    pub(super) is_cut_off: bool,
    /// Whether it has responded to a read since its volume was last replaced.
    pub(super) has_served: bool,
    /// What it last reported to the operator.
    pub(super) reason: String,
    /// When it starts, or begins its next round.
    pub(super) due_us: u64,
}

pub(super) enum Phase {
    Down,
    Empty(Box<Newcomer>),
    /// With the number of peers at the last attempt to repair it.
    Damaged(Box<Damaged>, usize),
    Checking(Box<Checking>),
    Running(Box<Running>),
}

pub(super) struct Checking {
    pub(super) check: StartCheck,
    booted: Booted,
    peers: Vec<membership::Member>,
    began_us: u64,
}

pub(super) struct Running {
    pub(super) process: Box<Process>,
    pub(super) resident: Resident,
    pub(super) plan: Option<Plan>,
    pub(super) addresses: BTreeMap<NodeId, Vec<String>>,
    /// A round, the linearizable read that it waits for, and the deadline.
    confirming: Option<(Round, Pending<bool>, u64)>,
}

impl Machine {
    pub(super) fn new(site: usize, number: usize, network: u64, disk: SimDisk) -> Self {
        let peer_urls = vec![format!("http://m{number}.net{network}:2380")];
        let own = Identity { id: NodeId(0), name: format!("m{number}"), peer_urls };
        let (listed, orders, is_cut_off, has_served, reason, due_us) = Default::default();
        let phase = Phase::Down;
        Self { site, own, listed, orders, disk, phase, is_cut_off, has_served, reason, due_us }
    }

    pub(super) fn running(&mut self) -> Option<&mut Running> {
        if let Phase::Running(running) = &mut self.phase { Some(running) } else { None }
    }

    /// Cuts the power until this time.
    pub(super) fn stop_until(&mut self, due_us: u64) {
        (self.phase, self.due_us) = (Phase::Down, due_us);
        self.disk.crash();
    }

    fn resident(&self) -> Resident {
        let offer = volume(&self.disk).state().expect("the disk works").accepted_offer;
        Resident::new(self.own.clone(), self.listed.clone(), self.orders.clone(), offer)
    }

    pub(super) fn member(&self, runs: u64) -> Member {
        let unused =
            BootstrapData { local: self.own.id, cluster_id: ClusterId(0), members: Vec::new() };
        Member {
            name: self.own.name.clone(),
            runs,
            ..Member::new(self.own.id, unused, self.disk.clone())
        }
    }
}

impl Sites {
    /// Starts the machine or runs its next round, if that is due.
    pub(super) fn supervise(&mut self, index: usize) -> Checked {
        let machine = &mut self.machines[index];
        if self.now_us < machine.due_us {
            return Ok(());
        }
        machine.due_us = self.now_us + self.rng.random_range(300_000..500_000);
        let next = match std::mem::replace(&mut machine.phase, Phase::Down) {
            Phase::Down => self.start(index),
            Phase::Empty(newcomer) => self.find_cluster(index, newcomer),
            Phase::Checking(checking) => self.check(index, checking),
            Phase::Running(running) => self.diagnose(index, running),
            Phase::Damaged(_, peers) if self.repair_peers(index).running.len() > peers => {
                self.open(index)
            }
            Phase::Damaged(mut damaged, peers) => {
                let round = self.round(index, damaged.begin_round());
                self.act(index, damaged.decide(&round), Phase::Damaged(damaged, peers))
            }
        };
        self.machines[index].phase =
            next.map_err(|error| Violation::new("start", format!("{index}: {error:?}")))?;
        Ok(())
    }

    fn start(&mut self, index: usize) -> Started {
        let machine = &mut self.machines[index];
        let volume = volume(&machine.disk);
        if !volume.has_data()? {
            let (id, plan) = volume.identify(self.rng.random())?;
            machine.own.id = id;
            machine.due_us += 2 * SECOND_US;
            let mut newcomer =
                Newcomer::new(machine.own.clone(), plan, machine.listed.clone(), false);
            newcomer.discarded.clone_from(&machine.orders.set_aside);
            return Ok(Phase::Empty(Box::new(newcomer)));
        }
        let (state, disk, path) = (volume.state()?, machine.disk.disk(), Path::new("/data"));
        if state.is_recovering {
            volume.save(&VolumeState { is_recovering: false, ..state.clone() })?;
            let found = if state.is_damaged {
                Found::salvage(&disk, path)
            } else {
                Found::read(&disk, path, None)
            }?;
            let mut recovery = Recovery::begin(&disk, &volume.staging())?;
            recovery.identity = wal::Metadata {
                node_id: NodeId(self.rng.random()),
                cluster_id: ClusterId(self.rng.random()),
            };
            recovery.write(&found, &machine.own.name, &machine.own.peer_urls, &mut |_, _| {})?;
            recovery.raise(1_000, 0)?;
            recovery.finish()?;
        }
        volume.install_staged()?;
        self.open(index)
    }

    fn find_cluster(&mut self, index: usize, mut newcomer: Box<Newcomer>) -> Started {
        let (round, volume) =
            (self.round(index, newcomer.begin_round()), volume(&self.machines[index].disk));
        let plan = Some(match newcomer.decide(&round) {
            Decision::Follow(plan) => plan,
            Decision::Bootstrap(members) => Plan::bootstrap(members, Source::Nothing),
            Decision::ChangeId => return Ok(volume.spend_id().map(|()| Phase::Down)?),
            Decision::Wait(reason) => {
                return self.act(index, Action::Wait(reason), Phase::Empty(newcomer));
            }
        });
        volume.save(&VolumeState {
            unused_id: Some(newcomer.own.id),
            plan,
            ..VolumeState::default()
        })?;
        self.open(index)
    }

    fn open(&mut self, index: usize) -> Started {
        let helpers = self.repair_peers(index);
        let machine = &mut self.machines[index];
        let (volume, options) =
            (volume(&machine.disk), machine.member(self.now_us).options(&self.config));
        let (mut opened, mut peers) =
            (boot::open(&options, volume.state()?.bootstrap_data().as_ref()), Vec::new());
        if let Some(damaged) =
            opened.as_ref().err().and_then(|it| repair::Damaged::examine(&options, it))
            && helpers.members.iter().any(|it| it.id == damaged.identity.node_id)
            && damaged.can_repair_from(&helpers)
        {
            damaged.begin_repair(&options, &helpers)?;
            (opened, peers) = (boot::open(&options, None), helpers.members);
        }
        let booted = match opened {
            Ok(booted) => booted,
            Err(error) => {
                machine.own.id = volume.identify(self.rng.random())?.0;
                let found = Found::salvage(&options.disk, Path::new("/data"));
                let salvageable = found.map(|it| it.last_index).unwrap_or_default();
                let damaged = Damaged::new(
                    machine.resident(),
                    None,
                    &error.damage().ok_or(error)?,
                    salvageable,
                );
                return Ok(Phase::Damaged(Box::new(damaged), helpers.running.len()));
            }
        };
        volume.spend_id()?;
        machine.own.id = booted.metadata.node_id;
        let check = volume.state()?.into_check(machine.resident(), &booted, &mut peers);
        machine.due_us = self.now_us + self.rng.random_range(0..200_000);
        Ok(Phase::Checking(Box::new(Checking { check, booted, peers, began_us: self.now_us })))
    }

    fn check(&mut self, index: usize, mut checking: Box<Checking>) -> Started {
        let Checking { check, began_us, .. } = &mut *checking;
        let mut round = self.round(index, check.begin_round());
        if let Some(first) = round
            .iter()
            .find(|it| it.1.as_ref().is_ok_and(|it| check.wait_limit(it) == Some(Duration::ZERO)))
        {
            round = [(first.0.clone(), first.1.clone())].into();
        }
        let lookup = self.lookup(index, check, &round);
        let action = check.decide(&round, &lookup, Duration::from_micros(self.now_us - *began_us));
        let machine = &self.machines[index];
        volume(&machine.disk).set_conflict(check.conflict.clone())?;
        let Action::Run(precautions) = action else {
            return self.act(index, action, Phase::Checking(checking));
        };
        let Checking { mut booted, peers, .. } = *checking;
        booted.take_precautions(precautions);
        self.run_member(index, booted, &peers)
    }

    /// Starts the process of a machine whose data has passed its checks.
    pub(super) fn run_member(
        &mut self,
        index: usize,
        booted: Booted,
        peers: &[membership::Member],
    ) -> Started {
        let machine = &self.machines[index];
        let known = peers.iter().chain(booted.machine.membership().members.values());
        let running = Running {
            addresses: known.map(|it| (it.id, it.peer_urls.clone())).collect(),
            plan: volume(&machine.disk)
                .state()?
                .plan
                .filter(|it| it.cluster == booted.metadata.cluster_id),
            process: machine.member(self.now_us).start(&self.config, booted, self.now_us),
            resident: machine.resident(),
            confirming: None,
        };
        self.log(format!("{index}: runs as {}", machine.own.id));
        Ok(Phase::Running(Box::new(running)))
    }

    fn diagnose(&mut self, index: usize, mut running: Box<Running>) -> Started {
        let hello = Hello::with_data(running.resident.own.clone());
        let (local, service) = (running.describe(&hello), running.process.service.clone());
        let (round, mut read, deadline_us) = running.confirming.take().unwrap_or_else(|| {
            let (membership, connected) =
                (service.shared.summary.membership(), self.connected(index, &running));
            let has_doubts = running.resident.has_doubts(&membership, &connected);
            let asks = has_doubts || local.leader.is_none();
            let round =
                if asks { self.round(index, running.resident.begin_round()) } else { Round::new() };
            let seems_behind = running.resident.seems_behind(&local, &round);
            let read = async move { seems_behind && service.linearize().await.is_ok() };
            (round, Box::pin(read), self.now_us + 7 * SECOND_US)
        });
        let Some(is_current) =
            poll_once(&mut read).or((self.now_us > deadline_us).then_some(false))
        else {
            (running.confirming, self.machines[index].due_us) =
                (Some((round, read, deadline_us)), 0);
            return Ok(Phase::Running(running));
        };
        self.act(
            index,
            running.resident.diagnose(&local, &round, is_current),
            Phase::Running(running),
        )
    }

    /// Returns `phase`, unless the action ends it.
    pub(super) fn act(&mut self, index: usize, action: Action, phase: Phase) -> Started {
        if let Action::Offer(_, offer) = &action {
            volume(&self.machines[index].disk).record_offer(offer.clone())?;
        }
        let Action::End(ending) = action else {
            self.report(index, action.reason().unwrap_or_default().to_owned());
            return Ok(phase);
        };
        drop(phase);
        self.report(index, format!("{ending:?}"));
        if let Ending::SetAside(reason) = ending {
            self.stats.add(reason, 1);
        }
        let machine = &mut self.machines[index];
        machine.stop_until(if matches!(ending, Ending::Copy(_)) { u64::MAX } else { 0 });
        volume(&machine.disk).conclude(ending)?;
        Ok(Phase::Down)
    }

    pub(super) fn report(&mut self, index: usize, reason: String) {
        if self.machines[index].reason != reason {
            self.log(format!("{index}: {reason}"));
            self.machines[index].reason = reason;
        }
    }
}
