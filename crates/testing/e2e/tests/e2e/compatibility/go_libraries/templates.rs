//! Templates, as Go's `text/template` parses and renders them.
//!
//! `ETCH_TEMPLATES` sets their number, and `ETCH_TEMPLATES_SEED` chooses others.

mod grammar;

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::TempDir;
use gotemplate::{Data, Dialect, Template};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::{Value, json};

const TEMPLATES: u64 = 4000;

const KEYS: &[(&str, &[u8])] = &[
    ("/app/name", b"shop"),
    ("/app/num", b"10"),
    ("/app/empty", b""),
    ("/app/raw", b"caf\xe9 <\xff>\0"),
    ("/app/up/a", b"10.0.0.9"),
    ("/app/up/b", b"10.0.0.2"),
    ("/app/up/é", b"a,b"),
    ("/app/up-2/*", b"true"),
    ("/app/db/eu/host", b"db1"),
    ("/app/j", br#"{"n":3,"f":2.5,"s":"x","z":null,"l":[1,"a",null,[]],"o":{"k":"v"}}"#),
];

const DOT: &str = r#"{"n":3,"f":2.5,"s":"a<b é","t":true,"e":"","l":["x","y","z"],"none":[],
    "mixed":[1,"a",{"k":2}],"o":{"k":"v","j":"w"},"deep":{"n":0,"o":{"k":"u"}}}"#;

/// The outcome of parsing and rendering a template.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Output(String),
    /// The reasons are not compared: Go names no column, and we word many differently.
    Refused(String),
    Failed(String),
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |it| it.parse().expect("a number"))
}

fn ours(text: &[u8], dialect: Dialect, data: &Data) -> Verdict {
    let template = match Template::parse("t", text, dialect) {
        Ok(template) => template,
        Err(error) => {
            let line = error.to_string().split(':').nth(2).and_then(|it| it.parse().ok());
            let lines = 1..=text.split(|byte| *byte == b'\n').count();
            assert!(line.is_some_and(|it| lines.contains(&it)), "{error}");
            return Verdict::Refused(error.to_string());
        }
    };
    let output = match dialect {
        Dialect::Confd => template.render(data).output,
        _ => template.render_json(DOT.as_bytes()),
    };
    match output {
        Ok(output) => Verdict::Output(output.escape_ascii().to_string()),
        Err(error) => Verdict::Failed(error.to_string()),
    }
}

fn gos(cases: &[(Vec<u8>, Dialect)]) -> Vec<Verdict> {
    let keys: BTreeMap<_, _> = KEYS.iter().map(|(key, it)| (key, STANDARD.encode(it))).collect();
    let case = |(text, dialect): &(_, _)| {
        let has_confd = *dialect == Dialect::Confd;
        json!({"Text": STANDARD.encode(text), "Confd": has_confd})
    };
    let input =
        json!({"Keys": keys, "Dot": DOT, "Cases": cases.iter().map(case).collect::<Vec<_>>()});
    let directory = TempDir::new("templates");
    let path = directory.path().join("input.json");
    std::fs::write(&path, input.to_string()).expect("the input is written");
    let output =
        Command::new(super::oracle("templates")).arg(path).output().expect("the oracle runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let verdicts: Vec<Value> = serde_json::from_slice(&output.stdout).expect("verdicts");
    let verdict = |it: &Value| match ["ParseError", "ExecuteError", "Output"]
        .map(|name| it[name].as_str().unwrap_or_default())
    {
        ["", "", it] => {
            Verdict::Output(STANDARD.decode(it).expect("Base64").escape_ascii().to_string())
        }
        ["", error, _] => Verdict::Failed(error.to_owned()),
        [error, ..] => Verdict::Refused(error.to_owned()),
    };
    verdicts.iter().map(verdict).collect()
}

/// Errors must match exactly, up to any part that describes Go's internals.
fn is_same_error(ours: &str, go: &str) -> bool {
    const INSIDES: &[&str] =
        &["reflect", "non-comparable type", "type interface {}", "got interface {}"];
    let go: String = go
        .chars()
        .flat_map(|c| if c.is_control() { c.escape_default().collect() } else { vec![c] })
        .collect();
    let end = INSIDES.iter().filter_map(|it| go.find(it)).chain(ours.find("...")).min();
    let is_endless = |error: &str| error.contains("exceeded maximum template depth");
    end.map_or(ours == go, |end| ours.get(..end) == go.get(..end))
        || is_endless(ours) && is_endless(&go)
}

/// Returns how the verdicts agree, or `None` if they do not.
fn agreement(ours: &Verdict, go: &Verdict) -> Option<&'static str> {
    match (ours, go) {
        (_, Verdict::Failed(go)) if go.ends_with("etch differs on purpose") => Some("not compared"),
        (Verdict::Failed(ours) | Verdict::Refused(ours), _)
            if ours.contains(" is not supported") =>
        {
            Some("not compared")
        }
        // In Go, only `slice` rejects an integer that comes from a map. We accept it.
        (_, Verdict::Failed(go)) if go.ends_with("array with type interface {}") => {
            Some("not compared")
        }
        (Verdict::Failed(ours), Verdict::Failed(go)) => is_same_error(ours, go).then_some("failed"),
        (Verdict::Refused(_), Verdict::Refused(_)) => Some("refused"),
        // Go parses `range $i, $v` without an assignment, and then ranges over `$v`.
        (Verdict::Refused(ours), _) if ours.ends_with("\",\" in operand") => Some("not compared"),
        _ => (ours == go).then_some("rendered"),
    }
}

#[test]
fn generated_templates_render_as_in_go() {
    let mut rng = StdRng::seed_from_u64(setting("ETCH_TEMPLATES_SEED", 1));
    let dialects = [Dialect::Confd, Dialect::Confd, Dialect::Registrator].into_iter().cycle();
    let cases = (0..setting("ETCH_TEMPLATES", TEMPLATES)).zip(dialects);
    let grammars = [false, true].map(grammar::Grammar::new);
    let generate = |(_, it)| (grammars[usize::from(it == Dialect::Confd)].template(&mut rng), it);
    let cases: Vec<_> = cases.map(generate).collect();
    let keys = KEYS.iter().map(|&(key, value)| (key.into(), value.into())).collect();
    let data = Data { keys: Arc::new(keys), ..Data::default() };

    let (mut counts, mut differences) = (BTreeMap::<_, usize>::new(), Vec::new());
    for ((text, dialect), go) in cases.iter().zip(gos(&cases)) {
        let ours = ours(text, *dialect, &data);
        match agreement(&ours, &go) {
            Some(kind) => *counts.entry(kind).or_default() += 1,
            None => differences
                .push(format!("{}\n  ours {ours:?}\n  Go   {go:?}", String::from_utf8_lossy(text))),
        }
    }
    println!("{counts:?}");
    differences.sort_by_key(String::len);
    let shown = differences[..differences.len().min(20)].join("\n");
    assert!(differences.is_empty(), "{} differ:\n{shown}", differences.len());
    for (kind, percent) in
        [("rendered", 45..60), ("refused", 15..25), ("failed", 20..35), ("not compared", 0..2)]
    {
        let share = counts.get(kind).unwrap_or(&0) * 100 / cases.len();
        assert!(percent.contains(&share), "the grammar has lost its balance: {counts:?}");
    }
}
