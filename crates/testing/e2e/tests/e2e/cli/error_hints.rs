//! Makes typical user errors, and checks that each gets Go's message and exit code, plus a hint
//! with the cause or the fix.
//!
//! Source:     decision 0085.

use e2e::etcd::{client_url, peer_url};
use e2e::{Addresses, Cluster, Etcd, Exit, Program, Shell, TIMEOUT, TempDir, metrics};

/// A command line, its exit code, a part of Go's message, and a part of the hints.
type Case<'a> = (&'a str, i32, &'a str, &'a str);

/// Errors that are noticed before any request.
const TYPED: &[Case] = &[
    ("etcdctl gte k", 1, "unknown command \"gte\"", "did you mean `get`?"),
    ("etcdctl delete k", 1, "unknown command", "did you mean `del` or `user delete`"),
    ("etcdctl mkdri /d", 1, "unknown command", "did you mean `mkdir`?"),
    ("etcdctl health", 1, "unknown command", "did you mean `endpoint health`?"),
    ("etcdctl list member", 1, "unknown command", "did you mean `member list`?"),
    ("etcdctl member lsit", 1, "no command", "did you mean `list`?"),
    ("etcdctl user rm u", 1, "no command", "did you mean `delete`?"),
    ("etcdctl get k --prefx", 1, "unknown flag: --prefx", "did you mean `--prefix`?"),
    ("etcdctl get k -prefix", 1, "unknown shorthand flag", "did you mean `--prefix`?"),
    ("etcdctl --hexx get k", 1, "unknown command", "did you mean `--hex`?"),
    ("etcdctl put k v --endpoint a", 1, "unknown flag", "did you mean `--endpoints`?"),
    ("etcdctl put k -1", 1, "unknown shorthand flag", "put `--` before"),
    ("etcdctl put k v --swap-with-value 5", 1, "unknown flag: --swap-with-value", "--if-value"),
    ("etcdctl put k v --ca-file a", 1, "unknown flag", "call this flag --cacert"),
    ("etcdctl put k v --dial-timeout 5", 1, "missing unit", "such as 500ms"),
    ("etcdctl put k v -w jsno", 4, "unsupported output format", "one of: simple, fields, json"),
    ("etcdctl get k --order up", 4, "bad sort order up", "--order must be one of: ASCEND, DESCEND"),
    ("etcdctl get k --sort-by name", 4, "bad sort target name", "one of: CREATE, KEY"),
    (
        "etcdctl role grant-permission r /k read",
        128,
        "invalid permission type",
        "<role> read|write",
    ),
    ("etcdctl member promote m1", 128, "bad member ID", " member list`"),
    ("etcdctl lease grant", 128, "needs TTL argument", "usage: etcdctl lease grant <ttl>"),
    ("etcdctl put k v --cacert none.pem", 128, "none.pem", "PEM files"),
    ("ETCDCTL_ENDPOINTS=tcp://a:1 etcdctl put k v", 1, "protocol scheme", "http://HOST:2379"),
    ("ETCDCTL_API=4 etcdctl get k", 1, "unsupported API version", "2 or 3"),
    ("ETCDCTL_API=2 etcdctl docter", 3, "No help topic for 'docter'", "did you mean `doctor`?"),
    ("ETCDCTL_API=2 etcdctl get --prefix k", 1, "not defined: -prefix", "set ETCDCTL_API=3"),
    ("ETCDCTL_API=3 etcdctl watch --forever k", 1, "unknown flag", "set ETCDCTL_API=2"),
    ("ETCDCTL_API=2 etcdctl member lsit", 3, "No help topic", "did you mean `list`?"),
    ("etcdctl ls --recursiv", 1, "not defined: -recursiv", "did you mean `--recursive`?"),
    ("etcdctl ls --cacert a", 1, "not defined: -cacert", "call this flag --ca-file"),
    ("etcdctl set", 1, "key required", "usage: etcdctl set <key>"),
];

