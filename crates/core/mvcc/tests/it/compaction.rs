//! Tests of compaction and restore (internals/disk-formats.md).

use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::{Limits, Restorer, Run, Store};
use proto::etcdserverpb::DeleteRangeRequest;
use types::{EtcdError, LeaseId, RevKey, Revision};

use crate::rows::{Fixture, bytes, put, put_op, range, show_all, success};

/// Key a is put at revisions 2 and 3, deleted at 4 and put again at 6. Key b is put at 5. Key c is
/// put at 7 and deleted at 8.
fn fixture() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    fixture.put("a", "2");
    let _ = fixture.delete("a", "");
    fixture.put("b", "1");
    fixture.put("a", "3");
    fixture.put("c", "1");
    let _ = fixture.delete("c", "");
    fixture
}

fn mains(fixture: &Fixture) -> Vec<i64> {
    fixture.rows.key.keys().map(|revision| revision.main.0).collect()
}

#[test]
fn compacting_a_future_or_already_compacted_revision_fails() {
    let mut fixture = fixture();
    assert_eq!(fixture.compact(9), Err(EtcdError::FutureRev));
    assert_eq!(fixture.compact(-1), Err(EtcdError::Compacted));
    assert_eq!(fixture.compact(0), Ok(()));
    assert_eq!(fixture.compact(0), Err(EtcdError::Compacted));
    assert_eq!(fixture.compact(8), Ok(()));
    assert_eq!(fixture.compact(5), Err(EtcdError::Compacted));
    assert_eq!(fixture.store.compacted_revision(), Revision(8));
}

#[test]
fn compaction_deletes_only_rows_obsolete_at_the_compacted_revision() {
    for (at, rows) in [
        (1, vec![2, 3, 4, 5, 6, 7, 8]),
        (2, vec![2, 3, 4, 5, 6, 7, 8]),
        (3, vec![3, 4, 5, 6, 7, 8]),
        (4, vec![4, 5, 6, 7, 8]),
        (5, vec![5, 6, 7, 8]),
        (7, vec![5, 6, 7, 8]),
        (8, vec![5, 6, 8]),
    ] {
        let mut fixture = fixture();
        fixture.compact_fully(at);
        assert_eq!(mains(&fixture), rows, "compacted at {at}");
    }
}

#[test]
fn deleted_keys_are_not_counted() {
    let mut fixture = fixture();
    assert_eq!((fixture.store.key_count(), fixture.store.index_len()), (2, 3));
    assert_eq!(fixture.rows.restore().store.key_count(), 2, "after a restart");
    fixture.put("c", "again");
    assert_eq!(fixture.store.key_count(), 3);
}

#[test]
fn a_kept_tombstone_is_removed_by_the_next_compaction() {
    let mut fixture = fixture();
    fixture.compact_fully(8);
    assert_eq!((mains(&fixture), fixture.store.index_len()), (vec![5, 6, 8], 2));
    fixture.put("d", "1");
    fixture.compact_fully(9);
    assert_eq!(mains(&fixture), [5, 6, 9]);
    assert_eq!(fixture.store.index_len(), 3);
}

#[test]
fn an_interrupted_compaction_resumes_after_a_restart() {
    let mut fixture = fixture();
    assert_eq!(fixture.store.pending_compaction(), None);
    fixture.compact(7).unwrap();
    assert_eq!((fixture.rows.scheduled, fixture.rows.finished), (Some(7), None));
    let batch = fixture.rows.batch(RevKey::default(), 7, 2);
    let ops = fixture.store.compact_step(&batch, Revision(7));
    fixture.rows.write(&ops);
    assert_eq!(mains(&fixture), [4, 5, 6, 7, 8]);
    // Although the store was restarted during the compaction, reads before revision 7 are still
    // refused, and the remaining rows are deleted.
    fixture.store = fixture.rows.restore().store;
    assert_eq!(fixture.store.pending_compaction(), Some(Revision(7)));
    assert_eq!(fixture.compact(7), Err(EtcdError::Compacted));
    let batch = fixture.rows.batch(RevKey::default(), 7, 9);
    let ops = fixture.store.compact_step(&batch, Revision(7));
    fixture.rows.write(&ops);
    let ops = fixture.store.compact_finish(Revision(7));
    fixture.rows.write(&ops);
    assert_eq!((fixture.rows.scheduled, fixture.rows.finished), (Some(7), Some(7)));
    assert_eq!(fixture.store.pending_compaction(), None);
    assert_eq!(mains(&fixture), [5, 6, 7, 8]);
}

