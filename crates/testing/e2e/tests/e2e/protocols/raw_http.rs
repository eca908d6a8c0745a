//! Tests requests with unescaped characters, incomplete bodies and early responses. They are sent
//! over HTTP/1.1, HTTP/2, TLS and proxies.

mod connection;
mod early_responses;
mod incomplete_requests;
pub(crate) mod targets;

use e2e::{Addresses, Etcd, Program, Spec, TempDir};

/// The addresses and the directory for the servers of one test.
struct Place {
    addresses: Addresses,
    directory: TempDir,
}

impl Place {
    fn new(label: &str) -> Self {
        Self { addresses: Addresses::new(), directory: TempDir::new(label) }
    }

    fn member(&self, program: Program, name: &str) -> Spec {
        let host = self.addresses.claim();
        Etcd::builder(program).member(name, host, self.directory.path()).set("enable-v2", "true")
    }

    /// Starts a v2 proxy in front of a member. The proxy is our program, too.
    fn proxy(&self, member: &Etcd) -> Etcd {
        let members = member.spec().setting("initial-cluster").expect("a setting").to_owned();
        self.member(Program::Ours, "p").set("proxy", "on").set("initial-cluster", members).start()
    }
}
