//! Configuration files, as the YAML library of etcd reads them.

use std::collections::BTreeMap;
use std::process::Command;

use e2e::TempDir;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::Value;

const SEED: u64 = 9;
const FILES: usize = 4000;

/// The keys that the oracle knows, each with a valid value.
const KEYS: &[(&str, &str)] = &[
    ("data-dir", "/d"),
    ("initial-cluster-token", "t"),
    ("initial-cluster", "a=http://a:1"),
    ("quota-backend-bytes", "7"),
    ("snapshot-count", "7"),
    ("max-concurrent-streams", "7"),
    ("pre-vote", "false"),
    ("corrupt-check-time", "7"),
    ("cipher-suites", "[A, B]"),
    ("peer-transport-security", "{cert-file: c, auto-tls: true}"),
];

/// Values and near misses, separated by `¦`.
const WORDS: &str = "¦~¦null¦Null¦nULL¦y¦N¦yes¦No¦ON¦off¦oN¦true¦False¦TRUE¦a¦a b¦a#b¦a:b¦a, b¦é¦\
    5m¦2001-01-02¦1:30¦.inf¦-.inf¦.nan¦<<¦=¦-¦?¦-a¦?a¦:a¦@a¦`a`¦%a¦a'b¦a\"b¦a\\b¦${A}¦$(a)¦<a>¦a]¦\
    a}¦http://[::1]:1¦{{ a }}¦{{a}}/b¦/a/{{ b }}¦{{ a | b('c') }}¦{% a %}¦{a}¦{}¦[]¦[a]¦[a, b,]¦\
    [a: b]¦[[a]]¦[a, {}]¦[{{ a }}]¦[http://a:1]¦[a?b]¦{a: b}¦{auto-tls: on}¦{\"auto-tls\":true}¦\
    {cert-file}¦[\na,\nb\n]¦[\n  a,\n  b\n]¦[a, # c\n  b]¦[a\nb]¦{\nauto-tls: y,\n}¦\n- a\n- 'b'¦\
    \n  - a\n  - b¦\n  auto-tls: y\n  cert-file: c¦\n  a¦a\n  b¦a\n\n  b¦'a\nb'¦\"a,\\\nb\"¦\
    \"a\n  b\n\nc\"¦'a''b'¦\"\\x41\\u00e9\\/\"¦\"a\\ b\"¦\"a\\'b\"¦>-\n  a,\n  b¦|-\n  a¦>-\n  7¦\
    |-¦'a¦[a¦*b¦!!binary YQ==¦!!binary |\n  YW\n  Jj¦!!binary a";
const TAGS: &[&str] =
    &["!!str", "!!int", "!!float", "!!bool", "!!null", "!a", "!!python/unicode", "&c", "!"];

fn pick<'a>(rng: &mut StdRng, choices: &'a str) -> &'a str {
    choices.split('¦').collect::<Vec<_>>().choose(rng).expect("a choice")
}

fn number(rng: &mut StdRng) -> String {
    [
        "¦¦¦¦+¦-",
        "0¦7¦10¦010¦08¦0x1F¦0X1f¦0o17¦0b11¦1_000¦1__0_¦_1¦¦8.589934592¦4294967296¦\
         9007199254740993¦9223372036854775808¦18446744073709551616",
        "¦¦¦¦.¦.0¦.5¦.2_5",
        "¦¦¦¦e3¦E+09¦e-1¦e+400¦e",
    ]
    .map(|choices| pick(rng, choices))
    .concat()
}

fn value(rng: &mut StdRng) -> String {
    let value = if rng.random_bool(0.4) { number(rng) } else { pick(rng, WORDS).to_owned() };
    match rng.random_range(0..12) {
        0 if !value.contains(['\n', '\'']) => format!("'{value}'"),
        1 if !value.contains(['\n', '"', '\\']) => format!("\"{value}\"#c"),
        2 if !value.starts_with('!') => format!("{} {value}", TAGS.choose(rng).expect("a tag")),
        3 if !value.contains('\n') => format!("{value} # c"),
        _ => value,
    }
}

