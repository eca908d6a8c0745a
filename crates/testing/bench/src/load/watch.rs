//! Loads for v3 watchers: either many watchers that receive new events, or a few that read old
//! ones.

use std::rc::Rc;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use tokio::task::JoinSet;

use super::engine::Engine;
use super::fanout::FanOut;
use super::{Job, Kind, Load, keys, unary};
use crate::numbers::size;
use crate::sample::Sample;

/// Writes one key. Each connection has one stream with its share of the key's watchers.
pub(super) async fn fan_out(job: &Job, watchers: u64) -> Result<Sample> {
    let mut channels = job.connect().await?;
    let create = WatchCreateRequest { key: Bytes::from_static(&keys::FIRST), ..Default::default() };
    let share = size(watchers) / channels.len();
    let mut streams = Vec::new();
    for channel in &mut channels {
        let (mut replies, requests) = channel.watch(create.clone(), share).await?;
        for _ in 0..share {
            ensure!(replies.watch_response().await?.created, "a watcher was not created");
        }
        streams.push((replies, requests));
    }
    let fan_out = FanOut::start(job);
    let mut readers = JoinSet::new();
    for (mut replies, requests) in streams {
        let fan_out = Rc::clone(&fan_out);
        readers.spawn_local(async move {
            let _open = requests;
            loop {
                (0..replies.count_events().await?).try_for_each(|_| fan_out.delivered())?;
            }
        });
    }
    let puts = Load { kind: Kind::Put, keys: 1, ..job.load };
    let mut writer = unary::senders(&puts, channels, 0).await?.swap_remove(0);
    fan_out.run(watchers, readers, async move || Ok(writer.send().await.context("no key")??)).await
}

/// Reads the same old events again and again, each time through a new stream.
pub(super) async fn catch_up(job: &Job, revisions: u64) -> Result<Sample> {
    let channels = job.connect().await?;
    let start_revision = unary::count(&channels[0]).await?.header.unwrap_or_default().revision + 1;
    job.fill(Load { keys: revisions, ..Load::new(Kind::Fill(1), 1, 16) }).await?;
    let RangeRequest { key, range_end, .. } = keys::all();
    let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let engine = Engine::start(job);
    let mut senders = JoinSet::new();
    for mut channel in channels {
        let engine = Rc::clone(&engine);
        let create = create.clone();
        senders.spawn_local(async move {
            while let Some(due) = engine.next().await {
                let (mut replies, _open) = channel.watch(create.clone(), 1).await?;
                let mut events = 0;
                while events < revisions {
                    events += replies.count_events().await?;
                }
                ensure!(events == revisions, "{events} events, not {revisions}");
                engine.received(due, events);
            }
            Ok(())
        });
    }
    engine.finish(senders).await
}
