//! Runs a real kube-apiserver on three members with TLS, kills their leader again and again, and
//! compares the errors in its log with those on Go's etcd. `.ci/run --full` runs these tests.
//!
//! Owns:       the processes of the members and of kube-apiserver.
//! Uses:       one directory for each release of Kubernetes, in `KUBERNETES_DIR`; curl.
//! Source:     internals/clients.md.

mod api_server;
mod full_store;
mod issued;

use std::time::Duration;

use api_server::ApiServer;
use e2e::{Authority, Cluster, Program, Spec, TempDir, eventually, http};

const TIMEOUT: Duration = Duration::from_secs(120);
const KILLS: usize = 10;
/// Number of objects that are written before each kill.
const WRITES: usize = 5;
/// The plain HTTP port on which the test checks whether a member is the leader.
const METRICS_PORT: u16 = 2381;

#[test]
fn kubernetes_1_23_logs_no_more_failover_errors_than_with_go() {
    compare("1.23");
}

#[test]
fn the_newest_kubernetes_logs_no_more_failover_errors_than_with_go() {
    compare("newest");
}

fn compare(release: &str) {
    let [go, ours] = [Program::GoEtcd37, Program::Ours].map(|server| errors_on(server, release));
    println!("Kubernetes {release}: {} storage errors, on Go's etcd {}", ours.len(), go.len());
    assert!(ours.len() <= go.len(), "ours:\n{}\nGo:\n{}", ours.join("\n"), go.join("\n"));
}

/// Returns the storage errors that kube-apiserver logs from the first kill on.
fn errors_on(server: Program, release: &str) -> Vec<String> {
    let files = TempDir::new("control-plane-files");
    let authority = Authority::new(files.path(), "etcd");
    let mut cluster =
        Cluster::describe("control-plane", &[server; 3], |_, spec| with_tls(spec, &authority));
    cluster.spawn_all();
    (0..3).for_each(|number| wait_healthy(&cluster, number));

    let api = ApiServer::start(release, &cluster, &authority, &files, &[]);
    if server == Program::Ours {
        for member in cluster.members() {
            let log = member.log();
            let mut warnings = log.lines().filter(|line| line.contains(r#""level":"warn""#));
            assert_eq!(warnings.find(|line| line.contains("rejected connection")), None);
        }
    }
    let at_start = api.storage_errors().len();
    let mut written = 0;
    for _ in 0..KILLS {
        for _ in 0..WRITES {
            api.create(written);
            written += 1;
        }
        let leader = eventually("a leader", TIMEOUT, || leader_of(&cluster));
        cluster.member_mut(leader).kill9();
        api.create(written);
        written += 1;
        *cluster.member_mut(leader) = cluster.specs()[leader].spawn();
        wait_healthy(&cluster, leader);
    }
    eventually("the cache to have every object", TIMEOUT, || {
        (api.cached() == Some(written)).then_some(())
    });
    api.storage_errors().split_off(at_start)
}

/// Requires certificates from clients and peers, as kubeadm does.
fn with_tls(mut spec: Spec, authority: &Authority) -> Spec {
    let setting = |spec: &Spec, option| spec.setting(option).expect("it is set").to_owned();
    let url = setting(&spec, "listen-client-urls");
    let host = url.trim_start_matches("http://").trim_end_matches(":2379");
    let identity = authority.issue(&setting(&spec, "name"), &[host, "127.0.0.1"], |_| ());
    for option in [
        "listen-client-urls",
        "advertise-client-urls",
        "listen-peer-urls",
        "initial-advertise-peer-urls",
        "initial-cluster",
    ] {
        let urls = setting(&spec, option).replace("http://", "https://");
        spec = spec.set(option, urls);
    }
    for side in ["", "peer-"] {
        spec = spec
            .set(&format!("{side}cert-file"), identity.cert.to_string_lossy())
            .set(&format!("{side}key-file"), identity.key.to_string_lossy())
            .set(&format!("{side}trusted-ca-file"), authority.ca.to_string_lossy())
            .set(&format!("{side}client-cert-auth"), "true");
    }
    spec.set("listen-metrics-urls", format!("http://{host}:{METRICS_PORT}"))
}

fn page(cluster: &Cluster, number: usize, path: &str) -> Option<String> {
    let address = (cluster.hosts()[number], METRICS_PORT).into();
    let reply = http::get_within(address, path, Duration::from_secs(2)).ok()?;
    (reply.status == 200).then_some(reply.body)
}

fn wait_healthy(cluster: &Cluster, number: usize) {
    eventually("a healthy member", TIMEOUT, || page(cluster, number, "/health"));
}

fn leader_of(cluster: &Cluster) -> Option<usize> {
    let leads = |metrics: String| metrics.lines().any(|line| line == "etcd_server_is_leader 1");
    (0..3).find(|number| page(cluster, *number, "/metrics").is_some_and(leads))
}
