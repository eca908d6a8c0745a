//! The warning and the alarm of the storage quota.

use e2e::{Client, Cluster, Program, TIMEOUT, eventually, metrics};

use super::{purge, put_request};

#[test]
fn a_filling_database_warns_and_accepts_writes_again_once_space_is_available() {
    let mut cluster =
        Cluster::with_options("quota", &[Program::Ours], &[("quota-backend-bytes", "2000000")]);
    let fill = |member: &Client| {
        let put = |number| member.call("kv/put", put_request(&format!("old{number}"), 50_000));
        assert!((0..5000).any(|number| put(number)["code"] == 8));
        eventually("the alarm", TIMEOUT, || member.status().get("errors").cloned());
    };
    let wait_for_space = |member: &Client| {
        eventually("a write", TIMEOUT, || {
            member.call("kv/put", put_request("a", 1)).get("header").cloned()
        });
    };
    let member = cluster.connect(0);
    fill(&member);
    metrics::wait_for(cluster.member(0).client(), "\netcd_server_quota_backend_warning 1");
    cluster.member_mut(0).wait_log("80 % of its quota", TIMEOUT);
    purge(&member);
    wait_for_space(&member);
    metrics::wait_for(cluster.member(0).client(), "\netcd_server_quota_backend_warning 0");
    fill(&member);
    cluster.member_mut(0).kill9();
    let larger = cluster.specs()[0].clone().unset("quota-backend-bytes").start();
    wait_for_space(&larger.connect());
}
