//! Tests `snapshot save` and `snapshot status` of our `etcdctl` and Debian's, each with our server
//! and with Debian's. Go's `etcdutl` then restores the saved files.

use e2e::{Api, Etcdctl, Program};

use super::load;
use super::site::Site;

const FORMATS: [&str; 4] = ["simple", "json", "fields", "table"];

#[test]
fn snapshots_are_the_same_to_either_tool() {
    let site = Site::new("saved");
    for program in [Program::Ours, Program::GoEtcd34] {
        let mut server = site.start(program, &site.path(&format!("{program:?}")), &[]);
        let keys = ["a", "b", "c"];
        for key in keys {
            load::v3(&server, &["put", key, &key.repeat(50_000)]);
        }
        for tool in [Program::OurEtcdctl, Program::GoEtcdctl34] {
            let client = Etcdctl::new(tool, Api::V3, vec![server.client_url()]);
            let file = site.path(&format!("{program:?}-{tool:?}.db"));
            let path = file.to_str().expect("a path in UTF-8");
            let saved = client.run(&["snapshot", "save", path]).success();
            assert_eq!(saved, format!("Snapshot saved at {path}\n"));
            for format in FORMATS {
                let status = ["snapshot", "status", path, "-w", format];
                let [ours, theirs] = [Program::OurEtcdctl, Program::GoEtcdctl34]
                    .map(|tool| Etcdctl::new(tool, Api::V3, vec![]).run(&status).success());
                assert_eq!(ours, theirs, "{program:?} {tool:?}");
            }
            let restored = site.path(&format!("{program:?}-{tool:?}"));
            let peer = format!("http://{}", server.peer());
            let mut restore = std::process::Command::new(Program::GoEtcdutl351.path());
            restore
                .args(["snapshot", "restore", "--name=m0", path])
                .arg(format!("--data-dir={}", restored.display()))
                .arg(format!("--initial-cluster=m0={peer}"))
                .arg(format!("--initial-advertise-peer-urls={peer}"));
            let _ = e2e::etcdctl::run(restore, "", e2e::etcd::STOP_PATIENCE).success();
        }
        server.terminate();
        let restored = site.path(&format!("{program:?}-{:?}", Program::OurEtcdctl));
        for program in [Program::GoEtcd351, Program::Ours] {
            let mut server = site.start(program, &restored, &[]);
            let client = Etcdctl::new(Program::GoEtcdctl34, Api::V3, vec![server.client_url()]);
            let found = client.run(&["get", "", "--prefix", "--keys-only"]).success();
            assert_eq!(found.split_whitespace().collect::<Vec<_>>(), keys, "{program:?}");
            server.terminate();
        }
    }
}
