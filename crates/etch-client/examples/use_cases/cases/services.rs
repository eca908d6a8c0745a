//! Service discovery: an instance registers under a lease, and a consumer follows the list.

use etch_client::{Client, Error, Session, op};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    let instances = etcd.mirror("/examples/services/web/").await?;

    let session = Session::new(etcd, 10).await?;
    etcd.put(op::put_leased("/examples/services/web/1", "web-1:80", session.lease())).await?;
    instances.wait_for(|state| state.keys.len() == 1).await?;

    // If the instance dies instead, its key expires after 10 seconds.
    session.close().await?;
    instances.wait_for(|state| state.keys.is_empty()).await?;
    Ok(())
}
