//! The member to which a request is sent, and what happens when that member fails.

use std::time::Duration;

use bytes::Bytes;
use config::ProxyMode;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};

use crate::cluster::Behaviour::{
    Fails, HangsUp, IsFarAway, IsSilent, IsStuck, LeadsBack, Refuses, Responds,
};
use crate::cluster::{TIMEOUT, cluster, settings, start};

#[tokio::test]
async fn requests_and_responses_are_forwarded_whole() {
    let cluster = cluster(&[Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    let response = proxy.told("PUT /v2/keys/a%2Fb?prevExist=false", "value=1").await;
    let line = "a: PUT /v2/keys/a%2Fb?prevExist=false value=1";
    assert_eq!(response, (200, line.to_owned()));
    assert_eq!(cluster.got(), [format!("{line} for 10.0.0.9")]);
    cluster.is_now("a", Fails);
    assert_eq!(proxy.told("GET /x", "").await, (500, "broken".to_owned()));
    assert_eq!(proxy.told("GET /x", "").await, (500, "broken".to_owned()), "still in the list");
}

#[tokio::test]
async fn http2_clients_are_served_too() {
    let cluster = cluster(&[Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    let stream = TokioIo::new(proxy.connect_http2());
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let ask = |number: usize| {
        let request = Request::post(format!("http://p:1/v2/keys/{number}"));
        request.body(Full::new(Bytes::from("value=1"))).unwrap()
    };
    let (one, two) = (sender.send_request(ask(1)), sender.send_request(ask(2)));
    for (number, response) in [(1, one.await.unwrap()), (2, two.await.unwrap())] {
        assert_eq!(response.status(), 200);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(body, format!("a: POST /v2/keys/{number} value=1"));
    }
    let head = Request::head("http://p:1/metrics").body(Full::default()).unwrap();
    let body = sender.send_request(head).await.unwrap().into_body();
    assert_eq!(body.collect().await.unwrap().to_bytes(), "");
}

#[tokio::test]
async fn the_upstream_connection_is_reused_across_requests() {
    let cluster = cluster(&[Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    for _ in 0..5 {
        assert_eq!(proxy.told("GET /x", "").await.0, 200);
    }
    assert_eq!(cluster.made(), 1);
}

/// A connection with a read timeout must not be reused: the timeout would continue between two
/// requests, and could end too early for the second one.
#[tokio::test]
async fn upstream_connections_are_not_reused_when_a_read_timeout_is_set() {
    let cluster = cluster(&[Responds]);
    let mut settings = settings(ProxyMode::On);
    settings.read_timeout = Some(TIMEOUT);
    let proxy = start(&cluster, settings).await;
    for made in 1..=3 {
        assert_eq!(proxy.told("GET /x", "").await.0, 200);
        assert_eq!(cluster.made(), made);
    }
}

#[tokio::test]
async fn requests_fail_over_when_a_member_refuses_connections() {
    let cluster = cluster(&[Responds, Refuses, Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    for _ in 0..20 {
        assert_eq!(proxy.told("POST /v2/keys/q", "value=1").await.0, 200);
    }
    let listed = proxy.told("GET /v2/config/local/proxy", "").await.1;
    assert!(listed.contains("http://a:1") && listed.contains("http://c:1"), "{listed}");
    // The order is random, so member `b` may not have been tried. It is skipped only if it was
    // tried.
    let metrics = proxy.told("GET /metrics", "").await.1;
    let was_tried = metrics.contains("failed_sending_request");
    assert_eq!(was_tried, !listed.contains("http://b:1"), "{metrics}");
}

#[tokio::test]
async fn when_a_member_hangs_up_reads_are_retried_but_writes_are_not() {
    for (method, attempts) in [("GET", 3), ("HEAD", 3), ("PUT", 1), ("POST", 1), ("DELETE", 1)] {
        let cluster = cluster(&[HangsUp, HangsUp, HangsUp]);
        let proxy = start(&cluster, settings(ProxyMode::On)).await;
        let (status, body) = proxy.told(&format!("{method} /v2/keys/a"), "").await;
        assert_eq!(status, 502, "{method}");
        let message = format!("httpproxy: unable to get response from {attempts} endpoint(s)");
        let expected =
            if method == "HEAD" { String::new() } else { format!(r#"{{"message":"{message}"}}"#) };
        assert_eq!(body, expected);
        assert_eq!(cluster.got().len(), attempts, "{method}");
    }
}

#[tokio::test]
async fn a_request_that_loops_back_to_the_proxy_gets_508() {
    let cluster = cluster(&[LeadsBack, LeadsBack, Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    assert_eq!(proxy.told("POST /v2/keys/a", "value=1").await.0, 200);
    let again =
        proxy.ask_with("GET /x", &format!("X-Etcd-Proxy: {}", cluster.proxy_id()), "").await;
    assert!(again.starts_with("HTTP/1.1 508 "), "{again}");
    assert_eq!(proxy.ask_with("GET /x", "X-Etcd-Proxy: another", "").await.get(9..12), Some("200"));
}

#[tokio::test]
async fn an_error_is_returned_when_no_member_responds() {
    let cluster = cluster(&[Responds, Responds]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    cluster.is_now("a", Refuses);
    cluster.is_now("b", Refuses);
    let unable = r#"{"message":"httpproxy: unable to get response from 2 endpoint(s)"}"#;
    assert_eq!(proxy.told("PUT /v2/keys/a", "value=1").await, (502, unable.to_owned()));
    let none = r#"{"message":"httpproxy: zero endpoints currently available"}"#;
    assert_eq!(proxy.told("GET /v2/keys/a", "").await, (503, none.to_owned()));
    assert_eq!(proxy.told("GET /v2/config/local/proxy", "").await.1, "{\"endpoints\":[]}\n");
}

#[tokio::test]
async fn unresponsive_members_cause_a_502_after_the_read_timeout() {
    let cluster = cluster(&[IsSilent, IsSilent]);
    let mut settings = settings(ProxyMode::On);
    settings.read_timeout = Some(Duration::from_millis(50));
    let proxy = start(&cluster, settings).await;
    assert_eq!(proxy.told("GET /v2/keys/a", "").await.0, 502);
    assert_eq!(cluster.got().len(), 2);
    cluster.has_connections(0).await;
}

#[tokio::test]
async fn a_dial_or_write_timeout_fails_over_to_the_next_member() {
    let limit = Some(Duration::from_millis(50));
    for (behaviour, body) in [(IsFarAway, 1), (IsStuck, 200_000)] {
        let cluster = cluster(&[behaviour, behaviour, Responds]);
        let mut settings = settings(ProxyMode::On);
        (settings.dial_timeout, settings.write_timeout) = (limit, limit);
        let proxy = start(&cluster, settings).await;
        let response = proxy.told("GET /v2/keys/a", &"x".repeat(body)).await;
        assert_eq!(response.0, 200, "{behaviour:?}");
    }
}
