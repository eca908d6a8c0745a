//! Files that people and other programs have written.

use keyfile::{DEPTH_MAX, Export, Format, Location, Naming, Problem, parse};
use serde_json::Value;

use crate::pairs;

fn vectors(group: &str) -> Vec<(String, Option<Format>, Value)> {
    let all: Value = serde_json::from_str(include_str!("../vectors.json")).expect("valid JSON");
    let vector = |case: &Value| {
        let format = if case["format"] == "json" { Format::Json } else { Format::Yaml };
        (case["text"].as_str().expect("a text").to_owned(), Some(format), case.clone())
    };
    all[group].as_array().expect("a list").iter().map(vector).collect()
}

/// Spells bytes as an export spells a name.
fn shown(bytes: &[u8]) -> String {
    let mut export = Export::new(Format::Json, b"");
    export.add(bytes, b"").expect("a small key");
    let file: Value = serde_json::from_str(&export.finish()).expect("valid JSON");
    file.as_object().and_then(|it| it.keys().next()).expect("one name").clone()
}

#[test]
fn the_vectors_of_the_console_give_the_same_keys() {
    for (text, format, case) in vectors("accepted") {
        let entries = parse(text.as_bytes(), format, Naming::default()).expect(&text).entries;
        let keys: Value = entries.iter().map(|it| (shown(&it.key), shown(&it.value))).collect();
        assert_eq!(keys, case["keys"], "{text}");
    }
}

