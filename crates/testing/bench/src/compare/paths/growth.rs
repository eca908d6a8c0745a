//! Measures work whose cost can grow faster than the work itself.

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use proto::etcdserverpb::{PutRequest, PutResponse};
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use serde_json::json;

use super::{CpuMeter, connect, cpu_ms, fill, sample_of};
use crate::compare::cluster::{Cluster, Settings};
use crate::compare::pin::Affinity;
use crate::compare::run::{Run, Samples};
use crate::compare::{features, large_store, stalls};
use crate::load::channel::Channel;
use crate::load::{Kind, Load, keys, lease};
use crate::numbers::{per, size};

/// With 3,000 waiters, Go's requests time out.
const LOCK_WAITERS: u64 = 1000;
const LEASE_KEYS: u64 = 20_000;
const LEASED_PUTS: u64 = 100;
const COMPACTED_REVISIONS: u64 = 1000;
/// The puts that a member misses. Go's leader keeps 5,000 entries for it.
const MISSED_PUTS: u64 = 4000;
const MISSED_VALUE_BYTES: usize = 4096;
const PUTS_IN_FLIGHT: usize = 100;

/// Measures a lock that passes through a queue of waiters, and through a tenth of them.
pub(in crate::compare) fn lock_queue(run: &Run) -> Result<Samples> {
    let waiters = LOCK_WAITERS.min(run.options.keys);
    Ok(run.rounds(|server| {
        let cpu_us = |waiters| {
            let cluster = run.start(server, &Settings::new(1))?;
            let ms = run.generate(async || pass_lock(run, &cluster, waiters).await)?;
            anyhow::Ok(per(ms * 1e3, waiters))
        };
        Ok(sample_of([
            ("ShortQueueCpuUs", cpu_us(waiters.div_ceil(10))?),
            ("LongQueueCpuUs", cpu_us(waiters)?),
        ]))
    }))
}

async fn pass_lock(run: &Run, cluster: &Cluster, waiters: u64) -> Result<f64> {
    let channel = connect(cluster).await?;
    let mut leases = Vec::new();
    for _ in 0..waiters {
        leases.extend(lease::grant(std::slice::from_ref(&channel)).await?);
    }

    let hold = async |lease| {
        let lock = LockRequest { name: "queue".into(), lease };
        let LockResponse { key, .. } = channel.call("/v3lockpb.Lock/Lock", &lock).await?;
        channel.call::<UnlockResponse>("/v3lockpb.Lock/Unlock", &UnlockRequest { key }).await
    };
    let all = async { try_join_all(leases.into_iter().map(hold)).await.map(drop) };
    cpu_ms(run, cluster, all).await
}

/// Measures the puts of a user who is not root, with a lease that has many keys.
pub(in crate::compare) fn large_lease(run: &Run) -> Result<Samples> {
    let keys = LEASE_KEYS.min(run.options.keys);
    let puts = LEASED_PUTS.min(keys);
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &Settings::new(1))?;
        let ms = run.generate(async || {
            let channel = connect(&cluster).await?;
            let lease = lease::grant(std::slice::from_ref(&channel)).await?[0];
            let leased = PutRequest { lease, ..PutRequest::default() };
            put_keys(&channel, keys, &leased).await?;

            features::add_users(&cluster)?;
            features::post(&cluster, "enable", None, &json!({}))?;
            let token = features::login(&cluster, "user")?;
            let user = Channel::connect(&cluster.addresses()[0].to_string(), Some(&token)).await?;
            cpu_ms(run, &cluster, put_keys(&user, puts, &leased)).await
        })?;
        Ok(sample_of([("PutCpuUs", per(ms * 1e3, puts))]))
    }))
}

/// Measures a compaction of a few revisions in a store of `--keys` keys.
pub(in crate::compare) fn small_compaction(run: &Run) -> Result<Samples> {
    let keys = run.options.keys;
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &Settings::new(1))?;
        fill(run, &cluster, Load { keys, ..Load::new(Kind::Get, 1, 1) })?;
        let ms = run.generate(async || {
            let client = cluster.client()?;
            stalls::compact(&client).await?;
            put_keys(
                &connect(&cluster).await?,
                COMPACTED_REVISIONS.min(keys),
                &PutRequest::default(),
            )
            .await?;
            cpu_ms(run, &cluster, stalls::compact(&client)).await
        })?;
        Ok(sample_of([("CompactionCpuMs", ms)]))
    }))
}

/// Measures the two other members while one that has missed some puts catches up.
pub(in crate::compare) fn lagging_member(run: &Run) -> Result<Samples> {
    let puts = MISSED_PUTS.min(run.options.keys);
    let large = PutRequest { value: vec![b'v'; MISSED_VALUE_BYTES].into(), ..Default::default() };
    Ok(run.rounds(|server| {
        let mut cluster = run.start(server, &Settings::new(3))?;

        // Members keep dialling a stopped peer, which must not count as their idle load.
        let meter = CpuMeter::start(run, &cluster.pids()[..2])?;
        cluster.stop_member(2)?;
        run.generate(async || {
            // The stopped member may have been the leader.
            cluster.client()?.linearize().await.context("wait for a leader")?;
            put_keys(&connect(&cluster).await?, puts, &large).await
        })?;

        let meter = meter.restart(&cluster.pids())?;
        cluster.spawn(2, Affinity::Anywhere)?;
        large_store::wait_until_caught_up(run, &cluster, 2)?;
        Ok(sample_of([("OthersCpuMs", meter.finish()?)]))
    }))
}

/// Puts the first `count` keys of the loads in a random order, each with the fields of `model`.
async fn put_keys(channel: &Channel, count: u64, model: &PutRequest) -> Result<()> {
    let put = async |index| {
        let put = PutRequest { key: Bytes::copy_from_slice(&keys::name(index)), ..model.clone() };
        channel.call::<PutResponse>("/etcdserverpb.KV/Put", &put).await.map(drop)
    };
    let puts = stream::iter(keys::shuffled(count)).map(put);
    puts.buffer_unordered(PUTS_IN_FLIGHT.min(size(count))).try_collect().await
}
