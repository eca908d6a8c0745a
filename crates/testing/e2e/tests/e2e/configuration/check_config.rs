//! `etcd check-config` agrees with the start of the server, and the guide's example is clean.

use std::path::PathBuf;

use e2e::{Authority, Etcd, Exit, Finished, Program, Sandbox, Spec, TIMEOUT, http};

/// A configuration file. In its text, `HOST` stands for its address and `DIR/` for its directory.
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
        let directory = format!("{}/", self.sandbox.directory.path().display());
        let text = text.replace("HOST", &self.host.to_string()).replace("DIR/", &directory);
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
        (
            "listen-peer-urls: https://HOST:2380\npeer-transport-security: {cert-file: DIR/etcd.yml, key-file: DIR/etcd.yml}",
            "PEM",
        ),
        ("listen-metrics-urls: http://HOST:2380", "need the same address"),
        ("listen-metrics-urls: unix://DIR/no/socket", "correct listen-metrics-urls"),
        ("data-dir: DIR/etcd.yml", "cannot write to data-dir"),
        ("wal-dir: DIR/etcd.yml/wal", "cannot write to wal-dir"),
        ("log-outputs: [DIR/no/log]", "cannot write to log-outputs"),
        ("log-outputs: [DIR/]", "cannot write to log-outputs"),
        ("audit-log: DIR/", "cannot write to audit-log"),
    ] {
        // The check would stop at a repeated key.
        let key = bad.split(':').next().expect("a key");
        let good: String = GOOD.split_inclusive('\n').filter(|it| !it.starts_with(key)).collect();
        let file = File::new(&format!("{good}{bad}\n"));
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

/// Returns the cases that pass the check, or fail without the expected message.
fn not_refused(good: &str, cases: &[(&str, &str)]) -> Vec<String> {
    let refusal = |(bad, expected): &(&str, &str)| {
        let checked = File::new(&format!("{bad}\n{good}")).run("check-config");
        let is_refused = checked.exit == Exit::Code(1) && checked.stderr.contains(expected);
        (!is_refused).then(|| format!("{bad}: {:?} {}", checked.exit, checked.stderr))
    };
    cases.iter().filter_map(refusal).collect()
}

#[test]
fn a_setting_that_the_member_would_ignore_fails_the_check() {
    let cases = [
        (
            "client-cert-auth: true",
            "`client-cert-auth` indented under `client-transport-security:`",
        ),
        (
            "cert-file: c\nlisten-metrics-urls: https://HOST:2381",
            r#"line 1: unknown key in the configuration file; ignoring it key="cert-file""#,
        ),
        (
            "listen-metrics-urls: https://HOST:2381",
            "--cert-file is `cert-file` indented under `client-transport-security:`",
        ),
        (
            "peer-transport-security:\n  peer-key-file: k",
            "`key-file` indented under `peer-transport-security:`",
        ),
        ("client-transport-security:\n  client-crl-file: c", "`client-crl-file` at the top level"),
        ("client-transport-security:\n  trusted-ca-file: c", "ignoring client cert auth"),
        ("wal_dir: w", "`wal-dir` at the top level"),
        ("nmae: b", "line 1: unknown key"),
        ("name: b", "line 2: duplicate key"),
        ("max-wals: 3\n---", "extra document"),
        ("wal-dir: '${DISK}'", "placeholder"),
        ("enable-pprof: true", "line 1: setting has no effect"),
        ("metrics: extended", "expected basic or extensive"),
        ("auto-compaction-mode: revision", "without --auto-compaction-retention"),
        ("log-output: stdout\nlog-outputs: stderr", "given under another name too"),
    ];
    assert_eq!(not_refused(GOOD, &cases), [""; 0]);
}

#[test]
fn certificate_rules_without_an_https_listener_fail_the_check() {
    let cases = [
        "client-crl-file: c",
        "peer-crl-file: c",
        "client-transport-security: {allowed-cn: [a]}",
        "peer-transport-security: {allowed-hostname: [a]}",
    ];
    assert_eq!(not_refused(GOOD, &cases.map(|it| (it, "without an https listener"))), [""; 0]);
}

#[test]
fn a_value_that_nothing_expands_fails_the_check() {
    let yaml = ["name: $NODE", "wal-dir: ~/wal", "data-dir: /tmp/$(id)"];
    let variables = [
        "DAEMON_ARGS=\"--data-dir={{dir}}\"",
        "DAEMON_ARGS='--data-dir=/tmp/${NODE}'",
        "DAEMON_ARGS=\"--data-dir ~/etcd\"",
        "ETCD_DATA_DIR=\"~/etcd\"",
        "ETCD_NAME=%H",
    ];
    let cases = Vec::from_iter(yaml.iter().chain(&variables).map(|it| (*it, "has a placeholder")));
    assert_eq!(not_refused("", &cases), [""; 0]);

    let free = "initial-cluster-token: ~a$b\nwal-dir: DIR/a~1\ndiscovery-config: {token: t, client: \
                {endpoints: [HOST:1], auth: {username: u, password: '~$a${b'}}}\n";
    drop(File::new(&format!("{GOOD}{free}")).run("check-config").success());
}

#[test]
fn a_malformed_list_in_a_crl_file_fails_the_check_but_not_the_start() {
    let file = File::new("");
    let authority = Authority::new(file.sandbox.directory.path(), "ca");
    let identity = authority.server("server", &[&file.host.to_string()]);
    file.write(&format!(
        "{}client-crl-file: DIR/crl\n\
         client-transport-security: {{cert-file: {:?}, key-file: {:?}, trusted-ca-file: {:?}}}\n",
        GOOD.replace("http://HOST:2379", "https://HOST:2379"),
        identity.cert,
        identity.key,
        authority.ca
    ));
    let crl = file.sandbox.directory.join("crl");
    authority.write_crl(&crl, 1);
    drop(file.run("check-config").success());

    let list = std::fs::read(&crl).expect("read");
    std::fs::write(&crl, [&list, &list[..40]].concat()).expect("write");
    let checked = file.run("check-config");
    assert!(checked.stderr.contains("is malformed, and revokes nothing"), "{checked:?}");
    assert_eq!(checked.exit, Exit::Code(1));
    file.start();
}

const VARIABLES: &str = "ETCD_NAME=a\nETCD_LISTEN_PEER_URLS=\"http://HOST:2380\"\n";

#[test]
fn a_variable_that_would_not_reach_the_member_under_systemd_fails_the_check() {
    let cases = [
        ("ETCD_DATA_DIR=DIR/data # fast disk", "line 1: ETCD_DATA_DIR: systemd makes a comment"),
        ("export ETCD_DATA_DIR=DIR/data", "line 1: systemd drops a line that begins with `export`"),
        ("\u{feff}ETCD_DATA_DIR=DIR/data", "byte order mark"),
        ("etcd_data_dir=DIR/data", "write ETCD_DATA_DIR"),
        ("ETCD_DATADIR=DIR/data", "does not read the variable ETCD_DATADIR"),
        ("ETCD_NAME=b", "line 2: ETCD_NAME overrides line 1"),
        ("ETCD_LISTEN_CLIENT_URLS=http://HOST:2379", "--advertise-client-urls is required"),
        ("DAEMON_ARGS=--name=b", "ETCD_NAME contradicts a flag in DAEMON_ARGS"),
        ("DAEMON_ARGS=--nmae=b", "line 1: DAEMON_ARGS: flag provided but not defined"),
        ("DAEMON_ARGS=\"--config-file DIR/other\"", "the server ignores listen-peer-urls, name"),
        ("ETCD_ARCHIVE_URL=s3://backups/prod\nAWS_ENDPOINT_URL='not a URL'", "the S3 endpoint"),
    ];
    assert_eq!(not_refused(VARIABLES, &cases), [""; 0]);
}

#[test]
fn the_files_of_the_unit_are_checked_together() {
    let check = |files: [&File; 2]| {
        let mut command = Spec::new(Program::Ours).command();
        command.arg("check-config").args(files.map(|file| &file.path));
        e2e::etcdctl::run(command, "", TIMEOUT)
    };
    let first = File::new(&format!("{VARIABLES}ETCD_DATA_DIR=DIR/data\nGOMAXPROCS=2\n"));
    let second = File::new("ETCD_NAME='b'\nDAEMON_ARGS=\"--max-wals 3 \\\n  --pre-vote=false\"\n");
    let checked = check([&first, &second]);
    assert_eq!((checked.exit, &*checked.stderr), (Exit::Code(0), ""));
    for setting in [r#"--name="b""#, r#"--max-wals="3""#, r#"--pre-vote="false""#] {
        assert!(checked.stdout.contains(setting), "{checked:?}");
    }

    // The packages' files, with the line that names a YAML file switched on.
    let yaml = File::new(&format!("{GOOD}nmae: b\n"));
    first.write(include_str!("../../../../../../packaging/etcd.conf"));
    second.write(&format!("DAEMON_ARGS=\"--config-file {}\"\n", yaml.path.display()));
    assert!(check([&first, &second]).stderr.contains("etcd.yml, line 6: unknown key"));
}

#[test]
fn the_files_of_the_packages_pass() {
    let first = File::new(include_str!("../../../../../../packaging/etcd.conf"));
    let second = File::new(include_str!("../../../../../../packaging/etcd.default"));
    let mut command =
        Spec::new(Program::Ours).current_dir(first.sandbox.directory.path()).command();
    command.arg("check-config").args([&first.path, &second.path]);
    drop(e2e::etcdctl::run(command, "", TIMEOUT).success());
}

#[test]
fn the_files_of_an_installed_unit_are_checked_with_its_variables() {
    let (file, yaml) = (File::new(""), File::new(GOOD));
    let root = file.sandbox.directory.path();
    let unit = concat!(
        include_str!("../../../../../../packaging/etcd.service"),
        include_str!("../../../../../../packaging/deb/etcd.service.tail")
    );
    let unit = unit.replace("/var/lib/etcd", &root.to_string_lossy());
    let unit = unit.replace("/etc/default/etcd", &file.path.to_string_lossy());
    std::fs::write(root.join("etcd.service"), unit).expect("write");
    let check = |file: &File, text: &str| {
        file.write(text);
        let mut command = Spec::new(Program::Ours).command();
        command.env("SYSTEMD_UNIT_PATH", root).arg("check-config").arg(&file.path);
        e2e::etcdctl::run(command, "", TIMEOUT)
    };

    let flag = "DAEMON_ARGS=--data-dir=DIR/data\n";
    let refused = check(&file, flag);
    assert!(refused.stderr.contains("etcd.service sets that variable"), "{refused:?}");
    assert_eq!(refused.exit, Exit::Code(1));
    drop(check(&File::new(""), flag).success());

    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("the host name");
    drop(
        check(&file, &format!("ETCD_INITIAL_CLUSTER={}=http://localhost:2380\n", host.trim()))
            .success(),
    );
    drop(check(&file, &format!("DAEMON_ARGS=--config-file={}\n", yaml.path.display())).success());
    drop(check(&file, "# Nothing is set.\n").success());
    // Relative paths start in the unit's working directory, where this is a file.
    assert!(check(&file, "ETCD_WAL_DIR=etcd.service\n").stderr.contains("cannot write to wal-dir"));

    let drop_in = "[Service]\nEnvironment=\nEnvironment=ETCD_NAME=%p \\\n 'ETCD_CONSOLE_NAME=a b'";
    std::fs::create_dir(root.join("etcd.service.d")).expect("create");
    std::fs::write(root.join("etcd.service.d/override.conf"), drop_in).expect("write");
    let checked = check(&file, flag);
    for setting in [r#"--name="etcd""#, r#"--console-name="a b""#] {
        assert!(checked.stdout.contains(setting), "{checked:?}");
    }

    // The unit's other files count too, and flags that the check cannot follow fail it.
    let later = File::new("ETCD_NAME=later\n");
    let add = |lines: String| {
        std::fs::write(root.join("etcd.service.d/z.conf"), format!("[Service]\n{lines}\n"))
            .expect("write");
        check(&file, "ETCD_NAME=earlier\n")
    };
    let checked = add(format!("EnvironmentFile={}\nEnvironment=TMPDIR=%T", later.path.display()));
    assert!(checked.stdout.contains(r#"--name="later""#), "{checked:?}");
    let refused = add("ExecStart=\nExecStart=/usr/bin/etcd --name b".to_owned());
    assert!(refused.stderr.contains("move its flags to DAEMON_ARGS"), "{refused:?}");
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
         experimental-compaction-batch-limit: 500\n"
    );
    // What the check refuses does not stop a member.
    let file = File::new(&format!(
        "{text}auto-compaction-mode: revision\nauto-compaction-retention: 1h\n\
         client-cert-auth: true\nname: a\n"
    ));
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
    assert!(checked.stderr.contains("flag has a newer name"), "{checked:?}");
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