#[test]
fn the_vectors_that_the_console_refuses_are_refused_with_their_position() {
    let mut wrong = Vec::new();
    for (text, format, case) in vectors("refused") {
        let error = parse(text.as_bytes(), format, Naming::default()).expect_err(&text);
        let Location::At(position) = error.location else { panic!("no position in {text}") };

        let variant = format!("{:?}", error.problem);
        let variant = variant.split('(').next().unwrap();
        if !variant.eq_ignore_ascii_case(case["problem"].as_str().unwrap())
            || case["position"] != format!("{}:{}", position.line, position.column)
        {
            wrong.push(format!("{case}: {error:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn files_are_read_as_editors_save_them() {
    for text in [
        "# note\na:\n  b: é\n  c: |\n    x\n    y\n",
        "{\n\t\"a\": {\"b\": \"é\", \"c\": \"x\\ny\\n\"}\n}",
    ] {
        let windows = text.replace('\n', "\r\n");
        let marked = format!("\u{feff}{windows}");
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(bytes).collect()
        };

        for saved in [
            text.into(),
            text.replace('\n', "\r").into(),
            format!("\n\n{text}\n\n").into(),
            windows.clone().into(),
            marked.clone().into(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ] {
            let contents = parse(&saved, None, Naming::default()).unwrap();
            assert_eq!(pairs(&contents), ["a/b=é", "a/c=x\ny\n"], "{}", saved.escape_ascii());
        }
    }

    let joined = parse("\u{feff}a: 1\r\n\u{feff}b: 2\r\n".as_bytes(), None, Naming::default());
    assert_eq!(pairs(&joined.unwrap()), ["a=1", "b=2"]);
}

#[test]
fn the_syntax_that_a_members_configuration_may_have_is_accepted() {
    for (text, expected) in [
        ("a: [\nx,\n'y\nz'#c\n]", &["a/0=x", "a/1=y z"][..]),
        ("a: \"it\\'s\"", &["a=it's"]),
        ("a:\n\tb:\t1\n\tc:\n\t\td: 2", &["a/b=1", "a/c/d=2"]),
        // A repair elsewhere leaves the tabs of a value alone.
        ("a: 'x'#c\nb: |\n  all:\tx\n  \tcc\n", &["a=x", "b=all:\tx\n\tcc\n"]),
    ] {
        let contents = parse(text.as_bytes(), None, Naming::default()).expect(text);
        assert_eq!(pairs(&contents), expected);
    }
}

#[test]
fn a_file_that_could_be_misread_is_refused() {
    for (bytes, expected) in [
        (&b""[..], "Whole, problem: NoDocument"),
        (b"# only a comment\n---\n", "Whole, problem: NoDocument"),
        (b"a: 1\nb: caf\xe9\n", "line: 2, column: 7 }), problem: UnknownEncoding"),
        (b"a: 1\n\0\0\0\0", "line: 2, column: 1 }), problem: UnknownEncoding"),
        (b"\xff\xfe\0\0a\0\0\0", "UnknownEncoding"),
        (b"a\0:\0 \x001\0", "line: 1, column: 2 }), problem: UnknownEncoding"),
        (b"a:\n  b:\n\tc: 1\n", "BadYaml"),
        (b"a:\n\tb: |\n\t\tx\n\t\t\ty\n", "BadYaml"),
        (b"\xff\xfea\0:", "UnknownEncoding"),
        (b"a:\n\xc2\xa0\xc2\xa0b: 1\n", "line: 2, column: 1 }), problem: OddIndentation"),
        (b"a: 1\n<<<<<<< HEAD\nb: 2\n=======\nb: 3\n>>>>>>> other\n", "BadYaml"),
        (b"{\n  // note\n  \"a\": 1\n}", "line: 2, column: 3 }), problem: BadJson"),
        (b"'': 1", "EmptyKey"),
    ] {
        let error = format!("{:?}", parse(bytes, None, Naming::default()).unwrap_err());
        assert!(error.contains(expected), "{}: {error}", bytes.escape_ascii());
    }
}

#[test]
fn names_are_relative_unless_they_are_full() {
    let listing =
        r#"{"header":{},"kvs":[{"key":"L2FwcC9h","value":"MQ=="},{"key":"eA==","lease":7}]}"#;
    let consul = r#"[{"key":"app/a","flags":0,"value":"MQ=="}]"#;
    for (text, prefix, strip, expected) in [
        ("a: 1", "/app/", None, Some("/app/a=1")),
        ("app/a: 1", "app/", None, None),
        ("app/a: 1", "app/", Some(""), Some("app/app/a=1")),
        ("app/a: 1", "app/", Some("app/"), Some("app/a=1")),
        ("app/a: 1", "new/", Some("app/"), Some("new/a=1")),
        ("b: 1", "new/", Some("app/"), None),
        ("/app/a: 1", "/app/", None, Some("/app/a=1")),
        ("/app/a: 1", "/new/", None, None),
        ("/app-old/a: 1", "/app/", None, None),
        ("/app/a: 1", "/new/", Some("/app/"), Some("/new/a=1")),
        (listing, "/app/", None, Some("/app/a=1")),
        (listing, "/new/", None, None),
        (consul, "/app/", None, Some("/app/a=1")),
        (consul, "/new/", Some("app/"), Some("/new/a=1")),
        (consul, "/new/", Some(""), Some("/new/app/a=1")),
        (consul, "/new/", None, None),
    ] {
        let naming = Naming { prefix: prefix.as_bytes(), strip: strip.map(str::as_bytes) };
        match (parse(text.as_bytes(), None, naming), expected) {
            (Ok(contents), Some(pair)) => assert_eq!(pairs(&contents), [pair], "{text}"),
            (Err(error), None) => assert!(matches!(
                error.problem,
                Problem::OutsidePrefix { .. } | Problem::RepeatedPrefix(_)
            )),
            (result, _) => panic!("{text} under {prefix}: {result:?}"),
        }
    }
}

#[test]
fn nesting_and_aliases_are_limited() {
    let problem = |text: &str, format| {
        parse(text.as_bytes(), Some(format), Naming::default()).err().map(|error| error.problem)
    };
    let json = |depth| format!("{}1{}", r#"{"a":"#.repeat(depth), "}".repeat(depth));
    let yaml = |depth: usize| format!("a:\n{}1", "- ".repeat(depth - 1));

    assert!(problem(&json(DEPTH_MAX), Format::Json).is_none());
    assert!(problem(&yaml(DEPTH_MAX), Format::Yaml).is_none());
    for depth in [DEPTH_MAX + 1, 100_000] {
        assert!(matches!(problem(&json(depth), Format::Json), Some(Problem::TooDeep)));
        assert!(matches!(problem(&yaml(depth), Format::Yaml), Some(Problem::TooDeep)));
    }

    // Each line doubles the number of keys.
    let doubling = (1..60).map(|line| format!("a{line}: &a{line} [*a{0}, *a{0}]\n", line - 1));
    let text = format!("a0: &a0 x\n{}", doubling.collect::<String>());
    assert!(matches!(problem(&text, Format::Yaml), Some(Problem::TooManyAliases)));

    let repeated = |value: &str, times| format!("a: &a {value}\nb: [{}]", "*a,".repeat(times));
    let (wide, long) = (format!("[{}]", "1,".repeat(1000)), "x".repeat(100_000));
    for value in [wide, long] {
        assert!(problem(&repeated(&value, 20), Format::Yaml).is_none());
        assert!(matches!(
            problem(&repeated(&value, 1500), Format::Yaml),
            Some(Problem::TooManyAliases)
        ));
    }
}
