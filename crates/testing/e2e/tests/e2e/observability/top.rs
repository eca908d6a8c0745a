//! `top`.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::wait::SetAtEnd;
use e2e::{Operator, TIMEOUT, eventually, http};

#[test]
fn top_sums_requests_over_members_and_lists_unreachable_ones() {
    let mut site = Operator::start("top", 3, &[]);
    let (clients, v2, is_done) =
        (site.cluster.connect_all(), site.cluster.member(2).client(), AtomicBool::new(false));
    let load = std::thread::scope(|scope| {
        let _end = SetAtEnd(&is_done);
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                for (client, key) in [(&clients[0], "a"), (&clients[1], "b"), (&clients[1], "c")] {
                    client.ok("kv/range", format!(r#"{{"key":`/registry/pods/{key}`}}"#));
                }
                http::get(v2, "/v2/keys/old/config/k").expect("a reply");
            }
        });
        let table = eventually("a sample with a read", TIMEOUT, || {
            Some(site.ok("etcdctl top --interval 500ms --depth 1"))
                .filter(|table| table.contains("  Range\n"))
        });
        assert!(table.starts_with("m0, m1, m2: ") && table.contains("  /registry/\n"), "{table}");
        site.sample_with(5, "v2 GET", "via $M0 top --interval 1s")
    });
    let names = |table: &str| {
        Vec::from_iter(load[table].as_array().expect("rows").iter().map(|row| row["name"].clone()))
    };
    assert_eq!(names("prefixes"), ["/registry/pods/", "/old/config/"], "{load}");
    assert_eq!(names("methods"), ["Range", "v2 GET"], "{load}");
    assert_eq!(load["users"][0]["requests"], load["requests"]);
    assert!(
        names("addresses")[0].as_str().is_some_and(|it| it.starts_with("127."))
            && load["sent_bytes"].as_u64() > Some(0)
    );

    site.cluster.member_mut(1).kill9();
    site.cluster.member_mut(2).kill9();
    let alone = site.ok("via $M0 top --interval 100ms --command-timeout 1s");
    assert!(
        alone.starts_with("m0: 0.0 requests/s") && alone.contains("not counted: m2: "),
        "{alone}"
    );
}