/// Errors with a member on which auth is enabled. `$ROOT` and `$USER` log in.
const REFUSED: &[Case] = &[
    ("etcdctl put k v", 1, "user name is empty", "--user NAME:PASSWORD"),
    ("etcdctl endpoint health", 1, "user name is empty", "--user NAME:PASSWORD"),
    ("etcdctl snapshot save s.db", 5, "user name is empty", "--user NAME:PASSWORD"),
    ("etcdctl watch k --prefix", 5, "user name is empty", "--user NAME:PASSWORD"),
    ("etcdctl put k v --user root:x", 2, "authentication failed", "user passwd"),
    ("etcdctl put k v $USER", 1, "permission denied", "role grant-permission"),
    ("etcdctl watch k --prefix $USER", 5, "permission denied", "role grant-permission"),
    ("etcdctl user grant-role root u $ROOT", 1, "role name not found", " role list`"),
    ("etcdctl put k v --lease 1f $ROOT", 1, "lease not found", " lease list`"),
    ("etcdctl get k --rev 99 $ROOT", 1, "future revision", "current revision"),
    ("etcdctl member promote 1f $ROOT", 1, "member not found", " member list`"),
    ("head -c 1700000 /dev/zero | etcdctl put k $ROOT", 1, "too large", "--max-request-bytes"),
    ("etcdctl make-mirror $E --prefix m $ROOT", 1, "user name is empty", "--dest-user NAME"),
];

/// One command for each way in which commands report a failed request.
const COMMANDS: &[&str] = &[
    "put k v",
    "get k --prefix",
    "du",
    "lease grant 5",
    "lease timetolive 1f",
    "member list -w table",
    "endpoint health",
    "endpoint health --cluster",
    "endpoint status",
    "endpoint hashkv",
    "defrag",
    "snapshot save s$$.db",
    "move-leader 1f",
    "elect -l e",
];
/// Like [`COMMANDS`], but these keep trying to connect until the dial timeout.
const RETRYING_COMMANDS: &[&str] = &["get k --search v", "auth status --user root:r"];
/// Commands that wait indefinitely.
const LONG_RUNNING_COMMANDS: &[&str] =
    &["watch k --prefix", "lease keep-alive 1f", "make-mirror $DEAD"];
/// A short command timeout, with a long dial timeout so that the diagnosis can finish.
const QUICKLY: &str = "--command-timeout=200ms --dial-timeout=30s";

fn shell(directory: &TempDir, endpoints: &str) -> Shell {
    Shell::new(directory.join("home"), Program::OurEtcdctl, endpoints)
}

/// Runs a command line, and returns what is wrong with its result. An expected exit code of `None`
/// matches any non-zero code.
fn verify(
    shell: &Shell,
    line: &str,
    code: Option<i32>,
    message: &str,
    hint: &str,
) -> Option<String> {
    let found = shell.run(line);
    let (hints, others): (Vec<_>, Vec<_>) =
        found.stderr.lines().partition(|it| it.starts_with("hint: "));
    let has_code = code.map_or(found.exit != Exit::Code(0), |code| found.exit == Exit::Code(code));
    let is_right = has_code && others.concat().contains(message) && hints.concat().contains(hint);
    (!is_right).then(|| format!("$ {line}\n{}{:?}, without {hint:?}\n", found.stderr, found.exit))
}

#[track_caller]
fn check(shell: &Shell, cases: &[Case]) {
    let output = cases
        .iter()
        .map(|(line, code, message, hint)| verify(shell, line, Some(*code), message, hint));
    let wrong: String = output.flatten().collect();
    assert!(wrong.is_empty(), "{wrong}");
}

/// Runs all command lines at the same time, because most of them wait.
#[track_caller]
fn check_hint(shell: &Shell, lines: impl Iterator<Item = String>, hint: &str) {
    let wrong: String = std::thread::scope(|scope| {
        let threads: Vec<_> =
            lines.map(|line| scope.spawn(move || verify(shell, &line, None, "", hint))).collect();
        threads.into_iter().filter_map(|thread| thread.join().expect("no panic")).collect()
    });
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn usage_errors_get_a_hint() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("hints-typed"));
    let shell = shell(&directory, &client_url(addresses.claim()));
    check(&shell, TYPED);
    let help = shell.ok("etcdctl get --help");
    for values in ["simple, fields, json", "ASCEND, DESCEND", "CREATE, KEY", "l, s"] {
        assert!(help.contains(&format!("(one of: {values}")), "{help}");
    }
}

#[test]
fn rejected_requests_get_a_hint() {
    let cluster =
        Cluster::start_with("hints-refused", &[Program::Ours], |_, it| it.set("bcrypt-cost", "4"));
    let mut shell = shell(cluster.directory(), &cluster.endpoints()[0]);
    shell.export("E", &cluster.endpoints()[0]);
    shell.export("ROOT", "--user=root:r");
    shell.export("USER", "--user=u:p");
    check(
        &shell,
        &[("ETCDCTL_API=3 etcdctl auth enable", 1, "root user does not exist", "user add root")],
    );
    let prepare = "export ETCDCTL_API=3; etcdctl put m v && etcdctl user add root:r && etcdctl user add u:p && \
                   etcdctl auth enable";
    shell.ok(prepare);
    check(&shell, REFUSED);
}

