//! Flags, environment variables and configuration files.

use std::collections::BTreeSet;

use config::flags::{self, Flag, Kind};
use config::{EndpointUrl, Outcome, bootstrap};
use goflag::duration;

use super::texts;

/// Each flag as an argument and as a variable, and flags that depend on each other.
pub(super) fn command_lines() -> Vec<Vec<u8>> {
    let mut lines = texts(&[
        "--name a --initial-cluster a=http://localhost:2380,b=http://[::1]:2380 ",
        "--listen-client-urls http://127.0.0.1:1 --advertise-client-urls http://a:1 ",
        "--auto-compaction-mode periodic --auto-compaction-retention 1h30m ",
        "--auth-token jwt,priv-key=k,sign-method=HS256,ttl=5m ",
        "--heartbeat-interval 10 --election-timeout 100 ",
        "--cert-file c --key-file k --tls-min-version TLS1.2 --cipher-suites TLS_AES_128_GCM_SHA256 ",
    ]);
    for flag in flags::all() {
        let is_url = matches!(flag.kind, Kind::Urls | Kind::Origins);
        let value = if is_url { "http://127.0.0.1:2380" } else { flag.default };
        lines.push(format!("--{}={value} ", flag.name).into());
        lines.push(format!("{}={value} ", flag.env_name()).into());
    }
    lines
}

/// Spaces separate the arguments of the input. Those that start with `ETCD_` are variables.
pub(super) fn read_command_line(input: &[u8]) -> Option<()> {
    let (mut arguments, mut variables) = (Vec::new(), Vec::new());
    for argument in String::from_utf8_lossy(input).split_terminator(' ') {
        match argument.split_once('=').filter(|_| argument.starts_with("ETCD_")) {
            Some((name, value)) => variables.push((name.to_owned(), value.to_owned())),
            None => arguments.push(argument.to_owned()),
        }
    }
    let _ = config::chooses_log(&arguments, &variables);
    if let Outcome::Run { config, .. } = config::parse(&arguments, &variables, &|| None).ok()? {
        let _ = (config.election_ticks(), config.quota_limit_bytes());
        let _ = bootstrap::verify(&config, &mut |_, port| Ok(vec![bootstrap::loopback(port)]));
    }
    Some(())
}

pub(super) fn values() -> Vec<Vec<u8>> {
    texts(&[
        "http://127.0.0.1:2379",
        "https://u:p@[::1%25lo]:2380",
        "unix://a:0",
        "unixs:///a/b",
        "a=http://a:1,b=http://b:2",
        "-1h2m3.5s",
        "10µs",
        "0x1_f",
        "-0b101",
    ])
}

pub(super) fn read_value(input: &[u8]) -> Option<()> {
    let text = String::from_utf8_lossy(input);
    let _ = config::without_password(&text);
    if let Ok(url) = EndpointUrl::parse(&text) {
        let _ = (url.host(), url.port(), url.address(), url.socket_path());
        return Some(());
    }
    let is_valid = duration::parse_nanos(&text).is_some()
        || goflag::parse_signed(&text).is_some()
        || goflag::parse_unsigned(&text).is_some()
        || bootstrap::parse_initial_cluster(&text).is_ok();
    is_valid.then_some(())
}

/// A file in each `--config-file` format, its Windows variants, and each flag in two formats.
pub(super) fn files() -> Vec<Vec<u8>> {
    let yaml = "---\nname: &n 'a' # b\ninitial-cluster: >-\n  a=http://a:1,\n  b=http://b:2\n\
        initial-cluster-token: *n\nlog-outputs: [stderr, \"a\\tb\"]\ncipher-suites:\n\t- A\n\t- B\n\
        client-transport-security:\n  cert-file: c\n  auto-tls: yes\ncorrupt-check-time: 1000\n";
    let json = r#"{"name": "a", "cors": null, "peer-transport-security": {"allowed-cn": ["a"]}}"#;
    let variables = "# [Member]\nETCD_NAME = \"a b\" # c\nexport ETCD_DATA_DIR='/d'\n\
        ETCD_INITIAL_CLUSTER=\"a=http://a:1,\\\nb=http://b:2\"\n";
    let mut files = Vec::new();
    for text in [yaml, json, variables] {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        files.push(windows.encode_utf16().flat_map(u16::to_le_bytes).collect());
        files.extend(texts(&[text, &windows]));
    }
    for flags in flags::all().collect::<Vec<_>>().chunks(12) {
        let file = |line: fn(&Flag) -> String| flags.iter().copied().map(line).collect::<String>();
        files.push(file(|flag| format!("{}: '{}'\n", flag.name, flag.default)).into());
        files.push(file(|flag| format!("{}={}\n", flag.env_name(), flag.default)).into());
    }
    files
}

/// A file yields each flag at most once and with a valid value, or an error in one of its lines.
pub(super) fn read_file(input: &[u8]) -> Option<()> {
    let settings = config::file::parse(input, &mut Vec::new()).inspect_err(|(line, why)| {
        let line_ends = input.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count();
        // The YAML parser ends an unfinished last line before it reports the end of the file.
        assert!((1..=line_ends + 2).contains(line), "there is no line {line}: {why}");
    });
    let mut seen = BTreeSet::new();
    for (flag, value) in settings.ok()? {
        assert!(seen.insert(flag.name) && flag.check(&value).is_ok(), "{}={value}", flag.name);
    }
    Some(())
}
