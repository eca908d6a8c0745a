//! Real containers. Podman runs in namespaces for network, mounts and processes, which needs root.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Etcd, Etcdctl, Process, Program, TIMEOUT, TempDir};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::Signal;

use super::{command, expect, start, v3};

/// The address of the host, which exists only in the test's network.
const HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);

/// Makes the network and the image, and then keeps the namespaces alive. Podman writes to fixed
/// places below the three mounts.
const PREPARE: &str = r#"set -e
for place in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs $place; done
ip link set lo up
ip link add eth0 type veth peer name eth1
ip address add 192.0.2.7/24 dev eth0
ip link set eth0 up
ip link set eth1 up
mkdir -p /run/image/bin
cp "$(command -v busybox)" /run/image/bin
for name in sh sleep httpd test; do ln -s busybox /run/image/bin/$name; done
echo hello >/run/image/index.html
tar -C /run/image -cf /run/image.tar .
echo prepared
sleep 600
exit"#;

const OPTIONS: &str = "--root /var/lib/storage --runroot /run/storage --tmpdir /run/libpod \
    --network-config-dir /run/networks --events-backend file --runtime runc --storage-driver vfs \
    --cgroup-manager cgroupfs --network-backend netavark";

/// Serves HTTP, survives SIGHUP, and ignores SIGTERM until the file `/shared/end` exists.
const SERVER: &str = "trap '' HUP TERM; httpd -h /; until test -e /shared/end; do sleep 0.05; done";

const RESOURCE: &str = "[template]\nsrc = 'pools'\ndest = 'DEST'\nkeys = ['/services']\n";
const POOLS: &str = r#"{{range $s := ls "/services"}}pool {{$s}}
{{range gets (printf "/services/%s/*" $s)}}  server {{.Value}} # {{base .Key}}
{{end}}{{end -}}
"#;

/// Podman's namespaces. All processes in them end with `keeper`.
struct Podman {
    keeper: Process,
    cgroup: String,
    directory: TempDir,
}

impl Podman {
    /// Moves this thread, and what it starts, to a new network.
    fn start() -> Self {
        unshare(CloneFlags::CLONE_NEWNET).expect("make a network namespace, which needs root");
        let directory = TempDir::new("podman");
        let mut command = Command::new("unshare");
        command.args(["--mount", "--pid", "--kill-child", "--mount-proc", "sh", "-c", PREPARE]);
        let keeper = Process::spawn("namespaces", command, &directory.join("keeper.log"));
        keeper.wait_log("prepared");
        let podman = Self { cgroup: format!("etch-e2e-{}", keeper.id()), keeper, directory };
        podman.run("import /run/image.tar shop:1", &[]);
        podman
    }

    fn command(&self, arguments: &str) -> Command {
        let namespaces = format!("/proc/{}/ns", self.keeper.id());
        let mut command = Command::new("nsenter");
        command.arg(format!("--mount={namespaces}/mnt"));
        command.arg(format!("--pid={namespaces}/pid_for_children"));
        command.arg("podman").args(OPTIONS.split_whitespace()).args(arguments.split(' '));
        // Podman would ask systemd for the timers of health checks.
        command.env("TMPDIR", "/run").env("DISABLE_HC_SYSTEMD", "true");
        command
    }

    /// Runs Podman with the space-separated arguments in `arguments`, followed by `rest`.
    #[track_caller]
    fn run(&self, arguments: &str, rest: &[&str]) {
        let mut command = self.command(arguments);
        command.args(rest);
        let _ = e2e::etcdctl::run(command, "", TIMEOUT).success();
    }

    fn run_server(&self, name: &str, options: &[&str]) {
        let limits = "--ulimit nofile=1024:1024 --ulimit nproc=1024:1024";
        let volume = format!("--volume {}:/shared", self.directory.path().display());
        let arguments =
            format!("run -d --name {name} {limits} --cgroup-parent /{} {volume}", self.cgroup);
        self.run(&arguments, &[options, &["shop:1", "sh", "-c", SERVER]].concat());
    }

    fn serve(&self, socket: &Path) -> Process {
        let command = self.command(&format!("system service --time 0 unix://{}", socket.display()));
        Process::spawn("podman", command, &self.directory.join("podman.log"))
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        self.keeper.kill();
        // Control groups belong to the machine, and can be removed once their processes have ended.
        let root = PathBuf::from("/sys/fs/cgroup");
        let controllers = std::fs::read_dir(&root).into_iter().flatten().flatten();
        for parent in controllers.map(|entry| entry.path()).chain([root]) {
            let group = parent.join(&self.cgroup);
            e2e::until(TIMEOUT, || {
                remove_groups(&group);
                (!group.exists()).then_some(())
            });
        }
    }
}

