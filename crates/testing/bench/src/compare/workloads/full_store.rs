//! Fills a store until it refuses new keys, and later checks that the member recovers from that.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use http::Method;

use super::drive::memory_mib;
use super::stream;
use super::workload::{Action, Filler, Workload};
use crate::compare::client::Client;
use crate::compare::cluster::Cluster;
use crate::compare::pin::Affinity;
use crate::load::v2::Session;
use crate::numbers::size;

const REFUSAL: &str = "the member has no memory for more keys";
/// The number of concurrent requests.
const WRITERS: u64 = 8;
const KEYS_PER_TRANSACTION: u64 = 128;
const LEASE_TTL: Duration = Duration::from_secs(3600);

/// Adds keys under `fill/` until the member refuses them.
pub(super) async fn fill(workload: &Workload, filler: Filler, server: SocketAddr) -> Result<()> {
    let client = Client::new(&format!("http://{server}"))?;

    // A full store accepts only overwrites, so the clients' keys must exist before.
    for (_, task) in workload.tasks() {
        if let Action::Put { key, .. } = task.action {
            client.put(key.to_string(), Bytes::new()).await?;
        }
    }

    let has_lease = matches!(filler, Filler::V3 { has_lease: true, .. });
    let lease = if has_lease { client.grant(LEASE_TTL).await? } else { 0 };
    let writer = async |first: u64| {
        let mut session = Session::connect(&server.to_string()).await?;
        for batch in (first..).step_by(size(WRITERS)) {
            match write(filler, batch, lease, &client, &mut session).await {
                Err(error) if format!("{error:#}").contains(REFUSAL) => break,
                result => result?,
            }
        }
        anyhow::Ok(())
    };
    try_join_all((0..WRITERS).map(writer)).await.map(drop)
}

async fn write(
    filler: Filler,
    batch: u64,
    lease: i64,
    client: &Client,
    session: &mut Session,
) -> Result<()> {
    match filler {
        Filler::V2 { value_bytes } => {
            let path = format!("/v2/keys/{}?noValueOnSuccess=true", key(batch, 20));
            let form = format!("value={}", "v".repeat(size(value_bytes)));
            stream::http(session, Method::PUT, &path, form).await?.finish().await?;
        }
        Filler::V3 { key_bytes, value_bytes, revisions, .. } => {
            let value = vec![b'v'; size(value_bytes)].into();
            let numbers = batch * KEYS_PER_TRANSACTION..(batch + 1) * KEYS_PER_TRANSACTION;
            let keys: Vec<String> = numbers.map(|number| key(number, key_bytes)).collect();
            for _ in 0..revisions {
                client.put_all_with(keys.clone(), &value, lease).await?;
            }
        }
    }
    Ok(())
}

/// Returns a key of this length. Consecutive numbers give keys that are far apart.
fn key(number: u64, bytes: u64) -> String {
    const PRIME: u64 = 10_000_019;
    let digits = size(bytes) - "fill/".len();
    format!("fill/{:0digits$}", number * 7919 % PRIME)
}

/// Restarts the full member, deletes its keys, and restarts it again in the middle of that delete.
/// After a compaction, it must accept a new key. Returns the peak memory in MiB.
pub(super) async fn recover(cluster: &mut Cluster, filler: Filler) -> Result<u64> {
    let keys = cluster.client()?.count_filled().await?;
    restart(cluster).context("start the full member")?;
    let client = cluster.client()?;
    let found = client.count_filled().await?;
    ensure!(found == keys, "{found} of {keys} keys are left after a restart");

    match filler {
        Filler::V2 { .. } => {
            let mut session = Session::connect(&cluster.addresses()[0].to_string()).await?;
            let path = "/v2/keys/fill?recursive=true";
            stream::http(&mut session, Method::DELETE, path, String::new()).await?;
        }
        Filler::V3 { has_lease: true, .. } => {
            for lease in client.leases().await? {
                client.revoke(lease).await?;
            }
        }
        Filler::V3 { .. } => client.delete_filled().await?,
    }
    let peak_mib = memory_mib(cluster)?;
    restart(cluster).context("start after the delete")?;

    let client = cluster.client()?;
    client.compact(client.linearize().await?).await.context("compact")?;
    ensure!(client.count_filled().await? == 0, "deleted keys have returned");
    client.put("new".to_owned(), Bytes::new()).await.context("put a key after the compaction")?;
    Ok(peak_mib.max(memory_mib(cluster)?))
}

fn restart(cluster: &mut Cluster) -> Result<()> {
    cluster.kill(0);
    cluster.spawn(0, Affinity::default())?;
    cluster.wait_ready()
}
