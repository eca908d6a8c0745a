//! Finds a write whose response was lost in the history of its keys.

use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Error, op};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::Step;

const CONCURRENT_READS: usize = 32;

/// Returns the revision after `earlier` that changed all keys of a batch as planned, if there is one.
pub(super) async fn find(
    client: &Client,
    batch: &[Step],
    earlier: i64,
) -> Result<Option<i64>, Error> {
    let read = async |step: &Step, revision| {
        client.range(RangeRequest { revision, ..op::get(&step.key) }).await
    };
    let state = async |step: &Step, revision| Ok::<_, Error>(read(step, revision).await?.kvs.pop());

    // A key that existed never returns to its mod revision, so bisection finds its first change.
    let Some(probe) = batch.iter().max_by_key(|step| step.seen) else { return Ok(None) };
    let (mut unchanged, mut changed) =
        (earlier, read(probe, 0).await?.header.unwrap_or_default().revision);
    while changed - unchanged > 1 {
        let middle = unchanged.midpoint(changed);
        if probe.has_seen(state(probe, middle).await?.as_ref()) {
            unchanged = middle;
        } else {
            changed = middle;
        }
    }

    let was_written = async |step: &Step| {
        let before: Option<KeyValue> = state(step, changed - 1).await?;
        let after = state(step, changed).await?;
        Ok::<_, Error>(step.has_seen(before.as_ref()) && step.is_done(after.as_ref()))
    };
    let checks = stream::iter(batch).map(|step| was_written(step)).buffered(CONCURRENT_READS);
    let is_found = changed > earlier && checks.try_all(async |is_written| is_written).await?;
    Ok(is_found.then_some(changed))
}
