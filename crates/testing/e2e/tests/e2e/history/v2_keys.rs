//! The commands that etch has added, on a cluster whose keys are in v2.

use e2e::Operator;

/// Checks that a line succeeds, with these texts in its standard output and its standard error.
/// An empty text stands for no output at all.
#[track_caller]
fn check(site: &mut Operator, line: &str, stdout: &str, stderr: &str) {
    let found = site.run(line);
    let has = |all: &str, part: &str| all.contains(part) && all.is_empty() == part.is_empty();
    let is_right = found.code == 0 && has(&found.stdout, stdout) && has(&found.stderr, stderr);
    assert!(is_right, "$ {line}\n{found}");
}

#[test]
fn du_search_and_history_read_the_keys_of_the_chosen_api() {
    let mut site = Operator::start("v2-keys", 1, &[]);
    check(&mut site, "etcdctl du", " 0  total", "");
    site.ok("v2 set /shop/a/fruit apple; v2 set /shop/b pear; v2 mkdir /shop/none");

    for (command, in_v2, in_v3) in [
        ("du /shop/", "18 B          1  /shop/a/\n    11 B          1  /shop/b\n", " 0  total"),
        ("get --search ppl shop", "/shop/a/fruit\napple\n", ""),
        ("history --prefix /shop/", "pear", ""),
    ] {
        check(&mut site, &format!("etcdctl {command}"), in_v3, "");
        check(&mut site, &format!("etcdctl {command} --v2"), in_v2, "");
        check(&mut site, &format!("v2 {command}"), in_v2, "");
        check(&mut site, &format!("v2 {command} --v2=false"), in_v3, "");
        check(&mut site, &format!("ETCDCTL_API= etcdctl {command}"), in_v2, "using the v2 API");
    }
    let limited = site.json("etcdctl get --v2 --search p --limit 1 ''");
    assert!(limited["count"].is_null() && limited["more"] == true, "{limited}");

    // Once v3 is in use, its users get the output that they always got.
    site.ok("etcdctl put /other 1; etcdctl snapshot save s.db");
    check(&mut site, "ETCDCTL_API= etcdctl du", " 1  total", "");
    for line in [
        "v2 get /shop/b --at $(now)",
        "ETCDCTL_API= etcdctl history /shop/b",
        "ETCDCTL_API= etcdctl export /shop --from s.db",
    ] {
        site.fails(line, &["ETCDCTL_API"]);
    }
    site.fails("etcdctl get --v2 /shop/b", &["only with --search"]);
}

#[test]
fn revert_does_not_claim_to_have_restored_v2_keys() {
    let mut site = Operator::start("v2-revert", 1, &[]);
    site.ok("unset ETCDCTL_API; etcdctl put /other 1; etcdctl set /shop/a apple; before=$(now)");
    site.ok("etcdctl rm --recursive /shop");

    let revert = "etcdctl revert --prefix /shop/ --to-time $before --yes";
    let refused = site.fails(revert, &["covers only v3 keys"]);
    assert_eq!(refused.stdout, "");
    let advice = refused.stderr.split('`').nth(1).expect("a command");
    assert!(site.ok(advice).contains("apple"), "{refused}");

    // The v3 keys under the same prefix are still reverted.
    site.ok("etcdctl put /shop/b 2");
    check(&mut site, revert, "1 to delete", "reverted 1 key");
    check(&mut site, "etcdctl revert /other --to-revision 2", "0 to delete", "");
}

#[test]
fn v2_keys_that_the_user_may_not_read_are_not_shown_as_none() {
    let mut site = Operator::start("v2-refused", 1, &[("bcrypt-cost", "4")]);
    site.ok("v2 set /shop/a apple; v2 user add root:pw; v2 auth enable");
    site.ok("v2 -u root:pw role revoke guest --path '/*' --readwrite");

    site.fails("ETCDCTL_API= etcdctl du", &["permission denied"]);
    check(&mut site, "etcdctl history --v2 --prefix /", "", "may not read");
    site.fails("etcdctl du --v2", &["permission denied"]);
    site.fails("etcdctl get --v2 --search apple /", &["permission denied"]);
    check(&mut site, "ETCDCTL_USERNAME=root:pw v2 du", " 1  total", "");
}

#[cfg(feature = "real")]
#[test]
fn v2_keys_of_a_go_server_are_pointed_out() {
    use e2e::{Cluster, Program};

    let start = |v2| Cluster::with_options("v2-of-go", &[Program::GoEtcd34], &[("enable-v2", v2)]);
    check(&mut Operator::of(start("false")), "ETCDCTL_API= etcdctl du", " 0  total", "");

    let mut site = Operator::of(start("true"));
    site.ok("unset ETCDCTL_API; etcdctl set /shop/a apple");
    site.fails("etcdctl du /sh", &["runs etch", "ls --recursive"]);
    check(&mut site, "etcdctl du /other/", " 0  total", "");
    site.fails("etcdctl revert --prefix /shop/ --to-revision 1", &["only v3"]);
}
