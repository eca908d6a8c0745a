//! Tests that servers of release 3.4 refuse a data directory whose cluster version is 3.5.0.

use e2e::etcd::STOP_PATIENCE;
use e2e::{Exit, Program};

use super::client_view::ClientView;
use super::from_go::wait_cluster_version;
use super::load;
use super::site::{CHECKPOINTS, FORCED, Site};

/// The error of a 3.4 server if the cluster version in the data directory is higher than the
/// server's own version.
const REFUSAL: &str = "cluster cannot be downgraded (current version: 3.4.23 is lower than \
                       determined cluster version: 3.5)";

/// The cluster version is raised to 3.5 only when a server of Go's 3.5 is the leader. Our server
/// then keeps the raised version, and still accepts v2 writes.
#[test]
fn a_raised_version_is_kept_and_shuts_out_34() {
    let site = Site::new("raised");
    let dir = site.path("dir");
    let mut ours = site.start(Program::Ours, &dir, &CHECKPOINTS);
    load::both(&ours, "before");
    wait_cluster_version(&ours, "3.4.0");
    ours.terminate();
    let mut go = site.start(Program::GoEtcd351, &dir, &[]);
    wait_cluster_version(&go, "3.5.0");
    go.terminate();
    ours.restart();
    wait_cluster_version(&ours, "3.5.0");
    load::both(&ours, "after");
    let expected = ClientView::of(&ours, "after");
    expected.assert_full();
    ours.kill9();
    for settings in [&[][..], &FORCED] {
        let name = format!("refused-{}", settings.len());
        let copy = site.copy(&dir, &name);
        let spec = site.describe(Program::GoEtcd34, &copy, settings);
        let (exit, log) = spec.run_to_end(STOP_PATIENCE);
        assert!(exit != Exit::Code(0) && log.contains(REFUSAL), "{exit:?}: {log}");
    }
    let copy = site.copy(&dir, "accepted");
    let mut go = site.start(Program::GoEtcd351, &copy, &FORCED);
    assert_eq!(ClientView::of(&go, "after"), expected);
    wait_cluster_version(&go, "3.5.0");
    go.terminate();
}
