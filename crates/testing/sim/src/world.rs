//! A simulation run. It processes the simulation events one after the other.
//!
//! Owns:       all members, the network, virtual time, and the random numbers.
//! Uses:       all other modules.
//! Never:      lets anything but the configuration influence a run.
//! Invariants: the results of a member's step are executed and checked before the next event.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use consensus::Input;
use member::Host as _;
use member::Policies;
use member::boot::BootstrapData;
use member::message::{Message, ToRaft, ToSnapshots};
use member::steps::{FatalError, Next};
use membership::{Etch, Release};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use simdisk::SimDisk;
use types::NodeId;

use crate::admin::Admin;
use crate::archives::Archives;
use crate::clients::Clients;
use crate::data_loss::DataLoss;
use crate::host::Output;
use crate::lock_clients::LockClients;
use crate::members::Member;
use crate::network::Network;
use crate::oracle::Oracles;
use crate::process::{Process, Task};
use crate::renewal_streams::RenewalStream;
use crate::repeated::Holders;
use crate::schedule::{Event, ProcessRun, Schedule};
use crate::trace::Trace;
use crate::user_watcher::UserWatcher;
use crate::v2_watch_clients::V2WatchClients;
use crate::volumes::Sites;
use crate::watch_clients::WatchClients;
use crate::{Config, Failure, Outcome, Shape, Stats, Violation, policies};

/// Maximum time in microseconds for which a removed member keeps running until another member knows
/// of the removal (see `runtime::threads::removal`).
const REMOVED_TIMEOUT_US: u64 = 60_000_000;

/// The whole state of a simulation run.
pub(crate) struct World {
    pub(crate) config: Config,
    pub(crate) policies: Policies,
    pub(crate) rng: StdRng,
    pub(crate) schedule: Schedule,
    pub(crate) network: Network,
    pub(crate) members: BTreeMap<NodeId, Member>,
    pub(crate) oracles: Oracles,
    pub(crate) clients: Clients,
    pub(crate) watch_clients: WatchClients,
    pub(crate) lock_clients: LockClients,
    pub(crate) holders: Holders,
    pub(crate) renewal_streams: Vec<RenewalStream>,
    pub(crate) v2_watch_clients: V2WatchClients,
    pub(crate) user_watcher: Option<UserWatcher>,
    pub(crate) admin: Admin,
    /// Empty unless membership is automatic.
    pub(crate) machines: Vec<crate::machines::Machine>,
    pub(crate) data_loss: DataLoss,
    pub(crate) archives: Option<Archives>,
    /// The settings of the state machine of the member that has started last.
    pub(crate) settings: Option<apply::Settings>,
    pub(crate) trace: Trace,
    /// Whether the run is still in the phase in which faults are injected.
    pub(crate) faults_last: bool,
    /// Whether clients currently send new requests.
    pub(crate) clients_work: bool,
    /// The latest time that any wall clock has shown, in microseconds.
    pub(crate) latest_wall_us: u64,
    pub(crate) stats: Stats,
}

/// Runs a simulation with the given configuration.
///
/// # Errors
/// The violated invariant, with the configuration that repeats the run.
pub fn run(config: &Config) -> Result<Outcome, Box<Failure>> {
    let (result, outcome) = if matches!(config.shape, Shape::Volumes | Shape::Reinstalled) {
        let mut sites = Sites::new(config.clone());
        (guarded(config, || sites.run()), sites.outcome())
    } else {
        let mut world = World::new(config.clone());
        (guarded(config, || world.run()), world.outcome())
    };
    let Err(violation) = result else { return Ok(outcome) };
    let Outcome { simulated_us: at_us, lines, .. } = outcome;
    Err(Box::new(Failure { config: Box::new(config.clone()), violation, at_us, lines }))
}

/// Runs with the planted bug, and turns a panic into a violation.
fn guarded(config: &Config, run: impl FnOnce() -> Result<(), Violation>) -> Result<(), Violation> {
    planted::switch_to(config.plant);
    let result = catch_unwind(AssertUnwindSafe(run));
    planted::switch_to(None);
    result.unwrap_or_else(|panic| Err(Violation::new("panic", panic_text(panic.as_ref()))))
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    text.unwrap_or_else(|| "without a message".to_owned())
}

