//! Converts v2 replies to fields: the status, the headers, and each field of the JSON.

use e2e::http::Response;
use serde_json::Value;

use super::reply::{Reply, readable};
use super::v2::Request;

/// Headers whose values may differ between servers. The tests only compare whether these headers
/// are present.
const ANY_VALUE: [&str; 4] = ["x-etcd-cluster-id", "x-raft-index", "x-raft-term", "content-length"];
const IGNORED: &str = "date";

/// Converts a complete HTTP response to named fields.
pub(super) fn to_fields(request: &Request, response: &Response) -> Reply {
    let mut reply = Reply::default();
    reply.set("status", response.status.to_string());
    for (name, value) in &response.headers {
        let name = name.to_ascii_lowercase();
        let is_any = ANY_VALUE.contains(&name.as_str());
        if name != IGNORED {
            reply.set(name, if is_any { "(set)" } else { value });
        }
    }
    let length = response.header("Content-Length").and_then(|value| value.parse().ok());
    if request.method != "HEAD" && length.is_some_and(|length: usize| length != response.body.len())
    {
        reply.set("content-length", "wrong");
    }
    if request.target.starts_with("/v2/stats/") {
        shape(&response.body, &mut reply);
    } else {
        body(&response.body, is_sorted(request), &mut reply);
    }
    reply
}

/// Converts a body with statistics to fields. The names and the order of the statistics are
/// compared, but not their values.
fn shape(text: &str, reply: &mut Reply) {
    let Ok(value) = serde_json::from_str::<Value>(text) else {
        return reply.set("body", readable(text.as_bytes()));
    };
    let mut fields = Reply::default();
    flatten(&value, "body", false, &mut fields);
    for (path, value) in fields.fields() {
        // A hexadecimal ID can look like a number, such as 12e34.
        let is_id = matches!(path.rsplit('.').next(), Some("id" | "leader"));
        let is_number = !is_id && value.parse::<f64>().is_ok();
        let is_time = path.ends_with("startTime") || path.ends_with("uptime");
        reply.set(path, if is_number || is_time { "(figure)" } else { value });
    }
    let mut names = text.split("\":").map(|part| part.rsplit('"').next().unwrap_or_default());
    let names: Vec<&str> = names.by_ref().collect();
    reply.set("names", names[..names.len() - 1].join(" "));
    reply.set("ends with a line", text.ends_with('\n').to_string());
}

/// Converts one event of a watch to fields.
pub(super) fn event(line: &str) -> Reply {
    let mut reply = Reply::default();
    body(line, false, &mut reply);
    reply
}

/// Whether the request asks for sorted children with `sorted=true` or another spelling of true. If
/// there are several `sorted` parameters, the server uses the first one.
fn is_sorted(request: &Request) -> bool {
    let query = request.target.split_once('?').map_or("", |(_, query)| query);
    let first = query.split('&').find_map(|parameter| parameter.strip_prefix("sorted="));
    first.is_some_and(|value| ["true", "1", "t", "T", "TRUE", "True"].contains(&value))
}

fn body(text: &str, is_sorted: bool, reply: &mut Reply) {
    let Ok(value) = serde_json::from_str::<Value>(text) else {
        return reply.set("body", readable(text.as_bytes()));
    };
    flatten(&value, "body", is_sorted, reply);
    // Without `sorted`, the order of a directory's children is undefined. So the text of the body
    // cannot be compared, only its fields.
    if is_sorted || !text.contains("\"nodes\":[") {
        reply.set("text", readable(without_times(text).as_bytes()));
    }
}

fn flatten(value: &Value, path: &str, is_sorted: bool, reply: &mut Reply) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                if name == "expiration" {
                    reply.set(format!("{path}.{name}"), "(set)");
                } else {
                    flatten(value, &format!("{path}.{name}"), is_sorted, reply);
                }
            }
        }
        Value::Array(elements) => {
            let mut elements: Vec<&Value> = elements.iter().collect();
            if !is_sorted {
                elements.sort_by_key(|element| element["key"].as_str().unwrap_or("").to_owned());
            }
            for (number, element) in elements.into_iter().enumerate() {
                flatten(element, &format!("{path}[{number:03}]"), is_sorted, reply);
            }
        }
        Value::String(text) => reply.set(path, readable(text.as_bytes())),
        Value::Null | Value::Bool(_) | Value::Number(_) => reply.set(path, value.to_string()),
    }
}

/// Removes expiration times and TTLs from a body. TTLs are removed because a server omits a TTL
/// that it has rounded down to zero.
fn without_times(text: &str) -> String {
    let text = cut(text, "\"expiration\":\"", '"');
    let mut parts = text.split("\"ttl\":");
    let mut clean = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        clean.push_str(
            part.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '-'),
        );
    }
    clean.replace(",,", ",")
}

/// Removes the text between each occurrence of `from` and the next `to`.
fn cut(text: &str, from: &str, to: char) -> String {
    let mut parts = text.split(from);
    let mut clean = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        clean.push_str(from);
        clean.push_str(part.split_once(to).map_or(part, |(_, rest)| rest));
    }
    clean
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v2_comparison_ignores_only_unsorted_node_order_and_expiry_times() {
        let request = |target: &str| Request::new("GET", target, "");
        let of = |request: &Request, body: &str| {
            let headers = vec![("X-Etcd-Index".to_owned(), "7".to_owned())];
            to_fields(request, &Response { status: 200, headers, body: body.to_owned() })
        };
        let one = r#"{"node":{"nodes":[{"key":"/a"},{"key":"/b","ttl":5}]}}"#;
        let other = r#"{"node":{"nodes":[{"key":"/b","ttl":4},{"key":"/a"}]}}"#;
        let (plain, sorted) = (request("/v2/keys"), request("/v2/keys?sorted=true"));
        assert_eq!(of(&plain, one).differences(&of(&plain, other)), []);
        assert_ne!(of(&sorted, one).differences(&of(&sorted, other)), []);
        let one = r#"{"a":"x","expiration":"1","ttl":5,"b":2}"#;
        let other = r#"{"a":"x","expiration":"22","ttl":6,"b":2}"#;
        assert_eq!(of(&plain, one).differences(&of(&plain, other)), []);
        for changed in
            [one.replace("x", "y"), one.replace("\"b\":2", "\"b\": 2"), one.replace('5', "9")]
        {
            assert_ne!(of(&plain, one).differences(&of(&plain, &changed)), [], "{changed}");
        }
    }
}
