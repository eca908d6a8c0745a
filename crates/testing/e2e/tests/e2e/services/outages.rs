//! A real HAProxy under load, while etcd is killed, paused and partitioned. This needs root.
//!
//! `ETCH_DISCOVERY_OUTAGES` sets the number of outages.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::namespace::{isolated, run};
use e2e::{Cluster, Process, Program, SetAtEnd, TIMEOUT};
use nix::sys::signal::Signal;

use super::haproxy::{BALANCER, Balancer, INSTANCE, RELOAD, wait_loaded};
use super::{Site, wait_for};

const PORTS: &str = r#"{{range service "web"}}{{.Port}} {{end}}"#;
const HEALTHY: usize = 5;
/// Outage lengths, from one second to four TTLs. Their count is coprime to the number of outage
/// kinds.
const SECONDS: [u64; 7] = [8, 7, 6, 1, 20, 3, 15];
/// The default of `-outage-grace`, and time to reconnect and reload on a busy machine.
const BOUND: Duration = Duration::from_secs(20 + 20);

#[derive(Clone, Copy, Debug)]
enum Outage {
    /// Packets to and from this port are dropped.
    Partition(u16),
    Pause,
    Kill,
}

const OUTAGES: [Outage; 4] =
    [Outage::Partition(2379), Outage::Pause, Outage::Kill, Outage::Partition(2380)];

#[test]
fn an_etcd_outage_removes_only_dead_instances() {
    let count = std::env::var("ETCH_DISCOVERY_OUTAGES").map_or(3, |it| it.parse().unwrap());
    isolated(|| {
        run("ip", ["link", "set", "lo", "up"]);
        let mut site = Site::of(Cluster::start("service-outages", Program::Ours, 3));
        site.write("web.tmpl", &BALANCER.replace("HOST", "127.0.0.1").replace("300", "100"));
        site.write("reload", RELOAD);
        site.write("instance.cfg", INSTANCE);
        site.write("v2.tmpl", r#"{{range ls "/services/web"}}{{.Value}} {{end}}"#);
        let mut instances: Vec<Process> = (0..HEALTHY).map(|number| start(&site, number)).collect();
        let _balancer = Balancer(site.shell.home().join("balancer.pid"));
        let templates =
            ["-template 'web.tmpl:web.cfg:sh reload'", "-backend etcdv2 -template v2.tmpl:v2.cfg"]
                .map(|flags| site.shell.start(&format!("etcdctl template {flags}")));
        templates.iter().for_each(|template| wait_for(template, "has been updated", 1));
        wait_loaded(&site, HEALTHY);

        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let _end = SetAtEnd(&is_over);
            scope.spawn(|| load(&is_over));
            for (outage, seconds) in OUTAGES.iter().cycle().zip(SECONDS.iter().cycle()).take(count)
            {
                outage.cause(&mut site, *seconds, || {});
                site.wait_output(
                    "(etcdctl service list web; etcdctl ls /services/web) | wc -l",
                    "10\n",
                );
                for log in templates.iter().map(Process::log) {
                    assert_eq!(
                        log.matches("has been updated").count(),
                        1,
                        "{outage:?} {seconds}: {log}"
                    );
                }
            }
            // An orderly stop is not mistaken for an effect of the last outage.
            instances[0].signal(Signal::SIGTERM);
            instances[0].wait(TIMEOUT);
            wait_loaded(&site, HEALTHY - 1);
        });

        OUTAGES[0].cause(&mut site, SECONDS[0], || instances[1].signal(Signal::SIGKILL));
        let ended = Instant::now();
        wait_loaded(&site, HEALTHY - 2);
        println!("the dead instance left {:.1?} after the outage", ended.elapsed());
        assert!(ended.elapsed() < BOUND);
        assert_eq!(
            templates[0].log().matches("has been updated").count(),
            3,
            "{}",
            templates[0].log()
        );
    });
}

#[test]
fn a_template_that_starts_during_an_outage_does_not_shrink_its_file() {
    let mut site = Site::start("service-restart", Program::Ours);
    site.write("web.tmpl", PORTS);
    site.write("web.cfg", "81 82 ");
    site.cluster.member_mut(0).kill9();
    let template = site
        .shell
        .start("etcdctl template -template web.tmpl:web.cfg -outage-grace 1h -backend-timeout 2s");
    wait_for(&template, "files are unchanged", 1);
    Outage::Kill.cause(&mut site, 2, || {});
    wait_for(&template, "Not shrinking web.cfg", 1);
    let _instances = [81, 83].map(|port| {
        site.shell.start(&format!("etcdctl service register web --port {port} --check none"))
    });
    site.wait_output("cat web.cfg", "81 83 ");
    wait_for(&template, "has been updated", 1);
    assert_eq!(template.log().matches("has been updated").count(), 1);
}

#[test]
fn a_failed_health_check_removes_an_instance_despite_the_outage_grace_period() {
    let mut site = Site::start("service-kept", Program::Ours);
    site.write("web.tmpl", PORTS);
    let register = "etcdctl service register web --port 81 --ttl 5 --check-interval 50ms --check";
    let mut instance = site.shell.start(&format!("{register} none"));
    let template = site.shell.start("etcdctl template -template web.tmpl:web.cfg -outage-grace 1h");
    site.wait_output("cat web.cfg", "81 ");
    Outage::Pause.cause(&mut site, 3, || instance.signal(Signal::SIGKILL));
    wait_for(&template, "Keeping 1 expired key", 1);
    let _failing = site.shell.start(&format!("{register} cmd:false"));
    site.wait_output("cat web.cfg", "");
}

