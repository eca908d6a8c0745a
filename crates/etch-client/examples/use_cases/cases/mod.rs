//! One file for each use case.

mod coordination;
mod election;
mod load_balancing;
mod lock;
mod publish_subscribe;
mod queue;
mod services;

use etch_client::{Client, Error};

pub(crate) async fn run_all(etcd: &Client) -> Result<(), Error> {
    services::run(etcd).await?;
    publish_subscribe::run(etcd).await?;
    load_balancing::run(etcd).await?;
    coordination::run(etcd).await?;
    lock::run(etcd).await?;
    queue::run(etcd).await?;
    election::run(etcd).await
}
