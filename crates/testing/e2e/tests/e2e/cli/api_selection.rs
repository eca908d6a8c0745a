//! Tests which API `etcdctl` uses if `ETCDCTL_API` is not set.
//!
//! Source:     decision 0042.

use e2e::{Cluster, Exit, Program, Shell};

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
