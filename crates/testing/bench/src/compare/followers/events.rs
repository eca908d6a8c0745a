//! The time from sending a put to the leader until a watcher on a follower has its event.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::{StreamExt as _, stream};
use prost::Message as _;
use proto::mvccpb::KeyValue;

use super::{Client, KEY, Puts, Run};
use crate::numbers::count;
use crate::sample::{Latencies, Metric};

/// Maximum time between two watch responses.
const EVENT_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn measure(
    run: &Run,
    leader: &Client,
    followers: &[Client],
    rate: u32,
) -> Result<BTreeMap<Metric, f64>> {
    let mut responses = stream::SelectAll::new();
    for follower in followers {
        responses.push(follower.watch(KEY).await?);
    }
    let puts = Puts::new(leader);
    let mut phase = async |length| -> Result<Latencies> {
        let mut latencies = Latencies::default();
        let receive = async {
            while latencies.count() < Puts::count(rate, length) * count(followers.len()) {
                let response = tokio::time::timeout(EVENT_TIMEOUT, responses.next()).await;
                for event in response.ok().flatten().context("events are missing")??.events {
                    let pair = KeyValue::decode(&*event.kv.context("an event has no key")?.0)?;
                    latencies.record(puts.sent_at(&pair.value)?.elapsed());
                }
            }
            Ok(())
        };
        tokio::try_join!(puts.send(rate, length), receive)?;
        Ok(latencies)
    };
    phase(run.options.warm_up).await?;
    Ok(phase(run.options.window).await?.metrics())
}
