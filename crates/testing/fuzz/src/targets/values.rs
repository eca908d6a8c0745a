//! Stored key-value pairs, and the Kubernetes objects that `etcdctl` decodes in values.

use kubernetes::Stored;
use mvcc::kv::KvView;
use types::Revision;

const PROTOBUF_PREFIX: &[u8] = b"k8s\0";

pub(super) fn key_values() -> Vec<Vec<u8>> {
    let tombstone = KvView { key: b"key", ..KvView::default() };
    let live = KvView {
        create_revision: Revision(2),
        mod_revision: Revision(300),
        version: 2,
        value: b"v",
        lease: -1,
        ..tombstone
    };
    vec![live.encode().into(), tombstone.encode().into()]
}

pub(super) fn read_key_value(input: &[u8]) -> Option<()> {
    let pair = KvView::parse(input).ok()?;
    assert_eq!(KvView::parse(&pair.encode()), Ok(pair));
    Some(())
}

pub(super) fn objects() -> Vec<Vec<u8>> {
    let samples: [&[u8]; 6] = [
        include_bytes!("../../../../base/kubernetes/tests/samples/controller-revision.pb"),
        include_bytes!("../../../../base/kubernetes/tests/samples/custom.cbor"),
        include_bytes!("../../../../base/kubernetes/tests/samples/disruption-budget.pb"),
        include_bytes!("../../../../base/kubernetes/tests/samples/lease.pb"),
        include_bytes!("../../../../base/kubernetes/tests/samples/pod.pb"),
        br#"{"kind":"A","spec":{"a":[1.5,null,"two\nlines"," x: y"]}}"#,
    ];
    samples.map(|sample| sample.strip_prefix(PROTOBUF_PREFIX).unwrap_or(sample).to_vec()).into()
}

/// Protobuf inputs lack their prefix, so that no mutation is wasted on it.
pub(super) fn read_object(input: &[u8]) -> Option<()> {
    [input, &[PROTOBUF_PREFIX, input].concat()].into_iter().find_map(|value| {
        let Stored::Object(object) = kubernetes::read(value) else { return None };
        let _ = kubernetes::yaml(&object);
        Some(())
    })
}
