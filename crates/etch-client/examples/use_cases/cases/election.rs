//! Monitoring and leader election: a standby takes over when the leader's lease expires.

use etch_client::{Client, Election, Error, Session};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    let (first, second) = (Session::new(etcd, 10).await?, Session::new(etcd, 10).await?);
    Election::campaign(&first, "/examples/leader", b"first").await?;

    let standby = Election::campaign(&second, "/examples/leader", b"second");
    let (leader, ()) = tokio::try_join!(standby, first.close())?;
    assert_eq!(etcd.get(leader.key()).await?.unwrap_or_default().value, "second");
    second.close().await
}