#[test]
fn a_tombstone_at_the_compacted_revision_keeps_its_row_but_no_memory() {
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    let delete = DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() };
    let outcome = fixture.store.delete_range(&delete);
    fixture.rows.write(&outcome.ops);
    fixture.compact(3).unwrap();

    // A member repeats the compaction if it installs a snapshot meanwhile.
    for _ in 0..2 {
        let batch = fixture.rows.batch(RevKey::default(), 3, 9);
        fixture.rows.write(&fixture.store.compact_step(&batch, Revision(3)));
        assert_eq!((mains(&fixture), fixture.store.index_bytes()), (vec![3], 0));
        assert_eq!(fixture.store, fixture.rows.restore().store);
    }

    fixture.put("b", "1");
    assert_eq!(fixture.store.freed_at(b"a", RevKey::new(Revision(3), 0)), Some(Revision(4)));
}

#[test]
fn a_full_run_stays_full_when_its_sort_frees_old_revisions() {
    let mut fixture = Fixture::default();
    let value = "v".repeat(1000).leak();
    (0..10).for_each(|_| _ = fixture.put("a", value));
    let mut run = Run::new(Limits { sort_bytes: 10_000, ..Limits::NONE }, 1);
    for (revision, (is_tombstone, row)) in &fixture.rows.key {
        run.push(*revision, *is_tombstone, row).unwrap();
    }

    run.sort();
    assert!(run.is_full());
}

#[test]
fn a_compaction_step_deletes_nothing_beyond_the_compacted_revision() {
    let mut fixture = fixture();
    fixture.compact(3).unwrap();
    let batch = fixture.rows.batch(RevKey::default(), 8, 9);
    let deleted = fixture.store.compact_step(&batch, Revision(8)).len();
    assert_eq!(deleted, 1);
}

#[test]
fn compaction_keeps_returns_false_for_superseded_rows_and_unknown_keys() {
    let fixture = fixture();
    let keeps = |key: &str, main, at| {
        fixture.store.compaction_keeps(key.as_bytes(), (RevKey::new(main, 0), false), at)
    };
    assert!(
        keeps("a", Revision(3), Revision(3))
            && !keeps("a", Revision(2), Revision(3))
            && keeps("a", Revision(4), Revision(3))
    );
    assert!(
        keeps("a", Revision(4), Revision(4))
            && !keeps("a", Revision(4), Revision(5))
            && keeps("a", Revision(6), Revision(6))
    );
    assert!(!keeps("unknown", Revision(2), Revision(2)));
}

#[test]
fn the_restored_revision_is_the_highest_of_rows_and_compaction_markers() {
    let row = |main| {
        let pair = KvView {
            key: b"k",
            create_revision: main,
            mod_revision: main,
            version: 1,
            ..KvView::default()
        };
        (RevKey::new(main, 0), false, pair.encode())
    };
    for (rows, finished, scheduled, current, compacted) in [
        (vec![], None, None, 1, -1),
        (vec![row(Revision(4))], None, None, 4, -1),
        (vec![row(Revision(4))], Some(3), Some(3), 4, 3),
        (vec![row(Revision(4))], Some(3), Some(9), 9, 9),
        (vec![], Some(5), Some(5), 5, 5),
        (vec![row(Revision(4))], Some(6), None, 6, 6),
    ] {
        let store =
            Store::restore(rows, finished.map(Revision), scheduled.map(Revision)).unwrap().store;
        store.check_invariants();
        assert_eq!(
            (store.current_revision().0, store.compacted_revision().0),
            (current, compacted)
        );
    }
}

/// `etcdutl snapshot restore --bump-revision --mark-compacted` writes a row with an empty value.
#[test]
fn a_bumped_revision_is_restored() {
    let mut fixture = fixture();
    fixture.rows.key.insert(RevKey::new(Revision(1_000_008), 0), (false, Bytes::new()));
    fixture.rows.scheduled = Some(1_000_008);
    fixture.store = fixture.rows.restore().store;
    fixture.store.check_invariants();
    assert_eq!(fixture.store.current_revision(), Revision(1_000_008));
    assert_eq!(fixture.range(&range("\0", "\0")).unwrap().count, 2);
    assert_eq!(fixture.put("a", "4"), 1_000_009);
    let batch = fixture.rows.batch(RevKey::default(), 1_000_008, 99);
    let ops = fixture.store.compact_step(&batch, Revision(1_000_008));
    fixture.rows.write(&ops);
    assert_eq!(mains(&fixture), [5, 6, 1_000_008, 1_000_009]);
}

