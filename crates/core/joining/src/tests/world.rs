//! A model of three machines that reach each other. The decisions are the real ones. Raft is reduced
//! to this: a running quorum elects a leader, shares its writes, and admits the empty members.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use membership::{Member, Membership};
use types::{ClusterId, LogIndex, NodeId, Term};

use super::identity;
use crate::*;

pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];
/// Enough for the longest chain of restarts that needs no operator.
const ROUNDS: usize = 8;

/// The data on a volume.
#[derive(Clone, Debug)]
pub(super) struct Data {
    pub(super) id: NodeId,
    pub(super) membership: Membership,
    pub(super) position: (Term, LogIndex),
    pub(super) origin: Option<(ClusterId, SourceLog)>,
    /// The acknowledged writes, by the history and the entry that made them.
    pub(super) writes: BTreeSet<((ClusterId, u64), LogIndex)>,
    pub(super) conflict: Conflict,
    pub(super) offer: Option<Offer>,
    pub(super) accepted_offer: Option<Offer>,
}

impl Data {
    /// Returns the data of `voters[own]` in a cluster that has never served.
    pub(super) fn new(cluster: u64, voters: &[Identity], own: usize) -> Self {
        let mut membership = Membership::new(ClusterId(cluster));
        membership.members = voters.iter().map(|it| (it.id, it.to_member())).collect();
        Self {
            id: voters[own].id,
            membership,
            position: (Term(1), LogIndex(3)),
            origin: None,
            writes: BTreeSet::new(),
            conflict: Conflict::default(),
            offer: None,
            accepted_offer: None,
        }
    }

    pub(super) fn made_from(self, source: &Self) -> Self {
        let (committed, last) = (source.position, source.position);
        let mut hasher = DefaultHasher::new();
        source.writes.hash(&mut hasher);
        let (fingerprint, source_fingerprint) = (hasher.finish(), source.history().1);
        let log =
            SourceLog { committed, last, term_jumps: Vec::new(), fingerprint, source_fingerprint };
        let origin = Some((source.cluster(), log));
        Self { origin, writes: source.writes.clone(), ..self }
    }

    /// Adds a write, as a cluster does that serves clients.
    pub(super) fn written(mut self) -> Self {
        self.position = (self.position.0.max(Term(2)), LogIndex(self.position.1.0 + 10));
        self.writes.insert((self.history(), self.position.1));
        for member in self.membership.members.values_mut() {
            member.client_urls = vec![member.name.clone()];
        }
        self
    }

    pub(super) fn cluster(&self) -> ClusterId {
        self.membership.cluster_id
    }

    fn history(&self) -> (ClusterId, u64) {
        (self.cluster(), self.origin.as_ref().map_or(0, |(_, log)| log.fingerprint))
    }

    pub(super) fn stored(&self) -> Stored {
        Stored {
            position: self.position,
            last_write: self.position,
            committed: self.membership.clone(),
            logged: self.membership.clone(),
            origin: self.origin.as_ref().map(|it| it.0),
            source_log: self.origin.clone().unwrap_or_default().1,
        }
    }
}

enum Process {
    Empty(Newcomer),
    Checking(Box<StartCheck>),
    Running(Resident),
}

pub(super) struct World {
    pub(super) volumes: [Option<Data>; 3],
    pub(super) reasons: [String; 3],
    processes: Vec<Process>,
    orders: Orders,
    /// The members whose writes the operator has agreed to give up.
    waived: BTreeSet<NodeId>,
    /// The leader of each cluster that has one.
    leaders: BTreeMap<ClusterId, Identity>,
}

impl World {
    /// Starts the members. Those marked in `is_running` have passed their check while they were apart.
    pub(super) fn start(
        volumes: [Option<Data>; 3],
        is_running: [bool; 3],
        orders: Orders,
        waived: BTreeSet<NodeId>,
    ) -> Self {
        let (reasons, processes, leaders) = Default::default();
        let mut world = Self { volumes, reasons, processes, orders, waived, leaders };
        for (number, is_running) in is_running.into_iter().enumerate() {
            let process = if is_running {
                Process::Running(world.resident(number))
            } else {
                world.boot(number)
            };
            world.processes.push(process);
        }
        world.elect();
        world
    }

    /// Runs the members until only the operator can change anything.
    pub(super) fn settle(&mut self) -> Result<(), String> {
        for _ in 0..ROUNDS {
            if self.is_whole() {
                break;
            }
            (0..3).try_for_each(|number| self.step(number))?;
            self.elect();
            let served = (0..3).filter(|it| self.serves(*it)).filter_map(|it| self.running(it));
            let histories: BTreeSet<_> = served.map(Data::history).collect();
            if histories.len() > 1 {
                return Err("two histories are served".to_owned());
            }
        }
        Ok(())
    }

