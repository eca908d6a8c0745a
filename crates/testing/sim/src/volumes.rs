//! Clusters whose volumes are copied, rolled back, moved and damaged. Unlike in `world`, a member ID
//! can exist twice, and there can be several histories. So messages are routed by URL, and the checks
//! use only what clients and the operator see.

mod incidents;
mod machine;
mod operator;
mod reinstalled;
mod transport;

use std::collections::BTreeSet;

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::machine::Machine;
use crate::trace::Trace;
use crate::{Config, Outcome, Shape, Stats, Violation};

/// All machines advance by this many microseconds at a time.
const STEP_US: u64 = 25_000;
const SECOND_US: u64 = 1_000_000;

type Checked<T = ()> = Result<T, Violation>;

/// The state of a run. A *site* is a group of machines that the operator means to be one cluster.
pub(crate) struct Sites {
    config: Config,
    rng: StdRng,
    now_us: u64,
    machines: Vec<Machine>,
    /// Numbers the requests. A write stores its number.
    requests: u64,
    /// The last acknowledged write of each site; 0 if the site may have lost it.
    acknowledged: [u64; 2],
    /// The writes without a response. They may still take effect after a later write.
    abandoned: BTreeSet<u64>,
    /// How many raft messages in a thousand are lost.
    loss: u32,
    trace: Trace,
    stats: Stats,
}

impl Sites {
    pub(crate) fn new(config: Config) -> Self {
        let (rng, trace) = (StdRng::seed_from_u64(config.seed), Trace::new(config.verbose));
        let (now_us, machines, requests, acknowledged, abandoned, stats) = Default::default();
        Self {
            config,
            rng,
            now_us,
            machines,
            requests,
            acknowledged,
            abandoned,
            loss: 0,
            trace,
            stats,
        }
    }

    pub(crate) fn outcome(mut self) -> Outcome {
        let (trace, lines) = (self.trace.hash(), self.trace.take_lines());
        Outcome { trace, simulated_us: self.now_us, lines, stats: self.stats }
    }

    fn advance(&mut self, duration_us: u64) -> Checked {
        for _ in 0..duration_us / STEP_US {
            self.now_us += STEP_US;
            for index in 0..self.machines.len() {
                self.run_process(index)?;
                if self.is_automatic() {
                    self.supervise(index)?;
                } else {
                    self.supervise_with_flags(index)?;
                }
            }
        }
        Ok(())
    }

    fn is_automatic(&self) -> bool {
        self.config.shape == Shape::Volumes
    }

    fn log(&mut self, text: String) {
        self.trace.bytes(text.as_bytes());
        self.trace.line(self.now_us, || text);
    }

    fn site(&self, site: usize) -> Vec<usize> {
        (0..self.machines.len()).filter(|it| self.machines[*it].site == site).collect()
    }
}
