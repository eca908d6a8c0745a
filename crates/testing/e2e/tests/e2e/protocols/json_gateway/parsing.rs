//! Sends generated and mutated JSON to Go's gateway and to ours, and compares the replies.
//!
//! We accept whatever 3.5 or 3.7 accepts. A Go release that does not know a spelling is sent an
//! equivalent one. `ETCH_DIFFERENTIAL_SEED` and `ETCH_DIFFERENTIAL_OPERATIONS` change the run, and
//! `GO_ETCD_351_DIR` may also name a directory with the `etcd` of 3.7.

use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::v3::json::parse;
use e2e::{Cluster, Program, http};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

const REQUESTS: u64 = 1500;
const METHODS: [(&str, &str); 7] = [
    ("kv/put", "PutRequest"),
    ("kv/range", "RangeRequest"),
    ("kv/deleterange", "DeleteRangeRequest"),
    ("kv/txn", "TxnRequest"),
    ("kv/txn", "TxnRequest"),
    ("lease/timetolive", "LeaseTimeToLiveRequest"),
    ("auth/role/grant", "AuthRoleGrantPermissionRequest"),
];
const KEYS: [&[u8]; 5] = [b"a", b"ab", b"abc", b"\xfb\xff", b"\xfb\xef\xbe\xff"];
/// Valid JSON that no field accepts.
const NONSENSE: [&str; 5] = ["1.5", "[[]]", "[256]", "1e400", "9223372036854775808"];

/// A text for our server, for 3.5 and for 3.7.
type Texts = [String; 3];

fn same(text: impl ToString) -> Texts {
    [(); 3].map(|()| text.to_string())
}

fn only_3_5(text: impl ToString, meaning: impl ToString) -> Texts {
    [text.to_string(), text.to_string(), meaning.to_string()]
}

fn only_3_7(text: impl ToString, meaning: impl ToString) -> Texts {
    [text.to_string(), meaning.to_string(), text.to_string()]
}

fn join(open: &str, items: &[Texts], close: &str) -> Texts {
    [0, 1, 2].map(|side| {
        let items = items.iter().map(|item| &item[side][..]).filter(|item| !item.is_empty());
        format!("{open}{}{close}", items.collect::<Vec<_>>().join(","))
    })
}

struct Generator(StdRng);

impl Generator {
    fn one_in(&mut self, count: u32) -> bool {
        self.0.random_ratio(1, count)
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items.choose(&mut self.0).expect("an item").clone()
    }

    fn request(&mut self, kind: &MessageDescriptor) -> Texts {
        let texts = self.message(kind, 0);
        match self.0.random_range(0..50) {
            0 => texts.map(|text| format!("\u{feff}{text}")),
            1 => texts.map(|text| format!(" \r\n\t{text}\n")),
            2 | 3 => {
                let rest = self.pick(&["x", "}", "{\"key\":", " null", ",", "\0"]);
                texts.map(|text| text + rest)
            }
            4 => same(self.pick(&["", " ", "[]", "1", "\"\"", "true", "nul", "{,}", "{'key':1}"])),
            5 => only_3_5(self.pick(&["null", " null ", "null{}", "nullx"]), "{}"),
            6..12 if texts[1] == texts[2] => same(self.mutate(texts[0].clone())),
            _ => texts,
        }
    }

    /// Cuts the text, or changes a character of its structure.
    fn mutate(&mut self, mut text: String) -> String {
        let marks: Vec<usize> =
            text.match_indices(['{', '}', '[', ']', ',', ':']).map(|it| it.0).collect();
        let at = self.pick(&marks);
        match self.pick(&[None, Some(""), Some(",,"), Some("]"), Some(" ")]) {
            None => text.truncate(at),
            Some(other) => text.replace_range(at..=at, other),
        }
        text
    }

