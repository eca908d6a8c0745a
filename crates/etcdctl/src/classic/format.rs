//! Formats the responses of key commands: `-o simple`, `extended` or `json`.
//!
//! Source:     etcdctl 3.4.

use std::fmt::Write as _;

use etch_client::v2::{Node, Response};

use super::json;

/// The formats of `-o`.
pub(crate) const FORMATS: &[&str] = &["simple", "extended", "json"];

/// Formats a response in one of the [`FORMATS`].
pub(crate) fn response(response: &Response, format: &str) -> String {
    match format {
        "extended" => extended(response),
        "json" => cli::escape_json(json::response(response)) + "\n",
        _ => simple(response),
    }
}

fn simple(response: &Response) -> String {
    if response.action == "delete" {
        return format!("PrevNode.Value: {}\n", prev_value(response));
    }
    format!("{}\n", response.node.value)
}

fn extended(response: &Response) -> String {
    let node = &response.node;
    let mut out = format!(
        "Key: {}\nCreated-Index: {}\nModified-Index: {}\n",
        node.key, node.created_index, node.modified_index
    );
    if response.prev_node.is_some() {
        let _ = writeln!(out, "PrevNode.Value: {}", prev_value(response));
    }
    let _ = write!(out, "TTL: {}\nIndex: {}\n", node.ttl, response.index);
    if response.action != "delete" {
        let _ = write!(out, "\n{}\n", node.value);
    }
    out
}

fn prev_value(response: &Response) -> &str {
    response.prev_node.as_ref().map_or("", |node| node.value.as_str())
}

/// Lists the keys in a directory, one per line, each directory before its content. For a key that is not a directory,
/// lists the key itself.
pub(crate) fn listing(node: &Node, mark_directories: bool) -> String {
    let mut out = String::new();
    if !node.dir {
        out.push_str(&node.key);
        out.push('\n');
    }
    push_children(&mut out, node, mark_directories);
    out
}

fn push_children(out: &mut String, node: &Node, mark_directories: bool) {
    for child in node.nodes.iter().flatten() {
        out.push_str(&child.key);
        out.push_str(if child.dir && mark_directories { "/\n" } else { "\n" });
        push_children(out, child, mark_directories);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(key: &str, value: &str) -> Node {
        let (key, value) = (key.to_owned(), value.to_owned());
        Node { key, value, created_index: 3, modified_index: 4, ..Node::default() }
    }

    fn dir(key: &str, nodes: Vec<Node>) -> Node {
        Node { key: key.to_owned(), dir: true, nodes: Some(nodes), ..Node::default() }
    }

    #[test]
    fn each_action_is_printed_in_the_simple_and_extended_formats() {
        let prev_node = Some(file("/k", "old"));
        for (action, node, simple, extended_end) in [
            ("set", file("/k", "new"), "new\n", "TTL: 0\nIndex: 9\n\nnew\n"),
            ("delete", file("/k", ""), "PrevNode.Value: old\n", "TTL: 0\nIndex: 9\n"),
            ("compareAndDelete", file("/k", ""), "\n", "TTL: 0\nIndex: 9\n\n\n"),
            ("expire", file("/k", ""), "\n", "TTL: 0\nIndex: 9\n\n\n"),
        ] {
            let prev_node = prev_node.clone();
            let action = action.to_owned();
            let found = Response { action, node, prev_node, index: 9 };
            assert_eq!(response(&found, "simple"), simple);
            let extended = response(&found, "extended");
            let begin = "Key: /k\nCreated-Index: 3\nModified-Index: 4\nPrevNode.Value: old\n";
            assert_eq!(extended, format!("{begin}{extended_end}"));
        }
    }

    #[test]
    fn listings_print_one_path_per_line() {
        let tree = dir("", vec![dir("/d", vec![file("/d/a", "1")]), file("/b", "2")]);
        assert_eq!(listing(&tree, true), "/d/\n/d/a\n/b\n");
        assert_eq!(listing(&tree, false), "/d\n/d/a\n/b\n");
        assert_eq!(listing(&file("/b", "2"), true), "/b\n");
        assert_eq!(listing(&dir("/e", Vec::new()), true), "");
    }
}
