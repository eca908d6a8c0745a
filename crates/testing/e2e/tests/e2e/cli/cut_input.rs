//! Input that Go's `etcdctl` silently cuts short. Ours uses all of it, or refuses it.

use e2e::Operator;

#[test]
fn input_that_would_be_dropped_is_refused() {
    let mut site = Operator::start("cut-input", 1, &[]);
    site.ok("etcdctl role add r && etcdctl put a 1");
    for (line, code) in [
        ("etcdctl put k one secret", 128),
        ("etcdctl get x y secret", 128),
        ("etcdctl role grant-permission r read a b secret", 128),
        ("etcdctl endpoint health http://secret:2379", 128),
        ("etcdctl user add \"ann:$UNSET\"", 128),
        ("etcdctl user add ann --no-password --new-user-password secret", 128),
        (r#"etcdctl user add "$(printf 'ann:secret\377')""#, 128),
        (r#"ETCDCTL_API=2 etcdctl user add "$(printf 'ann:secret\377')""#, 1),
        ("etcdctl defrag --data-dir d secret", 128),
        ("etcdutl migrate --data-dir d --target-version 3.5 secret", 128),
        (r#"printf '\nput k {"secret": 80}\n\n\n' | etcdctl txn"#, 3),
        (r#"printf 'value("a") = "1" && value("k") = "secret"\n\nput k 1\n\n\n' | etcdctl txn"#, 3),
        (r"printf '\nput k 1\n\n\nput l secret\n\n' | etcdctl txn", 3),
        (r#"printf '\ndel "a"b\n\n\n' | etcdctl txn"#, 3),
        ("ETCDCTL_API=2 etcdctl set /k one secret", 1),
        ("ETCDCTL_API=2 etcdctl set /k --endpoints=http://secret", 1),
        ("ETCDCTL_API=2 etcdctl -o yaml set /k 1", 1),
        ("ETCDCTL_INSECURE_TRANSPORT=no etcdctl put k 1", 1),
        ("etcdctl snapshot svae backup.db", 1),
        ("etcdutl snapshot restor backup.db", 1),
    ] {
        let found = site.run(line);
        assert_eq!(found.code, code, "{line}: {found}");
        assert!(!found.stderr.contains("secret"), "{line}: {found}");
    }
    assert_eq!(site.keys("''"), "a 1");
    assert_eq!(site.ok("ETCDCTL_API=2 etcdctl ls /"), "");
}

#[test]
fn whole_input_is_accepted() {
    let mut site = Operator::start("whole-input", 1, &[]);
    site.ok(r#"printf '\nput k "one two"\nput l {"port":80}\n\n\n\n \n' | etcdctl txn"#);
    site.ok("etcdctl put m 1 \"$UNSET\" && etcdctl snapshot help");
    site.ok("ETCDCTL_API=2 etcdctl -o table member list");

    // A program may keep its pipe open until it has the result.
    site.ok(r"mkfifo pipe && (exec 9<>pipe; printf '\nput n 1\n\n\n' >&9; etcdctl txn < pipe)");
    assert_eq!(site.keys("''"), r#"k one two l {"port":80} m 1 n 1"#);
}

#[test]
fn a_piped_password_is_the_whole_line() {
    let mut site = Operator::start("whole-password", 1, &[("bcrypt-cost", "4")]);
    site.ok("echo 'a long pass phrase' | etcdctl user add root --interactive=false");
    site.ok("etcdctl user add ann:old");
    site.ok(r"printf 'two words\r\n' | etcdctl user passwd ann --interactive=false");
    site.fails(r"printf 'caf\351\n' | etcdctl user passwd ann --interactive=false", &["UTF-8"]);
    site.fails("false | etcdctl user passwd ann --interactive=false", &["empty password"]);

    site.ok("etcdctl auth enable");
    site.fails("etcdctl --user root:a member list", &["authentication failed"]);
    site.ok("etcdctl --user 'root:a long pass phrase' member list");
    site.ok("etcdctl --user 'ann:two words' member list");
}
