//! `etcd check-config` agrees with the start of the server, and the guide's example is clean.

use std::path::PathBuf;

use e2e::{Etcd, Exit, Finished, Program, Sandbox, Spec, TIMEOUT, http};

/// A configuration file. In its text, `HOST` stands for its address and `DIR` for its directory.
struct File {
    sandbox: Sandbox,
    path: PathBuf,
    host: std::net::Ipv4Addr,
}

impl File {
    fn new(text: &str) -> Self {
        let sandbox = Sandbox::new("check-config");
        let file = Self {
            path: sandbox.directory.join("etcd.yml"),
            host: sandbox.addresses.claim(),
            sandbox,
        };
        file.write(text);
        file
    }

    fn write(&self, text: &str) {
        let directory = self.sandbox.directory.path().to_string_lossy();
        let text = text.replace("HOST", &self.host.to_string()).replace("DIR", &directory);
        std::fs::write(&self.path, text).expect("write");
    }

    fn run(&self, word: &str) -> Finished {
        let mut command =
            Spec::new(Program::Ours).current_dir(self.sandbox.directory.path()).command();
        command.arg(word).arg(&self.path);
        e2e::etcdctl::run(command, "", TIMEOUT)
    }

    fn start(&self) -> Etcd {
        let server =
            self.sandbox.single("log").set("config-file", self.path.to_string_lossy()).spawn();
        server.wait_log("ready to serve client requests", TIMEOUT);
        server
    }
}

const GOOD: &str = "name: a\ndata-dir: DIR/data\nlisten-client-urls: http://HOST:2379\n\
    listen-peer-urls: http://HOST:2380\ninitial-advertise-peer-urls: http://HOST:2380\n";

#[test]
fn a_file_that_the_server_rejects_fails_the_check() {
    let mut passed = Vec::new();
    for (bad, cause) in [
        ("initial-cluster: b=http://HOST:2380", "couldn't find local name"),
        ("initial-cluster: a=http://HOST:2381", "missing from --initial-advertise-peer-urls"),
        ("initial-cluster: a=HOST", "URL scheme must be"),
        ("initial-cluster-state: existing", "needs the other members"),
        ("initial-cluster-state: existing\ndiscovery: http://HOST:1/a", "should not be set"),
        ("discovery: nowhere", "URL"),
        (
            "discovery-config: {token: t, client: {endpoints: [HOST:1], secure: {cacert: DIR/no}}}",
            "/no",
        ),
        ("proxy: 'on'\ninitial-cluster: a=HOST", "URL scheme must be"),
        ("proxy: 'on'\nclient-transport-security: {trusted-ca-file: DIR/no}", "/no"),
        ("peer-transport-security: {cert-file: DIR/etcd.yml, key-file: DIR/etcd.yml}", "PEM"),
        ("listen-metrics-urls: http://HOST:2380", "need the same address"),
        ("listen-metrics-urls: unix://DIR/no/socket", "correct listen-metrics-urls"),
        ("data-dir: DIR/etcd.yml", "cannot write to data-dir"),
        ("wal-dir: DIR/etcd.yml/wal", "cannot write to wal-dir"),
        ("log-outputs: [DIR/no/log]", "cannot write to log-outputs"),
        ("log-outputs: [DIR]", "cannot write to log-outputs"),
    ] {
        let file = File::new(&format!("{GOOD}{bad}\n"));
        let checked = file.run("check-config");
        assert!(!file.sandbox.directory.join("data").exists(), "{bad}");
        if checked.exit != Exit::Code(1) || !checked.stderr.contains(cause) {
            passed.push(format!("{bad}: {:?} {}", checked.exit, checked.stderr));
        }
        assert_eq!(file.run("--config-file").exit, Exit::Code(1), "{bad}");
    }
    assert!(passed.is_empty(), "{passed:#?}");
}

#[test]
fn errors_name_their_line_and_a_remedy() {
    for (bad, remedy) in [
        ("listen-client-urls: HOST:2379", "http://HOST:PORT"),
        ("advertise-client-urls: localhost:2379", "http://HOST:PORT"),
        ("initial-cluster: default=HOST:2380", "NAME=http://HOST:PORT"),
        ("initial-cluster: a=http://HOST:1, default=http://HOST:2380", "remove the spaces"),
        ("initial-advertise-peer-urls: http://HOST:2380", "set `initial-cluster`"),
        ("auto-compaction-retention: 3d", "72h"),
        ("auto-compaction-mode: daily", "periodic or revision"),
        ("heartbeat-interval: 5000", "5 times"),
        ("name:node1", "add a space"),
    ] {
        for first in ["# comment", "max-wals: 5"] {
            let error = File::new(&format!("{first}\n{bad}\n\nmax-snapshots: 5\n"))
                .run("check-config")
                .stderr;
            assert!(
                error.contains("etcd.yml, line 2: ") && error.contains(remedy),
                "{bad}: {error}"
            );
        }
    }
}

#[test]
fn a_file_that_sets_nothing_does_not_pass() {
    for text in ["", "# name: a\n", "{}", "nmae: a\n"] {
        let checked = File::new(text).run("check-config");
        assert!(checked.stderr.contains("sets nothing"), "{text}: {checked:?}");
        assert_eq!(checked.exit, Exit::Code(1));
    }
}

#[test]
fn the_file_of_a_running_member_passes_with_its_warnings() {
    let text = format!(
        "{GOOD}quota-backend-bytes: 8.589934592e+09\ncors: https://page.test:443\n\
         auto-compaction-mode: revision\nauto-compaction-retention: 1h\n"
    );
    let file = File::new(&text);
    let server = file.start();
    assert!(server.log().contains(r#""quota-backend-bytes":8589934592"#));
    assert!(server.log().contains("may never compact"));
    let origin = [("Origin", "https://page.test")];
    let reply =
        http::request((file.host, 2379).into(), "PUT", "/v2/keys/a", &origin, "").expect("PUT");
    assert_eq!(
        (reply.status, reply.header("Access-Control-Allow-Origin")),
        (201, Some(origin[0].1))
    );
    // Only a first start reads `initial-cluster`.
    file.write(&format!("{text}initial-cluster: b=http://HOST:2380\n"));
    let checked = file.run("check-config");
    assert!(checked.stderr.contains("warning: a first start would fail"), "{checked:?}");
    assert_eq!(checked.exit, Exit::Code(0));
}

#[test]
fn the_example_in_the_guide_passes_without_warnings() {
    let guide = include_str!("../../../../../../docs/guides/configuration.md");
    let example = guide.split("```").find_map(|it| it.strip_prefix("yaml\n")).expect("an example");
    let file = File::new(&example.replace("127.0.0.1", "HOST").replace("/var/lib", "DIR"));
    let checked = file.run("check-config");
    assert_eq!((checked.exit, &*checked.stderr), (Exit::Code(0), ""));
    let log = file.start().log();
    assert!(!log.contains(r#""level":"warn""#), "{log}");
}
