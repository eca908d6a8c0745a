//! A lock: work stops when the lock is lost, and its result is written only while it is held.

use etch_client::{Client, Error, Txn, op};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    let guard = etcd.lock("/examples/lock", 10).await?;
    assert!(etcd.try_lock("/examples/lock", 10).await?.is_none());

    let report = tokio::select! {
        report = async { "the result of long work" } => report,
        () = guard.lost() => return Err(Error::SessionExpired),
    };
    let write = Txn::new().when(guard.fence()).then(op::put("/examples/report", report));
    assert!(write.commit(etcd).await?.succeeded);
    guard.release().await
}
