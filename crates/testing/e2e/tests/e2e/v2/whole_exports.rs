//! `export --v2` and the names that begin with `_`.

use e2e::Operator;
use e2e::operator::exported;

#[test]
fn an_export_has_the_hidden_keys_or_fails() {
    let mut site = Operator::start("settings-v2-whole", 1, &[("bcrypt-cost", "4")]);
    site.ok("export TMPDIR=$PWD; v2 set /app/a 1 && v2 set /app/_d/_e/f 2 && v2 mkdir /app/_none");
    let whole = exported("_d/_e/f: 2\n_none/: \"\"\na: 1\n");
    let is_whole = |site: &mut Operator, flags: &str| {
        let output = site.run(&format!("etcdctl export --v2 /app {flags}"));
        assert_eq!(output.code, 0, "{output}");
        output.stdout == whole
    };
    assert!(is_whole(&mut site, ""));

    // A file without the hidden keys, such as an export from Go's members, does not delete them.
    site.ok("etcdctl export --v2 /app | etcdctl apply --v2 /copy - --prune --yes");
    site.ok("echo 'a: 1' | etcdctl apply --v2 /copy - --prune --yes");
    assert_eq!(site.ok("etcdctl export --v2 /copy"), whole);

    site.ok("etcdctl user add root:pw && etcdctl auth enable");
    assert!(is_whole(&mut site, "--user root:pw"));
    site.ok("etcdctl auth disable --user root:pw && v2 user add root:other && v2 auth enable");
    assert!(is_whole(&mut site, "--user root:other"));

    // A guest cannot list them, and is told so only if there are any.
    site.fails("etcdctl export --v2 /app", &["only root may list", "--skip-hidden"]);
    assert_eq!(site.ok("etcdctl export --v2 /app --skip-hidden"), exported("a: 1\n"));
    let plain = site.run("etcdctl export --v2 /app/_d/_e");
    assert!(plain.stdout == exported("f: 2\n"), "{plain}");
    site.fails("etcdutl v2-to-v3 --endpoints $ETCDCTL_ENDPOINTS", &["only root may list"]);

    // The users of v2 need no login in v3.
    site.ok("v2 -u root:other user add ann:pw && v2 -u root:other user grant ann --roles guest");
    site.ok("etcdctl auth enable");
    assert!(is_whole(&mut site, "--user root:other"));
    site.fails("etcdctl export --v2 /app --user ann:pw", &["only root may list"]);
}

#[test]
#[cfg(feature = "real")]
fn members_of_go_cannot_give_a_whole_export() {
    use e2e::{Cluster, Exit, Program, Shell};

    let cluster =
        Cluster::with_options("v2-whole-go", &[Program::GoEtcd34], &[("enable-v2", "true")]);
    let home = cluster.directory().join("home");
    let shell = Shell::new(home, Program::OurEtcdctl, &cluster.endpoints().join(","));
    shell.ok("etcdctl set /app/a 1; etcdctl set /app/_b 2");

    let refused = shell.run("etcdctl export --v2 /app");
    assert!(
        refused.exit == Exit::Code(1) && refused.stderr.contains("--skip-hidden"),
        "{refused:?}"
    );
    assert!(shell.ok("etcdctl export --v2 /app --skip-hidden").contains("a: 1\n"));
}
