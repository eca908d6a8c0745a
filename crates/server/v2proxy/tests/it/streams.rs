//! Long responses: watches.

use config::ProxyMode;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::cluster::Behaviour::{IsSilent, Streams};
use crate::cluster::{Running, TIMEOUT, cluster, settings, start, until};

const WATCH: &[u8] = b"GET /v2/keys/a?wait=true&stream=true HTTP/1.1\r\nHost: p\r\n\r\n";

async fn watch(proxy: &Running) -> DuplexStream {
    let mut stream = proxy.connect();
    stream.write_all(WATCH).await.unwrap();
    stream
}

/// Reads from the stream until the text `end` has been received.
async fn read_to(stream: &mut DuplexStream, end: &str) -> String {
    let mut text = String::new();
    let reading = async {
        while !text.ends_with(end) {
            let mut bytes = [0; 1024];
            let size = stream.read(&mut bytes).await.unwrap();
            assert!(size > 0, "ended with {text:?}");
            text.push_str(std::str::from_utf8(&bytes[..size]).unwrap());
        }
    };
    tokio::time::timeout(TIMEOUT, reading).await.expect("received within the time limit");
    text
}

#[tokio::test]
async fn watch_events_are_forwarded_without_buffering() {
    let cluster = cluster(&[Streams]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    let mut client = watch(&proxy).await;
    let head = read_to(&mut client, "\r\n\r\n").await;
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "before any event: {head}");
    for event in ["one\n", "two\n"] {
        cluster.event(event).await;
        assert_eq!(read_to(&mut client, "\n\r\n").await, format!("4\r\n{event}\r\n"));
    }
    cluster.end_streams();
    assert_eq!(read_to(&mut client, "\r\n\r\n").await, "0\r\n\r\n");
}

#[tokio::test]
async fn a_client_disconnect_closes_the_upstream_connection() {
    for behaviour in [IsSilent, Streams] {
        let cluster = cluster(&[behaviour]);
        let proxy = start(&cluster, settings(ProxyMode::On)).await;
        let client = watch(&proxy).await;
        until(|| !cluster.got().is_empty()).await;
        cluster.has_connections(1).await;
        drop(client);
        cluster.has_connections(0).await;
    }
}

#[tokio::test]
async fn stopping_the_proxy_closes_open_watches() {
    let cluster = cluster(&[IsSilent]);
    let proxy = start(&cluster, settings(ProxyMode::On)).await;
    let mut client = watch(&proxy).await;
    until(|| !cluster.got().is_empty()).await;
    proxy.stop();
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(TIMEOUT, client.read_to_end(&mut rest)).await;
    assert_eq!(ended.expect("it ends").unwrap(), 0);
    cluster.has_connections(0).await;
}