impl World {
    pub(crate) fn new(config: Config) -> Self {
        let mut world = Self {
            policies: policies::of(&config),
            rng: StdRng::seed_from_u64(config.seed),
            schedule: Schedule::default(),
            network: Network::new(config.network),
            members: BTreeMap::new(),
            oracles: Oracles::new(config.outside_only),
            clients: Clients::new(&config),
            watch_clients: WatchClients::new(config.seed),
            lock_clients: LockClients::default(),
            holders: Holders::new(),
            renewal_streams: Vec::new(),
            v2_watch_clients: V2WatchClients::new(config.seed),
            user_watcher: None,
            admin: Admin::default(),
            machines: Vec::new(),
            data_loss: DataLoss::new(config.seed),
            archives: Archives::of(&config)
                .filter(|_| !matches!(config.shape, Shape::Auto | Shape::Renewals)),
            settings: None,
            trace: Trace::new(config.verbose),
            faults_last: true,
            clients_work: true,
            latest_wall_us: 0,
            stats: Stats::default(),
            config,
        };
        if world.policies.is_automatic {
            world.start_machines();
        } else {
            world.found("sim");
        }
        world
    }

    /// Creates the initial members of a cluster, and schedules their start.
    pub(crate) fn found(&mut self, token: &str) {
        let urls = (1..=self.config.members)
            .map(|number| (format!("m{number}"), vec![format!("http://10.0.0.{number}:2380")]));
        // The names and URLs of the initial members are unique, so creating the cluster cannot
        // fail.
        let (members, cluster_id) =
            membership::bootstrap::initial_members(&urls.collect(), token).unwrap_or_default();
        self.admin.cluster_id = cluster_id;
        for descriptor in &members {
            let bootstrap_data =
                BootstrapData { local: descriptor.id, cluster_id, members: members.clone() };
            let disk = SimDisk::new(self.rng.random());
            let member = Member::new(descriptor.id, bootstrap_data, disk);
            self.members.insert(descriptor.id, member);
            let delay_us = self.rng.random_range(0..100_000);
            self.schedule.after(delay_us, Event::Restart(descriptor.id));
        }
    }

    fn run(&mut self) -> Result<(), Violation> {
        for client in 0..self.config.clients {
            self.schedule.after(1_000, Event::Client(client));
        }
        self.start_lock_clients();
        self.start_watch_clients();
        self.start_v2_watch_clients();
        if self.config.auth {
            self.schedule.after(50_000, Event::UserWatcher);
        }
        if let Some(repeated) = self.config.repeated {
            self.schedule.after(50_000, Event::Holders);
            self.schedule.after(repeated.period_us, Event::RepeatedFault);
        } else {
            self.schedule.after(50_000, Event::LeaseClient);
        }
        if self.config.shape == Shape::Renewals {
            self.renewal_streams = RenewalStream::pair();
            self.schedule.after(50_000, Event::RenewalStreams);
        }
        self.schedule.after(1_000, Event::Admin);
        self.schedule.after(1_000, Event::Archive);
        self.plan_faults();
        self.run_until(self.config.safety_us)?;
        self.check_liveness()
    }

    /// Processes all simulation events up to the virtual time `end_us`.
    pub(crate) fn run_until(&mut self, end_us: u64) -> Result<(), Violation> {
        while self.schedule.now_us() < end_us {
            let Some(event) = self.schedule.next() else { return Ok(()) };
            self.trace.number(self.schedule.now_us());
            self.event(event)?;
        }
        Ok(())
    }

