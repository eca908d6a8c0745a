//! The crate `etch-client` and its examples, against real members.

#[path = "../../../../etch-client/examples/use_cases/cases/mod.rs"]
mod use_cases;

mod applications;
mod failover;
mod restored_cluster;
mod unread_streams;

use std::time::Duration;

use e2e::{Cluster, Program};
use etch_client::etcdserverpb::{CompactionRequest, RangeRequest};
use etch_client::futures_util::{StreamExt as _, TryStreamExt as _};
use etch_client::{Client, Error, Txn, op};

/// The runtime has one thread, so the client's tasks stand still while the test blocks.
fn with_client(test: impl AsyncFnOnce(&mut Cluster, Client) -> Result<(), Error>) {
    let mut cluster = Cluster::start("rust-client", Program::Ours, 1);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let client = Client::connect(cluster.endpoints()).await.expect("connect");
        let test = tokio::time::timeout(Duration::from_secs(120), test(&mut cluster, client));
        test.await.expect("in time").expect("no error");
    });
}

#[test]
fn the_examples_can_run_twice() {
    with_client(async |_, etcd| {
        use_cases::run_all(&etcd).await?;
        use_cases::run_all(&etcd).await
    });
}

#[test]
fn a_page_that_is_too_large_is_read_again_with_fewer_keys() {
    with_client(async |_, etcd| {
        for key in ["a", "b", "c"] {
            etcd.put_value(key, [0; 600]).await?;
        }
        let pages = etcd.with_response_limit(1000).pages(op::get_prefix(""));
        let sizes: Vec<usize> = pages.map_ok(|page| page.kvs.len()).try_collect().await?;
        assert_eq!(sizes, [1, 1, 1]);
        Ok(())
    });
}

#[test]
fn pagination_reads_one_revision_and_reports_its_compaction() {
    with_client(async |_, etcd| {
        for key in ["\0", "a", "a\0", "b", "c"] {
            etcd.put_value(key, "old").await?;
        }
        let mut pages = etcd.pages(RangeRequest { limit: 2, ..op::get_prefix("") });
        assert_eq!(pages.try_next().await?.expect("a page").kvs[0].key, "\0");
        let revision = etcd.put_value("a\0", "new").await?;
        let second = pages.try_next().await?.expect("a page");
        assert_eq!((&*second.kvs[0].key, &*second.kvs[0].value), (&b"a\0"[..], &b"old"[..]));
        etcd.compact(CompactionRequest { revision, physical: false }).await?;
        assert!(pages.try_next().await.is_err_and(|error| error.is_compacted()));
        let events: Vec<_> = etcd.events(op::watch("a", 1)).collect().await;
        assert!(matches!(&events[..], [Err(error)] if error.is_compacted()));
        Ok(())
    });
}

#[test]
fn a_mirror_recovers_from_a_compaction_during_an_outage() {
    with_client(async |cluster, etcd| {
        let mirror = etcd.mirror("m/").await?;
        etcd.put_value("m/gone", "1").await?;
        mirror.wait_for(|state| state.keys.len() == 1).await?;
        cluster.member_mut(0).kill9();
        *cluster.member_mut(0) = cluster.specs()[0].start();
        let other = cluster.etcdctl();
        for line in ["del m/gone", "put m/new 1", "put n 1", "compaction 5"] {
            drop(other.run(&Vec::from_iter(line.split(' '))).success());
        }
        assert!(mirror.wait_for(|state| state.revision == 5).await?.keys.keys().eq(["m/new"]));
        etcd.delete("m/new").await?;
        mirror.wait_for(|state| state.keys.is_empty()).await.map(drop)
    });
}

#[test]
fn a_lost_lock_fails_fenced_transactions_and_dropping_a_lock_releases_it() {
    with_client(async |_, etcd| {
        let first = etcd.lock("lock", 600).await?;
        tokio::join!(first.lost(), etcd.delete(first.key())).1?;
        let second = etcd.try_lock("lock", 600).await?.expect("a free lock");
        assert!(second.token() > first.token());
        assert!(!Txn::new().when(first.fence()).commit(&etcd).await?.succeeded);
        drop(second);
        etcd.lock("lock", 600).await?.release().await
    });
}

#[test]
fn a_waiter_whose_key_is_gone_does_not_get_the_lock() {
    with_client(async |_, etcd| {
        let _holder = etcd.lock("lock", 600).await?;
        let delete_both = async {
            etcd.mirror("lock/").await?.wait_for(|state| state.keys.len() == 2).await?;
            etcd.delete_range(op::delete_prefix("lock/")).await
        };
        let (waiter, deleted) = tokio::join!(etcd.lock("lock", 600), delete_both);
        assert!(matches!(waiter, Err(Error::SessionExpired)));
        deleted.map(drop)
    });
}

#[test]
fn resuming_a_watch_after_the_header_revision_misses_no_event() {
    with_client(async |_, etcd| {
        for _ in 0..40 {
            etcd.put_value("k", [0; 40_000]).await?;
        }
        let (mut start, mut events) = (1, 0);
        while start <= 41 {
            let responses = etcd.watch(op::watch("k", start)).into_stream();
            let response = responses.skip(1).try_next().await?.expect("events");
            events += response.events.len();
            start = response.header.unwrap_or_default().revision + 1;
        }
        assert_eq!(events, 40);
        Ok(())
    });
}
