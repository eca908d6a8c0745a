//! The vectors with which DNS and the console are tested too.

use serde_json::Value;

use crate::{Instance, Layout, Zone};

fn vectors(group: &str) -> Vec<Value> {
    let all: Value = serde_json::from_str(include_str!("../tests/vectors.json")).unwrap();
    all[group].as_array().unwrap().clone()
}

fn read(layout: &str, key: &str, case: &Value) -> Vec<String> {
    let layout = Layout::parse(layout, &Zone::default()).unwrap();
    let key = format!("{}/{key}", layout.key_of("").trim_end_matches('/'));
    let value = case["value"].as_str().unwrap();
    layout.read("", key.as_bytes(), value.as_bytes()).iter().map(shown).collect()
}

fn shown(instance: &Instance) -> String {
    let record = &instance.record;
    let or = |number: i64, default| if number == 0 { default } else { number }.to_string();
    let mut words = vec![instance.endpoint(), or(record.priority, 10), or(record.weight, 100)];
    words.extend(record.tags.clone());
    words.extend(record.meta.iter().map(|(name, value)| format!("{name}={value}")));
    words.join(" ")
}

#[test]
fn records_are_read_as_the_vectors_say() {
    for case in vectors("records") {
        let found = read("skydns", case["key"].as_str().unwrap_or("web/a"), &case).pop();
        match case["isListed"].as_bool() {
            Some(is_listed) => assert_eq!(found.is_some(), is_listed, "{case}"),
            None => assert_eq!(found.as_deref(), case["instance"].as_str(), "{case}"),
        }
    }
}

#[test]
fn other_layouts_are_read_as_the_vectors_say() {
    for case in vectors("layouts") {
        let found = read(&format!("{}=k", case["layout"].as_str().unwrap()), "web/a", &case);
        assert_eq!(Value::from(found), case["instances"], "{case}");
    }
}
