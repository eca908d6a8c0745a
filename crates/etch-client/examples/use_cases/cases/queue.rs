//! A queue: jobs are delivered in arrival order, each to one consumer.

use etch_client::etcdserverpb::RangeRequest;
use etch_client::etcdserverpb::range_request::{SortOrder, SortTarget};
use etch_client::{Client, Error, Txn, compare, op};

pub(super) async fn run(etcd: &Client) -> Result<(), Error> {
    for job in ["wash", "dry"] {
        etcd.put_value(format!("/examples/queue/{job}"), job).await?;
    }

    let sort_order = SortOrder::Ascend.into();
    let sort_target = SortTarget::Create.into();
    let oldest =
        RangeRequest { limit: 1, sort_order, sort_target, ..op::get_prefix("/examples/queue/") };
    let mut done = Vec::new();
    while let Some(job) = etcd.range(oldest.clone()).await?.kvs.pop() {
        let unclaimed = compare::modified_at(&job.key, job.mod_revision);
        if Txn::new().when(unclaimed).then(op::delete(&job.key)).commit(etcd).await?.succeeded {
            done.push(job.value);
        }
    }
    assert_eq!(done, ["wash", "dry"]);
    Ok(())
}
