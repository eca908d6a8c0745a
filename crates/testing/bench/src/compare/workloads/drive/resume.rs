//! Resumes watchers from an older revision on a new connection, as a client does after a reconnect.

use anyhow::{Context as _, Result, bail, ensure};
use proto::etcdserverpb::WatchResponse;
use tokio::time::Instant;

use super::large::{PAIR_VALUE, repeated};
use super::{Stream, wrong};
use crate::compare::updates::decode;
use crate::compare::workloads::rule::Severity;
use crate::compare::workloads::stream::{Connection, Response, stored_key};
use crate::compare::workloads::workload::{Events, Moment};
use crate::load::message::{nested, number};
use crate::numbers::count;

// Field numbers. Decoding a large revision completely would make the client the bottleneck.
const WATCH_CANCELED: u64 = 4;
const WATCH_COMPACT_REVISION: u64 = 5;
const WATCH_EVENTS: u64 = 11;
const EVENT_TYPE: u64 = 1;
const EVENT_KV: u64 = 2;
const EVENT_PREV_KV: u64 = 3;
const PAIR_KEY: u64 = 1;
/// The value of [`EVENT_TYPE`] for a deletion.
const DELETE: u64 = 1;

impl Stream<'_> {
    pub(super) async fn resume(
        &mut self,
        events: Events,
        prev_kv: bool,
        moment: Moment,
    ) -> Result<()> {
        if moment == Moment::AfterDelete {
            self.run.delete_has_ended.subscribe().wait_for(|has_ended| *has_ended).await?;
        }

        self.connected = Instant::now();
        self.connection = Connection::open(self.group.api, &self.address).await?;
        let responses = self.send(self.run.first_revision.get()).await?;

        match events {
            Events::Puts { key, watchers } => {
                self.events = Some(responses);
                self.watch(key, watchers).await
            }
            Events::Deletes { keys } => self.watch_delete(responses, keys, prev_kv).await,
        }
    }

    /// Expects the deletion of the last `keys` stored keys, in order and in one response.
    async fn watch_delete(&self, mut responses: Response, keys: u64, prev_kv: bool) -> Result<()> {
        let workload = self.run.workload;
        let mut response = responses.message().await?.context("the watch has ended")?;
        // The first response confirms the watcher, unless it rejects it.
        if number(&response, WATCH_CANCELED).map_err(wrong)? == 0 {
            response = responses.message().await?.context("the watch has ended")?;
        }
        if number(&response, WATCH_CANCELED).map_err(wrong)? != 0 {
            return self.check_cancellation(&response);
        }
        let sent = self.run.delete_sent.get().ok_or_else(|| wrong("events before the delete"))?;
        self.waited(sent);

        let events = repeated(&response, WATCH_EVENTS)?;
        let found = count(events.len());
        ensure!(found == keys, wrong(format!("{found} events instead of {keys}")));

        let previous_bytes = if prev_kv { workload.value_bytes } else { 0 };
        for (index, event) in (workload.keys - keys..).zip(events) {
            let is_right = is_deletion(event, &stored_key(index), previous_bytes).map_err(wrong)?;
            ensure!(is_right, wrong(format!("a wrong event for {}", stored_key(index))));
        }
        self.tally.borrow_mut().received += keys;
        Ok(())
    }

    /// Accepts a cancellation only if the revision cannot fit, and clients would list again.
    fn check_cancellation(&self, response: &[u8]) -> Result<()> {
        if number(response, WATCH_COMPACT_REVISION).map_err(wrong)? == 0 {
            bail!("watcher cancelled without a compact revision");
        }

        // Nothing was compacted, so only the size of the revision can be the reason.
        let cannot_fit = self.run.workload.cannot_fit(self.task.action);
        ensure!(cannot_fit, wrong("watcher cancelled, although its events fit"));
        self.refused(self.run.delete_sent.get().context(Severity::Wrong)?);
        Ok(())
    }
}

/// Whether an event deletes this key, and has a previous value of this size.
fn is_deletion(event: &[u8], key: &str, previous_bytes: u64) -> Result<bool, &'static str> {
    let found_key = nested(nested(event, EVENT_KV)?, PAIR_KEY)?;
    let previous = nested(nested(event, EVENT_PREV_KV)?, PAIR_VALUE)?;
    let is_delete = number(event, EVENT_TYPE)? == DELETE;
    Ok(is_delete && found_key == key.as_bytes() && count(previous.len()) == previous_bytes)
}

/// Expects that each put has the preceding version of its key, unless it creates the key.
pub(super) fn check_previous_puts(response: &WatchResponse) -> Result<()> {
    for event in &response.events {
        let version = decode(event.kv.as_ref()).context("an event without a key")?.version;
        let previous = decode(event.prev_kv.as_ref()).map_or(0, |pair| pair.version);
        ensure!(previous == version - 1, "version {version} has the previous version {previous}");
    }
    Ok(())
}
