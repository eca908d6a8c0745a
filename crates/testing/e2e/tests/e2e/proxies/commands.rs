//! `etcdctl` behind proxies that others make: Go's gRPC proxy, and nginx.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use e2e::{Cluster, Operator, Process, Program, Proxy, TIMEOUT, eventually, nginx};

/// Starts Go's gRPC proxy, and makes it the terminal's endpoint.
fn behind_proxy_of_go(site: &mut Operator) -> Process {
    let address = SocketAddr::from((site.cluster.addresses().claim(), 2379));
    let mut command = Command::new(Program::GoEtcd34.path());
    command.args(["grpc-proxy", "start", "--endpoints", &site.cluster.endpoints().join(",")]);
    command.args([format!("--listen-addr={address}"), format!("--advertise-client-url={address}")]);
    command.current_dir(site.cluster.directory().path());

    let process =
        Process::spawn("grpc-proxy", command, &site.cluster.directory().join("proxy.log"));
    site.ok(&format!("export ETCDCTL_ENDPOINTS={address}; retry etcdctl put ready 1"));
    process
}

#[test]
fn wait_times_out_in_a_busy_cluster_behind_a_proxy_that_reports_no_progress() {
    let mut site = Operator::start("go-proxy-wait", 1, &[("max-txn-ops", "4")]);
    let _proxy = behind_proxy_of_go(&mut site);
    site.ok("etcdctl put k old");

    // The key `k` changes all the time, but never meets the condition of a waiter.
    let codes = site.ok(
        "for goal in missing 'k --value new' 'k --absent'; do
           { etcdctl wait $goal --timeout 500ms; echo $? >> codes; } &
         done 2> /dev/null
         touch codes; until [ $(wc -l < codes) = 3 ]; do via $M0 put k old > /dev/null; done; cat codes",
    );
    assert_eq!(codes, "75\n75\n75\n");
}

#[test]
fn wait_finds_a_passing_state_that_its_watch_never_reports() {
    let mut site = Operator::start("stuck-watch", 1, &[("max-txn-ops", "4")]);
    let member = site.cluster.member(0).client();
    let [unused, address, silent] =
        [(); 3].map(|()| SocketAddr::from((site.cluster.addresses().claim(), 2379)));
    let watches = TcpListener::bind(silent).expect("listen");
    watches.set_nonblocking(true).expect("socket");
    let server = format!(
        "server {{ listen {address} http2;
           location / {{ grpc_pass grpc://{member}; }}
           location /etcdserverpb.Watch/ {{ grpc_pass grpc://{silent}; }} }}"
    );
    let _nginx = nginx::start(unused, member, site.cluster.directory().path(), &server);

    // A waiter opens its watch after its first read.
    let client = site.cluster.connect(0);
    client.put("there", "old");
    let mut streams = Vec::new();
    for goal in ["brief", "there --value new", "there --absent", "there --value never"] {
        let name = goal.rsplit(' ').next().unwrap_or_default();
        site.ok(&format!(
            "{{ via {address} wait {goal} --timeout 4s; echo $? > ./{name}; }} 2> /dev/null &"
        ));
        streams.push(eventually("the watch", TIMEOUT, || watches.accept().ok()));
    }

    client.put("brief", "1");
    client.put("there", "new");
    site.ok("etcdctl del --prefix ''");
    for key in ["there", "a", "b", "there", "c", "d", "e", "f"] {
        client.put(key, "old");
    }
    assert_eq!(site.ok("wait; cat ./brief ./new ./--absent ./never"), "0\n0\n0\n75\n");
}

#[test]
fn the_cluster_flag_fails_at_a_proxy_whose_members_are_unknown_or_out_of_reach() {
    let check = |site: &mut Operator| {
        for command in ["endpoint health", "endpoint status", "endpoint hashkv", "defrag"] {
            let line = format!("etcdctl {command} --cluster --dial-timeout 1s");
            site.fails(&line, &["unknown or out of reach"]);
        }
        site.ok("etcdctl endpoint health");
    };
    let behind_our_proxy = |site: &mut Operator| {
        let proxy =
            Proxy::start("grpc-proxy", &site.cluster, &["--advertise-client-url=HOST:2379"]);
        site.ok(&format!("export ETCDCTL_ENDPOINTS={}", proxy.address));
        proxy
    };

    let mut site = Operator::start("go-proxy-cluster", 1, &[]);
    let _proxy = behind_proxy_of_go(&mut site);
    check(&mut site);

    let mut site = Operator::of(Cluster::with_options("proxy-of-go", &[Program::GoEtcd34], &[]));
    let _proxy = behind_our_proxy(&mut site);
    check(&mut site);

    let mut site = Operator::start("proxy-only", 1, &[]);
    let _proxy = behind_our_proxy(&mut site);
    site.ok("etcdctl put k v");
    let nowhere = format!("http://{}:2379", site.cluster.addresses().claim());
    site.restart(|spec| spec.set("advertise-client-urls", nowhere));
    site.wait_for("etcdctl put k v && echo fine", "fine");
    check(&mut site);
}

#[test]
fn bulk_writes_fit_into_the_default_limit_of_nginx() {
    let mut site = Operator::start("nginx-413", 1, &[]);
    let address = SocketAddr::from((site.cluster.addresses().claim(), 2379));
    let member = site.cluster.member(0).client();
    let _nginx = nginx::start(address, member, site.cluster.directory().path(), "");
    site.ok(&format!("export ETCDCTL_ENDPOINTS={address}"));

    site.ok(r"for n in $(seq 5000); do printf 'k%d: v%0299d\n' $n $n; done > keys.yaml");
    site.ok("etcdctl apply /app keys.yaml --yes && etcdctl diff /app keys.yaml");
    let revision = site.json("etcdctl get none")["header"]["revision"].clone();
    site.ok("etcdctl del --prefix /app/");
    site.ok(&format!("etcdctl revert --prefix /app/ --to-revision {revision} --yes"));
    site.ok("etcdctl diff /app keys.yaml");

    // The members would accept this value.
    site.ok(r"printf 'big: v%01200000d\n' 1 > big.yaml");
    for line in ["etcdctl put big < big.yaml", "etcdctl apply /big big.yaml --yes"] {
        let refused = site.fails(line, &["client_max_body_size"]);
        assert!(!refused.stderr.contains("electing"), "{refused}");
        assert!(!refused.stderr.contains("--max-request-bytes"), "{refused}");
    }
}

#[test]
fn shared_commands_use_v3_behind_a_proxy_that_serves_only_grpc() {
    let mut site = Operator::start("grpc-only", 1, &[]);
    let member = site.cluster.member(0).client();
    let [unused, whole, strict] =
        [(); 3].map(|()| SocketAddr::from((site.cluster.addresses().claim(), 2379)));
    let servers = format!(
        "server {{ listen {whole} http2; location / {{ grpc_pass grpc://{member}; }} }}
         server {{ listen {strict} http2; location / {{ return 404; }}
           location /etcdserverpb. {{ grpc_pass grpc://{member}; }} }}"
    );
    let _nginx = nginx::start(unused, member, site.cluster.directory().path(), &servers);

    site.ok("unset ETCDCTL_API; etcdctl set /k same");
    site.fails(&format!("via {whole} get /k"), &["set ETCDCTL_API"]);

    site.ok("etcdctl put /k same");
    for proxy in [whole, strict] {
        assert_eq!(site.ok(&format!("via {proxy} get /k")), "/k\nsame\n");
        site.ok(&format!("via {proxy} user list && via {proxy} export /none"));
    }
}
