//! Tests that our server can use data directories that Go's servers wrote.

use std::path::Path;
use std::time::Duration;

use e2e::{Etcd, Program, http};

use super::client_view::ClientView;
use super::load;
use super::site::{CHECKPOINTS, Site, checkpoints};

const PATIENCE: Duration = Duration::from_secs(20);

#[test]
fn dirs_of_go_34() {
    adopt(Program::GoEtcd34, "3.4.0");
}

#[test]
fn dirs_of_go_351() {
    adopt(Program::GoEtcd351, "3.5.0");
}

fn adopt(program: Program, version: &str) {
    let site = Site::new("from-go");
    let dir = site.path("dir");
    let mut go = site.start(program, &dir, &[]);
    load::both(&go, "early");
    load::v2(&go, "PUT", "/v2/keys/early/expiring", "value=v&ttl=9000");
    wait_cluster_version(&go, version);
    let early = ClientView::of(&go, "early");
    go.kill9();
    let copy = site.copy(&dir, "early");
    assert_ours_answers(&site, &copy, "early", &early);
    let mut go = site.start(program, &dir, checkpoints(program));
    load::both(&go, "late");
    let late = ClientView::of(&go, "late");
    late.assert_full();
    go.kill9();
    let killed = site.copy(&dir, "killed");
    assert_ours_answers(&site, &killed, "late", &late);
    let mut go = site.start(program, &dir, checkpoints(program));
    go.terminate();
    assert_ours_answers(&site, &dir, "late", &late);
}

/// Starts our server with a data directory that Go's server wrote. Our server must return the same
/// data as Go's did, accept writes, and serve the v2 API without a flag.
#[track_caller]
fn assert_ours_answers(site: &Site, dir: &Path, tag: &str, expected: &ClientView) {
    let spec = site.describe(Program::Ours, dir, &CHECKPOINTS).unset("enable-v2");
    let mut ours = spec.start();
    assert_eq!(&ClientView::of(&ours, tag), expected);
    load::both(&ours, "ours");
    // Keys with a TTL must still expire.
    load::v2(&ours, "PUT", "/v2/keys/brief", "value=v&ttl=1");
    e2e::eventually("the end of a key", PATIENCE, || {
        let reply = http::get(ours.client(), "/v2/keys/brief").ok()?;
        (reply.status == 404).then_some(())
    });
    let after = ClientView::of(&ours, "ours");
    ours.kill9();
    ours.restart();
    assert_eq!(ClientView::of(&ours, "ours"), after);
    ours.terminate();
}

/// Waits until the cluster version is `version`. The leader sets the cluster version some time
/// after its start, with a separate log entry.
#[track_caller]
pub(super) fn wait_cluster_version(server: &Etcd, version: &str) {
    let wanted = format!("\"etcdcluster\":\"{version}\"");
    e2e::eventually(&wanted, PATIENCE, || {
        let reply = http::get(server.client(), "/version").ok()?;
        reply.body.contains(&wanted).then_some(())
    });
}
