//! Formats a response as JSON like Go's client: with all fields of its struct, not only those that
//! the server sent.
//!
//! Source:     etcdctl 3.4.

use etch_client::v2::{Node, Response};
use gojson::Object;

/// Formats a response in one line.
pub(crate) fn response(response: &Response) -> String {
    let mut out = String::new();
    let mut object = Object::open(&mut out);
    object.string("action", &response.action);
    node(object.key("node"), &response.node);
    match &response.prev_node {
        Some(prev) => node(object.key("prevNode"), prev),
        None => object.key("prevNode").push_str("null"),
    }
    object.finish();
    out
}

fn node(out: &mut String, node: &Node) {
    let mut object = Object::open(out);
    text(object.key("key"), &node.key);
    if node.dir {
        object.boolean("dir", true);
    }
    text(object.key("value"), &node.value);
    let out = object.key("nodes");
    match &node.nodes {
        Some(nodes) => gojson::push_list(out, nodes, self::node),
        None => out.push_str("null"),
    }
    object.number("createdIndex", node.created_index);
    object.number("modifiedIndex", node.modified_index);
    if let Some(expiration) = &node.expiration {
        object.string("expiration", expiration);
    }
    if node.ttl != 0 {
        object.signed("ttl", node.ttl);
    }
    object.finish();
}

/// Writes a string as JSON, but leaves the character U+FFFD unescaped. The server has already
/// replaced invalid bytes by this character.
fn text(out: &mut String, text: &str) {
    let parts: Vec<String> = text
        .split('\u{fffd}')
        .map(|part| {
            let mut quoted = String::new();
            gojson::push_string(&mut quoted, part);
            quoted[1..quoted.len() - 1].to_owned()
        })
        .collect();
    out.push('"');
    out.push_str(&parts.join("\u{fffd}"));
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_fields_are_written_in_order() {
        let node = Node {
            key: "/a".to_owned(),
            value: "<\u{fffd}>".to_owned(),
            created_index: 1,
            modified_index: 2,
            ..Node::default()
        };
        let dir = Node {
            key: "/".to_owned(),
            dir: true,
            nodes: Some(vec![node.clone()]),
            ttl: 5,
            expiration: Some("2026-01-01T00:00:00Z".to_owned()),
            ..Node::default()
        };
        let found = response(&Response {
            action: "set".to_owned(),
            node,
            prev_node: Some(dir),
            ..Response::default()
        });
        let inner = "{\"key\":\"/a\",\"value\":\"\\u003c\u{fffd}\\u003e\",\"nodes\":null,\
                     \"createdIndex\":1,\"modifiedIndex\":2}";
        assert_eq!(
            found,
            format!(
                "{{\"action\":\"set\",\"node\":{inner},\"prevNode\":{{\"key\":\"/\",\"dir\":true,\
                 \"value\":\"\",\"nodes\":[{inner}],\"createdIndex\":0,\"modifiedIndex\":0,\
                 \"expiration\":\"2026-01-01T00:00:00Z\",\"ttl\":5}}}}"
            )
        );
    }
}
