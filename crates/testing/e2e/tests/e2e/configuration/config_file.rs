//! A configuration file, and listeners that serve only a part of the APIs.

use e2e::{Cluster, Etcdctl, Exit, Program, Sandbox, Spec, TIMEOUT, eventually, http};

#[test]
fn a_config_file_overrides_command_line_flags() {
    let sandbox = Sandbox::new("config-file");
    let (host, file) = (sandbox.addresses.claim(), sandbox.directory.join("etcd.yml"));
    let text = format!(
        "name: filed\ndata-dir: {}\nlisten-client-urls: https://{host}:2379\n\
         listen-client-http-urls: http://{host}:2382\nlisten-metrics-urls: http://{host}:2381\n\
         listen-peer-urls: http://{host}:2380\nclient-transport-security:\n  auto-tls: true\n",
        sandbox.directory.join("data").display()
    );
    std::fs::write(&file, text).expect("write");
    let mut check = Spec::new(Program::Ours).command();
    check.arg("check-config").arg(&file);
    assert!(e2e::etcdctl::run(check, "", TIMEOUT).success().contains("--auto-tls=\"true\""));
    assert!(!sandbox.directory.join("data").exists());
    let server = sandbox.single("ignored").set("config-file", file.to_string_lossy()).spawn();
    server.wait_log("ready to serve client requests", TIMEOUT);
    assert!(server.log().contains(r#""starting an etcd server","name":"filed""#));
    for (port, path, status) in
        [(2381, "/readyz", 200), (2381, "/v2/keys", 404), (2382, "/v2/keys", 200)]
    {
        assert_eq!(
            http::get((host, port).into(), path).expect(path).status,
            status,
            "{port}{path}"
        );
    }
    for (scheme, port, is_served) in
        [("https", 2379, true), ("http", 2381, false), ("http", 2382, false)]
    {
        let tool = Etcdctl::ours(vec![format!("{scheme}://{host}:{port}")]);
        let put = tool.run(&["--insecure-skip-tls-verify", "put", "k", "v"]);
        assert_eq!(put.stdout == "OK\n", is_served, "{port}: {put:?}");
    }
}

/// Otherwise a liveness probe would kill each member while it waits for the others.
#[test]
fn health_probes_respond_without_a_quorum() {
    let cluster = Cluster::describe("probes", &[Program::Ours; 3], |_, spec| spec);
    let address = std::net::SocketAddr::from((cluster.hosts()[0], 2381));
    let _member =
        cluster.specs()[0].clone().set("listen-metrics-urls", format!("http://{address}")).spawn();
    assert_eq!(eventually("a response", TIMEOUT, || http::get(address, "/livez").ok()).status, 200);
    assert_eq!(http::get(address, "/health").expect("a response").status, 503);
}

#[test]
fn invalid_files_are_refused_with_their_cause() {
    let sandbox = Sandbox::new("bad-files");
    let file = sandbox.directory.join("etcd.conf");
    // If a file were accepted, the member would listen only on its own address.
    let host = sandbox.addresses.claim();
    let yaml = format!(
        "listen-client-urls: http://{host}:2379\nadvertise-client-urls: http://{host}:2379\n\
         listen-peer-urls: http://{host}:2380\n"
    );
    let variables = format!(
        "ETCD_LISTEN_CLIENT_URLS=http://{host}:2379\nETCD_ADVERTISE_CLIENT_URLS=http://{host}:2379\n\
         ETCD_LISTEN_PEER_URLS=http://{host}:2380\n"
    );
    for (good, bad, cause) in [
        (&yaml, "election-timeout: 1s", "line 4: invalid value \"1s\" for election-timeout"),
        (&yaml, "pre-vote: maybe", "expected true or false"),
        (&yaml, "listen-metrics-urls: http://a", "host:port"),
        (&yaml, "initial-cluster-state: old", "expected one of new, existing"),
        (&yaml, "wal-dir:\n  data-dir: b", "line 5: wal-dir takes a value; check the indentation"),
        (&yaml, "data-dir: {{ etcd_data_dir }}", "line 4: {{ … }} is a placeholder"),
        (&yaml, "heartbeat-interval: 500", "should be at least as 5 times"),
        (&yaml, "feature-gates: Faster=true", "unrecognized feature gate: Faster"),
        (&variables, "ETCD_NAME=\"a", "line 4: ETCD_NAME: the closing quote is missing"),
        (&variables, "ETCD_NAME=“a”", "use straight quotes"),
        (&variables, "ETCD_NAME=${HOST}", "variables are not expanded"),
        (&variables, "ETCD_DATA_DIR", "line 4: expected NAME=value"),
    ] {
        std::fs::write(&file, format!("{good}{bad}\n")).expect("write");
        for arguments in [["check-config"], ["--config-file"]] {
            let mut command =
                Spec::new(Program::Ours).current_dir(sandbox.directory.path()).command();
            command.args(arguments).arg(&file);
            let done = e2e::etcdctl::run(command, "", TIMEOUT);
            assert!(done.stderr.replace("\\\"", "\"").contains(cause), "{cause}: {done:?}");
            assert_eq!(done.exit, Exit::Code(1), "{bad}");
        }
    }
    assert!(!sandbox.directory.join("default.etcd").exists());
}

#[test]
fn the_unit_starts_no_empty_member_beside_the_data_of_debians_package() {
    let unit = include_str!("../../../../../../packaging/etcd.service").replace("\\\n", " ");
    let guard = unit.lines().find_map(|line| line.strip_prefix("ExecStartPre=")).expect("a guard");
    for (directories, (name, value), starts) in [
        (&[][..], ("ETCD_NAME", "a"), true),
        (&["default/member"], ("DAEMON_ARGS", ""), false),
        (&["default/member", "b.etcd"], ("ETCD_NAME", "a"), false),
        (&["default/member", "a.etcd"], ("ETCD_NAME", "a"), true),
        (&["default/member"], ("ETCD_DATA_DIR", "/data"), true),
        (&["default/member"], ("DAEMON_ARGS", "--config-file /etc/etcd/etcd.yaml"), true),
    ] {
        let sandbox = Sandbox::new("unit");
        for directory in directories {
            std::fs::create_dir_all(sandbox.directory.join(directory)).expect("a directory");
        }

        let mut command = std::process::Command::new("/bin/sh");
        command.arg("-c").arg(guard.replace("$$", "$")).current_dir(sandbox.directory.path());
        command.env_clear().env(name, value);
        let done = e2e::etcdctl::run(command, "", TIMEOUT);
        assert_eq!(done.exit == Exit::Code(0), starts, "{directories:?} {name}: {done:?}");
        assert_eq!(done.stderr.contains("set ETCD_DATA_DIR"), !starts, "{done:?}");
    }
}
