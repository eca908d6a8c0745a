//! Coordination: a barrier, at which each worker waits until all have arrived.

use etch_client::{Client, Error, Session, op};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    let session = Session::new(etcd, 10).await?;
    let arrive = async |name: &str| {
        etcd.put(op::put_leased(format!("/examples/barrier/{name}"), "", session.lease())).await?;
        etcd.mirror("/examples/barrier/").await?.wait_for(|state| state.keys.len() == 3).await
    };
    tokio::try_join!(arrive("a"), arrive("b"), arrive("c"))?;
    session.close().await
}
