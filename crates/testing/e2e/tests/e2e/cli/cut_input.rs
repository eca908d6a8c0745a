//! Input that Go's `etcdctl` silently cuts at a space. Ours does the same, and warns.

use e2e::Operator;

#[test]
fn input_that_is_cut_at_a_space_gets_a_warning() {
    let mut site = Operator::start("cut-input", 1, &[("bcrypt-cost", "4")]);
    site.ok("etcdctl role add r");
    for (line, is_cut) in [
        ("echo 'horse secret' | etcdctl user add ann --interactive=false", true),
        ("echo 'horse secret' | etcdctl user passwd ann --interactive=false", true),
        ("echo 'horse ' | etcdctl user add root --interactive=false", false),
        (r"printf 'two words\ntwo words\n' | etcdctl user passwd root", false),
        (r#"printf '\nput k "one secret"\n\n\n' | etcdctl txn"#, false),
        (r"printf '\nput k one secret\n\n\n' | etcdctl txn", true),
        (r#"printf 'value("k") = "one" secret\n\n\n\n' | etcdctl txn"#, true),
        ("etcdctl put l one secret", true),
        ("etcdctl get x y secret", true),
        ("etcdctl role grant-permission r read a b secret", true),
    ] {
        let found = site.run(line);
        assert_eq!(found.code, 0, "{line}: {found}");
        assert_eq!(found.stderr.starts_with("warning: "), is_cut, "{line}: {found}");
        assert!(!found.stderr.contains("secret"), "{line}: {found}");
    }
    assert_eq!(site.keys("''"), "k one l one");

    site.ok("etcdctl auth enable");
    site.ok("etcdctl --user ann:horse member list");
    site.ok("etcdctl --user 'root:two words' member list");
}
