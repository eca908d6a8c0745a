//! Tests `etcdutl`, and the commands of `etcdctl` that also work on files. The tests then start
//! servers with the files that these tools wrote.
//!
//! Source:     Go's etcdctl; internals/disk-formats.md.

#[cfg(feature = "real")]
mod file_owners;
mod lock_timeout;
mod output;
mod v2_data;

use std::path::Path;
use std::process::Command;

use e2e::{Addresses, Api, Etcd, Etcdctl, Finished, Program, Spec, TIMEOUT, TempDir, http};
use proto::etcdserverpb::{RangeRequest, RangeResponse};

/// A restore increases the revision of the store by this number, unless a flag says otherwise.
pub(crate) const RAISED_BY: i64 = 1_000_000_000;

/// Runs `etcdutl`, or a command of `etcdctl` that needs no server, in a directory.
#[track_caller]
pub(crate) fn run_in(directory: &Path, tool: Program, arguments: &[&str]) -> Finished {
    let mut command = Command::new(tool.path());
    command.env("ETCDCTL_API", "3").current_dir(directory).args(arguments);
    e2e::etcdctl::run(command, "", TIMEOUT)
}

/// The directory and the addresses that the servers and tools of one test use.
pub(crate) struct Site {
    pub(crate) directory: TempDir,
    pub(crate) addresses: Addresses,
}

impl Site {
    pub(crate) fn new(label: &str) -> Self {
        Self { directory: TempDir::new(label), addresses: Addresses::new() }
    }

    pub(crate) fn describe(&self, program: Program, name: &str) -> Spec {
        let spec = Etcd::builder(program);
        let spec = spec.member(name, self.addresses.claim(), self.directory.path());
        if program == Program::GoEtcd351 { spec } else { spec.set("enable-v2", "true") }
    }

    #[track_caller]
    pub(crate) fn run(&self, tool: Program, arguments: &[&str]) -> Finished {
        run_in(self.directory.path(), tool, arguments)
    }
}

#[track_caller]
pub(crate) fn etcdctl(etcd: &Etcd, arguments: &[&str]) -> String {
    Etcdctl::new(Program::OurEtcdctl, Api::V3, vec![etcd.client_url()]).run(arguments).success()
}

#[track_caller]
pub(crate) fn put_v2(etcd: &Etcd, key: &str) {
    let path = format!("/v2/keys{key}");
    let reply = http::form(etcd.client(), "PUT", &path, "value=v").expect("v2 write");
    assert_eq!(reply.status, 201, "{reply:?}");
}

pub(crate) fn has_v2(etcd: &Etcd, key: &str) -> bool {
    let reply = http::get(etcd.client(), &format!("/v2/keys{key}")).expect("GET");
    reply.status == 200
}

/// The current revision of a server, and the number of its v3 keys.
#[track_caller]
pub(crate) fn keys(etcd: &Etcd) -> (i64, i64) {
    let all = RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let client = etcd.connect();
    let reply: RangeResponse = client.unary("/etcdserverpb.KV/Range", &all).expect("range");
    (reply.header.expect("a header").revision, reply.count)
}
