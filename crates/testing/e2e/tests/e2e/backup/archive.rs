//! What members write to an archive in a directory, and what `etcdutl archive` makes of it.

mod aws_settings;
#[cfg(feature = "real")]
mod clock_skew;
mod copied_members;
#[cfg(feature = "real")]
mod full_volume;
mod histories;
mod hung_uploads;
mod key_file;
mod mock_s3;
mod restore;
mod s3;
mod s3_replies;
#[cfg(feature = "real")]
mod seaweedfs;
mod segment_chain;

use e2e::{Operator, Program, TIMEOUT, eventually};

/// Prints all of the state that a restore must bring back. `$root` names the user.
const STATE: &str = "etcdctl $root get --prefix / -w fields | grep -v -e ID -e Term; etcdctl $root lease timetolive $lease | cut -d, -f1; \
                     etcdctl $root user list; etcdctl $root role list; v2 ls -r --sort /; v2 get /owner";

#[test]
fn a_point_in_time_restore_is_complete_after_the_writer_is_killed() {
    let mut site = Operator::archiving("archive", &[Program::Ours; 3], |spec| {
        spec.set("auto-compaction-retention", "1s")
    });
    site.wait_archived();
    site.ok(
        "lease=$(etcdctl lease grant 600 | cut -d' ' -f2) && etcdctl put /leased 1 --lease $lease",
    );
    site.ok("etcdctl user add root:r && etcdctl role add reader && v2 set /owner Ada && v2 mk --in-order /queue a");
    let leader = site.cluster.wait_leader(TIMEOUT);
    site.cluster.member_mut(leader).kill9();
    site.ok("retry etcdctl put /k before && retry v2 mk --in-order /queue b && before=$(now)");
    let state = site.ok(STATE);
    site.cluster.member_mut(leader).restart();
    site.ok("etcdctl del --prefix / && etcdctl lease revoke $lease && etcdctl role delete reader && v2 rm -r /queue");
    site.wait_archived();

    assert_eq!(site.json("etcdutl archive list $ARCHIVE").as_array().map(Vec::len), Some(1));
    assert!(site.ok("etcdutl archive verify $ARCHIVE").contains("are intact"));
    site.fails(
        "etcdutl archive restore $ARCHIVE --to-time 2099-01-01 -o no.db",
        &["does not have that state", ", revisions 1 to "],
    );
    site.fails(
        "etcdutl archive restore $ARCHIVE --to-time '1 day ago' -o no.db",
        &["does not have that state"],
    );
    let commands = site.ok("etcdutl archive restore $ARCHIVE --to-time $before --output before.db");
    assert_eq!(commands.matches("etcdutl snapshot restore before.db").count(), 3, "{commands}");
    site.fails("etcdutl archive restore $ARCHIVE --output before.db", &["before.db", "exists"]);
    assert_eq!(site.ok("ls"), "before.db\n");
    site.start_from("before.db", |spec| spec);
    assert_eq!(site.ok(STATE), state);
}

#[test]
fn restarts_without_writes_do_not_start_a_new_history() {
    let mut site =
        Operator::archiving("archive-idle", &[Program::Ours], |spec| spec.unset("archive-url"));
    let url = format!("file://{}", site.cluster.directory().join("archive").display());
    site.ok("etcdctl put /k 1");
    let spec = site.cluster.specs()[0].clone().set("archive-url", &url);
    for _ in 0..3 {
        site.cluster.member_mut(0).kill9();
        *site.cluster.member_mut(0) = spec.start();
        site.ok("retry etcdctl archive status");
    }
    assert_eq!(site.json(&format!("etcdutl archive list {url}")).as_array().map(Vec::len), Some(1));
}

