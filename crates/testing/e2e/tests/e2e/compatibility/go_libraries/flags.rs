//! Flags that are repeated, empty, or given in several ways, as etcd 3.7 reads them.
//!
//! Go reduces each case to one value per flag. Our configuration for the case must equal our
//! configuration for those values. Cases that Go refuses are skipped, because we accept more.

use std::collections::BTreeMap;
use std::process::Command;

use config::flags::{self, Flag, Kind, Status};
use config::{Config, Outcome};
use e2e::TempDir;
use serde_json::{Value, json};

type Values = BTreeMap<String, String>;

const GATES: &str = "InitialCorruptCheck=true CompactHashCheck=true InitialCorruptCheck=false \
    AllAlpha=true AllAlpha=false,LeaseCheckpoint=true AllBeta=false AllBeta=true";
/// Ends of the names of the flags that are lists in Go's configuration file.
const LISTS: [&str; 5] = ["-cn", "-hostname", "-suites", "-outputs", "-endpoints"];

/// Returns at least two valid values, then unusual ones, then the empty one.
fn samples(flag: &Flag) -> Vec<&'static str> {
    let samples = match (flag.name, flag.kind) {
        ("feature-gates", _) => GATES,
        ("election-timeout", _) => "2000 3000",
        ("auth-token", _) => "simple jwt,sign-method=HS256,priv-key=k",
        ("auto-compaction-mode", _) => "revision periodic",
        ("auto-compaction-retention", _) => "1 5m 0",
        ("cipher-suites", _) => {
            "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
        }
        ("distributed-tracing-address", _) => "a:1 b:2",
        ("log-rotation-config-json", _) => r#"{"maxsize":1} {"maxage":2}"#,
        ("log-outputs", _) => "stdout stderr stdout,stderr",
        ("initial-cluster", _) => "a=http://a:1 default=http://localhost:2380",
        ("logger", _) => "zap zap bad",
        ("metrics", _) => "extensive basic",
        ("tls-min-version" | "tls-max-version", _) => "TLS1.2 TLS1.3",
        ("v2-deprecation", _) => "write-only gone",
        (_, Kind::Choice(parts)) => return [parts, &[""]].concat(),
        (_, Kind::Bool) => "true false",
        (_, Kind::Unsigned | Kind::Unsigned32 | Kind::Signed) => "7 9 0",
        (_, Kind::Duration) => "7s 9s 0s",
        (_, Kind::Urls) => "http://[::1]:1 http://[::1]:2 http://[::1]:3,http://[::1]:1",
        (_, Kind::Origins) => "http://a:1 http://b:2 http://c:3,http://a:1 *",
        (_, Kind::Level) => "warn error Debug warning bad",
        (_, Kind::Format) => "console json bad",
        (_, Kind::Text) => "a b,c",
    };
    samples.split(' ').chain([""]).collect()
}

/// Returns the other settings without which a flag has no effect.
fn prerequisites(name: &str) -> Vec<(&'static str, &'static str)> {
    let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
    let settings = match name {
        "auto-compaction-mode" => "auto-compaction-retention=1",
        "compact-hash-check-time" => "feature-gates=CompactHashCheck=true",
        "self-signed-cert-validity" => "auto-tls=true",
        _ if has(&["auto-tls"]) => "",
        _ if has(&["discovery-srv"]) => "discovery-srv=d",
        _ if has(&["discovery-"]) => "discovery-token=t discovery-endpoints=e discovery-user=u",
        _ if has(&["tracing"]) => "enable-distributed-tracing=true",
        _ if has(&["client-urls", "-file", "cert", "tls", "cipher"]) => {
            "listen-client-urls=https://[::1]:8 advertise-client-urls=https://a:8 cert-file=c \
             key-file=k listen-peer-urls=https://[::1]:9 peer-cert-file=c peer-key-file=k"
        }
        _ => "",
    };
    settings.split(' ').filter_map(|it| it.split_once('=')).filter(|it| it.0 != name).collect()
}

fn arguments(settings: &[(&str, &str)]) -> Vec<String> {
    settings.iter().map(|(name, value)| format!("--{name}={value}")).collect()
}

fn file(settings: &[(&str, &str)]) -> String {
    let mut root = json!({});
    for &(name, value) in settings {
        let path = config::file::nested_key(name).unwrap_or(name).split('.');
        *path.fold(&mut root, |node, key| &mut node[key]) =
            match flags::find(name).expect("a flag").kind {
                Kind::Duration => json!(goflag::duration::parse_nanos(value)),
                Kind::Bool | Kind::Signed | Kind::Unsigned | Kind::Unsigned32 => {
                    value.parse().unwrap_or(Value::Null)
                }
                _ if LISTS.iter().any(|end| name.ends_with(end)) => {
                    value.split_terminator(',').collect()
                }
                _ => value.into(),
            };
    }
    root.to_string()
}

struct Case {
    flag: &'static Flag,
    label: String,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
}