    fn event(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Task(process, task) => self.task_turn(process, task)?,
            Event::Timer(process, task) => self.timer_turn(process, task)?,
            Event::Resume(process) => self.wake_all(process),
            Event::Thaw(process, repeated) => self.thaw(process, repeated),
            Event::Post(process, input) => self.post(process, *input)?,
            Event::Deliver(bytes) => self.deliver(bytes)?,
            Event::SnapshotArrives { sender, message, transfer } => {
                self.snapshot_arrives(sender, message, transfer)?;
            }
            Event::SnapshotReceived { sender, receiver, message, temporary } => {
                self.snapshot_received(sender, receiver, *message, &temporary)?;
            }
            Event::Query { process, query, is_lost } => {
                self.query_ends(process, query, is_lost)?;
            }
            Event::Leave(process) => self.leave(process),
            Event::Restart(id) => self.restart(id)?,
            Event::Client(client) => self.client_turn(client),
            Event::WatchClient(number) => self.watch_client_turn(number)?,
            Event::V2WatchClient(number) => self.v2_watch_client_turn(number)?,
            Event::UserWatcher => self.user_watcher_turn()?,
            Event::LeaseClient => self.lease_client_turn(),
            Event::LockClient(key) => self.lock_client_turn(key),
            Event::GiveUp(id) => self.give_up(id),
            Event::Admin => self.admin_turn()?,
            Event::Machine(event) => self.machine_event(*event)?,
            Event::TransferLeader => self.transfer_fault()?,
            Event::DataLoss => self.data_loss_turn()?,
            Event::Archive => self.archive_turn()?,
            Event::Crash => self.crash_fault()?,
            Event::Partition => self.partition_fault(),
            Event::DiskFault => self.disk_fault(),
            Event::Stall => self.stall_fault(),
            Event::RepeatedFault => self.repeated_fault()?,
            Event::Holders => self.holders_turn()?,
            Event::RenewalStreams => self.streams_turn()?,
            Event::ClockJump => self.clock_fault(),
        }
        Ok(())
    }

    /// Returns a process unless it has ended, with its clocks set to the present.
    pub(crate) fn running(&mut self, process: ProcessRun) -> Option<&mut Process> {
        let member = self.members.get_mut(&process.id).filter(|it| it.process() == process)?;
        let now_us = self.schedule.now_us();
        let wall_us = member.wall_us(now_us);
        self.latest_wall_us = self.latest_wall_us.max(wall_us);
        member.running.as_deref_mut().inspect(|it| it.service.host.set_time(now_us, wall_us))
    }

    pub(crate) fn is_alive(&self, process: ProcessRun) -> bool {
        self.members
            .get(&process.id)
            .is_some_and(|it| it.process() == process && it.running.is_some())
    }

    /// Schedules the next action of a client or operator, after a pause that long runs stretch.
    pub(crate) fn pause(&mut self, pause_us: u64, event: Event) {
        let left_us = self.config.safety_us.saturating_sub(self.schedule.now_us());
        self.schedule.after((pause_us * self.config.pause_factor).min(left_us + pause_us), event);
    }

    /// Returns the IDs of all running members.
    pub(crate) fn ids_up(&self) -> Vec<NodeId> {
        let up = self.members.values().filter(|member| member.running.is_some());
        up.map(|member| member.id).collect()
    }

    /// Chooses a running member.
    pub(crate) fn random_member(&mut self) -> Option<NodeId> {
        self.ids_up().choose(&mut self.rng).copied()
    }

    /// Passes an input to raft at a member.
    pub(crate) fn post(&mut self, process: ProcessRun, input: Input) -> Result<(), Violation> {
        let peer =
            if let Input::Message(message) = &input { Some(NodeId(message.from)) } else { None };
        let release = peer.map(|id| (id, Release::Etch(Etch::this(self.has_archive(id)))));
        let Some(running) = self.running(process) else { return Ok(()) };
        if let Some((id, release)) = release {
            running.service.shared.releases.record(id, release);
        }
        running.service.host.send(input.into());
        self.pass_on_output(process)
    }

    fn timer_turn(&mut self, process: ProcessRun, task: Task) -> Result<(), Violation> {
        let now_us = self.schedule.now_us();
        let timing = self.running(process).map(|running| *running.timing(task));
        let is_due = timing.is_some_and(|timing| timing.timer_us == now_us && !timing.is_scheduled);
        if is_due { self.task_turn(process, task) } else { Ok(()) }
    }

    /// Runs a task once, and executes all that follows from it.
    fn task_turn(&mut self, process: ProcessRun, task: Task) -> Result<(), Violation> {
        let now_us = self.schedule.now_us();
        let Some(running) = self.running(process) else { return Ok(()) };
        running.timing(task).is_scheduled = false;
        if now_us < running.timing(task).stalled_until_us {
            return Ok(());
        }
        let next = running.run(task);
        if matches!(task, Task::Publish | Task::CatchUp | Task::Duties) {
            running.service.shared.check_invariants();
        }
        if let (Task::Apply, Ok(_), Some(fed_keys)) = (task, &next, &mut running.fed_keys) {
            fed_keys.check()?;
        }
        let ended = std::mem::take(&mut running.ended);
        match next {
            Ok(Next::Again | Next::Yield) if Task::WRITERS.contains(&task) => {
                self.wake_within(process, task, self.config.sync_us);
            }
            Ok(Next::Again | Next::Yield) => self.wake(process, task),
            Ok(Next::At(at)) => {
                let at_us = running.service.host.virtual_us(at).max(now_us + 1);
                if std::mem::replace(&mut running.timing(task).timer_us, at_us) != at_us {
                    self.schedule.after(at_us - now_us, Event::Timer(process, task));
                }
            }
            Ok(Next::Idle) | Err(_) => {}
        }
        self.pass_on_output(process)?;
        for (id, ending) in ended {
            self.end_call(id, ending)?;
        }
        self.after_step(process, next.map(drop))
    }

    /// Checks what a process has done, and delivers what it has sent.
    pub(crate) fn pass_on_output(&mut self, process: ProcessRun) -> Result<(), Violation> {
        let Some(running) = self.running(process) else { return Ok(()) };
        let Output { messages, notes, wakes_requests } = running.service.host.take_output();
        self.check_reports(process, notes)?;
        if wakes_requests {
            self.wake(process, Task::Requests);
        }
        for message in messages {
            match &message {
                Message::Snapshots(ToSnapshots::Recorded) => self.stats.add("snapshots", 1),
                Message::Raft(ToRaft::Input(Input::Fetched(_, entries))) => {
                    self.stats.add("entries read for followers", entries.len() as u64);
                    self.stats.add("failed reads for followers", u64::from(entries.is_empty()));
                }
                Message::Raft(ToRaft::Input(input)) => self.check_input(process, input)?,
                _ => {}
            }
            match message {
                Message::Peers(message) => self.send_to_peers(process, message)?,
                Message::Ask(query) => self.ask(process, query),
                Message::Damaged => self.scrub_found_damage(process)?,
                Message::Removed => self.schedule.after(REMOVED_TIMEOUT_US, Event::Leave(process)),
                message => {
                    if let Some(task) = self.running(process).and_then(|it| it.receive(message)) {
                        self.wake(process, task);
                    }
                }
            }
        }
        Ok(())
    }

    pub(crate) fn wake_all(&mut self, process: ProcessRun) {
        Task::ALL.into_iter().for_each(|task| self.wake(process, task));
    }

    /// Lets a task run after a random delay.
    pub(crate) fn wake(&mut self, process: ProcessRun, task: Task) {
        let longest_us = match task {
            Task::Raft | Task::Log | Task::Requests => 100,
            Task::Fetch | Task::Apply | Task::Flush | Task::Duties => 800,
            Task::Snapshots => 2 * self.config.sync_us,
            Task::Archive | Task::Bases => 20_000,
            Task::Compact | Task::Publish | Task::CatchUp | Task::V2Search | Task::Scrub => 8_000,
        };
        self.wake_within(process, task, longest_us);
    }

    fn wake_within(&mut self, process: ProcessRun, task: Task, longest_us: u64) {
        let Some(running) = self.running(process) else { return };
        if !std::mem::replace(&mut running.timing(task).is_scheduled, true) {
            let delay_us = self.rng.random_range(1..=longest_us);
            self.schedule.after(delay_us, Event::Task(process, task));
        }
    }

    /// Returns whether errors of a member's disk are expected, because a disk fault was injected or
    /// the power was cut. Such errors are not violations.
    pub(crate) fn is_excused(&self, id: NodeId) -> bool {
        self.members
            .get(&id)
            .is_some_and(|member| member.is_cut() || member.is_disk_faulty || member.may_be_damaged)
    }

    /// Ends the process of a member whose disk has failed on purpose. Any other error of a step is
    /// a violation.
    pub(crate) fn after_step(
        &mut self,
        process: ProcessRun,
        result: Result<(), FatalError>,
    ) -> Result<(), Violation> {
        if self.members.get(&process.id).is_some_and(Member::is_cut) {
            self.power_loss(process.id);
            return Ok(());
        }
        let Err(fault) = result else { return Ok(()) };
        if self.is_excused(process.id) {
            self.kill(process.id);
            return Ok(());
        }
        Err(Violation::new("fault", format!("member {} stopped: {fault}", process.id)))
    }

    /// Starts a member from the data on its disk.
    pub(crate) fn boot(&mut self, id: NodeId) -> Result<(), Violation> {
        let Some(mut member) = self.members.remove(&id) else { return Ok(()) };
        member.quota_bytes = self.draw_quota();
        member.archive = self.draw_archive_options(id);
        // The start raises the commit index in the log to that of the database.
        let commit = member.read_log().ok().flatten().map_or(u64::MAX, |log| log.commit);
        let booted = member.boot(&self.config, self.schedule.now_us());
        let index = member.running.as_ref().map(|it| it.state().machine.consistent_index().0);
        self.stats.add("starts with a database ahead of the log", u64::from(index > Some(commit)));
        let (process, is_cut) = (member.process(), member.is_cut());
        let found = if booted.is_ok() && !is_cut { Some(member.read_log()) } else { None };
        self.members.insert(id, member);
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || format!("{id}: starts process run {}", process.number));
        if is_cut {
            self.lose_power_in_boot(id);
            return Ok(());
        }
        if let Err(error) = booted {
            return self.repair(id, &error);
        }
        let log = found.unwrap_or(Ok(None));
        let log = log.map_err(|error| Violation::new("start", format!("log of {id}: {error}")))?;
        self.check_start(id, &log.unwrap_or_default())?;
        self.wake_all(process);
        Ok(())
    }

    fn lose_power_in_boot(&mut self, id: NodeId) {
        self.power_loss(id);
        if let Some(member) = self.members.get_mut(&id) {
            member.running = None;
            member.cut_at = None;
            member.disk.crash();
        }
        let pause_us = self.rng.random_range(1_000..100_000);
        self.schedule.after(pause_us, Event::Restart(id));
    }

    fn outcome(mut self) -> Outcome {
        Outcome {
            trace: self.trace.hash(),
            simulated_us: self.schedule.now_us(),
            lines: self.trace.take_lines(),
            stats: self.stats,
        }
    }
}
