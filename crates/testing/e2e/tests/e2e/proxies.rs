//! `etcd gateway` and `etcd grpc-proxy` in front of real members.

mod grpc_proxy;
mod settings;
mod watches;

use e2e::{Api, Client, Etcdctl, Program};
use proto::etcdserverpb::{PutRequest, PutResponse};

fn etcdctl(server: impl ToString, line: &str) -> String {
    let words: Vec<_> =
        line.split(' ').chain(["--command-timeout=20s", "--dial-timeout=20s"]).collect();
    Etcdctl::new(Program::OurEtcdctl, Api::V3, vec![server.to_string()]).run(&words).success()
}

/// Returns the revision of the write.
fn put(client: &Client, key: &'static str, value: &str) -> i64 {
    let request =
        PutRequest { key: key.into(), value: value.to_owned().into(), ..Default::default() };
    let answer: PutResponse = client.unary("/etcdserverpb.KV/Put", &request).expect("put");
    answer.header.expect("header").revision
}
