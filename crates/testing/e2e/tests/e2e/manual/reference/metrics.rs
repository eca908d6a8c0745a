//! The server's metrics, from a member with all features on.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use e2e::etcd::START_TIMEOUT;
use e2e::{Authority, Cluster, Etcdctl, Program, TempDir, http};

use super::{ROOT, check_page, code, row, table_head};

const INTRODUCTION: &str = "# Metrics

A member serves these at `/metrics`; see [Monitor a cluster](../guides/observability.md). Some appear only with their feature,
or after their first event. [Compatibility](../compatibility.md) lists the metrics of Go's etcd that etch lacks.
";

/// The metrics that this test's member does not show. Their names are checked against the sources.
const UNPROVOKED: &str = r#"
# HELP etcd_network_server_stream_failures_total Streams that failed.
# TYPE counter
{API="",Type=""}
# HELP etcd_server_client_requests_total Requests by client API version.
# TYPE counter
{client_api_version="",type=""}
# HELP etcd_server_held_back_total Delays, rejections and disconnections because a resource was scarce.
# TYPE counter
{address="",outcome="",resource="",user=""}
# HELP etcd_tls_client_certificate_days_left Days until the certificate of a connected client expires.
# TYPE gauge
{due="",name=""}
"#;

#[derive(Default)]
struct Family {
    kind: String,
    labels: BTreeSet<String>,
    help: String,
}

#[test]
fn the_page_is_up_to_date() {
    // The process metrics exist only on Linux.
    if platform::IS_PORTABLE {
        return;
    }
    let directory = TempDir::new("reference");
    let cluster = start(&directory);
    let member = cluster.member(0).client();
    Etcdctl::ours(cluster.endpoints()).ok(&["limit", "set", "k", "--rate=1MB/s", "--size=1MB"]);
    for (method, path, body) in [
        ("POST", "/v3/kv/put", r#"{"key":"aw=="}"#),
        (
            "POST",
            "/v3/maintenance/alarm",
            r#"{"action":"ACTIVATE","memberID":"5","alarm":"NOSPACE"}"#,
        ),
        ("GET", "/v2/keys/", ""),
        ("GET", "/v2/keys/none", ""),
        ("GET", "/livez", ""),
    ] {
        http::request(member, method, path, &[], body).expect("a response");
    }
    let mut missing = BTreeSet::new();
    names_in_sources(&Path::new(ROOT).join("crates/server"), &mut missing);
    let mut families = BTreeMap::new();
    parse(UNPROVOKED, &mut families);
    assert!(families.keys().all(|name| missing.contains(name)), "UNPROVOKED is stale");
    e2e::until(START_TIMEOUT, || {
        parse(&http::get(member, "/metrics").ok()?.body, &mut families);
        missing.retain(|name| !families.contains_key(name));
        missing.is_empty().then_some(())
    });
    assert!(missing.is_empty(), "make this test cause {missing:#?}");
    let mut page = INTRODUCTION.to_owned() + &table_head(&["Metric", "Type", "Labels", "Meaning"]);
    for (name, Family { kind, labels, help }) in families {
        page += &row(&[&code(&name), &kind, &Vec::from_iter(labels).join(", "), &help]);
    }
    check_page("metrics", &page);
}

fn start(directory: &TempDir) -> Cluster {
    let identity = Authority::new(directory.path(), "ca").server("member", &["localhost"]);
    Cluster::start_with("reference", &[Program::Ours; 2], |_, spec| {
        let url = spec.setting("listen-client-urls").expect("a URL").to_owned();
        let at = |port: &str| url.replace("http://", "").replace(":2379", port);
        let audit_log = spec.data_dir().with_extension("audit");
        spec.set("listen-client-urls", format!("{url},https://{}", at(":2443")))
            .set("cert-file", identity.cert.to_string_lossy())
            .set("key-file", identity.key.to_string_lossy())
            .set("listen-dns", at(":8053"))
            .set("archive-url", format!("file://{}", directory.join("archive").display()))
            .set("audit-log", audit_log.to_string_lossy())
            .set("enable-distributed-tracing", "true")
            .set("distributed-tracing-address", at(":4317"))
            .set("metrics", "extensive")
    })
}

/// Adds the string literals that look like metric names, so that the page misses none.
fn names_in_sources(path: &Path, names: &mut BTreeSet<String>) {
    let name = path.file_stem().unwrap_or_default();
    if ["tests", "generated", "v2proxy"].iter().any(|skipped| name == *skipped) {
        return;
    }
    for entry in path.read_dir().into_iter().flatten() {
        names_in_sources(&entry.expect("an entry").path(), names);
    }
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let is_name = |it: &&str| {
        it.starts_with("etcd_")
            && !it.ends_with('_')
            && it.matches('_').count() > 1
            && it.bytes().all(|it| it == b'_' || it.is_ascii_alphanumeric())
    };
    names.extend(text.split('"').filter(is_name).map(str::to_owned));
}

fn parse(scrape: &str, families: &mut BTreeMap<String, Family>) {
    for block in scrape.split("# HELP ").skip(1) {
        let mut lines = block.lines();
        let (name, help) = lines.next().and_then(|it| it.split_once(' ')).expect("a help text");
        let family = families.entry(name.to_owned()).or_default();
        family.help = help.to_owned();
        family.kind = lines.next().and_then(|it| it.rsplit(' ').next()).expect("a type").to_owned();
        let labels =
            lines.flat_map(|it| it.split(['{', ','])).filter_map(|it| it.split_once("=\""));
        family.labels.extend(labels.filter(|it| it.0 != "le").map(|it| code(it.0)));
    }
}