fn cases(flag: &'static Flag, directory: &TempDir) -> Vec<Case> {
    let (name, samples) = (flag.name, samples(flag));
    let with = |values: &[&'static str]| {
        Vec::from_iter(prerequisites(name).into_iter().chain(values.iter().map(|it| (name, *it))))
    };
    let mut cases = Vec::new();
    for (at, &value) in samples.iter().enumerate() {
        let mut add = |way: &str, arguments, variables| {
            cases.push(Case { flag, label: format!("{name}={value} {way}"), arguments, variables });
        };
        add("once", arguments(&with(&[value])), vec![]);
        add("as a variable", arguments(&with(&[])), vec![(flag.env_name(), value.to_owned())]);
        for next in &samples {
            add(&format!("then {next}"), arguments(&with(&[value, next])), vec![]);
        }
        let path = directory.join(format!("{name}-{at}")).display().to_string();
        std::fs::write(&path, file(&with(&[value]))).expect("write");
        let other = samples[usize::from(at == 0)];
        add("in a file, with a flag", arguments(&[("config-file", &path), (name, other)]), vec![]);
        let variables = vec![("ETCD_CONFIG_FILE".into(), path), (flag.env_name(), other.into())];
        add("in a file, with a variable", vec![], variables);
    }
    if name == "initial-cluster" {
        let path = directory.join("beside-discovery").display().to_string();
        std::fs::write(&path, file(&[(name, samples[1]), ("discovery-srv", "d")])).expect("write");
        let arguments = arguments(&[("config-file", &path)]);
        cases.push(Case { flag, label: path, arguments, variables: vec![] });
    }
    cases
}

/// Whether docs/guides/configuration.md describes this case as different from Go.
fn is_documented(label: &str) -> bool {
    let is_only_our_key = ["raft-", "client-crl-file", "peer-crl-file"];
    label.contains("= in a file")
        || label == "cors= as a variable"
        || (label.contains("in a file") && is_only_our_key.iter().any(|it| label.starts_with(it)))
        || label.ends_with(",http://[::1]:1 then http://[::1]:1")
        || label.ends_with(",http://a:1 then http://a:1")
}

fn ask_go(directory: &TempDir, cases: &Value) -> Vec<Option<Values>> {
    let input = directory.join("input.json");
    std::fs::write(&input, cases.to_string()).expect("write");
    let mut oracle = Command::new(super::oracle("flags"));
    let output = oracle.arg(input).current_dir(directory.path()).output().expect("run the oracle");
    // The lines before the last are the logs of the cases with `--log-outputs=stdout`.
    let output = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(output.lines().last().unwrap_or_default()).expect("verdicts")
}

fn ours(arguments: &[String], variables: &[(String, String)]) -> Result<Config, String> {
    match config::parse(arguments, variables, &|| None).map_err(|error| error.to_string())? {
        // These fields record how the settings were written. Their effect is in other fields.
        Outcome::Run { mut config, .. } => {
            config.flags.feature_gates.clear();
            config.flags.discovery_fallback = config::Fallback::Proxy;
            Ok(Config { effective: Vec::new(), has_own_peer_urls: false, ..*config })
        }
        Outcome::Print { stdout, .. } => Err(stdout),
    }
}

fn difference(case: &Case, go: &Values, defaults: &Values) -> Option<String> {
    let name = case.flag.name;
    let plain = go.iter().filter(|it| it.0 == name || defaults[it.0] != *it.1);
    let expected = ours(&arguments(&Vec::from_iter(plain.map(|it| (&**it.0, &**it.1)))), &[]);
    // Go refuses these later, when it starts its listeners or its tracing.
    if expected.is_err() && go[name].is_empty() {
        let is_accepted = ours(&case.arguments, &case.variables).is_ok();
        return is_accepted.then(|| format!("{}: accepted", case.label));
    }
    // 3.7 no longer has the old names. They must behave like the new ones.
    let mut spellings = vec![(case.arguments.clone(), case.variables.clone())];
    for old in flags::all().filter(|it| it.status == Status::OldNameOf(name)) {
        let rename = |it: &String| it.replace(&format!("--{name}="), &format!("--{}=", old.name));
        let variables = case.variables.iter().cloned();
        let variables =
            variables.map(|it| (it.0.replace(&case.flag.env_name(), &old.env_name()), it.1));
        spellings.push((case.arguments.iter().map(rename).collect(), variables.collect()));
    }
    spellings.iter().find_map(|(arguments, variables)| {
        let found = ours(arguments, variables);
        (found.is_err() || found != expected).then(|| {
            format!("{}: Go has {:?}; {arguments:?} {:?}", case.label, go[name], found.err())
        })
    })
}

#[test]
fn every_flag_shared_with_go_parses_to_the_same_value() {
    let directory = TempDir::new("flags");
    let defaults = ask_go(&directory, &json!([{}])).remove(0).expect("defaults");
    let shared = Vec::from_iter(defaults.keys().map(|name| flags::find(name).expect(name)));
    let cases = Vec::from_iter(shared.iter().flat_map(|flag| cases(flag, &directory)));
    let input =
        cases.iter().map(|it| json!({"arguments": it.arguments, "variables": it.variables}));
    let compared: Vec<(&Case, Values)> =
        std::iter::zip(&cases, ask_go(&directory, &input.collect()))
            .filter_map(|(case, go)| Some((case, go?)))
            .filter(|(case, _)| !is_documented(&case.label))
            .collect();
    for Flag { name, .. } in shared {
        assert!(compared.iter().any(|it| it.0.flag.name == *name), "Go refuses all of {name}");
    }
    let found = Vec::from_iter(compared.iter().filter_map(|it| difference(it.0, &it.1, &defaults)));
    assert!(
        found.is_empty(),
        "{} of {} differ:\n{}",
        found.len(),
        compared.len(),
        found.join("\n")
    );
}
