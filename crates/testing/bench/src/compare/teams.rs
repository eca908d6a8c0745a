//! Measures the limits of prefixes and `du --history`, which only etch has.
//!
//! Source:     docs/performance.md.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use bytes::Bytes;
use futures_util::future::join_all;
use tokio::sync::oneshot;

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::features::cpu_ratio;
use super::run::{self, Run, Samples};
use super::stored;
use super::typical::{self, Requests};
use crate::load::{Kind, Load};
use crate::numbers::whole;
use crate::probe::Usage;
use crate::sample::{Metric, Sample};

const LIMITS_MAX: u64 = 1000;
/// The prefix of the keys of a [`Load`].
const PUT_PREFIX: &str = "k064/";
/// Puts a second of the team that is not limited.
const RATE: f64 = 200.0;
/// The flood has this many puts of 100 kB in flight at each member.
const FLOOD_PUTS: usize = 4;
const REVISIONS_PER_KEY: u64 = 10;

/// Saturates a member with puts, alternately without limits and with `--keys` of them, at most 1,000.
/// One of them covers the puts, and is never reached.
pub(super) fn limits(run: &Run) -> Result<Samples> {
    let [with, without] = [run.start(0, &run.pinned())?, run.start(0, &run.pinned())?];
    for number in 1..run.options.keys.min(LIMITS_MAX) {
        with.etcdctl(&format!("limit set /team-{number}/ --rate 1MB/s --size 1GB"))?;
    }
    with.etcdctl(&format!("limit set {PUT_PREFIX} --rate 1TB/s --size 1TB"))?;

    let load = |cluster| run.load(&run.job(cluster, Load::new(Kind::Put, 100, 10)));
    Ok(run::repeat(run.options.rounds, 1, |_| {
        // Both loads run at the same time, so that they meet the same disturbances.
        std::thread::scope(|scope| {
            let other = scope.spawn(|| load(&without));
            cpu_ratio(load(&with)?, other.join().map_err(|_| anyhow!("a load has panicked"))??)
        })
    }))
}

/// Measures one team's puts, first alone and then while another floods its limited prefix through
/// all three members.
pub(super) fn limited_flood(run: &Run) -> Result<Samples> {
    let cluster = run.start(0, &Settings::new(3))?;
    cluster.etcdctl("limit set /ml/ --rate 200kB/s")?;

    let flood = |ended: oneshot::Receiver<()>| {
        run.runtime.block_on(async {
            let value = Bytes::from(vec![0; 100_000]);
            let write = async |client: &Client| loop {
                // A refusal is expected, and the careless writer tries again at once.
                drop(client.put("/ml/model".to_owned(), value.clone()).await);
            };
            let clients = cluster
                .endpoints()
                .iter()
                .map(|url| Client::new(url))
                .collect::<Result<Vec<_>>>()?;
            let writes = clients.iter().cycle().take(clients.len() * FLOOD_PUTS).map(write);
            futures_util::future::select(std::pin::pin!(join_all(writes)), ended).await;
            Ok(())
        })
    };
    Ok(run::repeat(run.options.rounds, 1, |_| latency_beside(run, &cluster, flood)))
}

/// Measures the member's CPU time for `du --history` of `--keys` revisions and of a tenth of that, and
/// the latency of puts meanwhile.
#[expect(clippy::unnecessary_wraps, reason = "the signature of all rows")]
pub(super) fn du_history(run: &Run) -> Result<Samples> {
    Ok(run::repeat(run.options.rounds, 1, |_| {
        let cluster = run.start(0, &Settings::new(1))?;
        let cpu_ms_after = |fills| -> Result<f64> {
            for _ in 0..fills {
                stored::fill(run, &cluster, run.options.keys.div_ceil(REVISIONS_PER_KEY))?;
            }

            // The first call also commits the last writes.
            cluster.etcdctl("du --history")?;
            let usage = Usage::read(&cluster.pids())?;
            cluster.etcdctl("du --history")?;
            Ok(usage.until_now(1)?[&Metric::ServerCpuUs] / 1e3)
        };
        let (short, long) = (cpu_ms_after(1)?, cpu_ms_after(REVISIONS_PER_KEY - 1)?);

        let mut sample = latency_beside(run, &cluster, |mut ended| {
            while ended.try_recv() == Err(oneshot::error::TryRecvError::Empty) {
                cluster.etcdctl("du --history")?;
            }
            Ok(())
        })?;
        sample
            .metrics
            .extend([(Metric::Named("CPU ms"), long), (Metric::Named("growth"), long / short)]);
        Ok(sample)
    }))
}

/// Compares the p99 of puts in a quiet cluster with that beside `disturb`, which must return when its
/// channel closes.
fn latency_beside(
    run: &Run,
    cluster: &Cluster,
    disturb: impl FnOnce(oneshot::Receiver<()>) -> Result<()> + Send,
) -> Result<Sample> {
    let p99 = || {
        run.generate(async || {
            let length = run.options.window;
            let numbers = 0..whole(RATE * length.as_secs_f64());
            let metrics = typical::pace(&Team(cluster.client()?), numbers, length).await?.metrics();
            metrics.get(&Metric::P99Ms).copied().context("no put within the window")
        })
    };
    run::settle();
    let quiet = p99()?;

    let (end, ended) = oneshot::channel();
    let beside = std::thread::scope(|scope| {
        let disturbing = scope.spawn(|| disturb(ended));
        let beside = p99();
        drop(end);
        disturbing.join().map_err(|_| anyhow!("the other client has panicked"))??;
        beside
    })?;

    let metrics = [("quiet p99 ms", quiet), ("p99 ms", beside), ("p99 over quiet", beside / quiet)];
    Ok(Sample::new(metrics.map(|(name, value)| (Metric::Named(name), value))))
}

#[derive(Clone)]
struct Team(Client);

impl Requests for Team {
    async fn make(self, number: u64) -> Result<Duration> {
        let sent = Instant::now();
        self.0.put(format!("/pay/{number}"), vec![1; 1000].into()).await?;
        Ok(sent.elapsed())
    }
}
