//! Tests that logs and tool output contain neither secrets nor raw control characters.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use e2e::etcdctl::run;
use e2e::{Api, Cluster, Etcdctl, Program, TIMEOUT, http};

#[test]
fn warnings_about_unknown_environment_variables_hide_secrets() {
    let cluster = Cluster::with_options("safe-variables", &[Program::Ours], &[]);
    let mut get = cluster.etcdctl().command(&["get", "k"]);
    get.envs(["ETCDCTL_PASSWD", "ETCDCTL_USR", "ETCDCTL_TOKEN"].map(|name| (name, "hunter2")));
    get.env("ETCDCTL_HOST", "http://u:hunter2@h").env("ETCDCTL_CA_CERT", "ca.pem");
    let mut server = cluster.specs()[0].command();
    server.env("ETCD_PASSWD", OsStr::from_bytes(b"hunter2\xff"));
    for (command, shown) in [(get, "ETCDCTL_CA_CERT=ca.pem"), (server, "ETCD_PASSWD")] {
        let output = run(command, "", TIMEOUT).stderr;
        assert!(output.contains(shown) && !output.contains("hunter2"), "{output}");
    }
}

#[test]
fn json_output_and_logs_escape_control_characters() {
    const RAW: &str = "a\u{7f}\u{9b}\u{202e}é";
    const ESCAPED: &str = r"a\u007f\u009b\u202eé";
    for format in ["json", "console"] {
        let options = [("log-format", format), ("initial-cluster-token", RAW)];
        let cluster = Cluster::with_options("safe-json", &[Program::Ours], &options);
        let etcdctl = |api, arguments: &[&str]| {
            Etcdctl::new(Program::OurEtcdctl, api, cluster.endpoints()).run(arguments).success()
        };
        etcdctl(Api::V2, &["set", "k", RAW]);
        etcdctl(Api::V3, &["role", "add", RAW]);
        cluster.member(0).wait_log("é", TIMEOUT);
        for output in [
            cluster.member(0).log(),
            etcdctl(Api::V2, &["-o", "json", "get", "k"]),
            etcdctl(Api::V3, &["-w", "json", "role", "list"]),
        ] {
            assert!(output.contains(ESCAPED) && !output.contains('\u{9b}'), "{output:?}");
        }
        assert!(
            http::get(cluster.member(0).client(), "/v2/keys/k").expect("get").body.contains(RAW)
        );
    }
}