#[test]
fn a_store_restores_correctly_from_partly_compacted_rows() {
    let mut fixture = fixture();
    fixture.compact(8).unwrap();
    let batch = fixture.rows.batch(RevKey::default(), 8, 1);
    let ops = fixture.store.compact_step(&batch, Revision(8));
    fixture.rows.write(&ops);
    let restored = fixture.rows.restore().store;
    assert_eq!(restored, fixture.store);
    // The compaction has deleted the first put of `a`. The oldest row left has create revision 2
    // and version 2.
    let pairs = fixture.range(&range("a", "c")).unwrap().kvs;
    assert_eq!(show_all(&pairs), ["a=3 6/6/1", "b=1 5/5/1"]);
}

#[test]
fn a_restore_attaches_each_key_to_the_lease_of_its_latest_put() {
    let mut fixture = fixture();
    let leased = |key, lease| proto::etcdserverpb::PutRequest { lease, ..put(key, "") };
    for (key, lease) in [("x", 7), ("y", 7), ("x", 8), ("z", -1)] {
        let _ = fixture.put_request(&leased(key, lease)).unwrap();
    }
    let _ = fixture.txn(&success(vec![put_op("y", "loose")])).unwrap();
    let attachments = fixture.rows.restore().attachments;
    assert_eq!(attachments, [(LeaseId(8), bytes("x")), (LeaseId(-1), bytes("z"))]);
}

/// A restore sorts by the 16 bytes after the keys' common prefix. That prefix shrinks as rows
/// arrive.
#[test]
fn keys_are_restored_in_order_whatever_prefix_they_share() {
    let lengths = [40, 33, 17, 16, 15, 2, 1];
    for first in 0..lengths.len() {
        let mut fixture = Fixture::default();
        for length in lengths.iter().cycle().skip(first).take(2 * lengths.len()) {
            for end in ["q", "\0", "", "a", "\0\0"] {
                fixture.put(format!("{}{end}", "p".repeat(*length)).leak(), "v");
            }
        }
        assert_eq!(fixture.rows.restore().store, fixture.store);
    }
}

#[test]
fn malformed_rows_are_errors() {
    let pair = KvView { key: b"k", ..KvView::default() }.encode();
    let push = |rows: &[(RevKey, Bytes)]| {
        let mut run = Run::new(Limits::NONE, 1);
        rows.iter().try_for_each(|(at, pair)| run.push(*at, false, pair))
    };
    let at = |main, sub| (RevKey::new(main, sub), pair.clone());
    assert!(push(&[at(Revision(2), 0), at(Revision(2), 1), at(Revision(3), 0)]).is_ok());
    for rows in [
        vec![at(Revision(3), 0), at(Revision(2), 0)],
        vec![at(Revision(2), 0), at(Revision(2), 0)],
        vec![at(Revision::MAX, 0)],
        vec![at(Revision(-1), 0)],
        vec![at(Revision(2), i64::MAX)],
        vec![(RevKey::new(Revision(2), 0), Bytes::from_static(b"\x0a\x05k"))],
    ] {
        assert!(push(&rows).is_err(), "{rows:?}");
    }
    assert!(Restorer::new(Limits::NONE).finish(None, Some(Revision::MAX)).is_err());
    assert!(Restorer::new(Limits::NONE).finish(Some(Revision(-2)), Some(Revision(-7))).is_err());
}

/// If a tombstone has no put before it, etcd logs a warning and continues. This server ignores such
/// a tombstone.
#[test]
fn a_tombstone_without_a_put_is_ignored_and_compacted() {
    let tombstone = KvView { key: b"k", ..KvView::default() }.encode();
    let mut fixture = Fixture::default();
    for main in [2, 3] {
        fixture.rows.key.insert(RevKey::new(Revision(main), 0), (true, tombstone.clone()));
    }
    fixture.store = fixture.rows.restore().store;
    fixture.store.check_invariants();
    fixture.put("x", "");
    fixture.compact_fully(4);
    assert_eq!(mains(&fixture), [4]);
}

/// A member may still work on older compactions when a snapshot brings a later one.
#[test]
fn finishing_an_older_compaction_does_not_lower_the_stored_compact_revision() {
    let mut fixture = fixture();
    fixture.compact_fully(7);
    let ops = fixture.store.compact_finish(Revision(3));
    fixture.rows.write(&ops);
    assert_eq!(fixture.rows.finished, Some(7));
}
