//! On the tutorial's cluster, `http://127.0.0.1:2379` is among the URLs of every member. No tool may
//! take the local member's response for that of another.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::{Program, SetAtEnd, Setup, http};

use super::{id_of, make_leader, start};

#[test]
fn a_stopped_member_is_noticed_on_another_members_machine() {
    check_stopped_member(Program::Ours);
}

#[test]
fn a_stopped_member_of_go_is_noticed_before_a_migration() {
    check_stopped_member(Program::GoEtcd34);
}

fn check_stopped_member(program: Program) {
    Setup::tutorial(|| {
        let mut site = start("tutorial-stopped", program);
        let urls = site.cluster.endpoints();
        let stopped = id_of(&mut site, 2);
        make_leader(&mut site, 0);

        let health = site.ok("v2 cluster-health");
        assert!(site.ok("etcdutl check upgrade 127.0.0.1:2379").ends_with("etch can take over\n"));

        site.cluster.member_mut(2).kill9();
        let silent = format!("obstacle: member \"m2\" ({stopped}) is not responding");
        site.fails("etcdutl check upgrade 127.0.0.1:2379", &[&silent, "obstacles: 1"]);
        let unreachable = format!("member {stopped} is unreachable");
        site.fails("v2 cluster-health", &[&unreachable, "cluster is degraded"]);
        let hint = format!("member \"m2\" ({stopped}) is not responding");
        site.fails("v2 member add m3 http://192.168.1.100:2380", &[&hint]);

        // The healthy cluster got no complaint about the shared URL.
        assert_eq!(health.lines().count(), 4, "{health}");
        assert!(urls.iter().all(|url| health.contains(url)), "{health}");
    });
}

#[test]
fn the_archive_is_found_if_another_member_writes_it() {
    Setup::tutorial(|| {
        let mut site = start("tutorial-archive", Program::Ours);
        make_leader(&mut site, 1);
        site.wait_for("etcdctl archive status", "writer       m1");
        site.ok("v2 set /k v");
        site.wait_archived();

        // Each run would have another chance to ask the wrong member.
        for _ in 0..3 {
            let status = site.ok("etcdctl archive status");
            assert!(status.contains("writer       m1"), "{status}");
        }
        assert!(site.ok("etcdctl archive base").starts_with("wrote a base"));
    });
}

#[test]
fn top_counts_the_load_of_the_other_members() {
    Setup::tutorial(|| {
        let mut site = start("tutorial-top", Program::Ours);
        let members = [1, 2].map(|number| (number, site.cluster.member(number).client()));
        let is_done = AtomicBool::new(false);

        let table = std::thread::scope(|scope| {
            let _end = SetAtEnd(&is_done);
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    for (number, address) in members {
                        http::get(address, &format!("/v2/keys/at-m{number}/k")).expect("a reply");
                    }
                }
            });
            site.ok("etcdctl top --interval 1s --depth 1")
        });
        assert!(table.contains("  /at-m1/\n") && table.contains("  /at-m2/\n"), "{table}");
    });
}

#[test]
fn the_leader_retires_from_another_members_machine() {
    Setup::tutorial(|| {
        let mut site = start("tutorial-retire", Program::Ours);
        let leader = make_leader(&mut site, 2);

        let output = site.ok("etcdctl member retire m2 --command-timeout 30s");
        assert!(output.starts_with(&format!("Member {leader} (\"m2\") removed")), "{output}");
    });
}
