//! Runs etcdctl without a cluster: checks the output and exit codes for wrong arguments, unreachable addresses, and
//! servers that are not etcd.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};

/// An address at which connections are refused.
const NOBODY: &str = "http://127.94.0.1:1";

fn etcdctl(api: &str, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdctl"));
    command.env_clear().env("ETCDCTL_API", api).args(args).stdin(Stdio::null());
    command
}

/// Checks the exit code and standard error without its hints, and that standard output contains
/// `stdout`.
#[track_caller]
fn check(api: &str, args: &[&str], code: i32, stdout: &str, stderr: &str) {
    let output = etcdctl(api, args).output().expect("it was built");
    let (found, error) = texts(&output);
    let error: String =
        error.split_inclusive('\n').filter(|it| !it.starts_with("hint: ")).collect();
    assert_eq!((output.status.code(), error.as_str()), (Some(code), stderr), "{args:?}");
    assert!(found.contains(stdout), "{args:?}: {found}");
    assert_eq!(found.is_empty(), stdout.is_empty(), "{args:?}: {found}");
}

fn texts(output: &Output) -> (String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr))
}

#[test]
fn help_and_usage_errors_have_the_expected_output_and_exit_code() {
    check("2", &[], 0, "COMMANDS:", "");
    check("2", &["--version"], 0, "API version: 2\n", "");
    check("2", &["help", "set"], 0, "etcdctl set - ", "");
    check("2", &["user", "grant", "-h"], 0, "etcdctl user grant - ", "");
    check("2", &["member"], 0, "etcdctl member command", "");
    check("2", &["bogus"], 3, "", "No help topic for 'bogus'\n");
    check("2", &["member", "bogus"], 3, "", "No help topic for 'bogus'\n");
    check("2", &["help", "bogus"], 3, "", "No help topic for 'bogus'\n");
    let undefined = "flag provided but not defined: -bogus";
    let stderr = format!("{undefined}\n");
    check("2", &["--bogus", "ls"], 1, &format!("Incorrect Usage. {undefined}\n\nNAME:"), &stderr);
    check("2", &["get", "--bogus"], 1, &format!("Incorrect Usage: {undefined}\n\nNAME:"), &stderr);
    check("2", &["get"], 1, "", "Error:  key required\n");
    check("2", &["set", "/k"], 1, "", "Error:  value required\n");
    check("2", &["exec-watch", "/k"], 1, "", "Error:  key and command to exec required\n");
    check("2", &["--cert-file", "/x", "ls"], 1, "", {
        "KeyFile and CertFile must both be present[key: , cert: /x]\n"
    });
    check("2", &["--endpoints", "ftp://a", "ls"], 1, "", "unsupported protocol scheme \"ftp\"\n");
}

#[test]
fn the_etcdctl_api_variable_selects_v2_or_v3() {
    check("4", &["ls"], 1, "", "unsupported API version 4\n");
    check("2", &["--version"], 0, "API version: 2\n", "");
    check("3", &["version"], 0, "API version: 3.7\n", "");
    let refused = "no member could be reached: dial tcp 127.94.0.1:1: connect: connection refused\n\
                   Error: context deadline exceeded\n";
    let quick = ["--endpoints", NOBODY, "--command-timeout=100ms"];
    for api in ["", "3"] {
        for args in [&["get", "k"][..], &["--write-out=json", "put", "k", "v"], &["member", "list"]]
        {
            check(api, &[&quick, args].concat(), 1, "", refused);
        }
    }
    // `set` exists only in v2, so the API is clear.
    check("", &["set"], 1, "", "Error:  key required\n");
}

#[test]
fn common_usage_errors_print_a_hint() {
    let args = ["--endpoints", NOBODY, "--no-sync", "set", "/msg", "hello", "k8s"];
    let errors = texts(&etcdctl("2", &args).output().unwrap()).1;
    assert!(errors.contains("put an argument with spaces in quotes"), "{errors}");
    let hint = "flag provided but not defined: -endpoints\nput it before the command: \
                etcdctl --endpoints ... ls\n";
    for api in ["", "2", "3"] {
        check(api, &["ls", "--endpoints", NOBODY], 1, "Incorrect Usage", hint);
    }
}

#[test]
fn unreachable_endpoints_are_reported() {
    let refused = "dial tcp 127.94.0.1:1: connect: connection refused";
    let unavailable = format!(
        "Error:  client: etcd cluster is unavailable or misconfigured; error #0: {refused}\n\n\
         error #0: {refused}\n\n"
    );
    check("2", &["--endpoints", NOBODY, "get", "/k"], 2, "", &unavailable);
    check("2", &["--endpoints", NOBODY, "--no-sync", "get", "/k"], 4, "", &unavailable);
    // A create is sent to only one endpoint, so the error does not list all of them.
    let once = format!("Error:  {refused}\n");
    check("2", &["--endpoints", NOBODY, "--no-sync", "mk", "/k", "v"], 4, "", &once);
    check(
        "2",
        &["--endpoints", NOBODY, "cluster-health"],
        4,
        "failed to list members",
        &unavailable,
    );
}

