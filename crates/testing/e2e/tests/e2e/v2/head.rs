//! Tests `HEAD` requests for keys.

use e2e::{Cluster, Program, http};

e2e::on_both_servers!(V2: head_returns_the_headers_of_get_without_the_body);

fn head_returns_the_headers_of_get_without_the_body(program: Program) {
    let cluster = Cluster::start("v2-head", program, 1);
    e2e::scripts::wait_cluster_version(cluster.member(0));
    let server = cluster.member(0).client();
    http::form(server, "PUT", "/v2/keys/k", "value=x").expect("put");
    for path in ["/v2/keys/k", "/v2/keys/missing"] {
        let [get, head] = ["GET", "HEAD"].map(|method| {
            let mut response = http::request(server, method, path, &[], "").expect("a response");
            response.headers.retain(|(name, _)| name != "Date" && name != "X-Raft-Index");
            response.headers.sort();
            response
        });
        assert_eq!(head.header("Content-Length"), Some(get.body.len().to_string().as_str()));
        assert_eq!(head, http::Response { body: String::new(), ..get });
    }
}
