use e2e::{Cluster, Program};

use super::Kind::*;
use super::*;
use crate::sample::Metric;

#[test]
fn every_load_gets_correct_responses() {
    let cluster = Cluster::start("loads", Program::Ours, 1);
    let job = |kind, value_bytes| Job {
        load: Load { keys: 150, value_bytes, ..Load::new(kind, 4, 1) },
        endpoints: vec![cluster.member(0).client().to_string()],
        pids: vec![cluster.member(0).id()],
        token: None,
        warm_up: Duration::ZERO,
        // At a fixed rate, a slow machine still sends all 20 requests.
        window: Duration::from_millis(20),
        interval: Some(Duration::from_millis(1)),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let run = |job: Job| tokio::task::LocalSet::new().block_on(&runtime, job.run()).unwrap();
    let reads = [Get, Range(20), RangeStream(20), KeysOnly(20), Page(20), CountOnly];
    let watches = [Watch(8), CatchUp(20)];
    let writes = [Put, PutLease, Txn, Mixed, Delete, Keepalive, Lock];
    let http1 = [GatewayPut, V2Get, V2Set, V2QuorumGet, V2Watch];
    for kind in reads.into_iter().chain(watches).chain(writes).chain(http1) {
        let sample = run(job(kind, 256));
        assert!(sample.failed == 0 && sample.metrics[&Metric::P50Ms] > 0.0, "{kind:?}: {sample:?}");
    }
    let sample = run(job(Put, 2_000_000));
    assert!(sample.failed == 20 && sample.notes[0].contains("request is too large"), "{sample:?}");
}
