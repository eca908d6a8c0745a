use super::*;

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

/// The expected strings are the output of sigs.k8s.io/yaml 1.6.
#[test]
fn strings_are_quoted_only_where_needed() {
    for (value, expected) in [
        ("plain text", "plain text"),
        ("", "\"\""),
        ("yes", "\"yes\""),
        ("yEs", "yEs"),
        (".NaN", "\".NaN\""),
        ("0777", "\"0777\""),
        ("1_000.5e-3", "\"1_000.5e-3\""),
        ("0x1F", "\"0x1F\""),
        ("0xg", "0xg"),
        ("1.2.3", "1.2.3"),
        ("10:30", "\"10:30\""),
        ("10:60", "10:60"),
        ("2026-1-2", "\"2026-1-2\""),
        ("2026-01-02T03:04:05Z", "\"2026-01-02T03:04:05Z\""),
        ("2026-01-02-copy", "2026-01-02-copy"),
        ("a: b", "'a: b'"),
        ("a:b", "a:b"),
        ("a:", "'a:'"),
        ("a #b", "'a #b'"),
        ("a#b", "a#b"),
        ("-", "'-'"),
        ("-a", "-a"),
        ("---a", "'---a'"),
        ("it's", "it's"),
        ("'it's'", "'''it''s'''"),
        ("{}", "'{}'"),
        (" a", "' a'"),
        ("a\tb", "\"a\\tb\""),
        ("a\r\u{85}\u{2028}\"", "\"a\\r\\x85\\u2028\\\"\""),
        ("\n", "\"\\n\""),
        ("中é", "中é"),
    ] {
        assert_eq!(yaml(&text(value)), format!("{expected}\n"));
    }
}

#[test]
fn multiline_strings_become_literal_blocks() {
    for (value, expected) in [
        ("a\nb", "|-\n  a\n  b\n"),
        ("a\n\n\tb  \n", "|\n  a\n\n  \tb  \n"),
        ("a\n\n\n", "|+\n  a\n\n\n"),
        ("  a\nb\n", "|2\n    a\n  b\n"),
        ("\na", "|2-\n\n  a\n"),
    ] {
        assert_eq!(yaml(&text(value)), expected);
    }
}

#[test]
fn map_keys_are_in_natural_sort_order() {
    let names = ["b", "a10", "a2", "a02", "a", "-", "B", "a-1", "aa"];
    let map = names.map(|name| (name.to_owned(), Value::Null)).to_vec();
    let expected = ["-", "B", "a", "a-1", "a2", "a02", "a10", "aa", "b"];
    let lines = expected.map(|name| if name == "-" { "'-'" } else { name }.to_owned() + ": null\n");
    assert_eq!(yaml(&Value::Map(map)), lines.concat());
}

#[test]
fn an_overlong_map_key_is_written_on_its_own_line() {
    let name = "n".repeat(NAME_BYTES_MAX + 1);
    let map = Value::Map(vec![(name.clone(), Value::Bool(true))]);
    assert_eq!(yaml(&map), format!("? \"{name}\"\n: true\n"));
}
