//! The flags of `etcdctl`, `etcdutl` and the proxies, as etcd 3.7 reads them.
//!
//! One parser reads all flags of a type. So a flag has Go's effective value if it has Go's type and
//! default, and if that type is read as in Go. The two tests show these halves.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

use e2e::{Program, TIMEOUT};
use regex::Regex;
use serde_json::Value;

/// A flag in our help.
#[derive(Debug)]
struct Row {
    shorthand: String,
    /// `value`, `path`, `number` or `time`; empty for a switch.
    kind: String,
    default: String,
}

fn our_flags(command: &str) -> BTreeMap<String, Row> {
    let mut words = command.split(' ');
    let program = match words.next() {
        Some("etcdctl") => Program::OurEtcdctl,
        Some("etcdutl") => Program::OurEtcdutl,
        _ => Program::Ours,
    };
    let mut help = Command::new(program.path());
    help.env("ETCDCTL_API", "3").args(words).arg("--help");
    let help = e2e::etcdctl::run(help, "", TIMEOUT).stdout;

    let row = r"(?m)^   --(\S+?)(?: (\w+))?(?:, -(\w)(?: \w+)?)?  .*?(?:\(default: (.*)\))?$";
    let row = Regex::new(row).expect("a pattern");
    let mut rows = BTreeMap::new();
    for found in row.captures_iter(&help) {
        let [name, kind, shorthand, default] =
            [1, 2, 3, 4].map(|group| found.get(group).map_or("", |it| it.as_str()).to_owned());
        // A command's own flag comes first, and hides a global one.
        rows.entry(name).or_insert(Row { shorthand, kind, default });
    }
    rows
}

/// Brings the spellings of one value to the same form.
fn normal(value: &str) -> String {
    let value = value.trim_matches(['[', ']']).replace(' ', ",");
    match goflag::duration::parse_nanos(&value) {
        Some(0) => String::new(),
        Some(nanos) => nanos.to_string(),
        None if value == "false" => String::new(),
        None => value,
    }
}

fn difference(go: &Value, ours: Option<&Row>) -> Option<String> {
    let field = |name: &str| go[name].as_str().expect("a string");
    let Some(ours) = ours else { return Some("missing".to_owned()) };
    let kinds: &[&str] = match field("Type") {
        "bool" => &[""],
        "duration" => &["time"],
        "string" | "stringSlice" | "stringArray" => &["value", "path"],
        _ => &["number"],
    };
    let is_equal = kinds.contains(&ours.kind.as_str())
        && normal(field("Default")) == normal(&ours.default)
        && [ours.shorthand.as_str(), ""].contains(&field("Shorthand"));
    (!is_equal).then(|| format!("Go has {go}, we have {ours:?}"))
}

/// The flags that differ on purpose, each with its reason.
const EXCEPTIONS: &[(&str, &str)] = &[
    (
        "etcdutl snapshot restore --bump-revision",
        "watchers must notice a restore; see decision 0035",
    ),
    (
        "etcdutl snapshot restore --initial-memory-map-size",
        "it has no effect, because we map no file",
    ),
];

#[test]
fn every_flag_has_the_type_and_the_default_that_it_has_in_go() {
    let output = Command::new(super::oracle("tools")).output().expect("run the oracle");
    let flags: Vec<Value> = serde_json::from_slice(&output.stdout).expect("a list of flags");
    assert!(flags.len() > 100, "{flags:?}");

    let (mut helps, mut found) = (BTreeMap::new(), BTreeMap::new());
    for go in &flags {
        let [command, name] =
            ["Command", "Name"].map(|field| go[field].as_str().expect("a string"));
        let ours = helps.entry(command).or_insert_with(|| our_flags(command));
        found.extend(difference(go, ours.get(name)).map(|it| (format!("{command} --{name}"), it)));
    }
    for (flag, _reason) in EXCEPTIONS {
        assert!(found.remove(*flag).is_some(), "{flag} no longer differs");
    }
    assert!(found.is_empty(), "{found:#?}");
}

/// Returns the values that `--debug` prints, or `None` if the program rejects the settings.
fn effective(program: PathBuf, settings: &str) -> Option<BTreeMap<String, String>> {
    let mut command = Command::new(program);
    // The unknown format ends the program before it connects.
    command.env("ETCDCTL_API", "3").args(["--debug", "--write-out=none", "member", "list"]);
    for setting in settings.split(';') {
        match setting.split_once('=').filter(|(name, _)| name.starts_with("ETCDCTL_")) {
            Some((name, value)) => command.env(name, value),
            None => command.arg(setting),
        };
    }

    let printed = e2e::etcdctl::run(command, "", TIMEOUT).stderr;
    let values = printed.lines().filter_map(|line| line.strip_prefix("ETCDCTL_")?.split_once('='));
    let values = BTreeMap::from_iter(values.map(|(name, value)| (name.to_owned(), normal(value))));
    Some(values).filter(|values| !values.is_empty())
}

#[test]
fn each_type_of_flag_and_variable_gets_the_value_that_it_gets_in_go() {
    let samples: [(&str, &[&str]); 5] = [
        ("endpoints", &["a:1", "b:2,c:3", "\"d:4\",e:5"]),
        ("hex", &["1", "t", "TRUE", "False", "yes"]),
        ("dial-timeout", &["1h2m3.5s", "1500us", ".5s", "0", "+3s"]),
        ("max-recv-bytes", &["7", "0x1F", "017", "0b11", "1_000", "0x_f", "-1", "1e3"]),
        ("cacert", &["a", "a,b", "=", "--hex"]),
    ];
    let mut cases =
        vec!["-d;example.test".to_owned(), "--hex;--insecure-transport=false".to_owned()];
    for (name, values) in samples {
        let variable = format!("ETCDCTL_{}", name.to_uppercase().replace('-', "_"));
        cases.push(format!("{variable}="));
        for value in values {
            cases.push(format!("--{name}={value}"));
            cases.push(format!("--{name}={};--{name}={value}", values[0]));
            cases.push(format!("{variable}={value}"));
        }
    }

    let go = super::oracle("tools").with_file_name("etcdctl-3.7");
    let (mut compared, mut differences) = (0, Vec::new());
    for case in &cases {
        // Go's etcdctl ignores a variable with an invalid value.
        if ["ETCDCTL_HEX=yes", "ETCDCTL_MAX_RECV_BYTES=1e3"].contains(&case.as_str()) {
            assert_eq!(effective(Program::OurEtcdctl.path(), case), None, "{case}");
            continue;
        }

        // We may accept more than Go does.
        let Some(expected) = effective(go.clone(), case) else { continue };
        compared += 1;
        let found = effective(Program::OurEtcdctl.path(), case).unwrap_or_default();
        let differs = |(name, value): &(&String, &String)| found.get(*name) != Some(value);
        if let Some((name, value)) = expected.iter().find(differs) {
            differences
                .push(format!("{case}: Go has {name}={value}, we have {:?}", found.get(name)));
        }
    }
    assert!(compared > cases.len() * 2 / 3, "Go accepts only {compared} cases");
    assert!(differences.is_empty(), "{differences:#?}");
}
