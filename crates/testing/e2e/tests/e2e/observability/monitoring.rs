//! Checks the dashboard and the alert rules of `packaging/monitoring`.

use std::collections::BTreeSet;

use e2e::{Cluster, Program, http, metrics};
use serde_json::Value;

use super::call;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../packaging/monitoring");
/// These have one row for each certificate, so a member without TLS has none.
const ONLY_WITH_TLS: [&str; 2] =
    ["etcd_tls_certificate_days_left", "etcd_tls_client_certificate_days_left"];

fn read(name: &str) -> String {
    std::fs::read_to_string(format!("{DIRECTORY}/{name}")).expect("read a file of the package")
}

fn dashboard_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&read("dashboard.json")).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    targets
        .map(|target| target["expr"].as_str().expect("a query").replace("$__rate_interval", "5m"))
        .collect()
}

#[test]
fn every_metric_in_the_dashboard_and_alerts_exists() {
    let cluster = Cluster::start_with("monitored", &[Program::Ours; 2], |_, spec| {
        let url = spec.setting("listen-client-urls").expect("a URL");
        let dns = url.replace("http://", "").replace(":2379", ":8053");
        let archive = format!("file://{}", spec.data_dir().with_file_name("archive").display());
        spec.set("listen-dns", dns).set("archive-url", archive)
    });
    call(cluster.member(0), "put", &[]);
    // An alarm has a row only while it is raised.
    let alarm = r#"{"action":"ACTIVATE","memberID":"5","alarm":"NOSPACE"}"#;
    http::request(cluster.member(0).client(), "POST", "/v3/maintenance/alarm", &[], alarm)
        .expect("a reply");
    e2e::Etcdctl::ours(cluster.endpoints()).ok(&[
        "limit",
        "set",
        "k",
        "--rate=1MB/s",
        "--size=1MB",
    ]);
    let metrics = metrics::page(cluster.member(0).client());
    #[cfg(feature = "real")]
    promtool::parses(&metrics);
    let mut shown: BTreeSet<&str> =
        metrics.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
    shown.extend(ONLY_WITH_TLS);
    let queries = read("alerts.yml") + &dashboard_queries().join(" ");
    let arguments = queries.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let is_metric = |word: &&str| {
        ["etcd_", "grpc_server_", "process_", "os_", "go_"].iter().any(|it| word.starts_with(it))
    };
    let used: BTreeSet<&str> = arguments.filter(is_metric).collect();
    assert!(used.len() > 25, "{used:?}");
    let needs_linux = |name: &&str| name.starts_with("process_") || name.starts_with("os_fd_");
    let absent = used.iter().copied().filter(|name| platform::IS_PORTABLE && needs_linux(name));
    assert_eq!(&used - &shown, absent.collect());
}

#[cfg(feature = "real")]
mod promtool {
    use std::fs::{self, File};
    use std::process::Command;

    use e2e::TempDir;
    use serde_json::json;

    use super::{DIRECTORY, dashboard_queries};

    /// The exit code for names that break a convention, as many of etcd's do.
    const STYLE_REMARKS: i32 = 3;

    fn run(arguments: &[&str], input: &str, accepted: &[i32]) {
        let directory = TempDir::new("promtool");
        let path = directory.path().join("input");
        fs::write(&path, input).expect("write the input");
        let mut command = Command::new("promtool");
        command.args(arguments).current_dir(DIRECTORY).stdin(File::open(path).expect("the input"));
        let output = command.output().expect("run promtool");
        assert!(output.status.code().is_some_and(|code| accepted.contains(&code)), "{output:?}");
    }

    pub(super) fn parses(metrics: &str) {
        run(&["check", "metrics"], metrics, &[0, STYLE_REMARKS]);
    }

    #[test]
    fn the_prometheus_alert_rules_pass_their_unit_tests() {
        run(&["check", "rules", "alerts.yml"], "", &[0]);
        run(&["test", "rules", "alerts.test.yml"], "", &[0]);
    }

    #[test]
    fn the_queries_of_the_dashboard_are_valid() {
        let rule = |(at, query)| json!({ "record": format!("query{at}"), "expr": query });
        let rules: Vec<_> = dashboard_queries().into_iter().enumerate().map(rule).collect();
        let file = json!({ "groups": [{ "name": "dashboard", "rules": rules }] });
        run(&["check", "rules", "/dev/stdin"], &file.to_string(), &[0]);
    }
}
