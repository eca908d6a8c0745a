//! A restore finishes if the data exists, and its result can serve.

use e2e::{Operator, Program};

#[test]
fn restore_succeeds_despite_leftover_files_or_one_corrupt_base_snapshot() {
    let mut site = Operator::archiving("restored-fallback", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("touch last.db.part last.db.replayed.part last.db.packed.part && restore");
    assert_eq!(site.ok("ls"), "last.db\n");
    site.fails(
        "flock busy.db.part etcdutl archive restore $ARCHIVE -o busy.db",
        &["another restore"],
    );

    site.ok("etcdctl put /k 2 && etcdctl archive base && etcdctl put /k 3");
    site.wait_archived();
    site.ok("truncate -s -1 $dir/*/bases/*-2-*/part-*");
    for (target, revision) in [("", 3), ("--to-revision 2", 2)] {
        let stderr = site.run(&format!("restore {target}")).stderr;
        assert!(
            stderr.contains("starting over") && stderr.contains(&format!("revision {revision},")),
            "{stderr}"
        );
    }
    site.fails("truncate -s -1 $dir/*/bases/*-1-*/head-* && restore", &["is corrupt"]);
}

#[test]
fn compacted_revisions_take_no_space_in_the_restored_file() {
    let mut site = Operator::archiving("restored-size", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("for i in $(seq 20); do seq 30000 | etcdctl put /k; done && etcdctl compaction 21");
    site.wait_archived();
    let bytes: u64 =
        site.ok("restore > /dev/null && wc -c < last.db").trim().parse().expect("a size");
    assert!(bytes < 400_000, "{bytes}");
}

#[test]
fn the_commands_printed_by_restore_start_a_working_cluster() {
    let mut site = Operator::archiving("restored-commands", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("etcdctl put /k old && then=$(now) && etcdctl put /k undone");
    site.wait_archived();
    site.cluster.member_mut(0).kill9();
    site.ok("restore --to-time $then > start.sh && { bash start.sh 2> etcd.log & }");
    site.wait_for("etcdctl archive status", "revision 1000000002 of");
    site.ok("etcdctl archive status && etcdutl archive verify $ARCHIVE --restore");
    site.ok("then=$(now) && etcdctl put /k wrong && etcdctl revert /k --to-time $then --yes");
    assert_eq!(site.keys("/"), "/k old");
}

#[test]
fn restored_v2_keys_keep_their_timestamps_and_authors() {
    const HISTORY: &str = "etcdctl history --v2 --prefix /";
    let mut site = Operator::archiving("restored-v2", &[Program::Ours], |spec| {
        spec.set("backend-batch-interval", "1h")
    });
    site.ok("v2 set /a 1");
    site.wait_archived();
    let before = site.json(HISTORY);
    site.ok("restore");
    site.start_from("last.db", |spec| spec.unset("archive-url"));
    assert_eq!(site.json(HISTORY), before);

    // This one is only in the WAL.
    site.ok("v2 set /b 2");
    let before = site.json(HISTORY);
    site.cluster.member_mut(0).kill9();
    site.ok("mv ../m0.etcd lost && etcdutl recover lost --data-dir ../m0.etcd");
    site.cluster.member_mut(0).restart();
    assert_eq!(site.json(HISTORY), before);
}

#[test]
fn the_newest_state_is_restored_whole_or_not_at_all() {
    const LOST: &str = "up to revision 4 that cannot be restored";
    let mut site = Operator::archiving("restored-gap", &[Program::Ours], |spec| spec);
    site.wait_archived();
    for value in 2..=4 {
        site.ok(&format!("etcdctl put /k {value}"));
        site.wait_archived();
    }
    site.cluster.member_mut(0).kill9();
    site.ok("rm $dir/*/entries/*/*-3-*");

    let stderr = site.fails("restore", &[LOST, "up to revision 2,"]).stderr;
    assert_eq!(site.ok("ls"), "");
    site.fails("etcdctl get /k --from $ARCHIVE", &[LOST]);
    site.fails("etcdctl export / --from $ARCHIVE", &[LOST]);
    assert!(site.fails("etcdctl history /k --from $ARCHIVE", &[LOST]).stdout.contains("/k"));

    site.ok(&format!("restore {}", e2e::operator::hinted(&stderr, "with these flags")));
    assert_eq!(site.ok("etcdctl get /k --from last.db"), "/k\n2\n");
}

#[test]
fn a_damaged_base_that_is_ahead_of_the_segments_fails_the_restore() {
    let mut site = Operator::archiving("restored-ahead", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("etcdctl put /k 2 && etcdctl archive base");
    site.cluster.member_mut(0).kill9();
    // The member may have died before it stored the segment.
    site.ok("rm -f $dir/*/entries/*/*-2-* $dir/*/marks/*-2-* $dir/*/bases/*-2-*/part-*");
    site.fails("restore", &["up to revision 2 that cannot be restored"]);

    // Without its head, the base was only interrupted, so the archive has lost nothing.
    site.ok("rm $dir/*/bases/*-2-*/head-* && restore");
}
