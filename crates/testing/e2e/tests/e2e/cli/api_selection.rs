//! Tests which API `etcdctl` uses, with and without `ETCDCTL_API`.
//!
//! Source:     decision 0042.

use e2e::{Cluster, Exit, Operator, Program, Shell};

/// If `etcdctl` itself has chosen the v2 API, its standard error begins with this text.
const CHOICE: &str = "using the v2 API";

#[test]
fn etcdctl_chooses_the_api_whose_store_has_the_key() {
    let cluster = Cluster::start("etcdctl-choice", Program::Ours, 1);
    let home = cluster.directory().join("home");
    let shell = Shell::new(home, Program::OurEtcdctl, &cluster.endpoints().join(","));
    // Runs a command and checks its standard output, its exit code, and whether `etcdctl` says that
    // it has chosen the v2 API. If `stdout` ends with `*`, the output only has to contain the text
    // before the `*`.
    let check = |line: &str, stdout: &str, code: i32, is_chosen: bool| {
        let found = shell.run(line);
        let is_right = found.stdout == stdout
            || stdout.ends_with('*') && { found.stdout.contains(stdout.trim_end_matches('*')) };
        assert!(is_right && found.exit == Exit::Code(code), "{line}: {found:?}");
        assert_eq!(found.stderr.starts_with(CHOICE), is_chosen, "{line}: {found:?}");
    };
    // While neither API has keys, `etcdctl` uses v3.
    check("etcdctl member list", ", started, m0, *", 0, false);
    check("etcdctl get /fruit/apple", "", 0, false);
    // From here on, only the v2 API has keys.
    check("etcdctl set /fruit/apple red", "red\n", 0, false);
    check("etcdctl get /fruit/apple", "red\n", 0, true);
    check("etcdctl get fruit/apple", "red\n", 0, true);
    check("etcdctl member list", ": name=m0 peerURLs=*", 0, true);
    check("etcdctl get /none", "", 4, true);
    check("etcdctl get /fruit/apple --print-value-only", "", 0, false);
    // From here on, both APIs have keys. `etcdctl` uses v2 only for keys that v3 does not have.
    check("etcdctl put /fruit/pear green", "OK\n", 0, false);
    check("etcdctl get /fruit/pear", "/fruit/pear\ngreen\n", 0, false);
    check("etcdctl get /fruit/apple", "red\n", 0, true);
    check("etcdctl get /none", "", 0, false);
    check("etcdctl member list", ", started, m0, *", 0, false);
    check("etcdctl put /fruit/apple yellow", "OK\n", 0, false);
    check("etcdctl get /fruit/apple", "/fruit/apple\nyellow\n", 0, false);
    // If `ETCDCTL_API` is set, it decides.
    check("ETCDCTL_API=2 etcdctl get /fruit/apple", "red\n", 0, false);
    check("ETCDCTL_API=3 etcdctl set /fruit/apple", "", 1, false);
}

#[test]
fn a_shell_that_is_set_up_for_v2_runs_the_commands_of_v3() {
    let mut site = Operator::start("v2-shell", 1, &[("bcrypt-cost", "4")]);
    site.ok("export ETCDCTL_API=2; etcdctl set /k old");
    for (line, expected) in [
        ("etcdctl doctor", "m0"),
        ("etcdctl service list", ""),
        ("etcdctl lock l echo held", "held"),
        ("etcdctl history --v2 /k", "old"),
        ("etcdctl help lock", "etcdctl lock"),
        ("etcdctl member replace --help", "etcdctl member replace"),
        ("etcdctl help", "doctor"),
        ("etcdctl completion bash", "doctor"),
        // As with v2's commands, the flag wins over its variable.
        ("etcdctl --no-sync -o json --total-timeout 9s -C $M0 lease list", r#""cluster_id""#),
        ("(unset ETCDCTL_ENDPOINTS; ETCDCTL_PEERS=$M0 etcdctl endpoint status)", ", true, "),
        ("etcdctl -C $M0 get --search old /", "/k"),
        ("ETCDCTL_CA_FILE=ca etcdctl template -version 2>&1", "ignores ETCDCTL_CA_FILE"),
    ] {
        let stdout = site.ok(line);
        assert!(stdout.contains(expected), "{line}: {stdout}");
    }

    // The shell's `get` would not find this key.
    let put = site.run("etcdctl put /k new");
    assert!(put.stdout == "OK\n" && put.stderr.contains("separate from v2's"), "{put}");
    assert_eq!(site.ok("etcdctl get /k"), "old\n");

    site.ok("export ETCDCTL_API=3; etcdctl user add root:pw && etcdctl auth enable");
    site.ok("ETCDCTL_API=2 ETCDCTL_USERNAME=root:pw etcdctl lease list");
    site.ok("ETCDCTL_API=2 etcdctl -u root:pw lease list");
}

#[test]
fn a_shell_that_is_set_up_for_v3_runs_the_commands_of_v2() {
    let mut site = Operator::start("v3-shell", 1, &[("bcrypt-cost", "4")]);
    site.ok("ETCDCTL_CACERT=/nonexistent etcdctl ls");
    site.ok("v2 user add ann:pw");
    let removed = site.run("etcdctl user remove ann");
    assert_eq!(removed.stdout, "User ann removed\n");
    assert!(removed.stderr.contains("for v3's, use `delete`"), "{removed}");

    site.ok("etcdctl user add root:pw && etcdctl auth enable");
    site.fails("etcdctl set /k v", &["v3 auth is on"]);
    site.ok("etcdctl --user root:pw set /k v");
    assert!(site.ok("etcdctl --user root --password pw -w json ls").contains(r#""key":"/k""#));
}

#[test]
fn a_hint_says_when_only_an_earlier_write_selects_v3() {
    let mut site = Operator::start("written-v3", 1, &[]);
    site.ok("unset ETCDCTL_API; etcdctl lock l true");
    assert_eq!(site.run("etcdctl get /missing").stderr, "", "v2 has no keys");

    site.ok("etcdctl set /k v");
    for line in ["etcdctl get /missing", "etcdctl user list"] {
        let found = site.run(line);
        assert!(found.code == 0 && found.stdout.is_empty(), "{found}");
        assert!(found.stderr.contains("set ETCDCTL_API=2"), "{line}: {found}");
    }
    assert_eq!(site.run("ETCDCTL_API=2 etcdctl get /missing").code, 4);
    assert_eq!(site.run("ETCDCTL_API=3 etcdctl get /missing").stderr, "");

    site.ok("etcdctl put /used v");
    assert_eq!(site.run("etcdctl user list").stderr, "", "v3 is in use");
}
