//! A real HAProxy under load, whose configuration follows instances that stop and die.
//!
//! HAProxy neither checks nor retries here, so each request to a dead instance shows. Its rate limit
//! keeps the clients from using up the machine.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::{Cluster, Exit, Process, Program, SetAtEnd, TIMEOUT, eventually};
use nix::sys::signal::Signal;
use parking_lot::Mutex;

use super::{Site, wait_for};

pub(super) const BALANCER: &str = r#"global
    nbthread 1
    maxconn 100
    stats socket unix@admin.sock level admin expose-fd listeners
listen web
    bind HOST:8000
    mode http
    balance roundrobin
    retries 0
    rate-limit sessions 300
    timeout connect 30s
    timeout client 30s
    timeout server 30s
    http-after-response set-header x-server %[srv_name]
{{- range service "web"}}
    server {{.ID}} {{.Address}}:{{.Port}}
{{- end}}
"#;

pub(super) const RELOAD: &str = r#"old=$(cat balancer.pid 2> /dev/null)
/usr/sbin/haproxy -D -f web.cfg -p balancer.pid ${old:+-x admin.sock -sf $old} && cp web.cfg loaded
"#;

/// The instances are HAProxies too: they start quickly, and SIGTERM ends them without any grace.
pub(super) const INSTANCE: &str = r#"global
    nbthread 1
    maxconn 100
frontend instance
    bind "$BIND"
    mode http
    timeout client 30s
    http-request return status 200
"#;

const TTL: Duration = Duration::from_secs(3);
/// Longest time from the death of a leader until the next one lets leases run, with an election
/// timeout of 500 ms.
const ELECTION: Duration = Duration::from_millis(1500);
/// Time on a busy machine for the leader to notice an expired lease, and for rendering and
/// reloading.
const SLACK: Duration = Duration::from_secs(5);

/// The ID and TTL of each instance. With a long TTL, only `service run` can remove the entry in
/// time.
const INSTANCES: [(&str, u64); 7] = [
    ("survivor", 10),
    ("stopped", 600),
    ("crashed", 600),
    ("orphaned", TTL.as_secs()),
    ("restarted", 600),
    ("crashed-with-leader", 600),
    ("orphaned-with-leader", TTL.as_secs()),
];

struct Request {
    sent: Instant,
    /// The instance that HAProxy has chosen; or the error, if HAProxy has not responded.
    server: String,
    is_served: bool,
}

/// Ends the HAProxy that the reloads have left in the background.
pub(super) struct Balancer(pub(super) std::path::PathBuf);

impl Drop for Balancer {
    fn drop(&mut self) {
        if let Some(id) =
            std::fs::read_to_string(&self.0).ok().and_then(|it| it.trim().parse().ok())
        {
            let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), Signal::SIGKILL);
        }
    }
}

