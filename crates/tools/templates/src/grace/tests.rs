//! Tests whether a key that disappears after an outage is held, and that holding it wastes no memory.

use bytes::Bytes;
use etch_client::mvccpb::KeyValue;

use super::*;
use Step::{Absent, Present, Put, Restore};

/// Leases that the outage can and cannot expire, and one whose TTL never becomes known.
const SHORT: i64 = 9;
const LONG: i64 = 600;
const UNKNOWN: i64 = 1;

/// The fields are a revision and a lease.
#[derive(Debug)]
enum Step {
    Present(i64, i64),
    Absent(i64),
    Put(i64, i64),
    Restore,
}

/// Whether the key is kept after these steps, which follow an outage of ten seconds.
fn is_kept(steps: &[Step]) -> bool {
    let mut machine = Machine::new(Duration::from_secs(20));
    let now = Duration::from_secs(10);
    machine.handle(now, Input::Contact);
    let (key, mut expiring) = (Bytes::from("key"), Expiring::default());
    let mut read = |machine: &mut Machine, revision, lease| {
        let mut found = Found::default();
        found.revision = revision;
        if let Some(expiry) = Expiry::of_lease(lease) {
            found.restore(&key, &key);
            found.expiries.insert(key.clone(), expiry);
        }
        machine.read(now, &mut expiring, &mut found);
    };
    for step in steps {
        match *step {
            Present(revision, lease) => read(&mut machine, revision, lease),
            Absent(revision) => read(&mut machine, revision, 0),
            Put(mod_revision, lease) => {
                let key = key.clone();
                let pair = KeyValue { key, mod_revision, lease, ..KeyValue::default() };
                machine.handle(now, Input::Put(&pair));
            }
            Restore => machine.handle(now, Input::Restored),
        }
        for id in [SHORT, LONG] {
            let granted = Duration::from_secs(id.unsigned_abs());
            machine.handle(now, Input::LeaseAlive { id, granted, valid_until: Duration::ZERO });
        }
    }
    expiring.held_for().is_some()
}

#[test]
fn the_last_lease_of_a_deleted_key_decides_its_grace_period() {
    for (steps, expected) in [
        (&[Present(5, SHORT), Absent(9)][..], true),
        (&[Present(5, SHORT), Put(7, LONG), Absent(9)], false),
        (&[Present(5, SHORT), Put(7, 0), Absent(9)], false),
        (&[Present(5, LONG), Put(7, SHORT), Absent(9)], true),
        (&[Present(5, SHORT), Put(7, UNKNOWN), Absent(9)], true),
        (&[Present(5, LONG), Put(7, UNKNOWN), Absent(9)], false),
        // The watch is behind the reads, or ahead of them.
        (&[Present(5, SHORT), Put(4, LONG), Absent(9)], true),
        (&[Present(5, SHORT), Absent(9), Put(7, LONG), Absent(9)], false),
        (&[Present(5, SHORT), Put(10, LONG), Absent(9)], true),
        // A restore reuses revisions.
        (&[Present(5, SHORT), Put(7, LONG), Restore, Present(5, SHORT), Absent(9)], true),
        (&[Present(5, SHORT), Restore, Absent(1), Put(2, LONG), Absent(3)], false),
    ] {
        assert_eq!(is_kept(steps), expected, "{steps:?}");
    }
}

#[test]
fn a_held_key_does_not_keep_its_response_in_memory() {
    let mut machine = Machine::new(Duration::from_secs(20));
    let now = Duration::from_secs(10);
    machine.handle(now, Input::Contact);
    let (response, mut expiring) = (Bytes::from(b"key=value".to_vec()), Expiring::default());

    let mut present = Found::default();
    present.restore(&response.slice(..3), &response.slice(4..));
    present.expiries.insert(response.slice(..3), Expiry::Lease(SHORT));
    machine.read(now, &mut expiring, &mut present);
    drop(present);

    let mut absent = Found::default();
    machine.read(now, &mut expiring, &mut absent);
    assert_eq!(absent.values, [("key".into(), "value".into())].into());
    assert!(response.is_unique());
}
