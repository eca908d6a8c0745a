use etch_client::v2::{Node, Response};

use super::*;

fn node(name: &str, value: &str, created_index: u64) -> Node {
    let (key, value) = (format!("/_etcd/registry/t/{name}"), value.to_owned());
    Node { key, value, created_index, ..Node::default() }
}

fn seen(size: usize, names: &[(&str, u64)], local: Option<u64>) -> (Vec<String>, bool) {
    let nodes = names.iter().map(|(name, index)| node(name, "", *index)).collect();
    let seen = classify(Listing { size, nodes, index: 9 }, local.map(NodeId));
    (seen.nodes.iter().map(|node| name_of(node).to_owned()).collect(), seen.is_full)
}

#[test]
fn the_first_registered_members_form_the_cluster() {
    let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    assert_eq!(seen(2, &[], Some(0xa)), (names(&[]), false));
    assert_eq!(seen(2, &[("b", 5)], Some(0xa)), (names(&["b"]), false));
    assert_eq!(seen(2, &[("b", 5), ("a", 3)], Some(0xa)), (names(&["a", "b"]), false));
    assert_eq!(seen(2, &[("b", 5), ("c", 3)], Some(0xa)), (names(&["c", "b"]), true));
    // Two members have registered at the same time, although only one slot in the cluster was left.
    assert_eq!(seen(2, &[("a", 7), ("b", 5), ("c", 3)], Some(0xa)), (names(&["c", "b"]), true));
    assert_eq!(seen(2, &[("b", 5), ("c", 3)], None), (names(&["c", "b"]), true));
    assert_eq!(seen(3, &[("b", 5), ("c", 3)], None), (names(&["c", "b"]), false));
}

#[test]
fn watch_events_update_the_list_of_registered_members() {
    let mut nodes = vec![node("a", "", 3)];
    let mut happens = |action: &str, name: &str, index: u64| {
        let response = Response {
            action: action.to_owned(),
            node: node(name, "", index),
            ..Response::default()
        };
        take(&mut nodes, response);
        nodes.iter().map(|node| name_of(node).to_owned()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(happens("create", "b", 4), "a b");
    assert_eq!(happens("set", "a", 5), "b a");
    assert_eq!(happens("delete", "b", 6), "a");
}

#[test]
fn registered_values_form_the_initial_cluster() {
    let cluster = |values: &[&str]| {
        let nodes: Vec<Node> = values.iter().map(|value| node("x", value, 1)).collect();
        cluster_of(&nodes, values.len()).map_err(|error| error.to_string())
    };
    assert_eq!(
        cluster(&["m1=http://a:1,m1=http://a:2", "m2=http://b:1"]).unwrap(),
        "m1=http://a:1,m1=http://a:2,m2=http://b:1"
    );
    assert_eq!(
        cluster(&["m1=http://a:1", "m1=http://b:1"]).unwrap_err(),
        "discovery: found duplicate name"
    );
    assert_eq!(cluster(&["m1=http://a:1", "nonsense"]).unwrap_err(), "discovery: invalid URL");
}