#[test]
fn a_graceful_stop_loses_no_request_and_dead_instances_are_removed_in_time() {
    let cluster = Cluster::start_with("service-haproxy", &[Program::Ours; 3], |_, spec| {
        spec.set("heartbeat-interval", "50").set("election-timeout", "500")
    });
    let mut site = Site::of(cluster);
    let (host, home) = (site.cluster.addresses().claim(), site.shell.home().to_owned());
    let balancer = BALANCER.replace("HOST", &host.to_string());
    for (name, text) in [("web.tmpl", &*balancer), ("reload", RELOAD), ("instance.cfg", INSTANCE)] {
        std::fs::write(home.join(name), text).unwrap();
    }
    let _balancer = Balancer(home.join("balancer.pid"));
    let _template =
        site.shell.start("etcdctl template -outage-grace 0 -template 'web.tmpl:web.cfg:sh reload'");
    let watch = site.shell.start("etcdctl service watch web -w json");
    let runs = std::array::from_fn(|number| start(&site, host, number));
    wait_loaded(&site, INSTANCES.len());
    wait_for(&watch, r#""add""#, INSTANCES.len());

    let (requests, is_over) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    // The living instances must outlast the clients, whose last requests may wait for the rate limit.
    let (deadlines, _living) = std::thread::scope(|scope| {
        let _end = SetAtEnd(&is_over);
        for _ in 0..4 {
            scope.spawn(|| load((host, 8000).into(), &requests, &is_over));
        }
        wait_all_serve(&requests);
        let (deadlines, living) = stop_instances(&mut site, host, runs);
        let enough = requests.lock().len() + 50;
        eventually("requests", TIMEOUT, || (requests.lock().len() > enough).then_some(()));
        is_over.store(true, Ordering::Relaxed);
        let listed = format!("{host}:8005\n{host}:8001\n");
        assert_eq!(site.shell.ok("etcdctl service list web"), listed);
        assert_eq!(watch.log().matches(r#""add""#).count(), INSTANCES.len(), "{}", watch.log());
        (deadlines, living)
    });

    let requests = requests.into_inner();
    for lost in requests.iter().filter(|request| !request.is_served) {
        let Some((_, deadline)) = deadlines.iter().find(|(id, _)| *id == lost.server) else {
            panic!("a request was lost: {}", lost.server);
        };
        assert!(lost.sent <= *deadline, "{} {:?} too late", lost.server, lost.sent - *deadline);
    }
}

/// Waits until all instances serve, and forgets the requests so far. For a moment after a reload,
/// the former HAProxy still accepts connections, and it knows fewer instances.
fn wait_all_serve(requests: &Mutex<Vec<Request>>) {
    eventually("requests to all instances", TIMEOUT, || {
        let mut requests = requests.lock();
        let latest = &requests[requests.len().checked_sub(100)?..];
        let is_settled = latest.iter().all(|it| it.is_served)
            && INSTANCES.iter().all(|(id, _)| latest.iter().any(|it| it.server == *id));
        is_settled.then(|| requests.clear())
    });
}

/// Returns the time until which each instance may lose requests, and the surviving processes.
fn stop_instances(
    site: &mut Site,
    host: Ipv4Addr,
    runs: [Process; 7],
) -> ([(&'static str, Instant); 5], [Process; 2]) {
    let [survivor, mut stopped, _crashed, mut orphaned, mut restarted, _also, mut with_leader] =
        runs;
    stopped.signal(Signal::SIGTERM);
    site.shell.ok("kill -9 $(cat crashed.pid)");
    orphaned.signal(Signal::SIGKILL);
    restarted.signal(Signal::SIGKILL);
    let first = Instant::now() + SLACK;
    let restarted = start(site, host, 4);
    wait_for(&restarted, ": registered", 1);
    wait_loaded(site, 4);

    let leader = site.cluster.wait_leader(TIMEOUT);
    site.cluster.member_mut(leader).kill9();
    site.shell.ok("kill -9 $(cat crashed-with-leader.pid)");
    with_leader.signal(Signal::SIGKILL);
    let second = Instant::now() + SLACK + ELECTION;
    wait_loaded(site, 2);
    assert_eq!(stopped.wait(TIMEOUT), Exit::Code(143));
    let deadlines = [
        ("crashed", first),
        ("restarted", first),
        ("orphaned", first + TTL),
        ("crashed-with-leader", second),
        ("orphaned-with-leader", second + TTL),
    ];
    (deadlines, [survivor, restarted])
}

fn start(site: &Site, host: Ipv4Addr, number: usize) -> Process {
    let ((id, ttl), port) = (INSTANCES[number], 8001 + number);
    let server = format!("BIND={host}:{port} exec /usr/sbin/haproxy -db -f instance.cfg");
    let flags = format!("--id {id} --address {host} --port {port} --ttl {ttl} --rise 1");
    // The default drain time is too short for two reloads in a row on a machine that is starved.
    let flags = format!("{flags} --command-timeout 30s --drain 7s");
    site.shell
        .start(&format!("etcdctl service run web {flags} -- sh -c 'echo $$ > {id}.pid; {server}'"))
}

/// Waits until HAProxy has loaded a configuration with this many instances.
#[track_caller]
pub(super) fn wait_loaded(site: &Site, count: usize) {
    eventually(&format!("HAProxy with {count} servers"), TIMEOUT, || {
        let loaded = std::fs::read_to_string(site.shell.home().join("loaded")).ok()?;
        (loaded.matches("\n    server ").count() == count).then_some(())
    });
}

fn load(balancer: SocketAddr, requests: &Mutex<Vec<Request>>, is_over: &AtomicBool) {
    while !is_over.load(Ordering::Relaxed) {
        let sent = Instant::now();
        let (server, is_served) = match e2e::http::get(balancer, "/") {
            Ok(response) => {
                (response.header("x-server").unwrap_or("none").into(), response.status == 200)
            }
            Err(error) => (error.to_string(), false),
        };
        requests.lock().push(Request { sent, server, is_served });
    }
}
