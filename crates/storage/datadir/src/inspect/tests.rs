//! Inspects a member that runs on a simulated disk.

use std::sync::Mutex;

use bytes::Bytes;
use disk::OpenMode;
use types::Op;

use super::*;
use crate::v2::tests::{Running, failing_under};

fn alarm(member_id: u64) -> AlarmMember {
    AlarmMember { member_id, alarm: 1 }
}

/// Commits the alarm of a member in place of the alarm of the previous member.
fn move_alarm(member: &mut Running, to: u64) {
    member.commit([
        Op::delete(Bucket::Alarm, alarm(to - 1).encode_to_vec()),
        Op::put(Bucket::Alarm, alarm(to).encode_to_vec(), Bytes::new()),
    ]);
}

#[test]
fn all_rows_are_from_one_commit_whenever_the_member_commits() {
    // The member commits at the first access to its disk, then at the second access, and so on.
    for moment in 1.. {
        let mut member = Running::start();
        move_alarm(&mut member, 1);
        let sim = member.sim.clone();

        let state = Arc::new(Mutex::new((member, 0)));
        let hook_state = Arc::clone(&state);
        let disk = sim.intercepted(move |_, _| {
            let (member, accesses) = &mut *hook_state.lock().unwrap();
            *accesses += 1;
            if *accesses == moment {
                (2..=5).for_each(|to| move_alarm(member, to));
            }
            Ok(())
        });

        let alarms = read(&Source::new(disk, Path::new("/d"), None)).unwrap().alarms;
        assert!(alarms == [alarm(1)] || alarms == [alarm(5)], "{moment}: {alarms:?}");
        let (_, accesses) = *state.lock().unwrap();
        if accesses < moment {
            break;
        }
    }
}

#[test]
fn an_unreadable_snapshot_file_is_not_taken_for_one_without_v2_data() {
    const FILE: &str = "/d/member/snap/0000000000000002-0000000000000003.snap";
    let mut member = Running::start();
    member.commit([Op::put(Bucket::Meta, &b"storageVersion"[..], &b"3.6.0"[..])]);
    member
        .sim
        .disk()
        .open(Path::new(FILE), OpenMode::CreateNew)
        .unwrap()
        .write_at(0, b"?")
        .unwrap();

    let inspected = |disk| read(&Source::new(disk, Path::new("/d"), None));
    assert!(inspected(member.sim.disk()).unwrap().has_v2_data);
    assert!(inspected(failing_under(&member.sim, FILE)).is_err());
}
