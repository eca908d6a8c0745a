//! The processes of the soak test: three members, a gRPC proxy and a template.
//!
//! All connections to the members use mutual TLS. The test's own clients reach them through tunnels,
//! and read only health and metrics in plain text.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use e2e::v3::json::parse;
use e2e::{Authority, Client, Identity, Process, Program, Shell, TIMEOUT, TempDir};
use e2e::{eventually, metrics, namespace, poll_every};
use tls::{Alpn, ClientSettings};

use super::clients::LIMITS;
use super::growth::{Quantity, Sample};
use super::session::{CALL_TIMEOUT, Routes};
use crate::faults::member::{Member, Storage};
use crate::faults::{MEMBERS, network};
use crate::tls::tunnel::Tunnel;

/// The history and the files reach their steady sizes within minutes.
const SETTINGS: [(&str, &str); 11] = [
    // The database's size swings with its history. With a minute of history, the swings alone can
    // exceed the tolerance for growth.
    ("auto-compaction-retention", "30s"),
    ("archive-retention", "5m"),
    ("auth-token-ttl", "60"),
    ("bcrypt-cost", "4"),
    ("corrupt-check-time", "1m"),
    ("max-snapshots", "2"),
    ("max-wals", "2"),
    ("snapshot-catchup-entries", "500"),
    ("snapshot-count", "2000"),
    ("strict-reconfig-check", "false"),
    ("v2-history-events", "1000"),
];
/// The port exists only in the test's own network namespace.
const PROXY: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 2379);
/// The leased keys come and go, and the round changes after each disturbance.
const TEMPLATE: &str = r#"{{range ls "/rendered/leased"}}{{.Key}} {{end}}round {{keyOrDefault "/rendered/round" ""}}."#;

pub(super) struct Site {
    // The processes end before their directory is deleted.
    pub(super) members: Vec<Member>,
    proxy: Process,
    template: Process,
    tunnels: Vec<Tunnel>,
    shell: Shell,
    authority: Authority,
    /// The files that each member reads its certificate from.
    identities: Vec<Identity>,
    renewals: i32,
    _directory: TempDir,
}

impl Site {
    /// The calling thread must have namespaces of its own.
    pub(super) fn start() -> Self {
        namespace::run("ip", ["link", "set", "lo", "up"]);
        let directory = TempDir::new("soak");
        let authority = Authority::new(directory.path(), "ca");
        let archive = format!("file://{}", directory.join("archive").display());

        let issue = |number| issue_for_member(&authority, &format!("m{number}"), number, 0);
        let identities = Vec::from_iter((0..MEMBERS).map(issue));
        let start = |number| start_member(number, &authority.ca, &identities[number], &archive);
        let mut members: Vec<Member> = (0..MEMBERS).map(start).collect();
        members.iter_mut().for_each(|member| member.etcd.wait_ready(TIMEOUT));
        let _root = members[0].etcd.connect().enable_auth();

        // The proxy's certificate must have no common name.
        let identity =
            authority.issue("client", &[], |it| it.distinguished_name = Default::default());
        let settings = ClientSettings {
            ca: Some(authority.ca.clone()),
            cert: Some(identity.cert.clone()),
            key: Some(identity.key.clone()),
            ..ClientSettings::default()
        };
        let tunnel = |number| {
            Tunnel::new(Ipv4Addr::LOCALHOST, network::server(number), &settings, Alpn::Http2)
        };

        let urls =
            Vec::from_iter((0..MEMBERS).map(|it| format!("https://{}", network::server(it))));
        let mut shell = Shell::new(directory.join("home"), Program::OurEtcdctl, &urls.join(","));
        shell.export("ARCHIVE", &archive);
        shell.export("ETCDCTL_USER", "root:root-password");
        for (name, file) in
            [("CACERT", &authority.ca), ("CERT", &identity.cert), ("KEY", &identity.key)]
        {
            shell.export(&format!("ETCDCTL_{name}"), &file.to_string_lossy());
        }
        fs::write(shell.home().join("in"), TEMPLATE).expect("write the template");
        for limit in LIMITS {
            shell.ok(&format!("etcdctl limit set {limit}"));
        }

        Self {
            members,
            proxy: start_proxy(&urls, &authority.ca, &identity, directory.path()),
            template: shell.start("etcdctl template --backend etcdv3 --template in:out"),
            tunnels: (0..MEMBERS).map(tunnel).collect(),
            shell,
            authority,
            identities,
            renewals: 0,
            _directory: directory,
        }
    }

    pub(super) fn routes(&self) -> Routes {
        std::array::from_fn(|route| self.tunnels.get(route).map_or(PROXY.into(), |it| it.entry))
    }

    /// Also fails if a process has ended, or if the corruption check has raised an alarm.
    pub(super) fn wait_all_healthy(&mut self) {
        self.members.iter_mut().for_each(|member| member.etcd.wait_ready(TIMEOUT));
        assert_eq!((self.proxy.exit(), self.template.exit()), (None, None));
    }

    pub(super) fn wait_rendered(&self, round: u64) {
        eventually("the template's file to show the round", TIMEOUT, || {
            let text = fs::read_to_string(self.shell.home().join("out")).ok()?;
            text.ends_with(&format!("round {round}.")).then_some(())
        });
    }

