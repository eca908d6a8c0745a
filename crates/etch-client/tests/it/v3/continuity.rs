//! What counts as evidence of a changed history, or of a current mirror.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::*;

fn header(cluster_id: u64, revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { cluster_id, revision, ..Default::default() })
}

#[tokio::test]
async fn a_watch_reports_changed_history_only_if_a_linearizable_read_confirms_it() {
    // The start revision, the revisions of the first and later streams, and the header of a read.
    for (name, start, [first, later], read, is_changed) in [
        ("lagging member", 0, [9, 3], header(1, 9), false),
        ("future start", 50, [9, 9], header(1, 9), false),
        ("a proxy repeats the start", 50, [50, 50], header(1, 9), false),
        ("reads are refused", 0, [9, 3], None, false),
        ("a proxy hides a restore", 0, [9, 10], header(1, 3), true),
        ("another cluster", 0, [9, 20], header(2, 20), true),
    ] {
        let is_later = AtomicBool::new(false);
        let member = Member::start(move |call| match call.method.as_str() {
            "Watch" => {
                let header = header(1, if is_later.swap(true, Relaxed) { later } else { first });
                Reply::message(&WatchResponse { header, created: true, ..Default::default() })
            }
            _ if read.is_none() || call.read::<RangeRequest>().serializable => {
                Reply::Refuse(Code::PermissionDenied, "no")
            }
            _ => Reply::message(&RangeResponse { header: read, ..Default::default() }),
        })
        .await;
        let mut watcher = client(&[&member.url]).watch(etch_client::op::watch("k", start));
        assert!(watcher.next().await.unwrap().created);
        assert_eq!(watcher.next().await.unwrap().is_history_changed(), is_changed, "{name}");
    }
}

#[tokio::test]
async fn confirmed_at_does_not_advance_while_a_mirror_is_missing_events() {
    let (compared, mut comparisons) = tokio::sync::watch::channel(0);
    let member = Member::start(move |call| {
        if call.method == "Watch" {
            return Reply::SendAndHold(vec![created()]);
        }
        let count = i64::from(call.read::<RangeRequest>().min_mod_revision > 0);
        compared.send_modify(|sum| *sum += count);
        Reply::message(&RangeResponse { header: header(1, 4 + count), count, ..Default::default() })
    })
    .await;
    let mirror = client(&[&member.url]).mirror("").await.unwrap();
    let listed_at = mirror.confirmed_at();
    tokio::time::timeout(2 * TIMEOUT, comparisons.wait_for(|sum| *sum >= 2))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(mirror.confirmed_at(), listed_at);
}

#[tokio::test]
async fn a_reconnecting_prefix_watcher_reads_one_key_instead_of_the_whole_prefix() {
    let member = Member::start(|call| match call.method.as_str() {
        "Watch" => {
            let progress = WatchResponse { header: header(0, 9), ..Default::default() };
            Reply::Send(vec![created(), prost::Message::encode_to_vec(&progress)])
        }
        _ => Reply::message(&RangeResponse { header: header(0, 9), ..Default::default() }),
    })
    .await;
    let mut watcher = client(&[&member.url]).watch(etch_client::op::watch_prefix("k", 0));
    for _ in 0..3 {
        assert!(!watcher.next().await.unwrap().canceled);
    }
    let reads = member.calls().into_iter().filter(|call| call.method == "Range");
    let ends = Vec::from_iter(reads.map(|call| call.read::<RangeRequest>().range_end));
    assert!(!ends.is_empty() && ends.iter().all(|end| end == "k\0"), "{ends:?}");
}
