use super::*;

const YAML: &str =
    "name: a\npeer-transport-security:\n  auto-tls: true\nlog-outputs: [stderr, x]\n";
const VARIABLES: &str = "ETCD_NAME=a\nETCD_PEER_AUTO_TLS=true\nETCD_LOG_OUTPUTS=stderr,x\n";

fn flags(bytes: &[u8]) -> String {
    let mut notes = Vec::new();
    let flags = parse(bytes, &mut notes).unwrap_or_else(|error| panic!("{error:?}"));
    let flags = flags.iter().map(|(flag, value)| format!("{}={value}", flag.name));
    let notes = notes.iter().flat_map(|note| &note.fields).map(|(_, value)| format!("[{value}]"));
    flags.chain(notes).collect::<Vec<_>>().join(" ")
}

#[test]
fn yaml_json_and_env_files_parse_to_the_same_settings() {
    for text in [
        YAML,
        VARIABLES,
        "---\n# note\nName:\t'a' # note\nwal-dir:\npeer-transport-security:\n\tauto-tls: yes\nlog-outputs:\n- stderr\n- \"x\"\n---",
        r#"{"name":"a","cors":null,"peer-transport-security":{"auto-tls":true},"log-outputs":["stderr","x"]}"#,
        "[Member]\n ETCD_NAME = \"a\" # note\n\nexport ETCD_PEER_AUTO_TLS\t='true'\nETCD_WAL_DIR= # none\nETCD_LOG_OUTPUTS=stderr,\\\n  x # note",
    ] {
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in
            [text.as_bytes(), marked.as_bytes(), &wide, text.replace('\n', "\r").as_bytes()]
        {
            assert_eq!(flags(bytes), "name=a peer-auto-tls=true log-outputs=stderr,x", "{text}");
        }
    }
}

#[test]
fn yaml_anchors_duplicate_keys_and_number_formats_are_parsed() {
    for (text, expected) in [
        ("", ""),
        (
            "corrupt-check-time: 5000\nscrub-interval: 5m",
            "corrupt-check-time=5000ns scrub-interval=5m",
        ),
        ("name: a\nname: b", "name=b [name] [2]"),
        ("name: a\n---\nname: b", "name=a [3]"),
        ("name: '{{ a }}'", "name={{ a }} [name] [1]"),
        (
            "name: 1e3\nquota-backend-bytes: 8.589934592e+09",
            "name=1e3 quota-backend-bytes=8589934592",
        ),
        ("log-outputs: [\na,\n'b\nc'#d\n]", "log-outputs=a,b c"),
        (
            "peer-transport-security: {client-cert-auth: y}\npeer-transport-security: {}",
            "peer-client-cert-auth=true [peer-transport-security] [2]",
        ),
        (
            "cert-file: c",
            "[cert-file] [1] [`cert-file` indented under `client-transport-security:`]",
        ),
        (
            "client-transport-security: &t {key-file: k}\npeer-transport-security: {<<: *t}",
            "key-file=k peer-key-file=k",
        ),
    ] {
        assert_eq!(flags(text.as_bytes()), expected);
    }
}

#[test]
fn config_file_errors_report_the_line_and_the_cause() {
    let doubling = (0..40).map(|n| format!("a{}: &a{} [*a{n}, *a{n}], ", n + 1, n + 1));
    let doubling = format!("{{a: &a0 x, {}}}", doubling.collect::<String>());
    let cases: [(&[u8], usize, &str); 25] = [
        (b"name: a\nelection-timeout: 1s", 2, "election-timeout: expected a whole number"),
        (b"pre-vote: maybe", 1, "expected true or false"),
        (b"\nlisten-peer-urls: http://a", 2, "host:port"),
        (b"initial-cluster-state: old", 1, "one of new, existing"),
        (b"name: a\n  data-dir: b", 2, "not allowed"),
        (b"wal-dir:\n  data-dir: b", 2, "check the indentation"),
        (b"--name a", 1, "expected `key: value`"),
        (b"peer-transport-security:\n  cert-file:c", 2, "add a space after `cert-file:`"),
        (b"name: a\ndata-dir: {{ etcd_data_dir }}", 2, "render the template"),
        (b"data-dir: {{ root }}/etcd", 1, "render the template"),
        (b"{% if tls %}\nname: a", 1, "render the template"),
        (b"peer-transport-security:\n  allowed-cn: [~]", 2, "only empty items"),
        (b"data-dir: {}", 1, "data-dir takes a value"),
        (b"\ndata-dir: [a, b]", 2, "data-dir takes one value"),
        (b"log-outputs:\n- a: b", 2, "a list of plain values"),
        (b"discovery-config:\n  client: []", 2, "under discovery-config.client"),
        (b"quota-backend-bytes: 1.5", 1, "whole number"),
        (b"snapshot-count: -1", 1, "from 0"),
        (br#"{"name": "a\u0000"}"#, 1, "control character"),
        (b"data-dir: caf\xe9", 1, "UTF-8"),
        ("ETCD_NAME=“a”".as_bytes(), 1, "straight quotes"),
        (b"# note\nETCD_NAME=\"a", 2, "closing quote"),
        (b"ETCD_NAME=a\nETCD_DATA_DIR", 2, "NAME=value"),
        (b"ETCD_NAME=${HOST}", 1, "not expanded"),
        (doubling.as_bytes(), 1, "too many"),
    ];
    for (bytes, line, cause) in cases {
        let found = parse(bytes, &mut Vec::new()).unwrap_err();
        assert!(found.0 == line && found.1.contains(cause), "{cause}: {found:?}");
    }
}

proptest::proptest! {
    #[test]
    fn parse_errors_for_random_input_have_a_line_number_in_range(
        text in "(name|ETCD_NAME|[-:=&*a'\"#\\\\{}\\[\\],|>é \t\n]){0,30}"
    ) {
        let line = parse(text.as_bytes(), &mut Vec::new()).err().map_or(1, |error| error.0);
        assert!((1..=text.lines().count() + 2).contains(&line));
    }
}
