//! Progress notifications, on which the watch cache of Kubernetes relies.

use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::v3::{Received, Stream, TIMEOUT};
use e2e::{Client, Cluster, Program};
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use proto::mvccpb::KeyValue;

const PODS: &[u8] = b"/registry/pods/";
const PODS_END: &[u8] = b"/registry/pods0";
/// Time without a response after which kube-apiserver repeats a progress request.
const ASK_AGAIN: Duration = Duration::from_millis(100);

/// Opens a watch and immediately requests a progress notification for it.
fn watch_and_ask(client: &Client, key: &[u8], range_end: &[u8], start_revision: i64) -> Stream {
    let watch = client.stream("/etcdserverpb.Watch/Watch", &[]);
    let create = WatchCreateRequest {
        key: Bytes::copy_from_slice(key),
        range_end: Bytes::copy_from_slice(range_end),
        start_revision,
        progress_notify: true,
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    watch.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    ask(&watch);
    watch
}

fn ask(watch: &Stream) {
    let request = RequestUnion::ProgressRequest(WatchProgressRequest {});
    watch.send(&WatchRequest { request_union: Some(request) });
}

/// Reads from a watch until a progress notification for `revision` or a later revision arrives. If
/// nothing arrives for a while, repeats the progress request, as kube-apiserver does. Fails if the
/// server sends a notification before all events up to its revision. Returns the revision of the
/// last delivered event.
fn read_until_progress(watch: &mut Stream, mut delivered: i64, revision: i64) -> i64 {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        assert!(Instant::now() < deadline, "no progress up to {revision} was told");
        let message = match watch.receive(ASK_AGAIN) {
            Received::Message(message) => message,
            Received::Timeout => {
                ask(watch);
                continue;
            }
            end @ Received::End(_) => panic!("the watch ended: {end:?}"),
        };
        let response = WatchResponse::decode(message).expect("a watch response");
        assert!(!response.canceled, "{response:?}");
        for event in &response.events {
            let pair = &event.kv.as_ref().expect("a pair").0;
            let changed = KeyValue::decode(&pair[..]).expect("a pair").mod_revision;
            assert_eq!(changed, delivered + 1, "an event is missing or comes twice");
            delivered = changed;
        }
        if response.events.is_empty() && !response.created {
            let received = response.header.expect("a header").revision;
            assert!(
                received <= delivered,
                "progress {received} was told after the event of {delivered}"
            );
            if received >= revision {
                return delivered;
            }
        }
    }
}

/// Tests for a bug of etcd before 3.4.25 and 3.5.8: it sent progress notifications for revisions
/// whose events it had not sent yet.
#[test]
fn a_progress_notification_never_arrives_before_earlier_events() {
    let cluster = Cluster::start("kubernetes-progress", Program::Ours, 1);
    let client = cluster.connect(0);
    let first = client.put([PODS, b"0"].concat(), "");
    for round in 0..20 {
        let mut last = first;
        // Each round watches from the first write of the test, so there are more and more past
        // events to send.
        let mut watch = watch_and_ask(&client, PODS, PODS_END, first);
        for number in 0..20 {
            last = client.put([PODS, format!("{number}").as_bytes()].concat(), "");
            ask(&watch);
        }
        let delivered = read_until_progress(&mut watch, first - 1, last);
        assert_eq!(delivered, last, "round {round}");
    }
}

/// Tests for a bug of etcd 3.4.25 and 3.5.8 to 3.5.12: it sent no progress notification for a new
/// watch without events. In Kubernetes, consistent reads of a resource without changes then timed
/// out.
#[test]
fn a_new_watch_without_events_gets_progress_notifications() {
    let cluster = Cluster::start("kubernetes-quiet", Program::Ours, 1);
    let client = cluster.connect(0);
    for _ in 0..20 {
        let revision = client.put(b"/registry/leases/busy", "");
        let mut watch = watch_and_ask(&client, PODS, PODS_END, revision);
        // There are no events in the watched range, so all revisions count as delivered.
        let _ = read_until_progress(&mut watch, revision, revision);
    }
}
