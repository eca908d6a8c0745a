//! Brings about the causes of docs/guides/troubleshooting.md. Each function checks the symptom, and
//! then calls `examine` while the cause lasts.

use std::os::unix::fs::FileExt as _;

use e2e::{Authority, Cluster, Etcdctl, Finished, Operator, Program, Spec, TIMEOUT, TempDir};
use e2e::{StartStyle, eventually, http};
use nix::sys::signal::Signal;
use serde_json::json;

/// Where and how `etcdctl` is run.
#[derive(Clone, Copy)]
pub(super) struct Scene<'a> {
    endpoints: &'a [String],
    flags: &'a [&'a str],
}

type Examine<'a> = &'a (dyn Fn(Scene<'_>) + Sync);

/// Failures show sooner than with the default timeouts.
const SHORT_TIMEOUTS: [&str; 2] = ["--dial-timeout=1s", "--command-timeout=2s"];

impl<'a> Scene<'a> {
    fn at(endpoints: &'a [String]) -> Self {
        Self { endpoints, flags: &[] }
    }

    pub(super) fn run(self, arguments: &[&str]) -> Finished {
        Etcdctl::ours(self.endpoints.to_vec())
            .run(&[self.flags, &SHORT_TIMEOUTS, arguments].concat())
    }

    #[track_caller]
    fn wait_for_error(self, arguments: &[&str], error: &str) -> Self {
        eventually(error, TIMEOUT, || self.run(arguments).stderr.contains(error).then_some(self))
    }
}

fn start(count: usize, options: &[(&str, &str)]) -> Cluster {
    Cluster::with_options("causes", &vec![Program::Ours; count], options)
}

fn describe(count: usize, adjust: impl Fn(usize, Spec) -> Spec) -> Cluster {
    Cluster::describe("causes", &vec![Program::Ours; count], adjust)
}

/// Changes the URLs in these options to `https`.
pub(super) fn with_https(mut spec: Spec, options: &[&str]) -> Spec {
    for option in options {
        let urls = spec.setting(option).expect("URLs").replace("http:", "https:");
        spec = spec.set(option, urls);
    }
    spec
}

#[track_caller]
fn assert_exits(spec: &Spec, message: &str) {
    let (_, log) = spec.run_to_end(TIMEOUT);
    assert!(log.contains(message), "{log}");
}

fn examine_timeout(endpoint: String, examine: Examine<'_>) {
    examine(Scene::at(&[endpoint]).wait_for_error(&["get", "k"], "context deadline exceeded"));
}

pub(super) fn nothing_at_the_endpoint(examine: Examine<'_>) {
    let cluster = describe(1, |_, spec| spec);
    examine_timeout(e2e::etcd::client_url(cluster.hosts()[0]), examine);
}

pub(super) fn the_peer_port_as_endpoint(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    examine(Scene::at(&[cluster.member(0).peer().to_string()]));
}

pub(super) fn tls_to_a_plain_port(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    examine_timeout(format!("https://{}", cluster.member(0).client()), examine);
}

pub(super) fn a_stopped_majority(examine: Examine<'_>) {
    let mut cluster = start(3, &[]);
    cluster.members_mut()[1..].iter_mut().for_each(e2e::Etcd::kill9);
    examine_timeout(cluster.member(0).client_url(), examine);
}

pub(super) fn a_silent_majority(examine: Examine<'_>) {
    let mut cluster = start(3, &[]);
    cluster.members_mut()[1..].iter_mut().for_each(|member| member.signal(Signal::SIGSTOP));
    examine(Scene::at(&cluster.endpoints()[..1]).wait_for_error(&["get", "k"], "no leader"));
}

pub(super) fn an_election(examine: Examine<'_>) {
    // The first election is quick, and the next takes at least as long as the examination.
    let options = [("election-timeout", "50000"), ("detect-lost-host", "false")];
    let mut cluster =
        describe(3, |number, spec| if number == 0 { spec } else { spec.set_all(&options) });
    cluster.spawn_all();
    cluster.members_mut().iter_mut().for_each(|member| member.wait_ready(TIMEOUT));
    e2e::membership::move_leader(&cluster.connect_all(), 0);
    cluster.member_mut(0).signal(Signal::SIGSTOP);
    examine(Scene::at(&cluster.endpoints()[1..]));
}

#[cfg(feature = "real")]
pub(super) fn a_slow_disk(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    let _slow = e2e::slow_syncs::SlowSyncs::begin(cluster.member(0).id(), 200);
    let client = cluster.connect(0);
    for _ in 0..15 {
        client.put("k", "v");
    }
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn a_full_quota(examine: Examine<'_>) {
    let cluster = start(1, &[("quota-backend-bytes", "100000")]);
    let put = ["put", "k", &"v".repeat(110_000)];
    examine(Scene::at(&cluster.endpoints()).wait_for_error(&put, "database space exceeded"));
}

pub(super) fn a_compacted_revision(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    let client = cluster.connect(0);
    client.compact(client.put("k", "v")).expect("compact");
    examine(Scene::at(&cluster.endpoints()).wait_for_error(&["get", "k", "--rev=1"], "compacted"));
}

#[cfg(feature = "real")]
pub(super) fn a_client_that_leaks_watches(examine: Examine<'_>) {
    use proto::etcdserverpb::WatchResponse;

    crate::limits::memory::with_little_memory(|| {
        let cluster = start(1, &[]);
        let client = cluster.connect(0);
        let mut stream = client.stream("/etcdserverpb.Watch/Watch", &[]);
        let is_rejected = |_| {
            stream.send(&e2e::v3::typed::create(vec![1; 512 << 10], "", 0));
            stream.next::<WatchResponse>().cancel_reason.contains("too many requests")
        };
        assert!((0..400).any(is_rejected));
        examine(Scene::at(&cluster.endpoints()));
    });
}

pub(super) fn a_large_request(examine: Examine<'_>) {
    let cluster = start(1, &[("max-request-bytes", "1000")]);
    let put = ["put", "k", &"v".repeat(2_000)];
    examine(Scene::at(&cluster.endpoints()).wait_for_error(&put, "request is too large"));
}

fn examine_login(flags: &[&str], error: &str, examine: Examine<'_>) {
    let cluster = start(1, &[]);
    cluster.connect(0).enable_auth().add_user("ann");
    examine(Scene { endpoints: &cluster.endpoints(), flags }.wait_for_error(&["get", "k"], error));
}

pub(super) fn no_user(examine: Examine<'_>) {
    examine_login(&[], "user name is empty", examine);
}

pub(super) fn a_missing_permission(examine: Examine<'_>) {
    examine_login(&["--user=ann:ann-password"], "permission denied", examine);
}

pub(super) fn a_stale_password_file(examine: Examine<'_>) {
    let directory = TempDir::new("causes-password");
    let file = directory.path().join("password");
    std::fs::write(&file, "former-password").expect("write");
    let flag = format!("--password-file={}", file.display());
    examine_login(&["--user=ann", &flag], "authentication failed", examine);
}

/// The tests of the data comparison show that differing data raises this alarm.
pub(super) fn a_corruption_alarm(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    let client = cluster.connect(0);
    let id = client.status()["header"]["member_id"].clone();
    client
        .ok("maintenance/alarm", json!({"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": id}));
    examine(Scene::at(&cluster.endpoints()).wait_for_error(&["put", "k", "v"], "corrupt cluster"));
}

pub(super) fn missing_keys(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    let client = cluster.connect(0);
    client.put("/deleted", "v");
    client.ok("kv/deleterange", r#"{"key":`/deleted`}"#);
    client.ok("lease/grant", r#"{"ID":7,"TTL":1}"#);
    client.call("kv/put", r#"{"key":`/expired`,"lease":7}"#);
    e2e::v2::put(cluster.member(0).client(), "in-v2", "value=v");

    eventually("no keys", TIMEOUT, || client.list("/").is_empty().then_some(()));
    examine(Scene::at(&cluster.endpoints()));
}

/// Starts the first members of a new cluster, which cannot agree on a leader.
fn examine_waiting(cluster: &Cluster, count: usize, message: &str, examine: Examine<'_>) {
    let members = Vec::from_iter(cluster.specs()[..count].iter().map(Spec::spawn));
    members[0].wait_log(message, TIMEOUT);
    examine(Scene::at(&[members[0].client_url()]));
}

pub(super) fn one_of_three_started(examine: Examine<'_>) {
    examine_waiting(&describe(3, |_, spec| spec), 1, "waiting for a majority", examine);
}

pub(super) fn a_wrong_peer_url(examine: Examine<'_>) {
    let cluster = describe(3, |_, spec| {
        let elsewhere = spec.setting("listen-peer-urls").expect("a URL").replace(":2380", ":2390");
        spec.set("listen-peer-urls", elsewhere)
    });
    examine_waiting(&cluster, 2, "waiting for a majority", examine);
}

pub(super) fn different_tokens(examine: Examine<'_>) {
    let cluster = describe(2, |number, spec| spec.set("initial-cluster-token", number.to_string()));
    examine_waiting(&cluster, 2, "cluster ID mismatch", examine);
}

/// Describes a cluster with peer TLS, whose last member has a CA of its own.
fn with_one_foreign_ca(directory: &TempDir, count: usize) -> Cluster {
    let authorities = ["ca", "other"].map(|name| Authority::new(directory.path(), name));
    describe(count, |number, spec| {
        let authority = &authorities[usize::from(number + 1 == count)];
        let url = spec.setting("listen-peer-urls").expect("a URL");
        let host = url.split(['/', ':']).nth(3).expect("a host");
        // Connections between loopback addresses come from 127.0.0.1.
        let identity = authority.issue(&format!("m{number}"), &[host, "127.0.0.1"], |_| {});
        with_https(spec, &["listen-peer-urls", "initial-advertise-peer-urls", "initial-cluster"])
            .set("peer-cert-file", identity.cert.to_string_lossy())
            .set("peer-key-file", identity.key.to_string_lossy())
            .set("peer-trusted-ca-file", authority.ca.to_string_lossy())
    })
}

pub(super) fn peers_with_different_cas(examine: Examine<'_>) {
    let directory = TempDir::new("causes-cas");
    examine_waiting(&with_one_foreign_ca(&directory, 2), 2, "rejected connection", examine);
}

pub(super) fn one_of_three_with_another_ca(examine: Examine<'_>) {
    let directory = TempDir::new("causes-cas");
    let cluster = with_one_foreign_ca(&directory, 3);
    let members = Vec::from_iter(cluster.specs().iter().map(Spec::spawn));
    members[0].wait_log("ready to serve", TIMEOUT);
    examine(Scene::at(&cluster.endpoints()));
}

/// Makes a member serve clients over TLS, and require their certificates.
pub(super) fn with_client_tls(spec: Spec, authority: &Authority) -> Spec {
    let url = spec.setting("listen-client-urls").expect("a URL");
    let host = url.split(['/', ':']).nth(3).expect("a host");
    let identity = authority.issue(host, &[host], |_| {});
    with_https(spec, &["listen-client-urls", "advertise-client-urls"])
        .set("cert-file", identity.cert.to_string_lossy())
        .set("key-file", identity.key.to_string_lossy())
        .set("trusted-ca-file", authority.ca.to_string_lossy())
}

pub(super) fn no_client_certificate(examine: Examine<'_>) {
    let directory = TempDir::new("causes-certificate");
    let authority = Authority::new(directory.path(), "ca");
    let member = describe(1, |_, spec| with_client_tls(spec, &authority));
    let etcd = member.specs()[0].spawn();
    etcd.wait_log("ready to serve", TIMEOUT);

    let ca = format!("--cacert={}", authority.ca.display());
    examine(Scene { endpoints: &[format!("https://{}", etcd.client())], flags: &[&ca] });
    etcd.wait_log("rejected connection", TIMEOUT);
}

/// Returns a cluster of three whose last member has stopped, and that member's description.
fn stop_last() -> (Cluster, Spec) {
    let mut cluster = start(3, &[]);
    cluster.member_mut(2).terminate();
    let spec = cluster.specs()[2].clone();
    (cluster, spec)
}

pub(super) fn an_empty_data_directory(examine: Examine<'_>) {
    let (cluster, spec) = stop_last();
    std::fs::remove_dir_all(spec.data_dir()).expect("wipe the member");
    assert_exits(&spec, "has already been bootstrapped");
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn a_conflicting_variable(examine: Examine<'_>) {
    let (cluster, spec) = stop_last();
    let spec = spec.style(StartStyle::Flags).env("ETCD_NAME", "other");
    assert_exits(&spec, "conflicting environment variable");
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn another_clusters_directory(examine: Examine<'_>) {
    let mut other = start(1, &[]);
    other.member_mut(0).terminate();
    let (cluster, spec) = stop_last();
    let member = spec.set("data-dir", other.specs()[0].data_dir().to_string_lossy()).spawn();
    member.wait_log("cluster ID mismatch", TIMEOUT);
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn a_wrong_member_list(examine: Examine<'_>) {
    let mut cluster = start(1, &[]);
    let endpoints = cluster.endpoints();
    let (peer, spec) = cluster.describe_joiner(Program::Ours);
    cluster.connect(0).ok("cluster/member/add", json!({"peerURLs": [peer], "isLearner": true}));

    let list = spec.setting("initial-cluster").expect("a list");
    let list = format!("{list},extra={}", peer.replace(":2380", ":2390"));
    assert_exits(&spec.set("initial-cluster", list), "member count is unequal");
    examine(Scene::at(&endpoints));
}

pub(super) fn a_removed_member(examine: Examine<'_>) {
    let mut cluster = start(2, &[("strict-reconfig-check", "false")]);
    e2e::membership::move_leader(&cluster.connect_all(), 0);
    let id = cluster.connect(1).status()["header"]["member_id"].clone();
    cluster.connect(0).ok("cluster/member/remove", json!({ "ID": id }));
    cluster.member_mut(1).wait_exit(TIMEOUT);
    cluster.member(1).wait_log("permanently removed from the cluster", TIMEOUT);
    examine(Scene::at(&cluster.endpoints()));
}

/// To its followers, a paused leader looks like one that lacks CPU time, packets or a disk.
pub(super) fn leaders_that_stall(examine: Examine<'_>) {
    let mut cluster = start(3, &[("heartbeat-interval", "50"), ("election-timeout", "500")]);
    for _ in 0..4 {
        let leader = cluster.wait_leader(TIMEOUT);
        let paused = cluster.connect(leader).status()["header"]["member_id"].clone();
        assert!(paused.is_string(), "{paused}");
        cluster.member_mut(leader).signal(Signal::SIGSTOP);

        let follower = cluster.connect((leader + 1) % 3);
        eventually("another leader", TIMEOUT, || {
            let current = follower.status()["leader"].clone();
            (current.is_string() && current != paused).then_some(())
        });

        // A resumed member calls itself the leader until it hears of the new term. It has heard of
        // that term once it serves a linearizable read.
        cluster.member_mut(leader).signal(Signal::SIGCONT);
        cluster.wait_applied();
    }
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn a_long_history(examine: Examine<'_>) {
    let cluster = start(1, &[("quota-backend-bytes", "4000000")]);
    let client = cluster.connect(0);
    for _ in 0..33 {
        client.put("k", vec![b'v'; 100_000]);
    }
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn a_large_list(examine: Examine<'_>) {
    let cluster = start(1, &[]);
    let client = cluster.connect(0);
    for number in 0..30 {
        client.put(format!("/{number}"), vec![b'v'; 100_000]);
    }
    assert_eq!(client.list("/").len(), 30);
    examine(Scene::at(&cluster.endpoints()));
}

/// A member on its own cannot repair itself, so the corruption lasts.
pub(super) fn a_corrupt_file(examine: Examine<'_>) {
    const MARKER: &[u8] = b"a-value-that-nobody-reads";
    let cluster = start(1, &[("scrub-interval", "200ms")]);
    let client = cluster.connect(0);
    client.put("cold", MARKER);
    client.put("after", vec![b'v'; 10_000]);

    let path =
        cluster.specs()[0].data_dir().join("member/wal/0000000000000000-0000000000000000.wal");
    let file = std::fs::File::options().read(true).write(true).open(path).expect("the log");
    let mut head = vec![0; 8_192];
    file.read_exact_at(&mut head, 0).expect("read");
    let offset = head.windows(MARKER.len()).position(|bytes| bytes == MARKER).expect("the value");
    file.write_all_at(b"X", offset as u64).expect("write");
    examine(Scene::at(&cluster.endpoints()));
}

pub(super) fn an_unwritable_archive(examine: Examine<'_>) {
    let mut operator = Operator::archiving("causes", &[Program::Ours], |spec| spec);
    operator.wait_archived();
    let cluster = &operator.cluster;
    let archive = cluster.directory().join("archive");
    std::fs::rename(&archive, archive.with_extension("moved")).expect("move the archive");
    std::fs::write(&archive, "not a directory").expect("write");

    http::form(cluster.member(0).client(), "PUT", "/v2/keys/k", "value=v").expect("a write");
    examine(Scene::at(&cluster.endpoints()));
}
