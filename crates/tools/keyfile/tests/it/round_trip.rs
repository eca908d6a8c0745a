//! What is exported is read back unchanged.

use std::collections::BTreeMap;

use keyfile::{Export, Format, Naming, parse};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;

type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// Fragments that mean something to YAML, to JSON, or to the reader.
const FRAGMENTS: &str = "\n|\n|\n| |\t|\r|\0|a|b c|é|键|😀|\u{85}|\u{a0}|\u{2028}|\u{feff}|\u{ffff}|:|: |#| #|-|- |---|\
                         ...|?|'|\"|\\|\\n|\\x41|/|{|}|[|]|,|&|*|!|>|%|@|<<|~|null|no|010|1.10|0|\
                         $base64|header|kvs|sops/mac|ENC[|{}|[]|# end of export";

fn awkward_bytes() -> impl Strategy<Value = Vec<u8>> {
    let fragments: Vec<&str> = FRAGMENTS.split('|').chain(["|"]).collect();
    prop_oneof![
        8 => vec(select(fragments), 0..7).prop_map(|parts| parts.concat().into_bytes()),
        2 => "[a#-][a:\t #-]{0,3}a(\n[\t #.-]{0,3}[a.-]?){1,3}".prop_map(String::into_bytes),
        1 => vec(any::<u8>(), 0..20),
        1 => any::<String>().prop_map(String::into_bytes),
        1 => (990..1100_usize).prop_map(|length| vec![b'x'; length]),
    ]
}

fn export(format: Format, prefix: &[u8], pairs: &Pairs) -> String {
    let mut export = Export::new(format, prefix);
    for (key, value) in pairs {
        export.add(key, value).expect("a small file");
    }
    export.finish()
}

fn under(prefix: &[u8], names: &Pairs) -> Pairs {
    let pairs = names.iter().map(|(name, value)| ([prefix, name].concat(), value.clone()));
    pairs.filter(|(key, _)| !key.is_empty()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn any_keys_and_values_survive(
        names in btree_map(awkward_bytes(), awkward_bytes(), 0..5),
        format in select(&[Format::Yaml, Format::Json][..]),
        (source, target) in select(&[("/app/", "/app/"), ("/app/", "staging."), ("", ""), ("a", "a"), ("é", "é")][..]),
    ) {
        let text = export(format, source.as_bytes(), &under(source.as_bytes(), &names));

        // Git and editors may change line ends, and trim lines.
        let edited: String = text.lines().map(|line| format!("{}\r\n", line.trim_end())).collect();
        for file in [&text, &edited] {
            let naming = Naming { prefix: target.as_bytes(), strip: None };
            let contents = parse(file.as_bytes(), None, naming);
            prop_assert!(contents.is_ok(), "{contents:?} in\n{text}");

            let entries = contents.unwrap().entries.into_iter();
            let read: Pairs = entries.map(|it| (it.key.to_vec(), it.value.to_vec())).collect();
            prop_assert_eq!(read, under(target.as_bytes(), &names), "{}", text);
        }
    }

    #[test]
    fn no_text_makes_the_reader_panic(parts in vec(awkward_bytes(), 0..8)) {
        for format in [Format::Yaml, Format::Json] {
            drop(parse(&parts.concat(), Some(format), Naming::default()));
        }
    }
}

#[test]
fn an_export_that_is_cut_at_any_byte_is_refused_or_complete() {
    let pairs = [("a", "é\n# end of export\n"), ("b", "# end of export"), ("c", "12"), ("d", "{}")];
    let all: Pairs = pairs.map(|(key, value)| (key.into(), value.into())).into();

    for pairs in [all, Pairs::new()] {
        for format in [Format::Yaml, Format::Json] {
            let text = export(format, b"", &pairs);
            for length in 0..text.len() {
                let read = parse(&text.as_bytes()[..length], None, Naming::default());
                assert_eq!(read.is_ok(), length == text.len() - 1, "{length} bytes of {text}");
            }
        }
    }
}

#[test]
fn an_export_is_easy_to_edit() {
    let pairs: [(&[u8], &[u8]); 8] = [
        (b"/app/db/port", b"5432"),
        (b"/app/db/url", b"postgres://db:5432/shop"),
        (b"/app/empty", b""),
        (b"/app/flags", br#"{"dark": true}"#),
        (b"/app/logo", b"\x89PNG"),
        (b"/app/motd", b"Hello,\n\n  world\n"),
        (b"/app/norway", b"no"),
        (b"/app/version", b"1.10"),
    ];
    let pairs = pairs.map(|(key, value)| (key.to_vec(), value.to_vec())).into();

    let expected = "# etcdctl export: incomplete without the line \"# end of export\"\n\
                    db/port: 5432\ndb/url: postgres://db:5432/shop\nempty: \"\"\n\
                    flags: '{\"dark\": true}'\nlogo: !!binary iVBORw==\n\
                    motd: |\n  Hello,\n\n    world\nnorway: 'no'\nversion: '1.10'\n# end of export\n";
    assert_eq!(export(Format::Yaml, b"/app/", &pairs), expected);
}
