//! Load balancing: requests go round-robin to the live backends, without a call to the cluster.

use etch_client::{Client, Error, Session, op};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    let session = Session::new(etcd, 10).await?;
    for name in ["a", "b"] {
        etcd.put(op::put_leased(format!("/examples/backends/{name}"), name, session.lease()))
            .await?;
    }

    let backends = etcd.mirror("/examples/backends/").await?;
    let mut chosen = Vec::new();
    for request in 0..3 {
        chosen.extend(
            backends.state()?.keys.values().cycle().nth(request).map(|it| it.value.clone()),
        );
    }
    assert_eq!(chosen, ["a", "b", "a"]);
    session.close().await
}