fn remove_groups(group: &Path) {
    for entry in std::fs::read_dir(group).into_iter().flatten().flatten() {
        remove_groups(&entry.path());
    }
    let _ = std::fs::remove_dir(group);
}

/// Starts `etcdctl template` with the load balancer's template, and returns its destination.
fn render_pools(etcd: &Etcd, directory: &TempDir) -> (Process, PathBuf) {
    let destination = directory.join("pools.cfg");
    let resource = RESOURCE.replace("DEST", &destination.to_string_lossy());
    for (parent, name, text) in
        [("conf.d", "pools.toml", &*resource), ("templates", "pools", POOLS)]
    {
        std::fs::create_dir(directory.join(parent)).expect("create a directory");
        std::fs::write(directory.join(parent).join(name), text).expect("write a file");
    }
    let etcdctl = Etcdctl::ours(Vec::new());
    let mut command = etcdctl.command(&["template", "-watch", "-node", &etcd.client_url()]);
    command.arg("-confdir").arg(directory.path());
    command.args(["-config-file", "/dev/null"]);
    (Process::spawn("template", command, &directory.join("template.log")), destination)
}

#[test]
fn real_podman_containers_are_registered_and_deregistered() {
    let outcome = std::thread::spawn(with_podman).join();
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

fn with_podman() {
    let podman = Podman::start();
    let (directory, socket) = (&podman.directory, podman.directory.join("podman.sock"));
    let etcd = Etcd::builder(Program::Ours).member("m1", HOST, directory.path()).start();
    let entries = || v3(&etcd, "/services/");
    let mut engine = podman.serve(&socket);
    // Without `-ip`: node1 does not resolve, so the source address of the route to the member is
    // used.
    let arguments = format!("-retry-attempts -1 -retry-interval 20 etcd://{HOST}/services");
    let process = start(directory, command(&socket, &arguments));
    let (_template, pools) = render_pools(&etcd, directory);
    let expect_pools = |text: &str| {
        let has_text = || std::fs::read_to_string(&pools).ok().filter(|found| found == text);
        e2e::eventually(&format!("the file to be {text:?}"), TIMEOUT, has_text);
    };
    process.wait_log("following the containers");

    podman.run_server("web1", &["-p", "8080:80", "--expose", "81"]);
    let web1 = ("shop/node1:web1:80", "192.0.2.7:8080");
    /* 39 */
    expect(entries, &[web1]);
    /* 83 */
    expect_pools("pool shop\n  server 192.0.2.7:8080 # node1:web1:80\n");
    let page = || e2e::http::get(web1.1.parse().expect("an address"), "/").ok();
    assert_eq!(e2e::eventually("the page of web1", TIMEOUT, page).body, "hello\n");
    let revision = etcd.connect().list("/services/")[0].mod_revision;
    podman.run("kill --signal HUP web1", &[]);

    engine.signal_group(Signal::SIGKILL);
    process.wait_log("lost the engine");
    let _engine = podman.serve(&socket);
    process.wait_log("the engine is back");
    let check = ["--health-cmd", "test ! -e /shared/sick", "--health-retries", "1"];
    podman.run_server(
        "web2",
        &[&check[..], &["--health-interval", "disable", "-p", "8081:80"]].concat(),
    );
    assert_eq!(entries().len(), 1);
    podman.run("healthcheck run web2", &[]);
    /* 56 */
    expect(entries, &[web1, ("shop/node1:web2:80", "192.0.2.7:8081")]);
    std::fs::write(directory.join("sick"), "").expect("write a file");
    assert_eq!(
        e2e::etcdctl::run(podman.command("healthcheck run web2"), "", TIMEOUT).stdout,
        "unhealthy\n"
    );
    expect(entries, &[web1]);
    assert_eq!(etcd.connect().list("/services/")[0].mod_revision, revision);

    // The entry is removed while the container is still serving.
    let stop = podman.command("stop --time 300 web1");
    let mut stop = Process::spawn("podman stop", stop, &directory.join("stop.log"));
    /* 51 */
    expect(entries, &[]);
    /* 83 */
    expect_pools("");
    assert!(page().is_some() && stop.exit().is_none());
}
