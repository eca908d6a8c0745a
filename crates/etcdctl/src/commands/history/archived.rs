//! Reads changes from an archive: from its newest history, and from its predecessors.

use std::sync::Arc;

use archive::{Plan, RestorableRange, Target};
use cli::Stop;
use datadir::from_archive::Compacted;
use datadir::restore::RAISE_DEFAULT;
use etch_client::history::ChangesRequest;
use offline::archive::Archive;

use super::{History, LeftOut};
use crate::shared::past::Source;

/// Adds the changes, newest first, and notes in `found` which of them the archive has lost. Returns
/// remarks about those that are beyond its reach or the limit.
pub(super) async fn add(
    found: &mut History,
    archive: &Arc<Archive>,
    request: &ChangesRequest,
) -> Result<Vec<String>, Stop> {
    let since_ms = found.since.unwrap_or(0).cast_unsigned();
    let spans = spans(archive)?;

    // The newest writes do not matter to a request that ends before the restorable states do.
    let restorable_until_ms = spans.first().map_or(0, |span| span.end.until_ms);
    if found.until.is_none_or(|until| until.cast_unsigned() > restorable_until_ms) {
        found.losses.extend(archive.losses());
    }

    let mut remarks = Vec::new();
    for (position, &span) in spans.iter().enumerate() {
        let source = match Source::restore(
            Arc::clone(archive),
            move |it| plan(it, span, since_ms),
            Compacted::Kept,
        )
        .await
        {
            Ok(source) => source,
            Err(stop) if position == 0 => return Err(stop),
            Err(stop) => {
                found.losses.push(format!(
                    "changes up to revision {} are missing: {}",
                    span.end.revision,
                    stop.text().trim_end()
                ));
                break;
            }
        };
        // Changes made during a gap are read from the next base, unless they were compacted first.
        let earlier = spans.get(position + 1);
        let after = earlier.map_or(0, |it| it.end.revision.cast_signed());
        let left_out = found.add(&source, ChangesRequest { after, ..request.clone() }).await?;
        match (&left_out, earlier) {
            // A restore has skipped these revisions.
            (LeftOut::Compacted(revision), Some(_)) if (revision - after) % RAISE_DEFAULT == 0 => {}
            (LeftOut::Compacted(revision), Some(earlier)) if span.base.unix_ms >= since_ms => {
                let [from, to] = [earlier.end.until_ms, span.base.unix_ms]
                    .map(|it| found.clock.show(it.cast_signed()));
                found.losses.push(format!(
                    "the archive has a gap from {from} to {to}; changes and deletes after revision {after} and up to {revision} may be missing"
                ));
            }
            _ => remarks.extend(left_out.remark(&source, false)),
        }
        if matches!(left_out, LeftOut::OverLimit)
            || earlier.is_none_or(|it| it.end.until_ms < since_ms)
        {
            break;
        }
        if found.room(request) == 0 {
            remarks.extend(LeftOut::OverLimit.remark(&source, false));
            break;
        }
    }
    Ok(remarks)
}

/// Returns the spans that lead to the newest state, newest first.
fn spans(archive: &Archive) -> Result<Vec<RestorableRange>, Stop> {
    let plan = archive.plan_despite_losses(Target::End)?;
    let mut histories = archive::ancestors(plan.history(), &archive.histories);
    histories.push(plan.history());
    let mut spans: Vec<RestorableRange> = histories.iter().flat_map(|it| it.spans()).collect();
    spans.sort_by_key(|span| {
        std::cmp::Reverse((*span == plan.span, span.end.revision, span.end.index))
    });
    // Two writers may have archived the same entries in two histories.
    spans.dedup_by(|earlier, later| earlier.base.revision >= later.base.revision);
    Ok(spans)
}

/// Plans a restore to the end of `span`, starting from the last base at or before `since_ms`.
fn plan(archive: &Archive, span: RestorableRange, since_ms: u64) -> Result<Plan<'_>, Stop> {
    let history =
        archive.histories.iter().find(|it| it.id == span.history).expect("its span was listed");
    let plan =
        Plan::new(&archive.reader, std::slice::from_ref(history), Target::Index(span.end.index));
    let mut plan = plan.map_err(|error| archive.explain(error))?;
    plan.choose_base(|base| base.unix_ms <= since_ms);
    Ok(plan)
}