    /// Gives a running member a new certificate and key, and waits until it uses them.
    pub(super) fn renew_certificate(&mut self, member: usize) {
        let identity = &self.identities[member];
        let gauge =
            format!(r#"etcd_tls_certificate_days_left{{file="{}"}}"#, identity.cert.display());
        let days_left = || metrics::value::<f64>(self.members[member].etcd.client(), &gauge);
        let before = days_left();

        self.renewals += 1;
        identity.replace_with(&issue_for_member(&self.authority, "renewed", member, self.renewals));
        eventually("the renewed certificate", TIMEOUT, || (days_left() > before).then_some(()));
    }

    /// Measures the processes that are never restarted.
    pub(super) fn measure(&self) -> Sample {
        let mut sample = Sample::new();
        for (name, member) in ["m0", "m1"].into_iter().zip(&self.members) {
            let etcd = &member.etcd;
            let data = etcd.spec().data_dir().join("member");
            let database_bytes: u64 =
                metrics::value(etcd.client(), "etcd_mvcc_db_total_size_in_bytes");
            let files = count_entries(&data.join("snap")) + count_entries(&data.join("wal"));

            // A method gets 17 lines for its failures when it first fails, which can be hours into
            // the run. The number of methods bounds those lines, so they are no leak.
            let page = metrics::page(etcd.client());
            let is_counted = |line: &&str| !line.contains(r#"success="false""#);
            let metrics_lines = page.lines().filter(is_counted).count() as u64;

            sample.extend(measure_process(name, etcd.id(), |label| etcd.process_status(label)));
            sample.push((name, Quantity::MetricsLines, metrics_lines));
            sample.push((name, Quantity::DatabaseKib, database_bytes / 1024));
            sample.push((name, Quantity::DataFiles, files));
        }

        for (name, process) in [("proxy", &self.proxy), ("template", &self.template)] {
            sample.extend(measure_process(name, process.id(), |label| process.status(label)));
        }
        sample
    }

    /// The clients must have stopped, and their leases ended.
    pub(super) fn assert_equal_hashes_and_archive(&self) {
        // A compaction may run between two requests.
        poll_every(CALL_TIMEOUT, TIMEOUT, || {
            let listed = parse(&self.shell.ok("etcdctl endpoint hashkv -w json"));
            let hash = |member: usize| &listed[member]["HashKV"]["hash"];
            (0..MEMBERS).all(|it| hash(it).is_u64() && hash(it) == hash(0)).then_some(())
        })
        .expect("equal hashes");

        let live = self.shell.ok("etcdctl get --prefix /");
        poll_every(CALL_TIMEOUT, TIMEOUT, || {
            (self.shell.run("etcdctl get --prefix / --from $ARCHIVE").stdout == live).then_some(())
        })
        .expect("an archive with the live keys");

        let verify = format!("'{}' archive verify $ARCHIVE", Program::OurEtcdutl.path().display());
        self.shell.ok(&verify);
    }
}

pub(super) fn peer_url(host: Ipv4Addr) -> String {
    format!("https://{host}:2380")
}

/// Each renewal expires a year later than the previous one, which the member's metrics show.
fn issue_for_member(authority: &Authority, name: &str, member: usize, renewals: i32) -> Identity {
    authority.issue(name, &[&network::host(member).to_string()], |params| {
        params.not_after = rcgen::date_time_ymd(2100 + renewals, 1, 1);
    })
}

fn start_member(number: usize, ca: &Path, identity: &Identity, archive: &str) -> Member {
    let host = network::host(number);
    let [ca, cert, key] = [ca, &identity.cert, &identity.key].map(|file| file.to_string_lossy());

    let peers = (0..MEMBERS).map(|peer| format!("m{peer}={}", peer_url(network::host(peer))));
    let peers = peers.collect::<Vec<_>>().join(",");
    let peer = peer_url(host);
    let secure = format!("https://{}", network::server(number));
    let both = format!("http://{},{secure}", network::server(number));
    let own = [
        ("initial-cluster", &*peers),
        ("listen-peer-urls", &peer),
        ("initial-advertise-peer-urls", &peer),
        ("listen-client-urls", &both),
        ("advertise-client-urls", &secure),
        ("trusted-ca-file", &ca),
        ("cert-file", &cert),
        ("key-file", &key),
        ("peer-trusted-ca-file", &ca),
        ("peer-cert-file", &cert),
        ("peer-key-file", &key),
        ("archive-url", archive),
    ];
    Member::spawn_with(number, Storage::MachineDisk, &[&SETTINGS[..], &own].concat())
}

fn start_proxy(members: &[String], ca: &Path, identity: &Identity, directory: &Path) -> Process {
    let address = SocketAddr::from(PROXY);
    let mut command = Command::new(Program::Ours.path());
    command.args(["grpc-proxy", "start", &format!("--listen-addr={address}")]);
    command.args(["--advertise-client-url=", "--endpoints", &members.join(",")]);
    command
        .arg("--cacert")
        .arg(ca)
        .arg("--cert")
        .arg(&identity.cert)
        .arg("--key")
        .arg(&identity.key);

    let proxy = Process::spawn("grpc-proxy", command, &directory.join("proxy.log"));
    eventually("the proxy", TIMEOUT, || super::session::log_in(&Client::new(address), "root").ok());
    proxy
}

/// `status` reads a number from the process's file `status` in `/proc`.
fn measure_process(name: &'static str, id: u32, status: impl Fn(&str) -> u64) -> Sample {
    vec![
        (name, Quantity::MemoryKib, status("RssAnon:")),
        (name, Quantity::Threads, status("Threads:")),
        (name, Quantity::OpenFiles, count_entries(Path::new(&format!("/proc/{id}/fd")))),
    ]
}

fn count_entries(directory: &Path) -> u64 {
    fs::read_dir(directory).expect("list a directory").count() as u64
}
