//! Runs the part of a load that belongs to one generator process.

use std::rc::Rc;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::channel::Channel;
use super::engine::{Engine, Outcome};
use super::keys::Picker;
use super::kind::Kind;
use super::options::{Distribution, Length, Options};
use super::prepare::Found;
use super::schedule::Schedule;
use super::unary::{Plan, Source};
use super::{lease, unary, v2, watch};
use crate::numbers::{float, size};

/// Number of leases in the load `put-lease`, for all processes together.
const LEASES: u64 = 1000;

/// The part of a load that belongs to one generator process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Job {
    /// The options of the whole load.
    pub(super) options: Options,
    /// The number of this generator process, starting at 0.
    pub(super) process: u64,
    /// The data that the servers contain before the load.
    pub(super) found: Found,
}

impl Job {
    /// Returns this process's share of a total number, for example of all connections.
    pub(super) fn share(&self, of: u64) -> u64 {
        let processes = self.options.processes;
        of / processes + u64::from(self.process < of % processes)
    }

    /// Returns the schedule of this generator process.
    fn schedule(&self) -> Schedule {
        let options = &self.options;
        let length = match options.length {
            Length::Requests(requests) => Length::Requests(self.share(requests)),
            time @ Length::Time(_) => time,
        };
        let rate = options.rate.map(|rate| rate / float(options.processes));
        Schedule::new(options.warm_up, length, rate)
    }

    /// Returns the number of connections of this generator process.
    pub(super) fn connections(&self) -> u64 {
        self.share(self.options.connections)
    }

    /// Returns the number of concurrent requests of this generator process.
    pub(super) fn senders(&self) -> u64 {
        self.connections() * self.options.outstanding
    }

    /// Returns the object that selects keys for this process.
    pub(super) fn picker(&self) -> Picker {
        let Options { keys, seed, processes, .. } = self.options;
        let is_used_up = self.options.load.uses_keys_up();
        let distribution =
            if is_used_up { Distribution::Sequential } else { self.options.distribution };
        Picker::new(distribution, keys, seed, self.process, processes)
    }

    /// Starts the clock and the counters of this process for a load with so many senders.
    pub(super) fn start(&self, senders: u64) -> Rc<Engine> {
        // A single generator process reads the servers' resource usage itself. If there are several
        // generator processes, only the first one reads it, and the first one sends no requests.
        let alone = self.options.processes == 1;
        let pids = if alone { &self.options.server_pids[..] } else { &[] };
        Engine::start(self.schedule(), pids, senders)
    }

    /// Opens the connections of this process.
    ///
    /// # Errors
    /// If there is no server.
    pub(super) async fn connect(&self) -> Result<Vec<Channel>> {
        let endpoints = &self.options.endpoints;
        let mut channels = Vec::new();
        for (_, endpoint) in (0..self.connections()).zip(endpoints.iter().cycle()) {
            channels.push(Channel::connect(endpoint, self.options.token.as_deref()).await?);
        }
        Ok(channels)
    }
}

/// Runs the job. Calls `ready` when everything is prepared, and starts the load when `ready`
/// returns.
///
/// # Errors
/// If a server does not respond.
pub(super) async fn run(job: &Job, ready: &mut dyn FnMut() -> Result<()>) -> Result<Outcome> {
    match job.options.load {
        Kind::Keepalive => lease::keep_alive(job, ready).await,
        Kind::WatchOne | Kind::WatchMany => watch::fan_out(job, ready).await,
        Kind::WatchCatchUp => watch::catch_up(job, ready).await,
        Kind::GatewayPut | Kind::V2Set | Kind::V2Get | Kind::V2QuorumGet => {
            v2::run(job, ready).await
        }
        Kind::V2Watch => v2::watch(job, ready).await,
        _ => one_reply(job, ready).await,
    }
}

/// Runs a load in which each request has one response.
async fn one_reply(job: &Job, ready: &mut dyn FnMut() -> Result<()>) -> Result<Outcome> {
    let channels = job.connect().await?;
    let leases = match job.options.load {
        Kind::PutLease => lease::grant(&channels, job.share(LEASES).max(1)).await?,
        Kind::Lock => lease::grant(&channels, 1).await?,
        _ => Vec::new(),
    };
    let plan = Rc::new(Plan::new(&job.options, &channels[0], job.found.count, &leases)?);
    ready()?;
    let picker = job.picker();
    let engine = job.start(job.senders());
    let mut senders = JoinSet::new();
    // Assigns the connections to the senders in turn, so that the first requests use different
    // connections.
    for (user, channel) in (0..size(job.senders())).zip(channels.iter().cycle()) {
        let picker = picker.for_user(job.options.seed, job.process, user);
        let source = Source::new(Rc::clone(&plan), picker, job.options.keys);
        senders.spawn_local(unary::sender(Rc::clone(&engine), channel.clone(), source));
    }
    engine.finish(senders).await
}
