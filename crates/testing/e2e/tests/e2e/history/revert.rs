//! `revert`.

use std::fs::File;
use std::io::Write as _;

use e2e::operator::hinted;
use e2e::v3::json::expand;
use e2e::{Operator, Program};
use serde_json::{Value, json};

/// Writes keys `/many/000` and so on.
fn fill(site: &Operator, count: usize) {
    let client = site.cluster.connect(0);
    for first in (0..count).step_by(10) {
        let put = |number| json!({"request_put": {"key": expand(&format!("`/many/{number:03}`")).trim_matches('"')}});
        client
            .ok("kv/txn", json!({"success": (first..first + 10).map(put).collect::<Vec<Value>>()}));
    }
}

#[test]
fn revert_previews_changes_reports_lost_leases_and_can_be_undone() {
    let mut site = Operator::start("revert", 1, &[]);
    site.ok("kept=$(etcdctl lease grant 600 | cut -d' ' -f2) lost=$(etcdctl lease grant 600 | cut -d' ' -f2)");
    site.ok(
        "etcdctl put /a/changed old && etcdctl put /a/same 1 && etcdctl put \"/a/it's gone\" 2",
    );
    site.ok("etcdctl put /a/kept 3 --lease $kept && etcdctl put /a/lock 4 --lease $lost && before=$(now)");
    site.ok("etcdctl put /a/changed new && etcdctl del \"/a/it's gone\" && etcdctl put /a/new 5 && etcdctl put /b 6");
    site.ok("etcdctl del /a/kept && etcdctl lease revoke $lost");
    let (damaged, lost) = (site.keys("/"), site.ok("printf %x 0x$lost"));

    let preview = site.run(
        "etcdctl revert --prefix /a/ --to-time $before --include-leased --dry-run --show-values",
    );
    let expected = format!(
        "change  /a/changed  new -> old\ncreate  /a/it's gone  2\ncreate  /a/kept  3\nskip    /a/lock  its lease {lost} is gone\n\
         delete  /a/new  5\nback to revision 6: 2 to create, 1 to change, 1 to delete; 1 left out, whose lease is gone\n"
    );
    assert_eq!((&preview.stdout, preview.code), (&expected, 0), "{preview}");
    assert_eq!(site.json("etcdctl get /b")["header"]["revision"], 12, "a preview writes nothing");
    assert_eq!(
        site.json("etcdctl revert /a/new --to-revision 6 --dry-run")["keys"],
        json!([{"action": "delete", "key": "/a/new"}])
    );

    let written = site.run(&hinted(&preview.stderr, "to write exactly this"));
    assert_eq!(
        site.keys("/"),
        "/a/changed old /a/it's gone 2 /a/kept 3 /a/same 1 /b 6",
        "{written}"
    );
    assert!(site.ok("etcdctl lease timetolive $kept --keys").contains("/a/kept"));
    assert_eq!(
        site.changes("etcdctl history /a/new", &["action", "cause"]),
        ["delete revert", "create client"]
    );
    site.ok(&format!("{} --yes", hinted(&written.stderr, "to undo")));
    assert_eq!(site.keys("/"), damaged);

    site.fails("etcdctl revert /a/new --to-revision 999", &["future revision"]);
    site.fails("etcdctl revert /a/new", &["--to-time or --to-revision"]);
    site.fails("etcdctl revert --prefix /a/ --to-time 2h --yes", &["before the first change"]);
    site.fails("etcdctl revert --prefix /a/ --to-time 2099-01-01", &["is in the future"]);
    for line in ["etcdctl revert /a/ --to-revision 6", "etcdctl history /a/"] {
        assert!(site.run(line).stderr.contains("add --prefix"), "{line}");
    }
    site.ok("etcdctl compaction 12");
    site.fails("etcdctl revert /a/new --to-revision 6", &["has been compacted", "--from"]);
}

#[test]
fn revert_asks_for_confirmation_on_a_terminal() {
    let mut site = Operator::start("revert-asks", 1, &[]);
    site.ok("etcdctl put /k old && etcdctl put /k new");
    for (response, expected) in
        [("\n", "/k new"), ("no\n", "/k new"), ("\x04", "/k new"), ("Y\n", "/k old")]
    {
        let terminal = nix::pty::openpty(None, None).expect("a terminal");
        let mut keyboard = File::from(terminal.master);
        keyboard.write_all(response.as_bytes()).expect("type");
        let mut command = site.cluster.etcdctl().command(&["revert", "/k", "--to-revision=2"]);
        command.stdin(terminal.slave.try_clone().expect("copy")).stderr(terminal.slave);
        assert_eq!(command.output().expect("run etcdctl").status.success(), expected == "/k old");
        assert_eq!(site.keys("/"), expected, "{response:?}");
    }
}

