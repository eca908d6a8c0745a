//! `etcdctl template` and the link `confd`: files from keys. Numbers in the names of rows
//! are those of the checklist of service discovery.

mod catching_up;
#[cfg(feature = "real")]
mod environments;
mod exec;
#[cfg(feature = "real")]
mod lookups;
mod once;
mod outages;
mod stores;
mod watching;

use std::sync::Arc;
use std::time::Duration;

use e2e::{Cluster, Exit, Finished, Process, Program, Shared, Shell, TempDir};
use nix::sys::signal::Signal;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Functions for the scripts. `resource NAME TEMPLATE [LINE...]` describes the file `out/NAME`,
/// `list PATH` describes `out/a` as the values under a path, and `once` runs confd and prints its exit code.
const FUNCTIONS: &str = r#"
resource() {
    printf %s "$2" > "etc/templates/$1"
    name=$1; shift 2
    printf '%s\n' '[template]' "src = '$name'" "$@" > new
    grep -q '^dest' new || echo "dest = 'out/$name'" >> new
    grep -q '^keys' new || echo "keys = ['/app']" >> new
    mv new "etc/conf.d/$name.toml"
}
ONCE="./confd -onetime -config-file etc/confd.toml -confdir etc -node $ETCDCTL_ENDPOINTS"
once() { $ONCE "$@"; echo "exit $?"; }
list() { resource a "{{getvs \"$1/*\"}}" "keys = '$1'"; }
APP='-basic-auth -username app -password p'
put() { etcdctl put "$@" > /dev/null; }
set2() { etcdctl set "$@" > /dev/null; }
NAME='{{getv "/app/name"}}
'
"#;

/// The member of all tests that leave it running. They do not change its keys under `/app`.
fn member() -> Arc<Cluster> {
    static MEMBER: Shared<Cluster> = Shared::new();
    MEMBER.get(|| {
        let cluster = Cluster::start("templates", Program::Ours, 1);
        Host::new(&cluster).sh("put /app/name shop; put /app/up/a 10.0.0.9; put /app-2/name other");
        cluster
    })
}

/// A directory with `etc/conf.d`, `etc/templates`, `out`, and the link `confd`.
struct Host {
    shell: Shell,
    directory: TempDir,
}

impl Host {
    fn new(cluster: &Cluster) -> Self {
        Self::at(&cluster.endpoints().join(","))
    }

    fn at(endpoints: &str) -> Self {
        let directory = TempDir::new("templates");
        for name in ["etc/conf.d", "etc/templates", "out"] {
            std::fs::create_dir_all(directory.join(name)).expect("a directory");
        }
        std::fs::write(directory.join("etc/confd.toml"), "").expect("a file");
        std::os::unix::fs::symlink(Program::OurEtcdctl.path(), directory.join("confd"))
            .expect("a link");
        Self {
            shell: Shell::new(directory.path().to_owned(), Program::OurEtcdctl, endpoints),
            directory,
        }
    }

    fn run(&self, script: &str) -> Finished {
        e2e::etcdctl::run(self.shell.command(&format!("{FUNCTIONS}{script}")), "", TIMEOUT * 2)
    }

    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.run(&format!("set -e\n{script}")).success()
    }

    /// Starts `etcdctl template` with the resources in `etc`.
    fn start(&self, flags: &str) -> Running {
        Running(
            self.shell
                .start(&format!("etcdctl template -config-file /dev/null -confdir etc {flags}")),
        )
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.join(name)).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for(&self, name: &str, text: &str) {
        let is_there = e2e::until(TIMEOUT, || (self.read(name) == text).then_some(()));
        assert!(is_there.is_some(), "{name} has {:?}, not {text:?}", self.read(name));
    }
}

/// A process that gets SIGTERM first when the test ends, so that it stops its child.
struct Running(Process);

impl Running {
    #[track_caller]
    fn wait_log(&self, text: &str) {
        self.0.wait_log(text);
    }

    #[track_caller]
    fn end(&mut self, signal: Signal) -> Exit {
        self.0.signal(signal);
        self.0.wait(TIMEOUT)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.signal(Signal::SIGTERM);
        e2e::until(TIMEOUT, || self.0.exit());
    }
}

/// A name, a script, the lines that it prints joined by `|`, and a part of its standard error.
type Row = (&'static str, &'static str, &'static str, &'static str);

/// Runs each row in a directory of its own, and reports all that fail.
fn check(cluster: &Cluster, rows: &[Row]) {
    check_at(&cluster.endpoints().join(","), rows);
}

fn check_at(endpoints: &str, rows: &[Row]) {
    let mut failures = Vec::new();
    for (name, script, printed, logged) in rows {
        let Finished { stdout, stderr, .. } = Host::at(endpoints).run(script);
        let stdout = stdout.trim_end().replace('\n', "|");
        if stdout != *printed || !stderr.contains(logged) || stderr.len() > 50_000 {
            failures.push(format!(
                "{name}: expected {printed:?} and {logged:?}, got {stdout:?} and\n{stderr:.3000}"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
