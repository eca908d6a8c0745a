//! Commands that select a member by its name.

use e2e::{Api, Cluster, Etcdctl, Program};

use super::commands::{etcdctl, listed, restart_as};

#[test]
fn member_commands_reject_an_empty_or_ambiguous_name() {
    let mut cluster = Cluster::with_options(
        "member-names",
        &[Program::Ours; 2],
        &[("strict-reconfig-check", "false")],
    );
    let url = e2e::etcd::peer_url(cluster.addresses().claim());
    etcdctl(cluster.member(0), &format!("member add x --learner --peer-urls={url}"));
    // This is the unstarted member's ID, and becomes another member's name.
    let id = listed(cluster.member(0), "").remove(0);
    let renamed = cluster.specs()[1].clone().set("name", &id);
    restart_as(&mut cluster, 1, &renamed);
    let before = etcdctl(cluster.member(1), "member list");
    let tool = |api| Etcdctl::new(Program::OurEtcdctl, api, cluster.endpoints());
    for (arguments, text) in [
        (&["retire", ""][..], "member name is empty"),
        (&["retire", "m0", " "], "member name is empty"),
        (&["replace", ""], "member name is empty"),
        (&["retire", &id], "2 members have"),
        (&["replace", &id], "2 members have"),
        (&["remove", ""], "bad member ID"),
        (&["promote", ""], "bad member ID"),
    ] {
        let error = tool(Api::V3).run(&[&["member"], arguments].concat()).stderr;
        assert!(error.contains(text), "{arguments:?}: {error}");
    }
    let error = tool(Api::V2).run(&["member", "remove", ""]).stderr;
    assert!(error.contains("Couldn't find") && !error.contains(&id), "{error}");
    assert_eq!(etcdctl(cluster.member(1), "member list"), before);
}