#[test]
fn revert_stops_at_concurrently_changed_keys_and_can_resume() {
    let mut site = Operator::start("revert-resume", 1, &[("max-txn-ops", "50")]);
    fill(&site, 300);
    site.ok("before=$(now) && etcdctl del --prefix /many/ && etcdctl put /many/250 wrong");
    let again = hinted(
        &site.run("etcdctl revert --prefix /many/ --to-time $before").stderr,
        "to write exactly this",
    );
    site.ok("etcdctl put /many/150 theirs && etcdctl del /many/250");

    let stopped = site
        .fails(&again, &["/many/150 was changed in revision 34", "reverted 128 keys", "to undo"]);
    assert_eq!(site.ok("etcdctl get /many/127 /many/999"), "/many/127\n\n/many/150\ntheirs\n");
    let resumed = site.run(&hinted(&stopped.stderr, "to resume"));
    let texts = [
        "/many/250 was deleted since",
        "reverted 170 keys; 128 had that state already; 2 left alone",
    ];
    assert!(
        resumed.code == 0 && texts.iter().all(|text| resumed.stderr.contains(text)),
        "{resumed}"
    );
    let left = site.json("etcdctl revert --prefix /many/ --to-time $before --dry-run");
    assert_eq!(
        left["keys"],
        json!([{"action": "change", "key": "/many/150"}, {"action": "create", "key": "/many/250"}])
    );
}

#[test]
fn compacted_changes_can_be_reverted_from_an_archive_or_snapshot() {
    let mut site = Operator::archiving("revert-from", &[Program::Ours], |spec| spec);
    site.wait_archived();
    fill(&site, 100);
    site.ok("etcdctl put /many/000 mine && before=$(now) && etcdctl snapshot save saved.db");
    let keys = site.keys("/many/");
    site.ok("etcdctl del --prefix /many/ && etcdctl put /other 1 && etcdctl compaction 14 && mkdir tmp && export TMPDIR=$PWD/tmp");
    site.wait_archived();
    assert_eq!(site.changes("etcdctl history /many/000", &["action"]), [""; 0]);
    assert_eq!(
        site.changes("etcdctl history /many/000 --from $ARCHIVE", &["action", "cause"]),
        ["delete client", "update client", "create client"]
    );
    assert_eq!(
        site.changes("etcdctl history /many/000 --from $ARCHIVE --until $before", &["action"]),
        ["update", "create"]
    );
    for source in [
        "$ARCHIVE --to-time $before",
        "$ARCHIVE --to-revision 12",
        "saved.db",
        "saved.db --to-time $before",
    ] {
        site.ok(&format!(
            "etcdctl del --prefix /many/ && etcdctl revert --prefix /many/ --yes --from {source}"
        ));
        assert_eq!(site.keys("/many/"), keys, "{source}");
        let source = source.replace("to-time", "at").replace("to-revision", "rev");
        assert_eq!(site.keys(&format!("/ --from {source}")), keys, "{source}");
    }
    assert_eq!(site.ok("ls tmp"), "");
    site.fails("etcdctl revert --prefix /many/ --from missing.db", &["missing.db", "--from takes"]);
}

#[test]
fn leased_keys_are_reported_and_skipped() {
    let mut site = Operator::start("revert-leased", 1, &[]);
    site.ok("held=\"--lease $(etcdctl lease grant 600 | cut -d' ' -f2)\"");
    site.ok("plain() { etcdctl put $1 $2; }; leased() { etcdctl put $1 $2 $held; }; absent() { etcdctl del $1; }");
    let grid = "for old in plain leased absent; do for new in plain leased absent; do";
    site.ok(&format!(
        "{grid} $old /$old/$new 1; done; done; then=$(now); {grid} $new /$old/$new 2; done; done"
    ));
    let line = "etcdctl revert --prefix / --allow-root --to-time $then --yes";
    let stdout = site.fails(line, &["2 of the skipped keys are or were permanent"]).stdout;
    assert_eq!(stdout.matches("belongs to lease").count(), 5, "{stdout}");
    assert_eq!(
        site.keys("/"),
        "/absent/leased 2 /leased/leased 2 /leased/plain 2 /plain/absent 1 /plain/leased 2 /plain/plain 1"
    );

    // Locks that were taken, passed on or released are no failure.
    site.ok("etcdctl revert /absent/leased /leased/leased /leased/absent --to-time $then --yes");
}

