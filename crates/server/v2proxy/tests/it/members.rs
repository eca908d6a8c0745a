//! How the proxy updates and stores the list of members.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use config::ProxyMode;
use v2proxy::{ClusterFile, ClusterFileError};

use crate::cluster::Behaviour::{Refuses, Responds};
use crate::cluster::{Directory, cluster, settings, start, until};

#[tokio::test]
async fn new_members_are_discovered_and_saved_to_the_cluster_file() {
    let cluster = cluster(&[Responds]);
    let mut settings = settings(ProxyMode::On);
    settings.refresh_interval = Duration::from_millis(5);
    let proxy = start(&cluster, settings).await;
    let path = proxy.directory.path().join("proxy/cluster");
    let text = || std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(text(), r#"{"PeerURLs":["http://a:2"]}"#);
    cluster.is_now("b", Responds);
    until(|| text() == r#"{"PeerURLs":["http://a:2","http://b:2"]}"#).await;
    let mode = std::fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    // The proxy now knows all members, so it no longer needs member `a`, from which it first
    // requested the list.
    cluster.is_now("a", Refuses);
    cluster.is_now("c", Responds);
    until(|| text().contains("http://c:2")).await;
    assert_eq!(proxy.told("GET /x", "").await.0, 200);
}

#[tokio::test]
async fn an_unreachable_member_is_used_again_after_it_recovers() {
    let cluster = cluster(&[Responds, Responds]);
    let mut settings = settings(ProxyMode::On);
    settings.refresh_interval = Duration::from_millis(1);
    settings.failure_wait = Duration::ZERO;
    let proxy = start(&cluster, settings).await;
    cluster.is_now("a", Refuses);
    cluster.is_now("b", Refuses);
    assert_eq!(proxy.told("GET /x", "").await.0, 502);
    cluster.is_now("b", Responds);
    assert_eq!(proxy.told("GET /x", "").await.0, 200);
}

#[test]
fn etcds_cluster_file_is_read_and_empty_or_malformed_files_are_refused() {
    let directory = Directory::new();
    let file = ClusterFile::below(directory.path()).unwrap();
    assert!(file.read().unwrap().is_none());
    let read = |text: &str| {
        std::fs::write(file.path(), text).unwrap();
        file.read()
    };
    // A proxy can read the file in the format written by etcd.
    let urls = read(r#"{"PeerURLs":["http://127.0.0.1:2380","http://127.0.0.1:3380"]}"#).unwrap();
    assert_eq!(urls.unwrap(), ["http://127.0.0.1:2380", "http://127.0.0.1:3380"]);
    assert!(matches!(read(r#"{"PeerURLs":[]}"#), Err(ClusterFileError::Empty(_))));
    for bad in ["", "{", "[]", r#"{"PeerURLs":"x"}"#, "\0\0"] {
        assert!(matches!(read(bad), Err(ClusterFileError::Malformed { .. })), "{bad:?}");
    }
}