    fn message(&mut self, kind: &MessageDescriptor, depth: u32) -> Texts {
        let mut entries = Vec::new();
        let chosen = kind.oneofs().next().map(|it| self.pick(&it.fields().collect::<Vec<_>>()));
        for field in kind.fields() {
            let is_wanted = match (field.name(), &chosen) {
                ("request_txn", _) if depth > 2 => false,
                (_, Some(chosen)) if field.containing_oneof().is_some() => {
                    if field.number() < chosen.number() && depth <= 2 && self.one_in(12) {
                        // Of two fields of a oneof, the later one counts.
                        entries
                            .push(only_3_5(format!("\"{}\":{}", field.name(), zero(&field)), ""));
                    }
                    field == *chosen
                }
                // Later releases than 3.5.1 refuse a permission for an empty range.
                ("key", _) if kind.name() == "Permission" => {
                    entries.push(self.bytes().map(|key| format!("\"key\":{key}")));
                    false
                }
                ("range_end", _) if kind.name() == "Permission" => false,
                ("key" | "name" | "perm", _) => !self.one_in(40),
                ("lease" | "revision" | "ignore_value" | "ignore_lease", _) => self.one_in(12),
                _ => self.one_in(2),
            };
            if is_wanted {
                entries.push(self.entry(&field, depth));
            }
        }
        if self.one_in(5) {
            let unknown = [r#""other":[{"a":"\ud83d\ude00"},1e999]"#, r#""KEY":7"#, r#""":null"#];
            entries.push(same(self.pick(&unknown)));
        }
        entries.shuffle(&mut self.0);
        join("{", &entries, "}")
    }

    fn entry(&mut self, field: &FieldDescriptor, depth: u32) -> Texts {
        let (plain, camel) = (field.name(), field.json_name());
        let value = if field.is_list() {
            let count = self.0.random_range(0..3);
            let items: Vec<_> = (0..count).map(|_| self.value(field, depth)).collect();
            join("[", &items, "]")
        } else {
            self.value(field, depth)
        };
        let is_alone = field.containing_oneof().is_none();
        let name = match self.0.random_range(0..60) {
            0 if is_alone => return same(format!("\"{plain}\":null")),
            1 if is_alone => format!("{}{}", plain[..1].to_uppercase(), plain[1..].to_lowercase()),
            2 => format!("\\u{:04x}{}", plain.as_bytes()[0], &plain[1..]),
            3 | 4 => {
                let entry = value.map(|value| format!("\"{camel}\":{value}"));
                let overruled = only_3_5(format!("\"{plain}\":{}", self.pick(&NONSENSE)), "");
                let is_first = plain == camel || self.one_in(2);
                return join(
                    "",
                    &if is_first { [overruled, entry] } else { [entry, overruled] },
                    "",
                );
            }
            _ => self.pick(&[plain, camel]).to_owned(),
        };
        value.map(|value| format!("\"{name}\":{value}"))
    }

    fn value(&mut self, field: &FieldDescriptor, depth: u32) -> Texts {
        if self.one_in(100) {
            return same(self.pick(&NONSENSE));
        }
        match field.kind() {
            Kind::Message(_) if field.name() == "compare" && self.one_in(20) => {
                only_3_5("null", "{}")
            }
            Kind::Message(kind) => self.message(&kind, depth + 1),
            Kind::Enum(kind) => {
                let value = self.pick(&kind.values().collect::<Vec<_>>());
                let (word, number) = (value.name(), value.number());
                match self.0.random_range(0..24) {
                    // 3.7 ignores these words, so it gets something that it refuses.
                    0 | 1 => only_3_5(format!("\"{}\"", word.to_lowercase()), true),
                    2 => only_3_5(self.pick(&["\"1\"", "\"\"", "\"EQUAL \""]), true),
                    3 => only_3_7(format!("{number}.0"), number),
                    4..8 => same(number),
                    _ => same(format!("\"{word}\"")),
                }
            }
            Kind::Bool if self.one_in(25) => same(self.pick(&["\"true\"", "1", "0", "True"])),
            Kind::Bool => same(self.one_in(2)),
            Kind::String => same(self.pick(&["\"r\"", "\"r\"", "\"\\u0072\"", "\"r\\n\""])),
            Kind::Bytes => self.bytes(),
            _ => self.integer(),
        }
    }

    fn integer(&mut self) -> Texts {
        let number = self.pick(&[0, 0, 1, 2, 3, 30, i64::MAX]);
        match self.0.random_range(0..30) {
            0 => only_3_7(format!("{number}.00"), number),
            1 => only_3_7(format!("\"{number}e0\""), number),
            2 => only_3_7(self.pick(&["3e1", "0.3E+2", "300e-1", "\"\\u00330\""]), 30),
            3 => only_3_5(format!("\" {number} \""), number),
            4 => only_3_5("\"null\"", 0),
            5 => same(self.pick(&["\"\"", "\"+1\"", "\"01\"", "01", "\"0x1\"", "\"1.5\"", "true"])),
            6 => same("-0"),
            7..18 => same(format!("\"{number}\"")),
            _ => same(number),
        }
    }

    fn bytes(&mut self) -> Texts {
        let key = self.pick(&KEYS);
        let plain = format!("\"{}\"", STANDARD.encode(key));
        let mut broken = plain.clone();
        broken.insert_str(self.0.random_range(1..plain.len()), self.pick(&["\\n", "\\r\\n"]));
        match self.0.random_range(0..50) {
            0..4 => only_3_5(broken, plain),
            4 | 5 => only_3_5(format!("{key:?}"), plain),
            6..9 => only_3_7(plain.replace('=', ""), plain),
            9..12 => only_3_7(plain.replace('+', "-").replace('/', "_"), plain),
            12 | 13 => same(plain.replace('/', "\\/").replace("YQ==", "YR==")),
            14 => {
                same(self.pick(&[r#""YQ=""#, r#""Y""#, r#""Y Q==""#, r#""+_8=""#, r#""YQ==YQ==""#]))
            }
            _ => same(plain),
        }
    }
}

fn zero(field: &FieldDescriptor) -> &'static str {
    match field.kind() {
        Kind::Message(_) => "{}",
        Kind::Bytes => "\"\"",
        _ => "0",
    }
}

/// Returns the status and what matters of the body.
fn post(server: SocketAddr, path: &str, body: &str) -> (u16, Value) {
    fn strip(value: &mut Value) {
        match value {
            Value::Object(fields) => {
                fields.remove("header");
                fields.values_mut().for_each(strip);
            }
            Value::Array(items) => items.iter_mut().for_each(strip),
            _ => {}
        }
    }
    let reply = http::request(server, "POST", &format!("/v3/{path}"), &[], body).expect("a reply");
    let mut body = parse(&reply.body);
    strip(&mut body);
    if reply.status != 200 {
        // Only the texts of the JSON libraries differ.
        body = body["message"].as_str().filter(|text| text.starts_with("etcdserver")).into();
    }
    (reply.status, body)
}

#[test]
fn generated_json_is_parsed_as_in_go() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    let seed = number("ETCH_DIFFERENTIAL_SEED").unwrap_or(1);
    let count = number("ETCH_DIFFERENTIAL_OPERATIONS").unwrap_or(REQUESTS);
    let clusters = [Program::GoEtcd351, Program::Ours].map(|it| {
        Cluster::with_options("gateway-spellings", &[it], &[("unsafe-no-fsync", "true")])
    });
    let [go, ours] = clusters.each_ref().map(|cluster| cluster.member(0).client());
    let is_3_5 = http::get(go, "/version").expect("a version").body.contains(r#"server":"3.5"#);
    for server in [go, ours] {
        assert_eq!(post(server, "auth/role/add", r#"{"name":"r"}"#).0, 200);
    }
    let (mut generator, mut accepted) = (Generator(StdRng::seed_from_u64(seed)), 0);
    for number in 0..count {
        let (path, name) = generator.pick(&METHODS);
        let kind = methods::descriptors().get_message_by_name(&format!("etcdserverpb.{name}"));
        let [text, for_3_5, for_3_7] = generator.request(&kind.expect("a message"));
        let reply = post(go, path, if is_3_5 { &for_3_5 } else { &for_3_7 });
        let position = format!("seed {seed}, request {number}: {path} {text}");
        assert_eq!(post(ours, path, &text), reply, "{position}");
        if reply.0 == 200 && !matches!(path, "kv/range" | "lease/timetolive") {
            let (path, all) = match path {
                "auth/role/grant" => ("auth/role/get", r#"{"role":"r"}"#),
                _ => ("kv/range", r#"{"key":"AA==","range_end":"AA=="}"#),
            };
            assert_eq!(post(ours, path, all), post(go, path, all), "after {position}");
        }
        accepted += u64::from(reply.0 == 200);
    }
    println!("Go accepts {accepted} of {count} requests");
    assert!((count / 3..count * 9 / 10).contains(&accepted), "{accepted} of {count}");
}
