//! Tests the lists of members and the statistics of a cluster.

use e2e::v3::json::parse;
use e2e::{Cluster, Etcd, Program, TIMEOUT, eventually, http};
use serde_json::Value;

e2e::on_both_servers!(V2: members_and_machines_are_sorted, statistics_show_the_role_and_traffic);

fn members_and_machines_are_sorted(program: Program) {
    let cluster = Cluster::start("v2-machines", program, 3);
    let follower = cluster.member((cluster.wait_leader(TIMEOUT) + 1) % 3);
    let mut urls = cluster.endpoints();
    urls.sort();
    // The follower may not have applied the client URLs of the last member yet.
    let machines = eventually("the client URLs of all members", TIMEOUT, || {
        let response = http::get(follower.client(), "/v2/machines").expect("machines");
        (response.body.matches("http").count() == urls.len()).then_some(response)
    });
    assert_eq!((machines.status, machines.body), (200, urls.join(", ")));
    let list = get(follower, "/v2/members");
    let members = list["members"].as_array().expect("a list");
    let ids: Vec<&str> = members.iter().filter_map(|member| member["id"].as_str()).collect();
    let number = |id: &&str| u64::from_str_radix(id, 16).expect("hexadecimal");
    assert!(ids.len() == 3 && ids.is_sorted_by_key(number), "{ids:?}");
    assert!(ids.iter().all(|id| format!("{:x}", number(id)) == *id), "{ids:?}");
}

fn statistics_show_the_role_and_traffic(program: Program) {
    let cluster = Cluster::start("v2-statistics", program, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let (leader, follower) = (cluster.member(leader), cluster.member((leader + 1) % 3));
    let refused = http::get(follower.client(), "/v2/stats/leader").expect("statistics");
    assert_eq!((refused.status, &*refused.body), (403, r#"{"message":"not current leader"}"#));
    let put = http::form(leader.client(), "PUT", "/v2/keys/k", "value=x").expect("put");
    assert_eq!(put.status, 201, "{put:?}");
    let followers = eventually("a response of each follower", TIMEOUT, || {
        let followers = get(leader, "/v2/stats/leader")["followers"].as_object()?.clone();
        let has_responded = |follower: &Value| follower["counts"]["success"].as_u64() > Some(0);
        (followers.len() == 2 && followers.values().all(has_responded)).then_some(followers)
    });
    for stats in followers.values() {
        let latency = |name: &str| stats["latency"][name].as_f64().expect("milliseconds");
        let [minimum, average, maximum] = ["minimum", "average", "maximum"].map(latency);
        assert!(minimum <= average && average <= maximum && maximum > 0.0, "{stats}");
        assert!(latency("current") > 0.0 && latency("standardDeviation") >= 0.0, "{stats}");
        assert!(stats["counts"]["fail"].is_u64(), "{stats}");
    }
    for (member, state, counter) in [
        (leader, "StateLeader", "sendAppendRequestCnt"),
        (follower, "StateFollower", "recvAppendRequestCnt"),
    ] {
        let stats = get(member, "/v2/stats/self");
        assert!(stats["state"] == state && stats[counter].as_u64() > Some(0), "{stats}");
        assert_eq!(stats["leaderInfo"]["leader"], get(leader, "/v2/stats/self")["id"]);
    }
    let store = get(leader, "/v2/stats/store");
    assert!(store["setsSuccess"].as_u64() > Some(0) && store["watchers"] == 0, "{store}");
}

fn get(member: &Etcd, path: &str) -> Value {
    parse(&http::get(member.client(), path).expect("a response").body)
}
