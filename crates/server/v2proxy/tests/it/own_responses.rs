//! Requests that the proxy handles itself.

use config::ProxyMode;

use crate::cluster::Behaviour::Responds;
use crate::cluster::{cluster, settings, start, start_with};

#[tokio::test]
async fn a_readonly_proxy_forwards_only_get_requests() {
    let cluster = cluster(&[Responds]);
    let proxy = start(&cluster, settings(ProxyMode::Readonly)).await;
    for method in ["PUT", "POST", "DELETE", "HEAD", "OPTIONS", "PATCH"] {
        assert_eq!(proxy.told(&format!("{method} /v2/keys/a"), "").await, (501, String::new()));
    }
    assert!(cluster.got().is_empty());
    assert_eq!(proxy.told("GET /v2/keys/a", "").await.0, 200);
}

#[tokio::test]
async fn config_metrics_and_options_requests_are_served_without_forwarding() {
    let cluster = cluster(&[Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    let listed = proxy.ask("GET /v2/config/local/proxy", "").await;
    assert!(listed.starts_with("HTTP/1.1 200 OK\r\n"), "{listed}");
    assert!(listed.contains("\r\nContent-Type: text/plain; charset=utf-8\r\n"), "{listed}");
    assert!(listed.contains("\r\nAccess-Control-Allow-Origin: *\r\n"), "{listed}");
    assert!(listed.ends_with("\r\n\r\n{\"endpoints\":[\"http://a:1\"]}\n"), "{listed}");
    let refused = proxy.ask("PUT /v2/config/local/proxy", "").await;
    assert!(refused.starts_with("HTTP/1.1 405 ") && refused.contains("\r\nAllow: GET\r\n"));
    assert_eq!(proxy.told("OPTIONS /v2/keys/a", "").await, (200, String::new()));
    assert!(cluster.got().is_empty());
    assert_eq!(proxy.told("PROPFIND /v2/keys/a", "").await.0, 200);
    let metrics = proxy.told("GET /metrics", "").await.1;
    for line in [
        "etcd_proxy_requests_total{method=\"OTHER\"} 1\n",
        "etcd_proxy_handled_total{code=\"200\",method=\"OTHER\"} 1\n",
        "etcd_proxy_handling_duration_seconds_count{method=\"OTHER\"} 1\n",
    ] {
        assert!(metrics.contains(line), "{line}{metrics}");
    }
}

#[tokio::test]
async fn the_cors_headers_of_the_proxy_replace_those_of_members() {
    let cluster = cluster(&[Responds]);
    let proxy = start_with(&cluster, settings(ProxyMode::On), Some("http://x:1")).await;
    let allowed = proxy.ask_with("GET /a", "Origin: http://x:1", "").await;
    assert!(allowed.contains("\r\nAccess-Control-Allow-Origin: http://x:1\r\n"), "{allowed}");
    let refused = proxy.ask_with("GET /a", "Origin: http://y:1", "").await;
    assert!(!refused.contains("Access-Control"), "{refused}");
}
