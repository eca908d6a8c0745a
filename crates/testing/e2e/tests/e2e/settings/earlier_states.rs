//! Exports of the past, which are also the undo of v2.

use e2e::operator::exported;
use e2e::{Operator, Program};

use super::exits;

#[test]
fn earlier_states_are_exported_even_without_a_cluster() {
    let mut site = Operator::archiving("settings-past", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("etcdctl put /app/a 1 && before=$(now) && etcdctl snapshot save saved.db");
    site.ok("etcdctl put /app/a 2");
    for flags in ["--rev 2", "--at $before"] {
        assert_eq!(
            site.ok(&format!("etcdctl export /app/ {flags}")),
            exported("a: 1\n"),
            "{flags}"
        );
    }

    site.wait_archived();
    site.cluster.member_mut(0).kill9();
    site.ok("export ETCDCTL_USER=root:root");
    for (flags, expected) in
        [("saved.db", "a: 1\n"), ("$ARCHIVE --at $before", "a: 1\n"), ("$ARCHIVE", "a: 2\n")]
    {
        assert_eq!(
            site.ok(&format!("etcdctl export /app/ --from {flags}")),
            exported(expected),
            "{flags}"
        );
    }
}

#[test]
fn a_recursive_delete_in_v2_is_undone_from_a_backup() {
    let mut site = Operator::archiving("settings-undo", &[Program::Ours], |spec| spec);
    site.wait_archived();
    site.ok("v2 set /app/db/host db1 && v2 set /app/_hidden/key 1 && v2 mkdir /app/jobs");
    site.ok("v2 set /app/session me --ttl 600 && v2 set /apple 1");
    site.ok("before=$(now) && etcdctl snapshot save saved.db && v2 rm --recursive /app");
    site.wait_archived();

    exits(&mut site, "etcdctl export --v2 /app --at $before", 128, &["--from"]);
    for source in ["saved.db", "$ARCHIVE --at $before"] {
        let file = site.ok(&format!("etcdctl export --v2 /app --from {source} | tee app.yaml"));
        assert_eq!(file, exported("_hidden/key: 1\ndb/host: db1\njobs/: \"\"\n"), "{source}");
    }

    site.ok(
        "TMPDIR=$PWD etcdctl apply --v2 /app app.yaml --yes && etcdctl diff --v2 /app app.yaml",
    );
    assert_eq!(site.ok("v2 ls -p --sort --recursive /app"), "/app/db/\n/app/db/host\n/app/jobs/\n");
    assert_eq!(site.ok("v2 get /app/_hidden/key"), "1\n");
}
