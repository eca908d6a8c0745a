//! Histories are never confused.

#[cfg(feature = "slow")]
use e2e::v3::json::parse;
use e2e::{Operator, Program};

fn site(label: &str) -> Operator {
    let mut site = Operator::archiving(label, &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("etcdctl put /k real && first=$(ls $dir)");
    site.wait_archived();
    site
}

#[test]
fn a_wiped_member_neither_hides_nor_deletes_archived_data() {
    let mut site = site("histories-empty");
    site.restart(|spec| {
        std::fs::remove_dir_all(spec.data_dir()).expect("remove");
        spec.set("archive-retention", "1s")
    });
    site.wait_archived();
    site.ok("oldest=$(ls -d $dir/*/bases/* | tail -1)");
    site.wait_for("etcdctl put /k empty; ls $oldest", "No such file");
    for line in ["restore", "etcdctl history /k --from $ARCHIVE", "etcdctl get /k --from $ARCHIVE"]
    {
        site.fails(line, &["several histories", "began empty", "--history"]);
    }
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE --history $first --rev 2"), "/k\nreal\n");
}

#[test]
fn a_late_upload_of_the_previous_writer_does_not_compete() {
    let mut site = site("histories-late");
    // Imitate slow uploads: hide the first history and the member's note of it, so that the
    // restarted member begins a second history. The first one appears afterwards.
    let _ = site.cluster.member_mut(0).terminate();
    site.ok("mv $dir/$first late && rm ../m0.etcd/member/wal/archive-history.tmp");
    site.cluster.member_mut(0).restart();
    site.wait_archived();

    site.ok("mv late $dir/$first");
    site.ok("etcdctl archive status");
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\nreal\n");
}

#[test]
fn a_test_restore_is_not_confused_with_the_real_cluster() {
    let mut site = site("histories-drill");
    site.ok("restore && etcdutl snapshot restore last.db --data-dir ../drill.etcd");
    let spec = site.cluster.describe_outsider("drill");
    let drill = spec.set("archive-url", site.ok("printf %s $ARCHIVE")).start();
    site.ok(&format!("via {} put /k drill", drill.client_url()));
    site.wait_for("etcdutl archive list $ARCHIVE", "1000000003");
    site.fails("restore", &["several histories", "restored from cluster"]);
    let again =
        site.run("restore --history $first && etcdutl snapshot restore last.db --data-dir again");
    assert!(again.stderr.contains("revision 2 is now 2000000002"), "{again}");
}

#[cfg(feature = "slow")]
#[test]
fn a_copied_member_with_the_same_peer_url_is_archived_separately() {
    let mut site = site("histories-copy");
    site.while_paused("cp -r ../m0.etcd ../copy.etcd");
    let spec = site.cluster.describe_outsider("copy");
    let address = site.cluster.specs()[0].setting("initial-advertise-peer-urls").expect("a URL");
    let spec = spec.set("initial-advertise-peer-urls", address);
    let copy = spec.set("archive-url", site.ok("printf %s $ARCHIVE")).start();
    site.wait_for(
        &format!("via {} put /k copy; etcdctl put /k real; ls $dir | wc -l", copy.client_url()),
        "3",
    );
    site.wait_archived();
    site.fails("restore", &["several histories"]);
    let history = &parse(&site.run("etcdctl archive status -w json").stdout)["history"];
    assert_eq!(
        site.ok(&format!("etcdctl get /k --from $ARCHIVE --history {history}")),
        "/k\nreal\n"
    );
}

#[test]
fn key_history_lists_a_delete_or_reports_the_archive_gap() {
    for is_compacted in [false, true] {
        let mut site = site("histories-gap");
        site.ok("etcdctl del /k");
        site.wait_archived();
        site.ok(if is_compacted {
            "etcdctl put /k back && etcdctl compaction 4 --physical"
        } else {
            "etcdctl put /k back"
        });
        site.wait_archived();
        site.ok("etcdctl archive base");
        site.cluster.member_mut(0).kill9();
        site.ok("rm $dir/*/entries/*/*-3-*");
        let line = "etcdctl history /k --from $ARCHIVE";
        let expected: &[&str] =
            if is_compacted { &["back", "real"] } else { &["back", "-", "real"] };
        let listed = format!("{line} -w json || true");
        assert_eq!(site.changes(&listed, &["value"]), expected);
        let found = site.run(line);
        assert_eq!(found.stderr.contains("the archive has a gap"), is_compacted);
        assert_eq!(found.code, i32::from(is_compacted));
    }
}

#[test]
fn a_restarted_member_continues_its_history_when_all_segments_are_missing() {
    let mut site = site("histories-bookmark");
    site.cluster.member_mut(0).kill9();
    site.ok("rm -r $dir/*/entries");
    site.cluster.member_mut(0).restart();
    site.wait_archived();
    assert!(site.run("restore").stderr.contains("(continues "));
}

#[test]
fn verify_notices_that_a_replaced_history_has_lost_its_only_base() {
    let mut site = site("histories-lost-base");
    site.ok("restore");
    site.start_from("last.db", |spec| spec);
    site.wait_archived();
    assert!(site.ok("etcdutl archive verify $ARCHIVE").contains("are intact"));

    // The head alone, and then the whole base.
    let first = site.ok("printf %s $first");
    for lost in ["bases/*/head-*", "bases"] {
        site.ok(&format!("rm -r $dir/$first/{lost}"));
        let verified = site.fails("etcdutl archive verify $ARCHIVE", &["missing or corrupt"]);
        assert!(verified.stdout.contains(&format!("{first} has no complete base")), "{verified}");
    }
}

#[test]
fn restoring_the_same_snapshot_in_place_twice_leaves_no_choice_open() {
    let mut site = site("histories-twice");
    site.ok("restore && cp last.db saved.db");
    for value in ["first", "second"] {
        site.start_from("saved.db", |spec| spec);
        site.ok(&format!("etcdctl put /k {value}"));
        site.wait_archived();
    }
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\nsecond\n");
}
