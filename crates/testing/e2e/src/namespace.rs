//! Linux namespaces. They belong to a thread and what it starts, so other tests do not see them.
//! They have no names, and end with their last user.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::process::Command;

use nix::sched::{CloneFlags, setns, unshare};

/// Runs `work` with an empty network and with mounts of its own.
pub fn isolated<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    on_new_thread(|| {
        unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS)
            .expect("make namespaces, which needs root");
        run("mount", ["--make-rprivate", "/"]);
        work()
    })
}

/// A network namespace.
pub struct Namespace(File);

impl Namespace {
    /// Creates a namespace without any interface that is up.
    pub fn create() -> Self {
        on_new_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET).expect("make a network namespace");
            Self(File::open("/proc/thread-self/ns/net").expect("open the namespace"))
        })
    }

    /// Returns the path by which other programs can name the namespace.
    pub fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }

    /// Runs `work` in the namespace. Processes that it starts stay there.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        on_new_thread(|| {
            self.join();
            work()
        })
    }

    /// Moves the calling thread into the namespace.
    pub(crate) fn join(&self) {
        setns(&self.0, CloneFlags::CLONE_NEWNET).expect("enter the namespace");
    }
}

/// Runs a program in the namespaces of this thread, and returns its output. It must succeed.
pub fn run<'a>(program: &str, arguments: impl IntoIterator<Item = &'a str>) -> String {
    let mut command = Command::new(program);
    let output = command.args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("start {program}: {error}"));
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn on_new_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let outcome = std::thread::scope(|scope| scope.spawn(work).join());
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
