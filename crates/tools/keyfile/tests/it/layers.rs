//! Several sources, of which the last one wins.

use keyfile::{Format, Naming, parse};

use crate::pairs;

#[test]
fn maps_are_merged_and_anything_else_is_replaced() {
    for (sources, expected) in [
        (&["{db: {host: a, port: 1}}", "{db: {host: b}}"][..], "db/host=b db/port=1"),
        // Lists
        (&["{l: [a, b, c], l2: x}", "{l: [d]}"], "l/0=d l2=x"),
        (&["{l: [{a: 1}]}", "{l: [{b: 2}]}"], "l/0/b=2"),
        (&["{l: [{}, {}], k: 1}", "{l: []}"], "k=1"),
        (&["{l/0: a, l/1: b}", "{l: [c]}"], "l/0=c"),
        (&["{l: [a, b]}", "{l/1: c}"], "l/0=a l/1=c"),
        (&["{l: [a, b]}", "{k: 1}", "{l: [c]}"], "k=1 l/0=c"),
        // Another kind of value
        (&["{db: {host: a}}", "{db: off}"], "db=off"),
        (&["{db: {host: a}}", "{db: ~}"], "db="),
        (&["{db: off}", "{db: {host: a}}"], "db/host=a"),
        (&["{l: [a]}", "{l: {k: b}}"], "l/k=b"),
        (&["{l: a, k: 1}", "{l: []}"], "k=1"),
        (&["{db: {a: {}}}", "{db: off}", "{db: {b: 1}}"], "db/b=1"),
        // Empty maps
        (&["{tls: {a: 1}}", "{tls: {}}"], "tls/a=1"),
        (&["{tls: {}}", "{tls: {a: 1}}"], "tls/a=1"),
        (&["{tls: {}}", "{k: 1}", "{tls/a: 1}"], "k=1 tls/a=1"),
        (&["{r: {tls: {}}}", "{k: 1}"], "k=1 r/tls="),
        (&["{tls: {domains: [a]}}", "{tls/domains: []}"], "tls="),
        (&["{tls: off}", "{tls: {}}"], "tls="),
        // Flat names
        (&["{a: 1, b/c: 2}", "{a/c: 3, b: 4}"], "a=1 a/c=3 b=4 b/c=2"),
        (&["{jobs: {a: 1}}", "{jobs/: ''}"], "jobs/= jobs/a=1"),
    ] {
        let read =
            |text: &str| parse(text.as_bytes(), Some(Format::Yaml), Naming::default()).unwrap();
        let mut all = read(sources[0]);
        for source in &sources[1..] {
            all.overlay(read(source)).unwrap();
        }
        assert_eq!(pairs(&all).join(" "), expected, "{sources:?}");
    }
}
