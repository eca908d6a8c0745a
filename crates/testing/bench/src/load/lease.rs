//! Grants leases before a load, and measures keep-alives.

use std::rc::Rc;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use futures_util::future::try_join_all;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest};
use tokio::task::JoinSet;

use super::channel::Channel;
use super::engine::Engine;
use super::{Job, message};
use crate::sample::Sample;

const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// The TTL of the leases in seconds. It is longer than any load, but short enough that leases left
/// over from earlier loads expire.
const TTL: i64 = 3600;

/// Grants one lease per channel.
pub(crate) async fn grant(channels: &[Channel]) -> Result<Vec<i64>> {
    let request = LeaseGrantRequest { ttl: TTL, id: 0 };
    let grants = channels.iter().map(|channel| channel.call::<LeaseGrantResponse>(GRANT, &request));
    Ok(try_join_all(grants).await.context("grant leases")?.iter().map(|lease| lease.id).collect())
}

/// Measures keep-alives, with one lease and one stream per concurrent request.
pub(super) async fn keep_alive(job: &Job) -> Result<Sample> {
    let channels = job.connect().await?;
    let leases = grant(&channels).await?;
    let engine = Engine::start(job);
    let mut senders = JoinSet::new();
    for (lease, channel) in leases.into_iter().zip(channels) {
        senders.spawn_local(renew(Rc::clone(&engine), channel, lease));
    }
    engine.finish(senders).await
}

async fn renew(engine: Rc<Engine>, mut channel: Channel, lease: i64) -> Result<()> {
    let frame = Bytes::from(message::frame(&LeaseKeepAliveRequest { id: lease }));
    let (mut replies, mut requests) = channel.begin(&channel.head(KEEP_ALIVE)?).await?;
    while let Some(due) = engine.next().await {
        requests.send_data(frame.clone(), false)?;
        let reply = replies.message().await?.context("the stream ended")?;
        ensure!(message::number(&reply, 3).is_ok_and(|ttl| ttl > 0), "the lease is not alive");
        engine.received(due, 1);
    }
    Ok(())
}
