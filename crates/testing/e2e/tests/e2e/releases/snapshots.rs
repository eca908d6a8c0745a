//! Line 6: a saved snapshot is restored by either tool, and started by either server.

use e2e::{Api, Etcdctl, Program};

use super::{get, put, start_settled, with_program};
use crate::calls::Caller;

for_releases!(restored_and_started_by_either);

fn restored_and_started_by_either(go: Program) {
    let mut cluster = start_settled("release-snapshot", go, 1);
    put(&Caller::new(cluster.member(0).client()), "k", "v");
    let file = cluster.directory().join("saved.db").display().to_string();
    let etcdctl = Etcdctl::new(Program::OurEtcdctl, Api::V3, cluster.endpoints());
    let _ = etcdctl.run(&["snapshot", "save", &file]).success();
    let spec = cluster.specs()[0].clone();
    cluster.member_mut(0).kill9();

    let flags = ["name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"]
        .map(|flag| format!("--{flag}={}", spec.setting(flag).expect("a setting")));
    let go_tool = match go {
        Program::GoEtcd34 => (Program::GoEtcdctl34, &["snapshot", "restore"][..]),
        Program::GoEtcd351 => (Program::GoEtcdutl351, &["snapshot", "restore"][..]),
        _ => (go, &["restore"][..]),
    };
    let our_tool = (Program::OurEtcdutl, &["snapshot", "restore"][..]);
    for ((tool, command), server) in
        [(our_tool, Program::Ours), (our_tool, go), (go_tool, Program::Ours), (go_tool, go)]
    {
        std::fs::remove_dir_all(spec.data_dir()).expect("remove the old directory");
        let mut arguments = [command, &[&file]].concat();
        arguments.extend(flags.iter().map(String::as_str));
        let _ = Etcdctl::new(tool, Api::V3, Vec::new()).run(&arguments).success();
        let restored = with_program(&spec, server).start();
        let caller = Caller::new(restored.client());
        assert_eq!(get(&caller, "k"), "v", "restored by {tool:?}, started by {server:?}");
        put(&caller, "k", "new");
    }
}
