//! One wrong clock does no damage. libfaketime sets the members' wall clocks.

use e2e::v3::json::parse;
use e2e::{Operator, Program, TIMEOUT};

/// Starts members whose clocks are off by what the files `m0.clock` and so on say.
fn site(label: &str, count: usize) -> Operator {
    let mut site = Operator::archiving(label, &vec![Program::Ours; count], |spec| {
        let file = spec.data_dir().with_extension("clock");
        std::fs::write(&file, "+0").expect("write");
        spec.env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1")
            .env("FAKETIME_TIMESTAMP_FILE", file.to_string_lossy())
            .env("FAKETIME_NO_CACHE", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    });
    site.ok("command -v faketime && clock() { echo $2 > offset; mv offset ../m$1.clock; }");
    site.wait_archived();
    site
}

#[test]
fn a_brief_forward_clock_jump_does_not_affect_later_restores() {
    let mut site = site("clock-jump", 1);
    site.ok("etcdctl put /k/first 1 && clock 0 +600 && etcdctl put /k/ahead 1");
    site.wait_for("etcdctl archive status", "revision 3 of 3");
    site.ok("clock 0 +0; for i in $(seq 10); do etcdctl put /k/$i 1; done; then=$(now); etcdctl put /k/late 1");
    site.wait_for("etcdctl archive status", "revision 14 of 14");
    let restored = site.run("restore --to-time $then");
    assert!(
        restored.stderr.contains("revision 13,") && restored.stderr.contains("clocks"),
        "{restored}"
    );
    assert!(
        site.ok("etcdctl revert --prefix /k/ --from $ARCHIVE --to-time $then --dry-run")
            .contains(" 1 to delete")
    );
}

#[test]
fn a_clock_a_month_ahead_deletes_no_backups() {
    let mut site = site("clock-month", 1);
    site.ok("etcdctl put /k 2 && etcdctl put /k 3");
    for (offset, bases) in [("+2d", "2"), ("+30d", "3"), ("+60d", "4")] {
        site.ok(&format!("clock 0 {offset}"));
        site.restart(|spec| spec);
        site.wait_for("ls $dir/*/bases/*/head* | wc -l", bases);
    }
    site.ok("restore --to-revision 2");
}

#[test]
fn a_fast_clock_on_a_former_leader_does_not_hide_an_outage() {
    let mut site = site("clock-status", 3);
    let leader = site.cluster.wait_leader(TIMEOUT);
    site.ok(&format!("clock {leader} +3600 && etcdctl put /k 1"));
    site.wait_for("etcdctl archive status", "revision 2 of 2");
    e2e::membership::move_leader(&site.cluster.connect_all(), (leader + 1) % 3);
    site.ok(&format!("clock {leader} +0; until ln -sT /dev/null $dir; do rm -rf $dir; done"));
    e2e::eventually("a lag", TIMEOUT, || {
        let status = parse(&site.run("etcdctl archive status -w json").stdout);
        status["behind_ms"].as_u64().is_none_or(|it| it > 2_000).then_some(())
    });
}

#[test]
fn restore_to_a_time_excludes_later_deletes_despite_a_slow_clock() {
    // The new leader and the member that takes the delete, counted from the slow one.
    for (writer, offset) in [(0, 0), (0, 1), (1, 0)] {
        let mut site = site("clock-behind", 3);
        let leader = site.cluster.wait_leader(TIMEOUT);
        // One clock falls behind without running backwards. A new writer compares at once.
        let (slow, fast) = ((leader + 1) % 3, (leader + 2) % 3);
        site.ok(&format!(
            "etcdctl put /k 1; clock {leader} +40; clock {fast} +40; clock {slow} +20"
        ));
        e2e::membership::move_leader(&site.cluster.connect_all(), (slow + writer) % 3);
        site.ok(&format!(
            "then=$(date -d '32 seconds' +%FT%T.%3NZ); via $M{} del /k",
            (slow + offset) % 3
        ));
        site.wait_for("etcdctl archive status", "revision 3 of 3");
        site.ok(&format!("for m in {leader} {fast}; do clock $m +60; done; clock {slow} +40; via $M{slow} put /late 1"));
        site.wait_for("etcdctl archive status", "revision 4 of 4");
        let restored = site.run("restore --to-time $then");
        assert!(restored.code == 0 && restored.stderr.contains("revision 2,"), "{restored}");
    }
}
