use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::sample::select;
use proto::etcdserverpb::PutRequest;
use v2store::Lifetime;

use super::*;

/// The rows that a user should see: keys with their values, and `None` for directories.
type Model = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Byte strings made of bytes that sort just before the slash, just after it, or last.
fn key(length: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    vec(select(&b"-/0a\xff"[..]), length)
}

fn path() -> impl Strategy<Value = String> {
    let name = select(&["a", "a-", "a-a", "a0", "_a", "é"][..]);
    vec(name, 1..4).prop_map(|names| format!("/{}", names.join("/")))
}

fn spans(bound: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<Span>> {
    let pairs = btree_set(bound, 0..6).prop_map(|bounds| {
        let bounds: Vec<Vec<u8>> = bounds.into_iter().collect();
        let span = |pair: &[Vec<u8>]| Span { from: pair[0].clone(), until: pair.get(1).cloned() };
        bounds.chunks(2).map(span).collect()
    });
    prop_oneof![Just(vec![Span::below(b"")]), pairs]
}

fn all_pages(read: impl Fn(&[u8]) -> Page, entries_max: usize) -> Vec<Entry> {
    let (mut from, mut all) = (Vec::new(), Vec::new());
    loop {
        let page = read(&from);
        assert!(page.entries.len() <= entries_max);
        all.extend(page.entries);
        let Some(next) = page.next else { return all };
        assert!(next > from, "no progress");
        from = next;
    }
}

fn totals_below(model: &Model, prefix: &[u8]) -> Totals {
    let rows = model.iter().filter(|(key, _)| key.starts_with(prefix));
    let sizes = rows.filter_map(|(key, value)| Some((key.len() + value.as_ref()?.len()) as u64));
    Totals { keys: sizes.clone().count() as u64, bytes: sizes.sum() }
}

/// Compares children, totals and a search with the model, in pages of `entries`.
fn check<S: Source>(view: &View<'_, S>, mut model: Model, prefix: &[u8], entries: usize) {
    model.retain(|key, _| {
        key.starts_with(prefix) && view.readable.iter().any(|it| it.contains(key))
    });
    let size = PageSize { entries, with_values: false };
    let has_time = || entries.is_multiple_of(2);
    let named = |entry: Entry| match entry {
        Entry::Row { row, .. } => (row.fields().key.to_vec(), None),
        Entry::Folder { prefix, totals, is_partial } => (prefix, Some((totals, is_partial))),
    };

    let mut expected = BTreeMap::new();
    for (key, _) in model.iter().filter(|(key, value)| value.is_some() || *key != prefix) {
        let slash = key[prefix.len()..].iter().position(|byte| *byte == b'/');
        let folder = slash.map(|at| &key[..=prefix.len() + at]);
        let totals = folder.map(|folder| (totals_below(&model, folder), false));
        expected.insert(folder.unwrap_or(key).to_vec(), totals);
    }
    let read = |from: &[u8]| {
        let mut page = view.children(prefix, b'/', from, size, &has_time);
        view.add_totals(&mut page, &|| true);
        page
    };
    let found: Vec<_> = all_pages(read, entries).into_iter().map(named).collect();
    assert_eq!(found, Vec::from_iter(expected));

    let span = Span::below(prefix);
    assert_eq!(view.totals(&span, &|| true), (totals_below(&model, prefix), None));
    assert!(view.count(&span).is_none_or(|count| count == totals_below(&model, prefix).keys));

    let options = PatternOptions { searches_values: true, ..PatternOptions::default() };
    let pattern = Pattern::new("0", options).unwrap();
    let read = |from: &[u8]| view.find(&span.starting_at(from), Some(&pattern), size, &has_time);
    let found: Vec<_> = all_pages(read, entries).into_iter().map(|it| named(it).0).collect();
    model.retain(|key, value| key.iter().chain(value.iter().flatten()).any(|it| *it == b'0'));
    assert_eq!(found, Vec::from_iter(model.into_keys()));
}

fn v3_store(keys: &[Vec<u8>]) -> (mvcc::Store, Model) {
    let (mut store, mut model) = (mvcc::Store::new(), Model::new());
    for (number, key) in keys.iter().enumerate() {
        let value = number.to_string().into_bytes();
        let (request_key, stored) = (Bytes::from(key.clone()), Bytes::from(value.clone()));
        let put = PutRequest { key: request_key, value: stored, ..PutRequest::default() };
        drop(store.put(&put, &|_| false, &mvcc::NoHistory).unwrap().unwrap());
        model.insert(key.clone(), Some(value));
    }
    (store, model)
}

proptest! {
    #[test]
    fn v3_pages_agree_with_a_sorted_map(
        keys in vec(key(1..6), 0..200),
        deleted in vec(key(1..4), 0..40),
        readable in spans(key(1..4)),
        prefix in key(0..3),
        entries in 1..6_usize,
    ) {
        let (mut store, mut model) = v3_store(&keys);
        for key in deleted {
            model.remove(&key);
            drop(store.delete_keys([key.into()].into()));
        }
        check(&View { source: &store, readable: &readable }, model, &prefix, entries);
    }

    #[test]
    fn v2_pages_agree_with_a_sorted_map(
        nodes in vec((path(), any::<bool>()), 0..80),
        readable in spans((path(), key(0..2)).prop_map(|(path, end)| [path.into_bytes(), end].concat())),
        prefix in (path(), 0..5_usize),
        shows_hidden: bool,
        entries in 1..6_usize,
    ) {
        let (mut store, mut model) = (v2store::Store::new(), Model::new());
        for (number, (path, is_directory)) in nodes.iter().enumerate() {
            let value = if *is_directory { String::new() } else { number.to_string() };
            let lifetime = Lifetime::default();
            if store.create(&format!("/1{path}"), *is_directory, &value, lifetime).result.is_err() {
                continue;
            }
            let key = if *is_directory { format!("{path}/") } else { path.clone() };
            model.extend(key.match_indices('/').skip(1).map(|(at, _)| (key[..=at].into(), None)));
            model.insert(key.into(), (!is_directory).then(|| value.into()));
        }
        model.retain(|key, _| shows_hidden || !key.contains(&b'_'));
        let prefix = format!("{}/", prefix.0).bytes().take(prefix.1).collect::<Vec<_>>();
        let source = store.flat_keys(shows_hidden);
        check(&View { source: &source, readable: &readable }, model, &prefix, entries);
    }
}

#[test]
fn a_timed_out_listing_counts_all_keys_and_can_resume_summing_sizes() {
    let keys: Vec<_> = (0..3000).map(|number| format!("big/{number}").into_bytes()).collect();
    let (store, model) = v3_store(&keys);
    let view = View { source: &store, readable: &[Span::below(b"")] };
    let mut page =
        view.children(b"", b'/', b"", PageSize { entries: 9, with_values: false }, &|| true);
    view.add_totals(&mut page, &|| false);
    assert!(matches!(
        page.entries[..],
        [Entry::Folder { totals: Totals { keys: 3000, bytes: 0 }, is_partial: true, .. }]
    ));
    let (first, next) = view.totals(&Span::below(b""), &|| false);
    let (rest, end) = view.totals(&Span::below(b"").starting_at(&next.unwrap()), &|| true);
    assert_eq!((first.bytes + rest.bytes, end), (totals_below(&model, b"").bytes, None));
}

#[test]
fn large_keys_end_a_page_early() {
    let (store, _) = v3_store(&b"abc".map(|letter| vec![letter; 600_000]));
    let view = View { source: &store, readable: &[Span::below(b"")] };
    let size = PageSize { entries: 100, with_values: false };
    assert_eq!(view.children(b"", b'/', b"", size, &|| true).entries.len(), 2);
    assert_eq!(view.find(&Span::below(b""), None, size, &|| true).entries.len(), 2);
    assert_eq!(view.find(&Span::below(b""), None, size, &|| false).entries.len(), 1);
}

#[test]
fn search_patterns_honor_the_regex_case_and_value_options() {
    let pair = mvcc::kv::KvView { key: b"a.b", value: b"\xffHello", ..Default::default() };
    let row = Row::Loaded(pair.encode_pair());
    let row: Fields<'_> = row.fields();
    for (text, [is_regex, ignores_case, searches_values], expected) in [
        ("a.", [false; 3], Some(None)),
        ("..b", [false; 3], None),
        ("^..b$", [true, false, false], Some(None)),
        ("Hello", [false; 3], None),
        ("hello", [false, false, true], None),
        ("hello", [false, true, true], Some(Some(1..6))),
        (r"(?-u:\xff)", [true, false, true], Some(Some(0..1))),
    ] {
        let options = PatternOptions { is_regex, ignores_case, searches_values };
        assert_eq!(Pattern::new(text, options).unwrap().find(&row), expected, "{text}");
    }
    let regex = PatternOptions { is_regex: true, ..PatternOptions::default() };
    assert!(Pattern::new(r"^[0-9a-f]{64}\w+.{0,100}$", regex).is_ok());
    for refused in ["(", "a[ab]{256}", "((a|bc){10}){10,}", &"a".repeat(1025)] {
        assert!(Pattern::new(refused, regex).is_err(), "{refused}");
    }
}

#[test]
fn excerpts_never_split_a_utf8_character() {
    let value = "a€".repeat(100);
    for at in 0..=value.len() {
        let part = std::str::from_utf8(excerpt(value.as_bytes(), at)).unwrap();
        assert!((24..=120).contains(&part.len()), "{at}: {part}");
    }
    assert_eq!(excerpt(&[0x80; 200], 100).len(), 120);
}