#[test]
fn wrong_endpoints_and_certificates_get_a_hint() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("hints-endpoints"));
    let (host, dead) = (addresses.claim(), client_url(addresses.claim()));
    let authority = e2e::certificates::Authority::new(directory.path(), "ca");
    let server = authority.server("server", &[&host.to_string()]);
    let stranger = e2e::certificates::Authority::new(directory.path(), "other").client("stranger");
    let other = addresses.claim();
    let (plain, secure) = (client_url(host), format!("https://{host}:2479"));
    let misnamed = format!("https://{other}:2479");
    let _member = Etcd::builder(Program::Ours)
        .member("m0", host, directory.path())
        .set("listen-client-urls", format!("{plain},{secure},{misnamed}"))
        .set("cert-file", server.cert.display().to_string())
        .set("key-file", server.key.display().to_string())
        .set("trusted-ca-file", authority.ca.display().to_string())
        .set("client-cert-auth", "true")
        .start();
    let shell = shell(&directory, "");
    let ca = format!("--cacert={}", authority.ca.display());
    let foreign =
        format!("{ca} --cert={} --key={}", stranger.cert.display(), stranger.key.display());
    let cases = [
        (dead, "", "nothing is listening at that address"),
        (peer_url(host), "", "2380)"),
        (plain.replace("http:", "https:"), &ca, "http://"),
        (secure.replace("https:", "http:"), "", "https://"),
        (secure.clone(), "", "pass that CA's certificate with --ca"),
        (misnamed, &ca, "is for other names"),
        (secure.clone(), &ca, "--cert"),
        (secure, &foreign, "from a CA in its --trusted-ca-file"),
    ];

    std::thread::scope(|scope| {
        for (endpoint, flags, hint) in cases {
            let shell = &shell;
            let start = format!("ETCDCTL_ENDPOINTS={endpoint} etcdctl");
            let v3_line = |command: &&str| format!("{start} {command} {flags} {QUICKLY}");

            // These run in the background, so that the dial timeouts of all cases overlap.
            let retrying: Vec<_> = RETRYING_COMMANDS.iter().map(v3_line).collect();
            scope.spawn(move || check_hint(shell, retrying.into_iter(), hint));

            let v2_flags = flags
                .replace("--cacert", "--ca-file")
                .replace("t=", "t-file=")
                .replace("y=", "y-file=");
            let v2_lines = ["ls", "cluster-health", "user list"].map(|command| {
                let timeouts = "--timeout=30s --total-timeout=30s";
                format!("ETCDCTL_API=2 {start} {v2_flags} {timeouts} {command}")
            });
            check_hint(shell, COMMANDS.iter().map(v3_line).chain(v2_lines), hint);
        }
    });
}

#[test]
fn commands_waiting_for_an_unreachable_endpoint_print_a_hint() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("hints-waiting"));
    let dead = client_url(addresses.claim());
    let mut shell = shell(&directory, &dead);
    shell.export("DEAD", &dead);
    let started =
        LONG_RUNNING_COMMANDS.iter().map(|command| shell.start(&format!("etcdctl {command}")));
    for mut process in started.collect::<Vec<_>>() {
        process.wait_log("nothing is listening");
        assert!(process.log().starts_with(&format!("hint: waiting for {dead}: dial tcp")));
        assert_eq!(process.exit(), None);
    }
}

#[test]
fn unavailable_members_get_a_hint() {
    let cluster = Cluster::describe("hints-down", &[Program::Ours; 3], |_, spec| spec);
    let mut members = [0, 1].map(|number| cluster.specs()[number].spawn());
    members.iter_mut().for_each(|member| member.wait_ready(TIMEOUT));
    let shell = shell(cluster.directory(), &cluster.endpoints()[0]);
    let spare = peer_url(cluster.addresses().claim());
    let add = format!("etcdctl --timeout=30s --total-timeout=30s member add m3 {spare}");
    check(&shell, &[(&add, 1, "returns server error", "is not responding: start it")]);

    members[1].kill9();
    metrics::wait_for(members[0].client(), "etcd_server_has_leader 0");
    let commands =
        ["put k v", "get k --prefix", "endpoint health", "lease grant 5", "member list -w table"];
    let lines = commands.iter().map(|command| format!("etcdctl {command} {QUICKLY}"));
    check_hint(&shell, lines.chain(["etcdctl set /k v".to_owned()]), "majority");
}
