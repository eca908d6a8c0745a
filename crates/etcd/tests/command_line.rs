//! Exit codes and messages of the `etcd` binary when it must not start a server, for various
//! arguments and environments.
//!
//! Rows marked [R] also pass with Go etcd 3.5.1 instead of this program. 3.4.23 has the same exit
//! codes and texts, but an older log format.

use std::fmt::Write as _;
use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// If a start unexpectedly succeeds, the process is killed after this time.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Arguments, environment, exit code, expected text on stderr.
type Row = (&'static [&'static str], &'static [(&'static str, &'static str)], i32, &'static str);

struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn drain(mut from: impl Read + Send + 'static) -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut text = String::new();
        let _ = from.read_to_string(&mut text);
        let _ = sender.send(text);
    });
    receiver
}

fn run(arguments: &[&str], environment: &[(&str, &str)]) -> Ended {
    let mut child: Child = Command::new(env!("CARGO_BIN_EXE_etcd"))
        .args(arguments)
        .env_clear()
        .envs(environment.iter().copied())
        .current_dir(env!("CARGO_TARGET_TMPDIR"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("start etcd");
    let stdout = drain(child.stdout.take().expect("piped"));
    let stderr = drain(child.stderr.take().expect("piped"));
    // The pipe for standard error closes when the process exits.
    let Ok(stderr) = stderr.recv_timeout(TIMEOUT) else {
        child.kill().expect("kill etcd");
        child.wait().expect("wait for etcd");
        panic!("still running: {arguments:?} {environment:?}");
    };
    let code = child.wait().expect("wait for etcd").code();
    Ended { code, stdout: stdout.recv_timeout(TIMEOUT).unwrap_or_default(), stderr }
}

/// Runs all rows, and reports every difference at the end.
fn check(rows: &[Row]) {
    let mut wrong = String::new();
    for (arguments, environment, code, text) in rows {
        let ended = run(arguments, environment);
        let is_right =
            ended.code == Some(*code) && ended.stderr.contains(text) && ended.stdout.is_empty();
        if !is_right {
            let found = format!("{:?} {}{}", ended.code, ended.stdout, ended.stderr);
            let _ = writeln!(
                wrong,
                "{arguments:?} {environment:?}\nexpected {code} {text}\nfound {found}"
            );
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

const MUST_ADVERTISE: &str =
    "--advertise-client-urls is required when --listen-client-urls is set explicitly";

#[test]
fn a_mistyped_flag_gets_a_suggestion() {
    check(&[(&["--data-dri=d"], &[], 2, "hint: did you mean `--data-dir`?\n")]);
}

#[test]
fn syntax_errors_exit_with_2_and_usage() {
    // [R] All rows of this table also pass with Go etcd 3.5.1.
    let rows: &[Row] = &[
        (&["--nope"], &[], 2, "flag provided but not defined: -nope\nUsage:\n\n  etcd [flags]\n"),
        (&["--nope=1", "--help"], &[], 2, "flag provided but not defined: -nope\n"),
        (&["--name"], &[], 2, "flag needs an argument: -name\nUsage:"),
        (&["--=x"], &[], 2, "bad flag syntax: --=x\nUsage:"),
        (&["---name"], &[], 2, "bad flag syntax: ---name\nUsage:"),
        (
            &["--heartbeat-interval=abc"],
            &[],
            2,
            "invalid value \"abc\" for flag -heartbeat-interval: parse error\nUsage:",
        ),
        (
            &["--snapshot-count=-1"],
            &[],
            2,
            "invalid value \"-1\" for flag -snapshot-count: parse error\n",
        ),
        (&["--pre-vote=xx"], &[], 2, "invalid boolean value \"xx\" for -pre-vote: parse error\n"),
        (
            &["--initial-cluster-state=foo"],
            &[],
            2,
            "invalid value \"foo\" for flag -initial-cluster-state: invalid value\n",
        ),
        (&["--log-level=foo"], &[], 2, "unrecognized level: \"foo\""),
        (
            &["--listen-peer-urls=foo"],
            &[],
            2,
            "invalid value \"foo\" for flag -listen-peer-urls: URL scheme must be http, https, \
             unix, or unixs: foo\n",
        ),
        (
            &["--listen-peer-urls", "127.0.0.1:2380"],
            &[],
            2,
            "parse \"127.0.0.1:2380\": first path segment in URL cannot contain colon\n",
        ),
        (&["--listen-peer-urls=http://a:1/"], &[], 2, "URL must not contain a path: http://a:1/\n"),
        (
            &["--listen-peer-urls=http://a"],
            &[],
            2,
            "URL address does not have the form \"host:port\": http://a\n",
        ),
    ];
    check(rows);
}

#[test]
fn leftover_arguments_exit_with_1() {
    // [R] All rows of this table also pass with Go etcd 3.5.1.
    let rows: &[Row] = &[
        (
            &["foo"],
            &[],
            1,
            "\"msg\":\"failed to verify flags\",\"error\":\"'foo' is not a valid flag\"}\n",
        ),
        (&["--pre-vote", "false"], &[], 1, "\"error\":\"'false' is not a valid flag\""),
        (&["--", "--name"], &[], 1, "\"error\":\"'--name' is not a valid flag\""),
        // The invalid argument is reported even if a flag before it would be refused.
        (&["--cert-file=c", "foo"], &[], 1, "\"error\":\"'foo' is not a valid flag\""),
    ];
    check(rows);
}

#[test]
fn invalid_settings_exit_with_1_and_etcds_error_message() {
    // [R] All rows of this table also pass with Go etcd 3.5.1.
    let rows: &[Row] = &[
        (
            &["--listen-client-urls=http://foo.example:2379", "--advertise-client-urls=http://a:1"],
            &[],
            1,
            "expected IP in URL for binding (http://foo.example:2379)",
        ),
        (
            &["--listen-client-urls=http://:2379", "--advertise-client-urls=http://a:1"],
            &[],
            1,
            "expected IP in URL for binding (http://:2379)",
        ),
        (
            &["--advertise-client-urls=http://:1"],
            &[],
            1,
            r#"--advertise-client-urls \"http://:1\" must be \"host:port\" (unexpected empty host (http://:1))"#,
        ),
        (
            &["--initial-advertise-peer-urls=http://b:2,http://:1"],
            &[],
            1,
            r#"--initial-advertise-peer-urls \"http://:1,http://b:2\" must be \"host:port\" (unexpected empty host (http://:1))"#,
        ),
        (&["--listen-client-urls=http://127.0.0.1:2379"], &[], 1, MUST_ADVERTISE),
        (&[], &[("ETCD_LISTEN_CLIENT_URLS", "http://127.0.0.1:2379")], 1, MUST_ADVERTISE),
        (&["--heartbeat-interval=0"], &[], 1, "--heartbeat-interval must be >0 (set to 0ms)"),
        (&["--election-timeout=0"], &[], 1, "--election-timeout must be >0 (set to 0ms)"),
        (
            &["--election-timeout=100"],
            &[],
            1,
            "--election-timeout[100ms] should be at least as 5 times as --heartbeat-interval[100ms]",
        ),
        (
            &["--election-timeout=60000"],
            &[],
            1,
            "--election-timeout[60000ms] is too long, and should be set less than 50000ms",
        ),
        (&["--logger=foo"], &[], 1, r#"unknown logger option \"foo\""#),
        (
            &["--log-outputs=default,stderr"],
            &[],
            1,
            r#"multi logoutput for \"default\" is not supported yet"#,
        ),
        (&["--log-outputs=no-such-directory/log"], &[], 1, "no-such-directory/log"),
    ];
    check(rows);
}

#[test]
fn invalid_environment_variables_exit_with_1() {
    const SHADOWED: &str = "conflicting environment variable is shadowed by corresponding \
                            command-line flag (either unset environment variable or disable \
                            flag))\",\"environment-variable\":\"ETCD_NAME\"";
    // [R] All rows of this table also pass with Go etcd 3.5.1.
    let rows: &[Row] = &[
        (
            &[],
            &[("ETCD_PRE_VOTE", "xx")],
            1,
            r#""error":"invalid value \"xx\" for ETCD_PRE_VOTE: parse error""#,
        ),
        (
            &[],
            &[("ETCD_HEARTBEAT_INTERVAL", "abc")],
            1,
            r#"invalid value \"abc\" for ETCD_HEARTBEAT_INTERVAL: parse error"#,
        ),
        (
            &[],
            &[("ETCD_LISTEN_PEER_URLS", "http://a")],
            1,
            r#"for ETCD_LISTEN_PEER_URLS: URL address does not have the form \"host:port\": http://a"#,
        ),
        (&["--name", "y"], &[("ETCD_NAME", "x")], 1, SHADOWED),
        (&["--name", "y"], &[("ETCD_NAME", "")], 1, SHADOWED),
        (&["--name", "y"], &[("ETCD_NAME", "x"), ("ETCD_PRE_VOTE", "xx")], 1, SHADOWED),
    ];
    check(rows);
}

#[test]
fn unsupported_or_incomplete_settings_exit_with_an_error() {
    let rows: &[Row] = &[
        (
            &["--experimental-enable-v2v3=/a"],
            &[],
            2,
            "flag --experimental-enable-v2v3=/a is not supported",
        ),
        (&["--config-file=c.yml"], &[], 1, "read c.yml: No such file"),
        (&[], &[("ETCD_CONFIG_FILE", "c.yml")], 1, "read c.yml: No such file"),
        (&["--discovery-token=t"], &[], 1, "both --discovery-token and --discovery-endpoints"),
        (
            &["--listen-client-urls=https://127.0.0.1:1", "--advertise-client-urls=http://a:1"],
            &[],
            1,
            "TLS key/cert (--cert-file, --key-file) must be provided for client url",
        ),
        (
            &[],
            &[("ETCD_LISTEN_PEER_URLS", "https://127.0.0.1:1")],
            1,
            "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url",
        ),
    ];
    check(rows);
}

#[test]
fn help_prints_usage_to_stderr_and_flags_to_stdout() {
    // [R] Go etcd 3.5.1 does the same: it prints the usage on stderr and the flags on stdout, and
    // ignores arguments after the help flag.
    for arguments in [&["-h"][..], &["--help"], &["--name", "a", "--help", "--nope"]] {
        let ended = run(arguments, &[("ETCD_PRE_VOTE", "xx")]);
        assert_eq!(ended.code, Some(0));
        assert!(ended.stderr.starts_with("Usage:\n\n  etcd [flags]\n"), "{}", ended.stderr);
        assert!(ended.stdout.contains("\nMember:\n  --name 'default'\n"), "{}", ended.stdout);
    }
}

#[test]
fn version_is_printed_before_settings_are_validated() {
    // [R] Go etcd 3.5.1 prints the same first four lines, and checks in the same order.
    let bad = [("ETCD_PRE_VOTE", "xx")];
    for arguments in [&["--version"][..], &["--version", "--heartbeat-interval=0"]] {
        let ended = run(arguments, &bad);
        assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""));
        let lines: Vec<&str> = ended.stdout.lines().collect();
        assert_eq!(lines.len(), 5, "{}", ended.stdout);
        assert!(lines[0].starts_with("etcd Version: 3."), "{}", ended.stdout);
        assert!(lines[1].starts_with("Git SHA: "), "{}", ended.stdout);
        assert!(lines[2].starts_with("Go Version: "), "{}", ended.stdout);
        assert!(lines[3].starts_with("Go OS/Arch: linux/"), "{}", ended.stdout);
        assert!(lines[4].starts_with("etch Version: "), "{}", ended.stdout);
    }
    assert_eq!(run(&["--version", "foo"], &[]).code, Some(1));
}

#[test]
fn a_data_directory_with_both_member_and_proxy_data_is_refused() {
    let dir = directory_of_two_kinds("two-kinds");
    let ended = run(&["--data-dir", &dir], &[]);
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    let last = ended.stderr.lines().last().unwrap_or("");
    let text = "invalid datadir; both member and proxy directories exist";
    assert!(last.contains("\"level\":\"fatal\"") && last.contains(text), "{}", ended.stderr);
}

fn directory_of_two_kinds(name: &str) -> String {
    let dir = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    for directory in ["member", "proxy"] {
        std::fs::create_dir_all(dir.join(directory)).expect("create directories");
    }
    dir.to_str().expect("text path").to_owned()
}

#[test]
fn flag_and_environment_warnings_are_logged_even_if_startup_fails() {
    // The invalid data directory aborts startup after the messages about the settings were logged.
    let dir = directory_of_two_kinds("notes");
    let ended = run(&["-config", "--data-dir", &dir], &[("ETCD_FOO", "1"), ("ETCD_NAME", "n")]);
    for text in [
        "\"level\":\"info\",",
        "\"msg\":\"Running: \",\"args\":[\"",
        "\"level\":\"warn\",",
        "\"msg\":\"unrecognized environment variable\",\"environment-variable\":\"ETCD_FOO\"",
        "\"msg\":\"recognized and used environment variable\",\"variable-name\":\"ETCD_NAME\"",
        "\"msg\":\"flag is no longer supported; ignoring it\",\"flag\":\"config\"",
    ] {
        assert!(ended.stderr.contains(text), "{text}: {}", ended.stderr);
    }
    assert_eq!(ended.code, Some(1));
}