/// What happens to a template's watch while the template is paused.
#[derive(Clone, Copy, PartialEq)]
enum Watch {
    Intact,
    Broken,
    Compacted,
}

#[test]
fn keys_that_reappear_get_a_grace_period_only_if_they_expire_again() {
    std::thread::scope(|scope| {
        for watch in [Watch::Intact, Watch::Broken, Watch::Compacted] {
            for sees_expiry in [false, true] {
                scope.spawn(move || return_between_two_reads(watch, sees_expiry));
            }
        }
    });
}

fn return_between_two_reads(watch: Watch, sees_expiry: bool) {
    let label = format!("service-return-{}-{sees_expiry}", watch as u8);
    let mut site = Site::start(&label, Program::Ours);
    site.write("web.tmpl", r#"{{range ls "/web"}}{{.Value}} {{end}}"#);
    let mut template = site
        .shell
        .start("etcdctl template -backend etcdv3 -template web.tmpl:web.cfg -outage-grace 1h");
    wait_for(&template, "has been updated", 1);
    let grant = |ttl: u32| format!("id=$(etcdctl lease grant {ttl} | cut -d ' ' -f 2)");
    let put = |name: &str| format!("etcdctl put /web/{name} {name} --lease $id");
    let put_go_zero = "etcdctl put /web/$((0x$id)) go-zero --lease $id";
    let run_all = |site: &Site, lines: &[&str]| site.shell.ok(&lines.join(" && "));
    let wait_empty = |site: &Site| site.wait_output("etcdctl get --prefix /web/ | wc -l", "0\n");

    let id = run_all(&site, &[&grant(9), "printf $id"]);
    let mut owner = site.shell.start(&format!("etcdctl lease keep-alive {id}"));
    let puts = ["dead", "expired", "permanent", "stopped"].map(put).join(" && ");
    run_all(&site, &[&format!("id={id}"), put_go_zero, &puts]);
    site.wait_output("cat web.cfg", "go-zero dead expired permanent stopped ");
    // To the template, its own pause is an outage.
    template.signal(Signal::SIGSTOP);
    owner.signal(Signal::SIGKILL);
    wait_empty(&site);
    if sees_expiry {
        template.signal(Signal::SIGCONT);
        wait_for(&template, "Keeping 5 expired key", 1);
        template.signal(Signal::SIGSTOP);
    }
    if watch != Watch::Intact {
        Outage::Kill.cause(&mut site, 0, || {});
        site.wait_output("etcdctl put other 1", "OK\n");
    }
    if watch == Watch::Compacted {
        site.shell
            .ok("etcdctl compact $(etcdctl put other 2 -w fields | sed -n 's/.Revision. : //p')");
    }

    let (put_permanent, delete) = ("etcdctl put /web/permanent x", "etcdctl del --prefix /web/");
    run_all(&site, &[&grant(600), put_go_zero, &put("stopped"), put_permanent, delete]);
    run_all(&site, &[&grant(5), &put("expired")]);
    wait_empty(&site);
    template.signal(Signal::SIGCONT);
    site.wait_output("cat web.cfg", "dead expired ");
}

impl Outage {
    fn cause(self, site: &mut Site, seconds: u64, meanwhile: impl FnOnce()) {
        let members = site.cluster.members_mut();
        match self {
            Self::Partition(port) => {
                let rules = format!(
                    "type filter hook input priority 0; tcp dport {port} drop; tcp sport {port} drop;"
                );
                run("nft", [&*format!("table ip outage {{ chain cut {{ {rules} }}; }}")]);
            }
            Self::Pause => members.iter_mut().for_each(|it| it.signal(Signal::SIGSTOP)),
            Self::Kill => members.iter_mut().for_each(e2e::Etcd::kill9),
        }
        meanwhile();
        e2e::simulate_latency(Duration::from_secs(seconds));
        match self {
            Self::Partition(_) => drop(run("nft", ["delete table ip outage"])),
            Self::Pause => members.iter_mut().for_each(|it| it.signal(Signal::SIGCONT)),
            Self::Kill => members.iter_mut().for_each(|it| *it = it.spec().spawn()),
        }
    }
}

fn start(site: &Site, number: usize) -> Process {
    let port = 8001 + number;
    let flags = format!(
        "--address 127.0.0.1 --port {port} --ttl 5 --rise 1 --drain 7s --layout registrator"
    );
    let server = format!("env BIND=127.0.0.1:{port} /usr/sbin/haproxy -db -f instance.cfg");
    let process = site
        .shell
        .start(&format!("etcdctl service run web {flags} --command-timeout 30s -- {server}"));
    wait_for(&process, ": registered", 1);
    process
}

fn load(is_over: &AtomicBool) {
    let mut served = 0;
    while !is_over.load(Ordering::Relaxed) {
        let response = e2e::http::get(([127, 0, 0, 1], 8000).into(), "/").expect("a response");
        assert_eq!(response.status, 200, "{:?}", response.header("x-server"));
        served += 1;
    }
    println!("{served} requests, none failed");
}
