//! Tests of the hash over the `key` bucket (internals/peer-protocol.md); `go_transcript.rs` has
//! more
//! cases.

use bytes::Bytes;
use mvcc::{CompactionHash, HashReply};
use types::{EtcdError, RevKey, Revision};

use crate::rows::{Fixture, delete_op, put_op, success};

fn hash(fixture: &Fixture, revision: i64) -> Result<HashReply, EtcdError> {
    fixture.store.hash_kv(Revision(revision), &fixture.rows).unwrap()
}

#[test]
fn the_hash_at_a_revision_keeps_its_known_value_after_later_puts() {
    let mut fixture = Fixture::default();
    fixture.put("q", "r");
    let reply = HashReply {
        hash: 1_168_594_307,
        compact_revision: Revision(-1),
        hash_revision: Revision(2),
        may_be_ambiguous: false,
    };
    assert_eq!(hash(&fixture, 0), Ok(reply));
    fixture.put("q", "s");
    assert_eq!(hash(&fixture, 2), Ok(reply));
    assert_ne!(hash(&fixture, 0).unwrap().hash, reply.hash);
}

#[test]
fn hashing_a_future_or_compacted_revision_fails() {
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    fixture.put("a", "2");
    fixture.put("b", "1");
    fixture.compact_fully(3);
    assert_eq!(hash(&fixture, 5), Err(EtcdError::FutureRev));
    assert_eq!(hash(&fixture, 2), Err(EtcdError::Compacted));
    assert_eq!(hash(&fixture, 3).unwrap().hash_revision, Revision(3));
    assert_eq!(hash(&fixture, 0).unwrap(), hash(&fixture, 4).unwrap());
    assert_eq!(hash(&fixture, 0).unwrap().compact_revision, Revision(3));
}

/// Members return the same hash whatever the progress of their compactions, even if one of them
/// does not keep the tombstone at the compacted revision.
#[test]
fn compaction_progress_does_not_change_the_hash() {
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    fixture.put("b", "1");
    fixture.put("a", "2");
    let _ = fixture.delete("b", "");
    fixture.put("c", "1");
    fixture.compact(5).unwrap();
    let scheduled = hash(&fixture, 0).unwrap();
    let batch = fixture.rows.batch(RevKey::default(), 5, 1);
    let ops = fixture.store.compact_step(&batch, Revision(5));
    fixture.rows.write(&ops);
    assert_eq!(hash(&fixture, 0), Ok(scheduled));
    let batch = fixture.rows.batch(RevKey::default(), 5, 9);
    let ops = fixture.store.compact_step(&batch, Revision(5));
    fixture.rows.write(&ops);
    assert_eq!(hash(&fixture, 0), Ok(scheduled));
    assert!(
        fixture.rows.key.remove(&RevKey::new(Revision(5), 0)).is_some(),
        "the tombstone is kept"
    );
    assert_eq!(hash(&fixture, 0), Ok(scheduled));
}

#[test]
fn a_completely_compacted_store_hashes_like_an_empty_one() {
    let empty = hash(&Fixture::default(), 0).unwrap().hash;
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    let _ = fixture.delete("a", "");
    fixture.compact(3).unwrap();
    assert_eq!(hash(&fixture, 0).unwrap().hash, empty, "with rows");
    let batch = fixture.rows.batch(RevKey::default(), 3, 1);
    let ops = fixture.store.compact_step(&batch, Revision(3));
    fixture.rows.write(&ops);
    assert_eq!(fixture.rows.key.len(), 1);
    assert_eq!(hash(&fixture, 0).unwrap().hash, empty, "with the tombstone");
}

#[test]
fn a_hash_is_flagged_ambiguous_only_after_compacting_and_deleting_all_keys() {
    let is_ambiguous = |fixture: &Fixture, at| hash(fixture, at).unwrap().may_be_ambiguous;
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    let _ = fixture.delete("a", "");
    assert!(!is_ambiguous(&fixture, 3));
    fixture.compact_fully(2);
    fixture.put("a", "2");
    let _ = fixture.txn(&success(vec![delete_op("a", "\0"), put_op("a", "3")])).unwrap();
    assert_eq!([2, 3, 4, 5].map(|at| is_ambiguous(&fixture, at)), [false, true, false, true]);
}

/// Adds the row and the compaction marker that a restore with a revision bump writes.
fn raise(fixture: &mut Fixture, to: i64) {
    fixture.rows.key.insert(RevKey::new(Revision(to), 0), (false, Bytes::new()));
    fixture.rows.scheduled = Some(to);
    fixture.store = fixture.rows.restore().store;
}

#[test]
fn a_revision_bump_row_is_hashed_and_compacted_but_is_not_a_key() {
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    for to in [100, 200] {
        raise(&mut fixture, to);
        let at = fixture.put("b", "1");
        fixture.compact_fully(at);
        let kept = [2, to, at].map(|main| RevKey::new(Revision(main), 0));
        assert!(fixture.rows.key.keys().eq(&kept));
        let rows =
            fixture.rows.key.iter().flat_map(|(key, row)| [key.to_live().to_vec(), row.1.to_vec()]);
        let all = [b"key".to_vec()].into_iter().chain(rows).collect::<Vec<_>>().concat();
        assert_eq!(hash(&fixture, 0).unwrap().hash, crc32c::crc32c(&all));
        assert_eq!(fixture.store, fixture.rows.restore().store);
        let mut keys = Vec::new();
        fixture
            .store
            .scan_latest(b"", None, 9, |pair| keys.push(pair.without_value().key.to_vec()));
        assert_eq!((keys, fixture.store.key_count()), (vec![b"a".to_vec(), b"b".to_vec()], 2));
        assert_eq!(fixture.store.changes_of(b"", Revision::MAX, 9), []);
    }
}

#[test]
fn the_hash_computed_during_compaction_equals_the_hash_before_compaction() {
    let history = || {
        let mut fixture = Fixture::default();
        for round in 0..3 {
            for key in ["a", "b", "a", "c"].into_iter().skip(round) {
                fixture.put(key, "v");
            }
            let _ = fixture.delete(["b", "a", "a"][round], ["", "z", ""][round]);
        }
        fixture
    };
    let last = history().store.current_revision();
    for (previous, at) in (1..last.0).flat_map(|one| (one + 1..=last.0).map(move |at| (one, at))) {
        let mut fixture = history();
        fixture.compact_fully(previous);
        let before = hash(&fixture, at).unwrap();
        fixture.compact(at).unwrap();
        let mut computed = CompactionHash::new(Revision(at), Revision(previous));
        for row in fixture.rows.batch(RevKey::default(), at, usize::MAX) {
            let is_kept = fixture.store.compaction_keeps(&row.2, (row.0, row.1), Revision(at));
            computed.add(row.0, row.1, &fixture.rows.key[&row.0].1, is_kept);
            fixture.rows.write(&fixture.store.compact_step(&[row], Revision(at)));
        }
        assert_eq!(computed.reply(), before, "at {at} after {previous}");
    }
}