/// Returns a file, and the one key in it whose value may be wrong.
fn file(rng: &mut StdRng) -> (String, &'static str) {
    let mut keys = KEYS.to_vec();
    keys.shuffle(rng);
    let ((key, valid), value) = (keys[0], value(rng));
    let indented = value.replace('\n', "\n  ");
    let is_block = key == "peer-transport-security";
    let own = match rng.random_range(0..14) {
        0 => format!("other: &a {value}\n{key}: *a"),
        1 => format!("other: &a\n  {key}: {indented}\n<<: *a"),
        2 if !is_block => format!("<<: {{{key}: {valid}}}\n{key}: {value}"),
        3 if !is_block => format!("a: &a\n  {key}: {indented}\n<<: [*a, {{{key}: {valid}}}]"),
        4 if !is_block => format!("{key}: {valid}\n{key}: {value}"),
        5 => format!("{}: {value}", key.to_uppercase()),
        6 => format!("\"{key}\" :\t{value}"),
        7 => format!("? {key}\n: {value}"),
        _ => format!("{key}: {value}"),
    };
    let mut lines: Vec<String> =
        keys[1..3].iter().map(|(key, it)| format!("{key}: {it}")).collect();
    lines.insert(rng.random_range(0..3), own);
    let start = pick(rng, "¦¦¦---\n¦# c\n\n¦%YAML 1.1\n---\n¦\u{feff}");
    let end = pick(rng, "¦\n¦\n¦\n...\n¦\n---\n¦\n---\ndata-dir: e\n¦\n---\n[\n");
    (format!("{start}{}{end}", lines.join("\n")).replace('\n', pick(rng, "\n¦\n¦\r\n")), key)
}

/// Returns how our reading of a file differs from Go's, unless that is documented.
fn difference(text: &str, key: &str, go: &Value) -> Option<String> {
    let ours = config::file::parse(text.as_bytes(), &mut Vec::new()).map(|flags| {
        flags.into_iter().map(|(flag, value)| (flag.name, value)).collect::<BTreeMap<_, _>>()
    });
    let is_fine = match (go["error"].as_str(), &ours) {
        (Some(_), Err(_)) => true,
        // etcd cannot start with a cipher suite without a name either.
        (None, Err((_, why))) => key == "cipher-suites" && why.contains("only empty items"),
        // We accept more spellings, such as `"7"`, `5m` or a list of URLs. But we never drop a
        // value, or accept a map or list where a single value is expected.
        (Some(error), Ok(ours)) => {
            let takes_list = ["initial-cluster", "cipher-suites"].contains(&key);
            let is_nested = ["unmarshal object", "map key"].iter().any(|it| error.contains(it))
                || (error.contains("unmarshal array") && !takes_list);
            let is_empty = ["''", "\"\"", "[]", "|-", "!"].iter().any(|it| text.contains(it));
            !is_nested && (is_empty || ours.keys().any(|flag| flag[..5] == key[..5]))
        }
        (None, Ok(ours)) => {
            let flags = go["flags"].as_object().expect("flags").iter();
            // An empty string means the default, and we strip the final newline of a multi-line
            // string.
            let theirs = flags
                .map(|(flag, it)| (&**flag, it.as_str().expect("a text").trim_end_matches('\n')))
                .filter(|(flag, value)| !value.is_empty() || *flag == "initial-cluster-token");
            let as_zero = |value| if value == "-0" { "0" } else { value };
            theirs.eq(ours.iter().map(|(flag, value)| (*flag, as_zero(value.as_str()))))
        }
    };
    (!is_fine).then(|| format!("{text:?}\n  Go: {go}\n  we: {ours:?}"))
}

#[test]
fn generated_files_are_parsed_as_in_go() {
    let rng = &mut StdRng::seed_from_u64(SEED);
    let (texts, keys): (Vec<String>, Vec<&str>) = (0..FILES).map(|_| file(rng)).unzip();
    let directory = TempDir::new("yaml");
    let input = directory.join("input.json");
    std::fs::write(&input, Value::from(texts.clone()).to_string()).expect("write");
    let output = Command::new(super::oracle("yaml")).arg(input).output().expect("run the oracle");
    let verdicts: Vec<Value> = serde_json::from_slice(&output.stdout).expect("verdicts");
    let taken = verdicts.iter().filter(|it| it["error"].is_null()).count();
    assert!(verdicts.len() == FILES && (FILES / 5..FILES * 4 / 5).contains(&taken), "{taken}");
    let cases = texts.iter().zip(keys).zip(&verdicts);
    let found: Vec<_> = cases.filter_map(|((text, key), go)| difference(text, key, go)).collect();
    assert!(found.is_empty(), "{} of {FILES} differ:\n{}", found.len(), found.join("\n"));
}
