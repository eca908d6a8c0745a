//! Compares and writes v3 keys, with the transactions of `revert`.

use cli::{Stop, note};

use super::apply::{Job, Leftovers, Plan, with_rerun_hint};
use super::compare::{Comparison, Extras, Report};
use super::source::Wanted;
use super::store::Listing;
use crate::shared::past::{self, Source};
use crate::shared::session::{self, Session};
use crate::shared::writer::{Commit, Purpose, Step, Writer};
use crate::shared::{consent, rerun};

/// A larger plan is not even tried as one transaction. etcd advises against requests above 10 MiB.
const TRANSACTION_MAX_BYTES: usize = 64 << 20;
const TRANSACTION_STEPS_MAX: usize = 100_000;

/// What a comparison has found, apart from the differences.
pub(super) struct Compared {
    pub(super) revision: i64,
    /// The number of keys that only the store has, and that were not reported.
    ignored: usize,
}

/// Compares a source with the store at a revision; 0 means the current one.
pub(super) async fn compare(
    session: &Session,
    wanted: &Wanted,
    revision: i64,
    extras: Extras<'_>,
    report: &mut dyn Report,
) -> Result<Compared, Stop> {
    let source = Source::Cluster(session.client.clone());
    let mut listing = Listing::open(&source, &wanted.prefix, revision).await?;

    let mut comparison = Comparison::new(wanted, extras, report);
    while let Some(page) = listing.next().await? {
        comparison.add_page(&page)?;
    }
    let ignored = comparison.finish()?;

    Ok(Compared { revision: listing.revision, ignored })
}

pub(super) async fn apply(job: &Job<'_>, mut plan: Plan<'_>) -> Result<(), Stop> {
    let looked_at = job.call.flags.number("looked-at");
    let compared = compare(job.session, job.wanted, looked_at, job.extras, &mut plan);
    let Compared { revision, ignored } = session::until_interrupted(compared)
        .await
        .map_err(|stop| if past::is_compacted(&stop) { with_rerun_hint(stop) } else { stop })?;

    let is_planned = !plan.puts.is_empty() || !plan.deletes.is_empty();
    let is_confirmed = job.confirm(&mut plan, Some(revision), ignored).await?;
    let skipped = std::mem::take(&mut plan.changed);
    if !is_confirmed {
        // An earlier preview without differences says nothing about the present.
        let is_stale = !is_planned && looked_at > 0 && !job.call.flags.is("dry-run");
        return if is_stale { verify(job, 0, &skipped).await } else { Ok(()) };
    }

    let mut writer = Writer::new(&job.session.client, Purpose::Apply, revision);
    let outcome = session::until_interrupted(write(job, &mut writer, plan)).await;

    let hide = rerun::switches(job.call, &["hide-values"]);
    let undo_line = |undo: &str| {
        job.printer.line("revert", &[&job.wanted.prefix], &format!(" --prefix{hide}{undo}"))
    };
    writer.report(undo_line).await;

    match outcome {
        Ok(()) => verify(job, writer.revision(), &skipped).await,
        Err(stop) if writer.has_written() || writer.has_met_changes() => Err(with_rerun_hint(stop)),
        Err(stop) => Err(stop),
    }
}

/// Writes a plan in one transaction, or else in batches if the user agrees.
async fn write(job: &Job<'_>, writer: &mut Writer, mut plan: Plan<'_>) -> Result<(), Stop> {
    let total = plan.puts.len() + plan.deletes.len();
    let steps = || plan.puts.iter().chain(&plan.deletes);

    // Only the cluster knows its limits, and it rejects a transaction as a whole.
    let may_fit = total <= TRANSACTION_STEPS_MAX
        && steps().map(Step::bytes).sum::<usize>() <= TRANSACTION_MAX_BYTES;
    if may_fit && matches!(writer.commit(steps().cloned().collect()).await?, Commit::Done) {
        return Ok(());
    }

    if total > 1 {
        // A process that is killed cannot print its undo, so the revision is named first.
        note(&format!(
            "these {total} changes do not fit into one transaction, so readers will see them in \
             several steps after revision {}; if interrupted, run the command again",
            writer.revision()
        ));
        consent::ask(job.call, "Write them in several transactions?").await?;
    }

    if let Some(largest) = plan.take_largest_put() {
        let key = largest.key.clone();
        if matches!(writer.write_one(largest).await?, Commit::TooLarge(_)) {
            let stop = job.wanted.invalid_key(&key, "is larger than the cluster accepts");
            return Err(stop.with_hint(writer.size_hint()));
        }
    }

    // Deletes come last, so that a key that was renamed is never missing under both names.
    let left = plan.puts.len() + plan.deletes.len();
    let mut steps = plan.puts.into_iter().chain(plan.deletes);
    writer.write(left as u64, &mut || Ok(steps.next())).await
}

/// Checks that the store was equal to the source at a revision; 0 means the current one.
async fn verify(job: &Job<'_>, revision: i64, skipped: &[Vec<u8>]) -> Result<(), Stop> {
    let check = async |revision| {
        let mut leftovers = Leftovers::expecting(skipped.to_vec());
        compare(job.session, job.wanted, revision, job.extras, &mut leftovers).await?;
        leftovers.into_result()
    };

    let checked = session::until_interrupted(async {
        match check(revision).await {
            Err(stop) if past::is_compacted(&stop) => check(0).await,
            checked => checked,
        }
    });
    checked.await.map_err(with_rerun_hint)
}
