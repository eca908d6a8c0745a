use types::NodeId;

use super::*;

fn member() -> Member {
    Member {
        id: NodeId(0xad3c_d5bb_ed8f_0325),
        name: "m1".to_owned(),
        client_urls: vec!["http://127.0.0.1:13201".to_owned()],
        ..Member::default()
    }
}

/// Builds the versions from minor numbers; 0 stands for none.
fn versions([cluster, oldest_go, newest_go]: [u16; 3]) -> Versions {
    let version = |minor| (minor > 0).then(|| ClusterVersion::new(3, minor));
    Versions {
        cluster: version(cluster),
        oldest_go: version(oldest_go),
        newest_go: version(newest_go),
        has_unknown: false,
    }
}

#[test]
fn cluster_updates_use_v2_requests_while_etcd_3_4_may_read_them() {
    for version in [[0, 0, 0], [4, 0, 0], [5, 5, 5], [4, 4, 6]].map(versions) {
        let expected = V2Request {
            method: "PUT".to_owned(),
            path: "/0/members/ad3cd5bbed8f0325/attributes".to_owned(),
            val: r#"{"name":"m1","clientURLs":["http://127.0.0.1:13201"]}"#.to_owned(),
            ..V2Request::default()
        };
        assert_eq!(publish_attributes(&member(), version), Proposal::V2(expected), "{version:?}");
        let next = ClusterVersion::new(3, 4);
        let Proposal::V2(set) = set_cluster_version(next, version) else {
            panic!("v3-style at {version:?}");
        };
        assert_eq!((&*set.method, &*set.path, &*set.val), ("PUT", "/0/version", "3.4.0"));
    }
}

#[test]
fn cluster_updates_use_v3_requests_from_etcd_3_6() {
    for minors in [[0, 7, 7], [4, 5, 6], [5, 7, 7], [7, 0, 0]] {
        assert!(versions(minors).is_v3_style(), "{minors:?}");
    }
    let version = versions([6, 0, 0]);
    let Proposal::V3(publish) = publish_attributes(&member(), version) else {
        panic!("v2-style");
    };
    let set = publish.cluster_member_attr_set.unwrap();
    assert_eq!(set.member_id, 0xad3c_d5bb_ed8f_0325);
    assert_eq!(set.member_attributes.unwrap().client_urls, ["http://127.0.0.1:13201"]);
    let Proposal::V3(raise) = set_cluster_version(ClusterVersion::new(3, 7), version) else {
        panic!("v2-style");
    };
    assert_eq!(raise.cluster_version_set.unwrap().ver, "3.7.0");
}
