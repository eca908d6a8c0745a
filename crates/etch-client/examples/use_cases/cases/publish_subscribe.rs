//! Publish and subscribe: a subscriber gets every change after the revision that it knows.

use etch_client::futures_util::TryStreamExt as _;
use etch_client::{Client, Error, op};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    let known = etcd.put_value("/examples/config/level", "info").await?;
    let mut changes = etcd.events(op::watch_prefix("/examples/config/", known + 1));

    etcd.put_value("/examples/config/level", "debug").await?;
    let change = changes.try_next().await?.and_then(|event| event.kv);
    assert_eq!(change.unwrap_or_default().value, "debug");
    Ok(())
}