/// Starts a server that sends the same bytes for every request.
fn server_that_says(response: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.94.0.2:0").expect("an address of our own");
    let url = format!("http://{}", listener.local_addr().expect("it listens"));
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            // The request has to be read first. Closing a connection with unread data would discard
            // the response.
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let _end_of_head = lines.find(String::is_empty);
            let _ = stream.write_all(response);
        }
    });
    url
}

#[test]
fn a_server_that_is_not_etcd_is_reported() {
    let no_etcd = "Error:  client: response is invalid json. The endpoint is probably not valid etcd \
                   cluster endpoint\n";
    let html = server_that_says(
        b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 6\r\n\r\n<html>",
    );
    check("2", &["--endpoints", &html, "get", "/k"], 4, "", no_etcd);
    let empty =
        server_that_says(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    check("2", &["--endpoints", &empty, "watch", "/k"], 4, "", {
        "Error:  client: response body is empty\n"
    });
    let half = server_that_says(
        b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 600\r\n\r\n{\"action\":",
    );
    for (url, args) in [(half, "unexpected EOF"), (server_that_says(b"SSH-2.0-x\r\n"), "malformed")]
    {
        let output = etcdctl("2", &["--endpoints", &url, "get", "/k"]).output().unwrap();
        let (_, stderr) = texts(&output);
        assert!(output.status.code() == Some(4) && stderr.contains(args), "{stderr}");
    }
}

#[test]
fn a_closed_stdout_ends_the_process_silently_with_sigpipe() {
    use std::os::unix::process::ExitStatusExt as _;
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = etcdctl("2", &["--help"]).stdout(writer).output().unwrap();
    assert_eq!((output.status.signal(), texts(&output).1.as_str()), (Some(13), ""));
}

#[test]
fn bash_completion_suggests_commands_flags_and_flag_values() {
    for (line, expected) in [
        ("etcdctl exec", "exec-watch"),
        ("etcdctl --output js", "json"),
        ("etcdctl --output json member rem", "remove"),
        ("etcdctl set --swap-with-v", "--swap-with-value"),
        ("etcdctl role grant --rea", "--read --readwrite"),
        ("etcdctl -o set ls --rec", "--recursive"),
    ] {
        let args = format!("COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); ");
        let load = "source <(ETCDCTL_API=2 \"$0\" completion bash)";
        let command = format!("{load}; {args} _etcdctl; echo \"${{COMPREPLY[*]}}\"");
        let program = env!("CARGO_BIN_EXE_etcdctl");
        let output = Command::new("bash").args(["-c", &command, program]).output().unwrap();
        assert_eq!(texts(&output), (format!("{expected}\n"), String::new()), "{line}");
    }
}

/// `snapshot` is a v3 command, but in arguments of v2 commands it is an ordinary word.
#[test]
fn a_value_named_like_a_command_is_not_parsed_as_a_command() {
    for (flag, expected) in [("-o=simple", 2), ("--no-sync", 4)] {
        let args = [flag, "--endpoints", NOBODY, "set", "/k", "snapshot"];
        let output = etcdctl("", &args).output().unwrap();
        let errors = texts(&output).1;
        assert!(errors.contains("cluster is unavailable"), "{errors}");
        assert_eq!(output.status.code(), Some(expected));
    }
    let args = ["snapshot", "save", "f", "--dial-timeout", "x"];
    let output = etcdctl("3", &args).output().unwrap();
    let error =
        "Error: invalid argument \"x\" for \"--dial-timeout\" flag: time: invalid duration \"x\"\n";
    let errors = texts(&output).1;
    assert!(output.status.code() == Some(1) && errors.starts_with(error), "{errors}");
}

#[test]
fn an_unknown_shell_is_refused() {
    check("2", &["completion", "csh"], 1, "", "Provide the name of a shell: bash, zsh or fish\n");
}

/// Several flags and variables set the endpoints. If more than one is given, the newest name wins.
#[test]
fn endpoint_flags_and_variables_follow_their_precedence() {
    let url = |number: u32| format!("http://127.94.0.5:{number}");
    let cases: [(&[&str], &[&str], u32); 9] = [
        (&["--endpoints"], &[], 1),
        (&["--endpoint"], &[], 1),
        (&["--peers"], &[], 1),
        (&["-C"], &[], 1),
        (&["--peers", "--endpoints"], &[], 2),
        (&["--peers", "--endpoint"], &[], 2),
        (&[], &["ETCDCTL_PEERS"], 11),
        (&[], &["ETCDCTL_PEERS", "ETCDCTL_ENDPOINT", "ETCDCTL_ENDPOINTS"], 13),
        (&["--endpoints"], &["ETCDCTL_ENDPOINTS"], 1),
    ];
    for (flags, variables, expected) in cases {
        let mut args = vec!["--debug".to_owned(), "--no-sync".to_owned()];
        for (number, flag) in (1..).zip(flags) {
            args.extend([(*flag).to_owned(), url(number)]);
        }
        args.extend(["get".to_owned(), "/k".to_owned()]);
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let mut command = etcdctl("2", &args);
        for (number, variable) in (11..).zip(variables) {
            command.env(variable, url(number));
        }
        let errors = texts(&command.output().expect("it was built")).1;
        let asked = format!("Cluster-Endpoints: {}\n", url(expected));
        assert!(errors.starts_with(&asked), "{flags:?} {variables:?}: {errors}");
    }
}