    /// Whether all three serve one cluster, or are about to bootstrap one.
    pub(super) fn is_whole(&self) -> bool {
        self.volumes.iter().all(Option::is_none)
            || (self.leaders.len() == 1 && (0..3).all(|number| self.serves(number)))
    }

    pub(super) fn serves(&self, number: usize) -> bool {
        self.running(number).is_some_and(|data| self.leaders.contains_key(&data.cluster()))
    }

    fn running(&self, number: usize) -> Option<&Data> {
        let is_running = matches!(self.processes[number], Process::Running(_));
        self.volumes[number].as_ref().filter(|_| is_running)
    }

    /// Returns an ID that no volume knows.
    fn unused_id(&self, number: usize) -> u64 {
        let memberships = self.volumes.iter().flatten().map(|data| &data.membership);
        let known = memberships.flat_map(|it| it.members.keys().chain(&it.removed));
        let named = self.orders.set_aside.iter().chain(&self.orders.recover_from);
        known.chain(named).map(|id| id.0).max().unwrap_or(0).max(1_000) + 1 + number as u64
    }

    fn own(&self, number: usize) -> Identity {
        let id = self.volumes[number].as_ref().map_or_else(|| self.unused_id(number), |it| it.id.0);
        identity(id, NAMES[number], NAMES[number])
    }

    fn resident(&self, number: usize) -> Resident {
        let offer = self.volumes[number].as_ref().and_then(|data| data.accepted_offer.clone());
        Resident::new(self.own(number), listed(), self.orders.clone(), offer)
    }

    fn boot(&self, number: usize) -> Process {
        let Some(data) = &self.volumes[number] else {
            return Process::Empty(Newcomer::new(self.own(number), None, listed(), false));
        };
        let (resident, conflict) = (self.resident(number), data.conflict.clone());
        Process::Checking(Box::new(StartCheck::new(resident, data.stored(), &[], None, conflict)))
    }

    fn describe(&self, number: usize, hello: &Hello) -> Running {
        let data = self.volumes[number].as_ref().expect("a running member has data");
        let Stored { position, origin, source_log, .. } = data.stored();
        Running {
            leader: self.leaders.get(&data.cluster()).cloned(),
            verdict: data.membership.removed.contains(&hello.from.id).then_some(Verdict::Removed),
            source_log,
            last_write: Some(position),
            has_started: true,
            ..Running::of(&data.membership, origin, position)
        }
    }

    fn reply(&mut self, number: usize, hello: &Hello) -> Reply {
        let state = self.running(number).is_some().then(|| self.describe(number, hello));
        match (&mut self.processes[number], &self.volumes[number], state) {
            (Process::Empty(newcomer), ..) => newcomer.reply(hello),
            (Process::Checking(check), ..) => check.reply(hello),
            (Process::Running(resident), Some(data), Some(state)) => {
                resident.reply(hello, &data.membership, state)
            }
            (Process::Running(_), ..) => unreachable!("a running member has data"),
        }
    }

    /// Runs one round of a member, and carries out its decision.
    fn step(&mut self, number: usize) -> Result<(), String> {
        let (hello, _) = match &mut self.processes[number] {
            Process::Empty(newcomer) => newcomer.begin_round(),
            Process::Checking(check) => check.begin_round(),
            Process::Running(resident) => resident.begin_round(),
        };
        let others = (0..3).filter(|other| *other != number);
        let round: Round =
            others.map(|other| (NAMES[other].into(), Ok(self.reply(other, &hello)))).collect();

        let local = self.running(number).is_some().then(|| self.describe(number, &hello));
        let lookup = self.lookup(number);
        let action = match (&mut self.processes[number], &mut self.volumes[number], local) {
            (Process::Empty(newcomer), ..) => {
                if let Decision::Wait(reason) = newcomer.decide(&round) {
                    self.reasons[number] = reason;
                }
                self.admit(number);
                return Ok(());
            }
            (Process::Checking(check), Some(data), _) => {
                let action = check.decide(&round, &lookup, Duration::MAX);
                data.conflict = check.conflict.clone();
                action
            }
            (Process::Running(resident), _, Some(local)) => {
                resident.diagnose(&local, &round, local.leader.is_some())
            }
            _ => unreachable!("only an empty member lacks data"),
        };

        self.reasons[number] = action.reason().unwrap_or_default().to_owned();
        let data = self.volumes[number].as_mut().expect("only an empty member lacks data");
        match action {
            Action::Run(_) => self.processes[number] = Process::Running(self.resident(number)),
            Action::Offer(_, offer) => data.offer = Some(offer.added_to(data.offer.as_ref())),
            Action::Wait(_) => {}
            Action::End(ending) => return self.end(number, ending),
        }
        Ok(())
    }

