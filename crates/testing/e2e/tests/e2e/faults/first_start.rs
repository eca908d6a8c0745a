//! Kills a member during its first start. It must start again, whatever it has written by then.

use std::time::Instant;

use e2e::{Cluster, Program, http};

/// Number of kills, spread evenly over the duration of a first start.
const KILLS: u32 = 16;

#[test]
fn a_member_killed_during_bootstrap_can_restart() {
    // The first use of the binary may compile it, which is not part of the start.
    let _ = Program::Ours.path();
    let began = Instant::now();
    let mut cluster = Cluster::start("founding", Program::Ours, 1);
    let whole_start = began.elapsed();
    for moment in 0..KILLS {
        cluster.member_mut(0).kill9();
        std::fs::remove_dir_all(cluster.specs()[0].data_dir()).expect("remove the data directory");
        cluster.spawn_all();
        std::thread::sleep(whole_start * moment / KILLS);
        let member = cluster.member_mut(0);
        member.kill_and_restart();
        let v2 = http::get(member.client(), "/v2/keys/").expect("GET /v2/keys");
        assert_eq!(v2.status, 200, "the v2 API is on as on any fresh directory");
    }
}
