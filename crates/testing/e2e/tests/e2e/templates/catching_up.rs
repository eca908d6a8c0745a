//! A distant member, and keys that change faster than a template can read them.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use e2e::{Cluster, SetAtEnd, eventually, http, simulate_latency};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

use super::{Host, TIMEOUT};
use crate::locks::link::with_site;

const ENTRIES: usize = 50;
const LATENCY: Duration = Duration::from_millis(10);
const CHURN_INTERVAL: Duration = Duration::from_millis(200);

/// Lists the entries, and reads another key for each.
const TEMPLATE: &str =
    r#"printf %s '{{range ls "/list"}}{{keyOrDefault (print "/detail/" .Key) "0"}} {{end}}' > t"#;

/// Adds entry `number`, and removes the oldest. Numbers begin at 1.
type Replace = fn(&Cluster, usize);

fn replace_in_v3(cluster: &Cluster, number: usize) {
    let mut requests = Vec::new();
    for directory in ["/detail", "/list"] {
        let [key, old] =
            [number, number.saturating_sub(ENTRIES)].map(|it| format!("{directory}/{it}"));
        let value = number.to_string().into();
        let put = PutRequest { key: key.into(), value, ..PutRequest::default() };
        let delete = DeleteRangeRequest { key: old.into(), ..DeleteRangeRequest::default() };
        requests.extend([Request::RequestPut(put), Request::RequestDeleteRange(delete)]);
    }

    let success = requests.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    cluster
        .connect(0)
        .txn(&TxnRequest { success, ..TxnRequest::default() })
        .expect("a transaction");
}

fn replace_in_v2(cluster: &Cluster, number: usize) {
    let (member, old) = (cluster.member(0).client(), number.saturating_sub(ENTRIES));
    for directory in ["detail", "list"] {
        e2e::v2::put(member, &format!("{directory}/{number}"), &format!("value={number}"));
    }
    for directory in ["list", "detail"] {
        http::form(member, "DELETE", &format!("/v2/keys/{directory}/{old}"), "").expect("a delete");
    }
}

/// Runs `test` with a host whose member is [`LATENCY`] away, and has all entries.
fn with_distant_host(replace: Replace, test: impl FnOnce(&Cluster, &Host)) {
    with_site(async |site| {
        let link = site.link().await;
        link.delay_requests(LATENCY);
        link.delay_responses(LATENCY);

        tokio::task::block_in_place(|| {
            (1..=ENTRIES).for_each(|number| replace(&site.cluster, number));
            let host = Host::at(&link.url);
            host.sh(TEMPLATE);
            test(&site.cluster, &host);
        });
        Ok(())
    });
}

/// The sorted numbers in the file. An entry whose other key was missing is 0.
fn entries(host: &Host) -> Vec<usize> {
    let text = host.read("out/a");
    let mut numbers: Vec<_> =
        text.split_whitespace().map(|it| it.parse().expect("a number")).collect();
    numbers.sort_unstable();
    numbers
}

/// Passes each version of the file to `check`, until three changes have reached it. The changes
/// never pause.
fn follow_churn(replace: Replace, check: fn(&[usize])) {
    with_distant_host(replace, |cluster, host| {
        let (newest, has_ended) = (AtomicUsize::new(ENTRIES), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let _end = SetAtEnd(&has_ended);
            scope.spawn(|| {
                while !has_ended.load(Relaxed) {
                    replace(cluster, newest.fetch_add(1, Relaxed) + 1);
                    simulate_latency(CHURN_INTERVAL);
                }
            });

            let _running = host.start("-template t:out/a");
            for _ in 0..3 {
                let written = newest.load(Relaxed);
                eventually("a later entry in the file", TIMEOUT, || {
                    let entries = entries(host);
                    let last = *entries.last()?;
                    check(&entries);
                    (last > written).then_some(())
                });
            }
        });
    });
}

#[test]
fn each_render_shows_one_revision_while_v3_keys_keep_changing() {
    follow_churn(replace_in_v3, |entries| {
        assert_eq!(entries, Vec::from_iter(entries[0]..entries[0] + ENTRIES));
    });
}

#[test]
fn changes_reach_the_file_while_v2_keys_keep_changing() {
    // v2 has no transactions, so the old and the new entry can both exist.
    follow_churn(replace_in_v2, |entries| {
        assert!((ENTRIES..=ENTRIES + 1).contains(&entries.len()), "{entries:?}");
    });
}

#[test]
fn a_render_that_compactions_overtake_is_logged_and_finishes_later() {
    with_distant_host(replace_in_v3, |cluster, host| {
        let running = host.start("-template t:out/a -backend etcdv3");
        let client = cluster.connect(0);
        eventually("the log message", TIMEOUT, || {
            client.compact(client.put("/other", "")).expect("a compaction");
            client.put("/detail/1", "1");
            running.0.log().contains("Cannot finish the render").then_some(())
        });

        replace_in_v3(cluster, ENTRIES + 1);
        let expected = Vec::from_iter(2..=ENTRIES + 1);
        eventually("the last entry", TIMEOUT, || (entries(host) == expected).then_some(()));
    });
}