#[test]
fn a_restored_cluster_starts_a_new_history_and_keeps_the_old_one() {
    let mut site = Operator::archiving("archive-histories", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("etcdctl put /k first && etcdctl snapshot save first.db && etcdctl put /k lost && old=$(now)");
    site.wait_archived();
    // The restored log then reuses indexes and terms that are in the archive.
    site.start_from("first.db", |spec| spec.unset("archive-url"));
    site.fails("etcdctl archive status", &["m0: it has no --archive-url"]);
    site.ok("for i in $(seq 20); do etcdctl put /k second; done; gap=$(now)");
    site.cluster.member_mut(0).kill9();
    *site.cluster.member_mut(0) = site.cluster.specs()[0].start();
    site.wait_archived();
    site.ok("etcdctl put /k third");
    // A member that is stopped saves its last entries.
    let _ = site.cluster.member_mut(0).terminate();

    assert_eq!(site.json("etcdutl archive list $ARCHIVE").as_array().map(Vec::len), Some(2));
    site.fails(
        "etcdutl archive restore $ARCHIVE --to-time $gap -o no.db",
        &["does not have that state", "revisions 1 to 3"],
    );
    site.ok("etcdutl archive restore $ARCHIVE --to-time $old -o old.db");
    // The second history lacks a write of the first, but has taken its place.
    site.ok("etcdutl archive restore $ARCHIVE -o new.db");
    for (file, value) in [("old.db", "lost"), ("new.db", "third")] {
        assert_eq!(
            site.changes(&format!("etcdctl history /k --limit 1 --from {file}"), &["value"]),
            [value]
        );
    }
}

#[test]
fn the_status_does_not_call_a_vanished_archive_safe() {
    let mut site = Operator::archiving("archive-vanished", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("mv $dir away");

    // The member may have repaired the archive by the time that it responds.
    if site.run("etcdctl archive status").code == 0 {
        site.ok("restore");
    }
}

#[test]
fn a_deleted_archive_gets_a_new_base_snapshot() {
    let mut site = Operator::archiving("archive-deleted", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("etcdctl put /k kept && mv ${ARCHIVE#file://} away");
    eventually("a new base", TIMEOUT, || {
        (site.run("etcdutl archive restore $ARCHIVE -o new.db").code == 0).then_some(())
    });
    assert_eq!(site.changes("etcdctl history /k --from new.db", &["value"]), ["kept"]);
    site.cluster.member(0).wait_log("cannot restore the newest state", TIMEOUT);
}

#[test]
fn verify_reports_corruption_and_status_reports_an_unwritable_directory() {
    let mut site = Operator::archiving("archive-damage", &[Program::Ours], |spec| spec);
    site.wait_archived();
    for value in 0..4 {
        site.ok(&format!("etcdctl put /k {value}"));
        site.wait_archived();
    }
    site.while_paused("mv $dir away && touch $dir");
    site.ok("etcdctl put /k late");
    eventually("the problem", TIMEOUT, || {
        site.ok("etcdctl archive status").contains("problem      m0: ").then_some(())
    });
    site.while_paused("rm $dir && mv away $dir");
    site.wait_archived();
    eventually("no problem", TIMEOUT, || {
        (!site.ok("etcdctl archive status").contains("problem")).then_some(())
    });

    site.cluster.member_mut(0).kill9();
    let names = site.ok("set -- $dir/*/entries/*/*.zst; shift $(($# - 4)); rm $2; truncate -s -1 $3; basename $2 | cut -d- -f1; basename $3");
    let [missing, cut] = [0, 1].map(|line| names.lines().nth(line).expect("a name"));
    site.fails(
        "etcdutl archive verify $ARCHIVE",
        &[
            &format!("{missing}-* is missing"),
            &format!("{cut} is corrupt"),
            "missing or corrupt: 2",
        ],
    );
    site.fails("etcdutl archive list file:///$dir/nothing", &["there is no archive at"]);
}

#[test]
fn a_base_snapshot_is_written_on_request_and_a_test_restore_verifies_it() {
    let mut site = Operator::archiving("archive-drill", &[Program::Ours; 3], |spec| {
        spec.set("archive-interval", "1h")
    });
    site.wait_for("etcdctl archive status", "revision 1 of 1");
    site.ok("etcdctl put /k 1 && v2 set /k 2");
    assert!(site.ok("etcdctl archive base").contains("at revision 2,"));
    site.wait_for("etcdctl archive status", "revision 2 of 2");
    assert!(
        site.ok("etcdutl archive verify $ARCHIVE --restore")
            .contains("the hash that the cluster recorded")
    );

    let store = archive::DirectoryStore::new(
        std::sync::Arc::new(osdisk::OsDisk),
        site.cluster.directory().join("archive"),
    );
    let history = &archive::History::all(&store).expect("list")[0];
    site.ok("rm $dir/*/digests/*");
    site.fails("etcdutl archive verify $ARCHIVE --restore", &["recorded no hash"]);
    let wrong = archive::Sealer::default()
        .digest(&history.id, history.end.index, archive::Digest { hash: 1 })
        .expect("seal");
    archive::Store::put(&store, &wrong.name, wrong.content).expect("put");
    site.fails("etcdutl archive verify $ARCHIVE --restore", &["but the cluster recorded 00000001"]);
}

#[test]
fn a_v2_key_with_a_ttl_causes_no_more_uploads_than_an_idle_cluster() {
    let mut site = Operator::archiving("archive-ttl", &[Program::Ours], |spec| spec);
    site.ok("v2 set /k 1 --ttl 1000");
    site.wait_archived();
    let index = |site: &mut Operator| {
        site.json("etcdctl endpoint status")[0]["Status"]["raftIndex"].as_u64().expect("an index")
    };
    let segments = |site: &mut Operator| site.ok("ls $dir/*/entries/*").lines().count();
    let (first, before) = (index(&mut site), segments(&mut site));
    eventually("ten SYNC entries", TIMEOUT, || (index(&mut site) >= first + 10).then_some(()));
    assert!(segments(&mut site) <= before + 3);
}

#[test]
fn a_retention_in_minutes_gives_a_warning() {
    let site = Operator::archiving("archive-minutes", &[Program::Ours], |spec| {
        spec.set("archive-retention", "6m")
    });
    site.cluster.member(0).wait_log("for months, write 180d", TIMEOUT);
}
