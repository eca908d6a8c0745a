//! Streams of the crate `etch-client` that are not read, against real members.

use std::time::Duration;

use e2e::{Cluster, Program};
use etch_client::futures_util::StreamExt as _;
use etch_client::{Client, Error, op};

async fn calls_go_on_and_no_event_is_lost(program: Program) -> Result<(), Error> {
    let cluster = Cluster::start("busy-consumers", program, 1);
    let etcd = Client::connect(cluster.endpoints()).await?;
    let first = etcd.put_value("k", "").await?;
    let mut streams = Vec::from_iter((0..12).map(|_| etcd.events(op::watch("k", first))));
    for events in &mut streams {
        events.next().await.expect("an event")?;
    }
    for _ in 0..30 {
        etcd.put_value("k", vec![0; 100_000]).await?;
        etcd.get("k").await?;
    }
    for events in &mut streams {
        for revision in first + 1..=first + 30 {
            let event = tokio::time::timeout(Duration::from_secs(30), events.next()).await;
            let event = event.expect("in time").expect("an event")?;
            assert_eq!(event.kv.unwrap_or_default().mod_revision, revision);
        }
    }
    Ok(())
}

#[tokio::test]
async fn an_unread_stream_blocks_no_call_and_loses_no_event() {
    calls_go_on_and_no_event_is_lost(Program::Ours).await.unwrap();
}

#[cfg(feature = "real")]
#[tokio::test]
async fn an_unread_stream_from_a_go_server_blocks_no_call_and_loses_no_event() {
    calls_go_on_and_no_event_is_lost(Program::GoEtcd34).await.unwrap();
}
