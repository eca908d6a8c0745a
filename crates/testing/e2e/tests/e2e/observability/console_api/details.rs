//! Pages with `with_details`, and the percentiles in the samples.

use e2e::v3::json::{number, text};
use e2e::{Cluster, Program, TIMEOUT, eventually};

use super::{list, unix_ms, write_v2};

#[test]
fn key_details_include_a_value_excerpt_ttl_and_author() {
    let cluster = Cluster::with_options("browse-details", &[Program::Ours], &[]);
    let (root, began) = (cluster.connect(0).enable_auth(), unix_ms());
    let value = format!("{}needle", "x".repeat(200));
    root.ok("lease/grant", r#"{"ID":7,"TTL":600}"#);
    root.ok("kv/put", format!(r#"{{"key":`a/k`,"value":`{value}`,"lease":7}}"#));
    root.ok("kv/put", r#"{"key":`a/sub/k`}"#);
    for method in ["etch/children", "etch/find"] {
        let page = root.ok(method, r#"{"prefix":`a/`,"with_details":true}"#);
        let key = &page["entries"][0];
        assert_eq!(text(&key["excerpt"]), value[..120]);
        assert_eq!([&key["user"], &key["cause"]], ["root", "client"]);
        assert!((500..=600).contains(&number(&key["ttl"])) && key["address"].is_string(), "{key}");
        assert!((began..=unix_ms()).contains(&number(&key["unix_ms"])), "{key}");
        assert!(page["entries"][1]["ttl"].is_null(), "{page}");

        let plain = &root.ok(method, r#"{"prefix":`a/`}"#)["entries"][0];
        assert!(["excerpt", "ttl", "user"].iter().all(|it| plain[it].is_null()), "{plain}");
    }
    let directory = &root.ok("etch/children", r#"{"skips_sizes":true}"#)["entries"][0];
    assert!(number(&directory["keys"]) == 2 && directory["bytes"].is_null(), "{directory}");
    let search = r#"{"pattern":"needle","searches_values":true,"with_details":true}"#;
    assert!(text(&root.ok("etch/find", search)["entries"][0]["excerpt"]).ends_with("needle"));
}

#[test]
fn v2_key_details_include_a_value_excerpt_ttl_and_timestamp() {
    let cluster = Cluster::with_options("browse-details-v2", &[Program::Ours], &[]);
    write_v2(cluster.member(0), "PUT", "/k", "value=v&ttl=600");
    let request = r#"{"v2":true,"prefix":`/`,"with_details":true}"#;
    let page = cluster.connect(0).ok("etch/children", request);
    let key = &page["entries"][0];
    assert_eq!((text(&key["excerpt"]), key["cause"].as_str()), ("v".to_owned(), Some("client")));
    assert!((500..=600).contains(&number(&key["ttl"])) && number(&key["unix_ms"]) > 0, "{key}");
}

#[test]
fn metric_samples_include_percentiles() {
    let cluster = Cluster::with_options("browse-samples", &[Program::Ours], &[]);
    let client = cluster.connect(0);
    for kind in ["read", "write", "log_sync", "commit"] {
        let [mean, median, tail] = ["ms", "p50_ms", "p99_ms"].map(|it| format!("{kind}_{it}"));
        let sample = eventually(kind, TIMEOUT, || {
            client.ok("kv/put", r#"{"key":`k`}"#);
            client.ok("kv/range", r#"{"key":`k`}"#);
            let response = client.ok("etch/samples", "{}");
            let has_all =
                |it: &&serde_json::Value| it[&mean].is_number() && it[&median].is_number();
            list(&response["samples"]).iter().find(has_all).cloned()
        });
        assert!(sample[&median].as_f64() <= sample[&tail].as_f64(), "{sample}");
    }
}
