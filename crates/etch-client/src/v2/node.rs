//! The responses of the keys API.

use http::HeaderMap;

use super::error::{Error, KeyError};
use super::exchange::Reply;
use super::tree::{Malformed, Reader};

/// A response: the node that was read, or the change that was made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// The action that was executed: `get`, `set`, `create`, `update`, `delete`, `expire`,
    /// `compareAndSwap` or `compareAndDelete`.
    pub action: String,
    /// The node after the action was executed.
    pub node: Node,
    /// The node before the action was executed, if it existed.
    pub prev_node: Option<Node>,
    /// The v2 index of the store when the response began.
    pub index: u64,
}

/// A key or a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// The full path of the node.
    pub key: String,
    /// Whether the node is a directory.
    pub dir: bool,
    /// The value of the node; empty for a directory.
    pub value: String,
    /// The content of a directory; `None` if the request did not ask for it.
    pub nodes: Option<Vec<Node>>,
    /// The index at which the node was created.
    pub created_index: u64,
    /// The index of the last change of the node.
    pub modified_index: u64,
    /// The time at which the node expires, in RFC 3339.
    pub expiration: Option<String>,
    /// Seconds until the node expires; 0 if it never expires.
    pub ttl: i64,
}

/// Parses a response of the keys API.
pub(crate) fn read(reply: &Reply) -> Result<Response, Error> {
    if !matches!(reply.status.as_u16(), 200 | 201) {
        let refused = serde_json::from_slice::<KeyError>(&reply.body);
        return Err(match refused {
            Ok(error) => Error::Key(error),
            // A proxy refuses a large request with an error page of its own.
            Err(_) if reply.status == http::StatusCode::PAYLOAD_TOO_LARGE => Error::Status(413),
            Err(_) => Error::InvalidJson,
        });
    }
    if reply.body.is_empty() {
        return Err(Error::EmptyBody);
    }

    let mut response = parse(&reply.body).map_err(|Malformed| Error::InvalidJson)?;
    response.index = index(&reply.headers).unwrap_or(0);
    Ok(response)
}

/// The v2 index of the store, from the headers of a response.
pub(crate) fn index(headers: &HeaderMap) -> Option<u64> {
    headers.get("X-Etcd-Index")?.to_str().ok()?.parse().ok()
}

fn parse(text: &[u8]) -> Result<Response, Malformed> {
    let mut response = Response::default();
    let mut has_node = false;

    let mut reader = Reader::new(text);
    reader.object(|reader, name| {
        match name {
            "action" => response.action = reader.scalar()?,
            "node" => {
                response.node = node(reader)?;
                has_node = true;
            }
            "prevNode" => {
                let is_null = reader.skip_null();
                if !is_null {
                    response.prev_node = Some(node(reader)?);
                }
            }
            _ => reader.skip()?,
        }
        Ok(())
    })?;
    reader.end()?;

    if has_node { Ok(response) } else { Err(Malformed) }
}

/// Parses a node and its descendants. Recursion would overflow the stack in a debug build.
fn node(reader: &mut Reader<'_>) -> Result<Node, Malformed> {
    let mut node = Node::default();
    let mut parents = Vec::new();
    reader.enter(b'{')?;

    loop {
        let has_field = reader.next_item(b'}')?;
        if has_field {
            let name = reader.name()?;
            let is_null = reader.skip_null();
            if is_null {
                continue;
            }
            if name != "nodes" {
                field(reader, &name, &mut node)?;
                continue;
            }
            reader.enter(b'[')?;
            node.nodes = Some(Vec::new());
        } else {
            // The node is complete. Add it to its parent, which becomes the current node again.
            let Some(parent) = parents.pop() else { return Ok(node) };
            let child = std::mem::replace(&mut node, parent);
            node.nodes.get_or_insert_default().push(child);
        }

        // In both cases, the reader is now in the list of the current node's children.
        let has_child = reader.next_item(b']')?;
        if has_child {
            reader.enter(b'{')?;
            parents.push(std::mem::take(&mut node));
        }
    }
}

fn field(reader: &mut Reader<'_>, name: &str, node: &mut Node) -> Result<(), Malformed> {
    match name {
        "key" => node.key = reader.scalar()?,
        "dir" => node.dir = reader.scalar()?,
        "value" => node.value = reader.scalar()?,
        "createdIndex" => node.created_index = reader.scalar()?,
        "modifiedIndex" => node.modified_index = reader.scalar()?,
        "expiration" => node.expiration = Some(reader.scalar()?),
        "ttl" => node.ttl = reader.scalar()?,
        _ => reader.skip()?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_responses_are_parsed() {
        let text = r#" {"action":"set", "node":{"key":"/a\"\\","value":"\u00e9{]\\","nodes":null,
            "modifiedIndex":9,"createdIndex":8,"ttl":-1,"expiration":"T","new":{"x":[1,{},"}"]}},
            "prevNode":{"key":"/d","dir":true,"nodes":[{"key":"/d/x"},{"key":"/d/y"}]},"more":[[]]}
            "#;
        let found = parse(text.as_bytes()).unwrap();
        let node = Node {
            key: "/a\"\\".to_owned(),
            value: "é{]\\".to_owned(),
            created_index: 8,
            modified_index: 9,
            expiration: Some("T".to_owned()),
            ttl: -1,
            ..Node::default()
        };
        assert_eq!((found.action.as_str(), found.node), ("set", node));
        let below = found.prev_node.unwrap().nodes.unwrap();
        assert_eq!(
            below.iter().map(|node| node.key.as_str()).collect::<Vec<_>>(),
            ["/d/x", "/d/y"]
        );
    }

    #[test]
    fn malformed_responses_are_refused() {
        for text in [
            "",
            "{",
            "{}",
            "null",
            "[]",
            "<html>",
            r#"{"node":null}"#,
            r#"{"node":{}} x"#,
            r#"{"node":{"key":"a}}"#,
            r#"{"node":{"key":7}}"#,
            r#"{"node":{"ttl":"x"}}"#,
            r#"{"node":{"key":"a",}}"#,
            r#"{"node":{"nodes":[{}}}"#,
            r#"{"node" {}}"#,
            r#"{"node":{"a":}}"#,
        ] {
            assert_eq!(parse(text.as_bytes()), Err(Malformed), "{text}");
        }
    }

    #[test]
    fn deeply_nested_responses_parse_up_to_a_depth_limit() {
        let tree = |depth: usize| {
            let (open, close) = (r#"{"nodes":["#.repeat(depth), "]}".repeat(depth));
            format!(r#"{{"node":{open}{close}}}"#)
        };
        assert!(parse(tree(999).as_bytes()).is_ok());
        let unknown = format!(r#"{{"node":{{}},"x":{}}}"#, "[".repeat(1_999) + &"]".repeat(1_999));
        assert!(parse(unknown.as_bytes()).is_ok());
        assert_eq!(parse(tree(100_000).as_bytes()), Err(Malformed));
        assert_eq!(parse("[".repeat(100_000).as_bytes()), Err(Malformed));
    }
}
