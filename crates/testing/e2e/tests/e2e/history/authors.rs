//! `history` and `get --at`.

use e2e::v3::json::credentials;
use e2e::{Operator, TIMEOUT, eventually, http};

const WHO: &[&str] = &["action", "key", "user", "cause"];

#[test]
fn authors_are_replicated_and_survive_restart_compaction_and_restore() {
    let mut site = Operator::start("authors", 3, &[]);
    site.ok("via $M0 put /app/a 1 && via $M1 put /app/b 2 && first=$(now) && via $M2 put /app/a 3");
    site.ok(
        "via $M0 del /app/b && etcdctl put /other 4 && v2 set /app/old 5 && v2 rm --recursive /app",
    );
    let all = site.json("via $M0 history --prefix /app/");
    let expected = ["delete /app/b -", "update /app/a 3", "create /app/b 2", "create /app/a 1"];
    assert_eq!(
        site.changes("etcdctl history --prefix /app/", &["action", "key", "value"]),
        expected
    );
    assert!(all[0]["address"].as_str().is_some_and(|it| it.starts_with("127.")), "{all}");
    assert_eq!(
        site.changes("etcdctl history --prefix /app/ --since $first", &["action"]),
        ["delete", "update"]
    );
    assert_eq!(site.changes("etcdctl history /app/a --limit 1", &["value"]), ["3"]);
    assert_eq!(
        site.changes("etcdctl history --v2 /app/old", WHO),
        ["delete /app/old - client", "create /app/old - client"]
    );
    site.fails("ETCDCTL_API= etcdctl history /app/old", &["ETCDCTL_API"]);

    let at = site.run("etcdctl get --prefix /app/ --at $first --print-value-only");
    assert!(at.stdout == "1\n2\n" && at.stderr.contains(": revision 3, written at "), "{at}");
    site.fails("etcdctl get /app/a --at 'next week'", &["is not a time", "10 minutes ago"]);

    let in_v2 = site.json("etcdctl history --v2 --prefix /");
    site.cluster.member_mut(1).kill_and_restart();
    for member in ["$M1", "$M2"] {
        assert_eq!(site.json(&format!("via {member} history --prefix /app/")), all);
        assert_eq!(site.json(&format!("via {member} history --v2 --prefix /")), in_v2);
    }
    // More revisions than fit into one row of stamps, so that the compaction rewrites a row.
    let client = site.cluster.connect(0);
    (0..200).for_each(|_| drop(client.ok("kv/put", r#"{"key":`/other`}"#)));
    site.ok("via $M0 compaction 200 --physical && via $M0 snapshot save saved.db");
    site.fails("via $M0 get /app/a --at $first", &["is not known", "the oldest known time"]);
    assert_eq!(site.json("etcdctl history --from saved.db --prefix /app/")[0], all[1]);
    site.start_from("saved.db", |spec| spec);
    assert_eq!(site.json("etcdctl history --prefix /app/"), serde_json::json!([all[1]]));
}

#[test]
fn users_see_only_the_authors_of_their_keys_and_expiry_has_no_author() {
    let mut site = Operator::start("authors-auth", 1, &[]);
    let root = site.cluster.connect(0).enable_auth();
    root.add_user("ann");
    let password =
        |name: &str| credentials(name)["password"].as_str().map(str::to_owned).expect("a text");
    site.ok(&format!(
        "ann='--user ann:{}' root='--user root:{}'",
        password("ann"),
        password("root")
    ));
    site.ok("etcdctl $ann put ann/k 1 && etcdctl $root put secret 2 && etcdctl $root put ann/k 3");
    site.ok("etcdctl $root put ann/short 4 --lease $(etcdctl $root lease grant 1 | cut -d' ' -f2)");
    eventually("the expiry", TIMEOUT, || {
        site.ok("etcdctl $root get ann/short").is_empty().then_some(())
    });
    let expected = [
        "delete ann/short - expiry",
        "create ann/short root client",
        "update ann/k root client",
        "create ann/k ann client",
    ];
    assert_eq!(site.changes("etcdctl $ann history --prefix ''", WHO), expected);
    assert_eq!(site.changes("etcdctl $root history secret", WHO), ["create secret root client"]);
    site.fails("etcdctl $ann history secret", &["permission denied"]);
    site.fails("etcdctl history --prefix ''", &["user name is empty"]);
    site.fails("etcdctl $ann top", &["permission denied"]);
}

#[test]
fn v2_users_are_recorded_and_see_their_keys_only() {
    let mut site = Operator::start("authors-v2", 1, &[]);
    site.ok("v2 user add root:r && v2 user add bob:b && v2 role add own && v2 role grant own --path '/bob/*' --readwrite");
    site.ok("v2 user grant bob --roles own && v2 auth enable && v2 -u root:r role remove guest");
    site.ok("v2 -u bob:b set /bob/k 1 --ttl 1 && v2 -u root:r set /secret 2");
    eventually("the expiry", TIMEOUT, || {
        (site.run("v2 -u bob:b get /bob/k").code != 0).then_some(())
    });
    assert_eq!(
        site.changes("etcdctl --user bob:b history --v2 --prefix /", WHO),
        ["delete /bob/k - expiry", "create /bob/k bob client"]
    );
    assert_eq!(site.changes("etcdctl history --v2 --prefix /", WHO), [""; 0]);
    site.fails("etcdctl --user bob:wrong history --v2 /bob/k", &["authentication failed"]);
}

#[test]
fn a_time_among_changes_without_timestamps_is_refused() {
    let mut site = Operator::start("authors-unknown", 1, &[]);
    site.ok("etcdctl put k one");
    site.restart(|spec| spec.set("record-authors", "false"));
    site.ok("etcdctl put k two");
    site.fails("etcdctl get k --at $(date -u +%FT%T.%3NZ)", &["it is one of 2 to 3"]);

    // A list of changes can show all that may be meant.
    assert_eq!(site.changes("etcdctl history k --until $(now)", &["value"]), ["two", "one"]);
}

#[test]
fn recording_authors_is_optional_and_does_not_reduce_the_value_size_limit() {
    // The same member for both settings: the request ID counts towards the limit, and its encoded
    // size depends on the member ID.
    let mut site = Operator::start("authors-off", 1, &[("max-request-bytes", "2000")]);
    let mut largest = |records: &str| {
        site.restart(|spec| spec.set("record-authors", records));
        let put = |bytes: &usize| format!("etcdctl put k {}", "x".repeat(*bytes));
        let sizes: Vec<usize> = (1_936..2_000).collect();
        let accepted = sizes.partition_point(|bytes| site.run(&put(bytes)).code == 0);
        assert!((1..64).contains(&accepted));
        // A key or value cannot send control sequences to the terminal.
        http::form(site.cluster.member(0).client(), "PUT", "/v2/keys/%1b[2J%0a", "value=%1b[2J%0a")
            .expect("a reply");
        let table = site.ok("etcdctl history --v2 --prefix / --limit 1");
        assert!(table.lines().count() == 2 && !table.contains('\x1b'), "{table}");
        assert_eq!(table.contains("unknown"), records == "false", "{table}");
        (accepted, site.changes("etcdctl history k --limit 1", &["cause"]))
    };
    let (on, off) = (largest("true"), largest("false"));
    assert_eq!(on.0, off.0);
    assert_eq!((on.1, off.1), (vec!["client".to_owned()], vec!["-".to_owned()]));
}