#[test]
fn the_whole_store_is_reverted_only_with_a_flag() {
    let mut site = Operator::start("revert-root", 1, &[]);
    site.ok("etcdctl put /a 1 && etcdctl put /b 2");
    for keys in [r#"--prefix "$UNSET""#, "--prefix /$UNSET", "--prefix /a ''"] {
        site.fails(&format!("etcdctl revert {keys} --to-revision 2 --yes"), &["--allow-root"]);
    }
    site.fails("etcdctl revert '' --to-revision 2 --yes", &["takes keys"]);

    let written = site.run("etcdctl revert --prefix '' --allow-root --to-revision 2 --yes");
    assert_eq!(site.keys("/"), "/a 1");
    site.ok(&format!("etcdctl put /theirs 3 && {} --yes", hinted(&written.stderr, "to undo")));
    assert_eq!(site.keys("/"), "/a 1 /b 2 /theirs 3");
}

#[test]
fn an_undo_tells_its_revisions_from_those_between_them() {
    let mut site = Operator::start("revert-undo", 1, &[]);
    site.ok("for key in a b c d e; do etcdctl put /k/$key old; done");
    site.ok("for key in a b c d; do etcdctl del /k/$key; done; etcdctl put /k/e theirs");

    for list in ["''", "1", "9,7", "7,7", "8-7", "7-", "x"] {
        site.fails(&format!("etcdctl revert --prefix /k/ --undo {list} --yes"), &["ascending"]);
    }
    site.fails("etcdctl revert --prefix /k/ --undo 7,99 --yes", &["future revision"]);

    site.ok("etcdctl revert --prefix /k/ --undo 7,9-10 --yes");
    assert_eq!(site.keys("/"), "/k/a old /k/c old /k/d old /k/e theirs");
}

#[test]
fn a_time_among_changes_without_timestamps_is_not_guessed() {
    let mut site = Operator::start("revert-untimed", 1, &[]);
    site.ok("etcdctl put /k/a 1");
    site.restart(|spec| spec.set("record-authors", "false"));
    site.ok("etcdctl put /k/a 2 && then=$(now) && etcdctl put /k/a 3");
    site.restart(|spec| spec.unset("record-authors"));
    site.ok("etcdctl put /k/a 4 && etcdctl snapshot save saved.db");

    for line in [
        "revert /k/a --yes --to-time",
        "revert /k/a --yes --from saved.db --to-time",
        "export /k/ --at",
    ] {
        site.fails(&format!("etcdctl {line} $then"), &["one of 2 to 4"]);
    }
}

#[test]
fn several_prefixes_are_reverted_together() {
    let mut site = Operator::start("revert-prefixes", 1, &[]);
    site.ok("for k in a/1 a/b/2 b/3 c/4; do etcdctl put /$k 1; done; etcdctl del --prefix /");
    let preview = site.run("etcdctl revert --prefix /c/ /a/b/ /a/ /c/ --to-revision 5");
    site.ok(&hinted(&preview.stderr, "to write exactly this"));
    assert_eq!(site.keys("/"), "/a/1 1 /a/b/2 1 /c/4 1");
}

#[test]
fn a_value_at_the_size_limit_is_reverted_and_a_larger_one_is_skipped() {
    let mut site = Operator::start("revert-large", 1, &[("max-request-bytes", "2000")]);
    site.ok("size=1980; until printf %${size}s | etcdctl put /big; do size=$((size - 1)); done; etcdctl put /small 1");
    let line =
        "etcdctl del --prefix / && etcdctl revert --prefix / --allow-root --to-revision 3 --yes";
    site.ok(line);
    assert_eq!(site.keys("/"), "/big /small 1");
    site.restart(|spec| spec.set("max-request-bytes", "1000"));
    site.fails(line, &["/big is larger", "--max-request-bytes"]);
    assert_eq!(site.keys("/"), "/small 1");
}
