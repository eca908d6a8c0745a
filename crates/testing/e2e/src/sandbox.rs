//! A directory and addresses for servers that a test starts one by one.

use crate::{Addresses, Etcdctl, Finished, Program, Spec, TempDir};

/// The addresses and the directory for the servers of one test.
pub struct Sandbox {
    /// The reserved loopback addresses.
    pub addresses: Addresses,
    /// Holds the data directories and logs.
    pub directory: TempDir,
}

impl Sandbox {
    /// Creates an empty directory whose name contains `label`.
    pub fn new(label: &str) -> Self {
        Self { addresses: Addresses::new(), directory: TempDir::new(label) }
    }

    /// Returns the settings of a server that forms a cluster of one member.
    pub fn single(&self, name: &str) -> Spec {
        self.member(Program::Ours, name)
    }

    /// Like [`Sandbox::single`], for any server binary.
    pub fn member(&self, program: Program, name: &str) -> Spec {
        Spec::new(program).member(name, self.addresses.claim(), self.directory.path())
    }

    /// Like [`Sandbox::member`], with the v2 API enabled.
    pub fn member_with_v2(&self, program: Program, name: &str) -> Spec {
        self.member(program, name).set("enable-v2", "true")
    }

    /// Runs `etcdutl`, or a command of `etcdctl` that needs no server, in the directory.
    #[track_caller]
    pub fn run(&self, tool: Program, arguments: &[&str]) -> Finished {
        Etcdctl::offline(tool).run_in(self.directory.path(), arguments)
    }
}
