//! Tests behaviour that Kubernetes needs: the version that the server reports, and current reads.
//!
//! Uses:       only our server; the gRPC client of the harness.

use e2e::v3::json::{UNAVAILABLE, number};
use e2e::{Cluster, Program, http};
use proto::etcdserverpb::{StatusRequest, StatusResponse};

/// Kubernetes depends on the version that etcd reports. kube-apiserver responds to consistent reads
/// from its cache if the version is 3.5.13 or later. kubeadm refuses an external etcd before
/// 3.5.24. Both programs accept only versions that consist of digits and dots.
#[test]
fn every_member_announces_a_version_that_kubernetes_accepts() {
    let cluster = Cluster::start("kubernetes-version", Program::Ours, 3);
    for member in cluster.members() {
        let status: StatusResponse = member
            .connect()
            .unary("/etcdserverpb.Maintenance/Status", &StatusRequest {})
            .expect("status");
        let parts: Vec<u32> = status.version.split('.').map(|part| part.parse().unwrap()).collect();
        assert!(parts.len() == 3 && parts >= vec![3, 5, 24], "{}", status.version);
        let body = http::get(member.client(), "/version").expect("GET /version").body;
        assert!(body.contains(&format!(r#""etcdserver":"{}""#, status.version)), "{body}");
    }
}

#[test]
fn the_first_line_of_the_version_has_one_colon() {
    let output = std::process::Command::new(Program::Ours.path()).arg("--version").output();
    let text = String::from_utf8(output.expect("run the server").stdout).expect("text");
    assert_eq!(text.lines().next().map(|line| line.matches(':').count()), Some(1), "{text}");
}

#[test]
fn revisions_and_terms_never_decrease_and_a_shutdown_ends_streams() {
    let mut cluster = Cluster::start("kubernetes-reads", Program::Ours, 3);
    let members = cluster.connect_all();
    let mut terms = [1; 3];
    for round in 0..60 {
        let written = members[(round + 1) % 3].ok("kv/put", r#"{"key":`k`}"#);
        let read = members[round % 3].ok("kv/range", r#"{"key":`k`}"#);
        assert_eq!(read["kvs"][0]["mod_revision"], written["header"]["revision"]);
        let term = number(&read["header"]["raft_term"]);
        assert!(std::mem::replace(&mut terms[round % 3], term) <= term);
    }
    let mut watch = members[0].open("watch", r#"{"create_request":{"key":`other`}}"#);
    assert_eq!(watch.next()["created"], true);
    cluster.member_mut(0).terminate();
    assert_eq!(watch.next()["code"], UNAVAILABLE);
}
