//! What users see. The comparison with Go itself is `compatibility::go_libraries::templates` of the end-to-end tests.

mod functions;
mod limits;

use std::sync::Arc;

use skydns::Record;

use crate::Dialect::{Confd, Consul};
use crate::{Data, Dialect, Instance, Template, Wanted};

const KEYS: &[(&str, &[u8])] = &[
    ("/app/name", b"shop"),
    ("/app/num", b"10"),
    ("/app/empty", b""),
    ("/app/up/a", b"10.0.0.9"),
    ("/app/up/b", b"10.0.0.2"),
    ("/app/up/c", b"10.0.0.1"),
    ("/app/db/eu/host", b"db1"),
    ("/app/j", br#"{"n":3,"big":12345678,"id":18446744073709551615,"o":{"k":"v"}}"#),
    ("/raw", b"caf\xe9 \xff\0"),
    ("bare/a", b"1"),
];

fn data() -> Data {
    let instance = |id: &str, json: &str| Instance {
        id: id.to_owned(),
        record: Record::parse(json.as_bytes()).unwrap(),
    };
    let web = vec![
        instance(
            "b",
            r#"{"host":"10.0.0.2","port":81,"weight":5,"priority":1,"tags":["v1.2","eu"]}"#,
        ),
        instance("a", r#"{"host":"10.0.0.1","port":80,"tags":["eu"]}"#),
    ];
    let db = vec![instance("main", r#"{"host":"db.example","port":5432}"#)];
    let services = [("web", web), ("eu.db", db), ("gone", Vec::new())];
    Data {
        keys: Arc::new(KEYS.iter().map(|&(key, value)| (key.into(), value.into())).collect()),
        services: Arc::new(services.into_iter().map(|(name, it)| (name.to_owned(), it)).collect()),
    }
}

fn render(dialect: Dialect, text: &[u8]) -> Result<Vec<u8>, String> {
    let output = Template::parse("t", text, dialect).and_then(|it| it.render(&data()).output);
    output.map_err(|error| error.to_string())
}

/// Each line is `template → output`, or `template ✗ end of the error`.
fn check(dialect: Dialect, table: &str) {
    for line in table.lines().map(str::trim_start).filter(|line| !line.is_empty()) {
        let (text, expected) = line.split_once(" →").or(line.split_once(" ✗")).unwrap();
        let expected = expected.strip_prefix(' ').unwrap_or(expected);
        match render(dialect, text.as_bytes()) {
            Ok(output) => {
                assert_eq!(String::from_utf8_lossy(&output).replace('\n', "⏎"), expected, "{line}");
                assert!(line.contains(" →"), "{line}");
            }
            Err(error) => {
                assert!(line.contains(" ✗") && error.ends_with(expected), "{line}\n{error}")
            }
        }
    }
}

/// Each row begins with its number in the checklist.
#[test]
fn confd_template_edge_cases_give_the_expected_output_or_error() {
    check(
        Confd,
        r#"
        {{/* 3 */}}{{getv "/app/no"}} ✗ error calling getv: key does not exist: /app/no
        {{/* 4 */}}{{getv "/app/empty" "x"}} →
        {{/* 5 */}}{{getv "/app/up"}} ✗ key does not exist: /app/up
        {{/* 6 */}}{{range gets "/app/*"}}{{.Key}};{{end}} → /app/empty;/app/j;/app/name;/app/num;
        {{/* 7 */}}{{getvs "/app/up/[ab]"}} → [10.0.0.2 10.0.0.9]
        {{/* 8 */}}{{gets "/app/["}} ✗ syntax error in pattern
        {{/* 9 */}}{{len (gets "/no/*")}} → 0
        {{/* 10 */}}{{ls "/app/name"}} → [name]
        {{/* 11 */}}{{(json (getv "/app/j")).zz}} → <no value>
        {{/* 12 */}}{{if eq (getv "/app/num") 10}}y{{end}} ✗ incompatible types for comparison: string and int
        {{/* 12 */}}{{if eq (atoi (getv "/app/num")) 10}}y{{end}} → y
        {{/* 13 */}}{{if true}}a ✗ t:1:12: unexpected EOF: this {{if}} has no {{end}}
        {{/* 14 */}}a{{end}}b ✗ t:1:13: unexpected {{end}}
        {{/* 15 */}}{{if false}}{{nofunc}}{{end}} ✗ t:1:26: function "nofunc" not defined
        {{/* 16 */}}{{datetime.Format "2006" | atoi | eq datetime.Year}} {{gt datetime.Year 2024}} → true true
        {{/* 17 */}}{{range $i, $v := getvs "/app/up/*"}}{{if $i}},{{end}}{{$v}}{{end}} → 10.0.0.1,10.0.0.2,10.0.0.9
        "#,
    );
}

#[test]
fn errors_name_line_and_column() {
    for (text, expected) in [
        (
            r#"{{getv "/no"}}"#,
            r#"t:1:2: executing "t" at <getv "/no">: error calling getv: key does not exist: /no"#,
        ),
        (
            "a\r\n  {{if 1}}\r\n{{range 1}}{{end}}",
            "t:2:2: unexpected EOF: this {{if}} has no {{end}}",
        ),
        ("\n{{if 1}}{{else}}{{else}}{{end}}", "t:2:16: expected end; found {{else}}"),
        ("\n\n {{getv \"/a}}\n", "t:3:8: unterminated quoted string"),
        ("a\n{{getv \"/a\"\nb {{end}}", "t:2:0: unclosed action"),
        ("é\n{{$é := 1}}{{1 end}}", "t:2:16: unexpected \"end\" in action"),
        ("\n{{if}}{{end}}", "t:2:6: missing value for command"),
        ("\n{{$x}}", "t:2:2: undefined variable \"$x\""),
        ("\n{{ /* c */ }}", "t:2:3: a comment must begin with {{/* or {{- /*"),
        ("\n{{len (ls \"/\"}}", "t:2:6: unclosed left paren"),
        ("\n{{getv “/a”}}", "t:2:7: bad character U+201C '“'"),
        ("{{1x}}", "t:1:3: unexpected \"x\" in operand"),
        (
            "{{define \"d\"}}\n{{.x.y}}{{end}}{{template \"d\" 1}}",
            "t:2:4: executing \"d\" at <.x.y>: can't evaluate field x in type int",
        ),
        (
            "{{getv \"\\x1b[2J\\n\"}}",
            r#"t:1:2: executing "t" at <getv "\x1b[2J\n">: error calling getv: key does not exist: \u{1b}[2J\n"#,
        ),
    ] {
        assert_eq!(render(Confd, text.as_bytes()), Err(format!("template: {expected}")), "{text}");
    }
}

#[test]
fn non_utf8_bytes_and_line_endings_are_rendered_unchanged() {
    let rows: &[(&[u8], &[u8])] = &[
        (b"a\r\n{{if\r\ntrue\r\n-}}\r\nb\r\n{{end}}\r\n{{`c\r\n`}}", b"a\r\nb\r\n\r\nc\n"),
        (b"# Gr\xfc\xdfe {{/* \xff */}}{{\"\xe9\\xff\"}}{{`\xe9`}}", b"# Gr\xfc\xdfe \xe9\xff\xe9"),
        (b"{{getv \"/raw\"}}", b"caf\xe9 \xff\0"),
        (b"{{getv \"/raw\" | toUpper | printf \"%8s\"}}", b" CAF\xe9 \xff\0"),
        (b"{{join (split (getv \"/raw\") \"\") \"\"}}", b"caf\xe9 \xff\0"),
        (b"{{base64Decode \"/wA=\"}}", b"\xff\0"),
        (b"a\xc2\xa0 {{- 1 -}} \xc2\xa0b{{- /* c */}} d", b"a\xc2\xa01\xc2\xa0b d"),
    ];
    for (text, expected) in rows {
        assert_eq!(render(Confd, text).as_deref(), Ok(*expected), "{}", text.escape_ascii());
    }
    check(
        Confd,
        r#"
        {{getv "/raw" | toJson}} ✗ JSON must be UTF-8, and byte 3 is not
        {{json "{\"a\":\"\xe9\"}"}} ✗ JSON must be UTF-8, and byte 6 is not
        "#,
    );
}

#[test]
fn rendering_reports_the_keys_prefixes_and_services_that_the_template_needs() {
    let key = |name: &str| Wanted::Key(name.to_owned());
    let prefix = |name: &str| Wanted::Prefix(name.to_owned());
    let service = |name: &str| Wanted::Service(name.to_owned());
    for (dialect, text, wanted, absent) in [
        (Confd, r#"{{getv "/app/name"}}{{service "Web"}}"#, vec![service("web")], None),
        (
            Confd,
            r#"{{service "eu.web"}}{{div 1 0}}"#,
            vec![service("eu.web"), service("web")],
            None,
        ),
        (
            Confd,
            r#"{{service "a=b.web"}}{{services}}"#,
            vec![service("web"), Wanted::AllServices],
            None,
        ),
        (
            Consul,
            r#"{{key "/app/name"}}{{if false}}{{key "/x"}}{{end}}"#,
            vec![key("/app/name")],
            None,
        ),
        (Consul, r#"{{key "app/name"}}"#, vec![key("/app/name"), key("app/name")], None),
        (
            Consul,
            r#"{{key "a"}}{{key "/b"}}{{divide 0 1}}"#,
            ["/a", "/b", "a", "b"].map(key).into(),
            Some("a"),
        ),
        (
            Consul,
            r#"{{tree "/app"}}{{ls "/"}}{{key ""}}"#,
            vec![prefix("/"), prefix("/app/")],
            None,
        ),
        (Consul, r#"{{safeLs "no"}}"#, vec![prefix("/no/"), prefix("no/")], Some("no")),
    ] {
        let rendered = Template::parse("t", text.as_bytes(), dialect).unwrap().render(&data());
        assert_eq!(Vec::from_iter(rendered.wanted), wanted, "{text}");
        assert_eq!(rendered.output.as_ref().err().and_then(|it| it.absent_key()), absent, "{text}");
    }
}

#[test]
fn tag_templates_can_read_container_fields() {
    let container = br#"{"Id":"0123456789abcdef","Name":"/web-1","State":{"Pid":12345678},
        "Config":{"Env":["A=1","SERVICE_X=y"],"Cmd":null,"Labels":{"a.b":"c"}}}"#;
    for (text, expected) in [
        ("{{strSlice .ID 0 4}} {{strSlice .Name 1}} {{strSlice .Name 1 99}}", "0123 web-1 /web-1"),
        (
            "{{.State.Pid}} {{eq .State.Pid 1}} {{printf \"%d\" .State.Pid}}",
            "12345678 false 12345678",
        ),
        (r#"{{mIndex "a.b" .Config.Labels | toUpper}}[{{index .Config.Labels "no"}}]"#, "C[]"),
        (r#"{{join "," .Config.Env}}[{{join "," .Config.Cmd}}]"#, "A=1,SERVICE_X=y[]"),
        (r#"{{matchFirstElement "^SERVICE_" .Config.Env | splitIndex -1 "="}}"#, "y"),
        (
            r#"{{matchAllElements "=\\d" .Config.Env}} {{sIndex 9 .Config.Env | toLower}}"#,
            "[A=1] service_x=y",
        ),
        (r#"{{.Name | replace -1 "-" "." | split "." | sIndex -9}}"#, "/web"),
    ] {
        let template = Template::parse("t", text.as_bytes(), Dialect::Registrator).unwrap();
        assert_eq!(template.render_json(container), Ok(expected.into()), "{text}");
    }
    check(
        Dialect::Registrator,
        r#"
        {{getv "/a"}} ✗ function "getv" not defined
        {{httpGet "/a"}} ✗ templates cannot make HTTP requests
        {{sIndex 0 nil}} ✗ the list is empty
        {{strSlice "a" -1}} ✗ negative index
        "#,
    );
}

#[test]
fn threads_can_share_templates_and_data() {
    let (template, data) =
        (Template::parse("t", b"{{getv \"/app/name\"}}", Confd).unwrap(), data());
    let output = std::thread::scope(|scope| scope.spawn(|| template.render(&data).output).join());
    assert_eq!(output.unwrap(), Ok(b"shop".into()));
}