    /// No two volumes have the same ID, so only the member itself can respond at its stored URL.
    fn lookup(&self, number: usize) -> Lookup {
        let own = self.own(number);
        let stored = self.volumes[number].as_ref().and_then(|it| it.membership.members.get(&it.id));
        let is_own = stored.is_some_and(|member| member.peer_urls == own.peer_urls);
        let occupant = if is_own { Occupant::Own } else { Occupant::Nobody };
        Lookup { registered: Vec::new(), occupant }
    }

    fn end(&mut self, number: usize, ending: Ending) -> Result<(), String> {
        let data = self.volumes[number].clone().expect("only a member with data ends");
        self.volumes[number] = match ending {
            Ending::Conflict(conflict) => Some(Data { conflict, ..data }),
            Ending::Recover => {
                let id = self.unused_id(number);
                let new = Data::new(id, &[identity(id, NAMES[number], NAMES[number])], 0);
                Some(Data { accepted_offer: data.offer.clone(), ..new.made_from(&data) })
            }
            Ending::Removed | Ending::SetAside(_) => {
                let serving = (0..3).filter(|other| *other != number && self.serves(*other));
                let mut kept = serving.filter_map(|other| self.running(other));
                let is_kept = kept.any(|other| data.writes.is_subset(&other.writes));
                if !is_kept && !self.waived.contains(&data.id) {
                    return Err(format!("{} gives up writes: {ending:?}", NAMES[number]));
                }
                None
            }
            Ending::Copy(_) | Ending::Salvage => unreachable!("{ending:?}"),
        };
        self.processes[number] = self.boot(number);

        let lost: Vec<_> = self.leaders.keys().filter(|it| !self.has_quorum(**it)).collect();
        let lost: Vec<ClusterId> = lost.into_iter().copied().collect();
        self.leaders.retain(|cluster, _| !lost.contains(cluster));
        Ok(())
    }

    fn members(&self, cluster: ClusterId) -> Vec<usize> {
        (0..3).filter(|it| self.running(*it).is_some_and(|it| it.cluster() == cluster)).collect()
    }

    fn newest(&self, cluster: ClusterId) -> Option<&Data> {
        let members = self.members(cluster).into_iter().filter_map(|it| self.running(it));
        members.max_by_key(|data| data.position)
    }

    fn has_quorum(&self, cluster: ClusterId) -> bool {
        let voters = self.newest(cluster).map(|data| data.membership.voters().count());
        voters.is_some_and(|voters| 2 * self.members(cluster).len() > voters)
    }

    fn elect(&mut self) {
        for number in 0..3 {
            let Some(cluster) = self.running(number).map(Data::cluster) else { continue };
            if self.has_quorum(cluster) && !self.leaders.contains_key(&cluster) {
                self.leaders.insert(cluster, self.own(number));
                self.commit(cluster, |_| {});
            }
        }
    }

    /// Lets the leader change the membership and acknowledge a write, on all running members.
    fn commit(&mut self, cluster: ClusterId, change: impl FnOnce(&mut Membership)) -> Data {
        let mut next = self.newest(cluster).expect("a leader runs").clone();
        change(&mut next.membership);
        let next = next.written();
        for number in self.members(cluster) {
            let data = self.volumes[number].as_mut().expect("a running member has data");
            let (offer, accepted_offer) = (data.offer.take(), data.accepted_offer.take());
            *data = Data {
                id: data.id,
                origin: data.origin.take(),
                offer,
                accepted_offer,
                ..next.clone()
            };
        }
        next
    }

    /// Lets an empty member take its predecessor's place, if a cluster has a leader.
    fn admit(&mut self, number: usize) {
        let Some(&cluster) = self.leaders.keys().next() else { return };
        let own = self.own(number);
        let data = self.commit(cluster, |membership| {
            let is_predecessor = |_: &NodeId, member: &mut Member| member.name == own.name;
            let removed = membership.members.extract_if(.., is_predecessor);
            membership.removed.extend(removed.map(|(id, _)| id));
            membership.members.insert(own.id, own.to_member());
        });
        self.volumes[number] = Some(Data { id: own.id, offer: None, accepted_offer: None, ..data });
        self.processes[number] = Process::Running(self.resident(number));
    }
}

pub(super) fn listed() -> Listed {
    NAMES.iter().map(|name| ((*name).to_owned(), identity(0, name, name).peer_urls)).collect()
}
