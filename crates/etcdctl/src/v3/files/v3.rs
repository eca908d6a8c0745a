//! Compares and writes v3 keys, with the transactions of `revert`.

use cli::{Stop, escape, hint, note};

use super::apply::{Job, Leftovers, Plan, with_rerun_hint};
use super::compare::{Comparison, Extras, Report};
use super::source::Wanted;
use super::store::Listing;
use crate::v3::past::{self, Source};
use crate::v3::rerun;
use crate::v3::session::{self, Session, UNMET};
use crate::v3::writer::{Commit, Purpose, Step, Writer};

/// An undo command names up to this many keys. For more, it reverts the whole prefix.
const UNDO_KEYS_MAX: usize = 16;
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

pub(super) async fn apply(job: &Job<'_>, mut plan: Plan) -> Result<(), Stop> {
    let looked_at = job.call.flags.number("looked-at");
    let compared = compare(job.session, job.wanted, looked_at, job.extras, &mut plan);
    let Compared { revision, ignored } = session::until_interrupted(compared)
        .await
        .map_err(|stop| if past::is_compacted(&stop) { with_rerun_hint(stop) } else { stop })?;

    let is_planned = !plan.puts.is_empty() || !plan.deletes.is_empty();
    if !job.confirm(&mut plan, Some(revision), ignored).await? {
        // An earlier preview without differences says nothing about the present.
        let is_stale = !is_planned && looked_at > 0;
        return if is_stale { verify(job, 0).await } else { Ok(()) };
    }

    let undo = undo_line(job, &plan, revision);
    let mut writer = Writer::new(&job.session.client, Purpose::Apply);
    let outcome = session::until_interrupted(write(job, &mut writer, plan, &undo)).await;
    note(&writer.summary());
    if writer.has_written() {
        hint(&format!("to undo: {undo}"));
    }

    match outcome {
        Ok(()) if writer.has_written() => verify(job, writer.revision()).await,
        Ok(()) => Ok(()),
        Err(stop) if writer.has_met_changes() => Err(with_rerun_hint(stop.with_code(UNMET))),
        Err(stop) if writer.has_written() => Err(with_rerun_hint(stop)),
        Err(stop) => Err(stop),
    }
}

/// Writes a plan in one transaction, or else in batches if the user agrees.
async fn write(job: &Job<'_>, writer: &mut Writer, mut plan: Plan, undo: &str) -> Result<(), Stop> {
    let total = plan.puts.len() + plan.deletes.len();
    let steps = || plan.puts.iter().chain(&plan.deletes);

    // Only the cluster knows its limits, and it rejects a transaction as a whole.
    let may_fit = total <= TRANSACTION_STEPS_MAX
        && steps().map(Step::bytes).sum::<usize>() <= TRANSACTION_MAX_BYTES;
    if may_fit && matches!(writer.commit(steps().cloned().collect()).await?, Commit::Done) {
        return Ok(());
    }

    if total > 1 {
        note(&format!(
            "these {total} changes do not fit into one transaction, so readers will see them in \
             several steps; if interrupted, run the command again"
        ));
        if !job.ask("Write them in several transactions?").await? {
            return Ok(());
        }
        // A process that is killed cannot say this afterwards.
        hint(&format!("to go back at any point: {undo}"));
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
async fn verify(job: &Job<'_>, revision: i64) -> Result<(), Stop> {
    let check = async |revision| {
        let mut leftovers = Leftovers::default();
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

fn undo_line(job: &Job<'_>, plan: &Plan, revision: i64) -> String {
    // As JSON, the preview of `revert` has no values.
    let format = if job.hides_values() { " -w json" } else { "" };
    let flags = format!(" --to-revision {revision}{format}");
    let keys: Vec<&[u8]> =
        plan.puts.iter().chain(&plan.deletes).map(|step| &step.key[..]).collect();

    // Not every shell can spell a binary key, and none can pass a zero byte.
    let is_printable = |key: &&[u8]| escape(key).as_bytes() == *key;
    if keys.len() > UNDO_KEYS_MAX || !keys.iter().all(is_printable) {
        return rerun::line(job.call, "revert --prefix", &[&job.wanted.prefix], &flags);
    }
    rerun::line(job.call, "revert", &keys, &flags)
}
