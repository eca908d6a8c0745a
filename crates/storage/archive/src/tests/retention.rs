//! Retention makes progress, and keeps its window, whatever happens to the volume or the writer.

use super::*;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const RETENTION_MS: u64 = 4 * HOUR_MS;

/// Runs one writer from `from_ms` to `to_ms`.
fn run_writer(archive: &Archive, from_ms: u64, to_ms: u64) {
    let (mut retention, mut now_ms) = (Retention::new(HISTORY, RETENTION_MS, from_ms), from_ms);
    while now_ms < to_ms {
        let _ = retention.expire(&*archive.store, &|| now_ms);
        now_ms += retention.interval_ms(now_ms);
    }
}

fn has_first_base(archive: &Archive) -> bool {
    archive.restore(Target::Index(LogIndex(10))).is_ok()
}

#[test]
fn the_first_base_expires_neither_early_nor_much_too_late() {
    // When the volume fills up, if ever, and how long each writer runs.
    for (full_at_ms, term_ms) in [
        (None, 1_000 * HOUR_MS),
        (None, 20 * MINUTE_MS),
        (Some(0), 1_000 * HOUR_MS),
        (Some(2 * HOUR_MS), 1_000 * HOUR_MS),
        (Some(2 * HOUR_MS), 20 * MINUTE_MS),
        // The store has only two ticks.
        (Some(15_000), 20 * MINUTE_MS),
    ] {
        for (end_ms, is_kept) in [(RETENTION_MS, true), (2 * RETENTION_MS, false)] {
            let archive = Archive::default().usual();
            archive.store.deletes_left.store(i64::MAX, Ordering::Relaxed);
            let from_ms = full_at_ms.unwrap_or(0);
            run_writer(&archive, 0, from_ms);
            if full_at_ms.is_some() {
                *archive.store.objects_max.lock() = Some(archive.store.names().len());
            }

            for start_ms in (from_ms..end_ms).step_by(term_ms.try_into().unwrap()) {
                run_writer(&archive, start_ms, end_ms.min(start_ms + term_ms));
            }
            assert_eq!(has_first_base(&archive), is_kept, "{full_at_ms:?} {term_ms} {end_ms}");
            assert_eq!(archive.restore(Target::End), Ok((30, 50)));
            assert_eq!(archive.problems(""), Ok(Vec::new()));
        }
    }
}

#[test]
fn a_rejected_tick_is_reported() {
    let archive = Archive::default().usual();
    *archive.store.objects_max.lock() = Some(0);
    let outcome = Retention::new(HISTORY, RETENTION_MS, 0).expire(&*archive.store, &|| 0);
    assert_eq!(outcome, Err(StoreError("full".into())));
}

#[test]
fn time_that_could_not_be_stored_does_not_age_the_tick_of_another_writer() {
    let archive = Archive::default().usual();
    archive.store.deletes_left.store(i64::MAX, Ordering::Relaxed);
    let expire = |writer: &mut Retention, now_ms| drop(writer.expire(&*archive.store, &|| now_ms));
    let mut first = Retention::new(HISTORY, RETENTION_MS, 0);
    expire(&mut first, 0);

    *archive.store.objects_max.lock() = Some(0);
    expire(&mut first, HOUR_MS);
    *archive.store.objects_max.lock() = None;

    // A second writer knows nothing of the hours since the stored tick.
    let now_ms = 3 * HOUR_MS;
    archive.base(&HISTORY, 40);
    let mut second = Retention::new(HISTORY, RETENTION_MS, now_ms);
    expire(&mut second, now_ms);
    expire(&mut second, now_ms + MINUTE_MS);

    expire(&mut first, now_ms + MINUTE_MS);
    expire(&mut first, now_ms + RETENTION_MS - 1);
    assert_eq!(archive.restore(Target::Index(LogIndex(35))), Ok((30, 35)));
}
