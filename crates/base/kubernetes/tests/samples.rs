//! Decodes objects that Kubernetes has encoded, and compares the result with the YAML that Kubernetes writes.
//!
//! A model wrote the program that made the files in `samples`. That program fills types of k8s.io/api 0.34.1 with
//! values and encodes them with the serializers of k8s.io/apimachinery and with sigs.k8s.io/yaml 1.6.

use std::fs;
use std::path::Path;

use kubernetes::{Stored, Value, read, yaml};
use proptest::prelude::*;

fn samples() -> Vec<(String, Vec<u8>, String)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples");
    let mut samples = Vec::new();
    for entry in fs::read_dir(directory).expect("samples") {
        let path = entry.expect("a file").path();
        if path.extension().is_some_and(|end| end != "yaml") {
            let expected = fs::read_to_string(path.with_extension("yaml")).expect("YAML");
            samples.push((path.display().to_string(), fs::read(&path).expect("bytes"), expected));
        }
    }
    assert!(samples.len() >= 10);
    samples
}

#[test]
fn objects_are_shown_as_kubectl_shows_them() {
    for (name, bytes, expected) in samples() {
        let Stored::Object(object) = read(&bytes) else { panic!("{name} is no object") };
        assert_eq!(yaml(&object), expected, "{name}");
    }
}

/// The bytes are `k8s\0`, the API version `example.com/v1`, the kind `Shop`, and an object with metadata and an unknown
/// field 2.
#[test]
fn an_object_of_an_unknown_kind_still_shows_its_metadata() {
    let bytes = b"k8s\0\x0a\x16\x0a\x0eexample.com/v1\x12\x04Shop\x12\x0b\x0a\x05\x0a\x03abc\x12\x02\x08\x01";
    let Stored::Object(object) = read(bytes) else { panic!("no object") };
    let expected =
        "apiVersion: example.com/v1\nkind: Shop\nmetadata:\n  name: abc\nunknownField2: CAE=\n";
    assert_eq!(yaml(&object), expected);
    assert_eq!(object.text_at(&["metadata", "name"]), Some("abc"));
}

/// Each pair of bytes in `containers` encodes an empty container of a pod, which would be shown with three values.
/// Decoding must fail before the object takes too much memory.
#[test]
fn an_object_that_decodes_to_too_many_values_is_refused() {
    let containers = [0x12, 0].repeat(500_000);
    // The length of a field is a varint of three bytes, with seven bits each, lowest bits first.
    let field = |value: &[u8]| {
        let length = [0, 7, 14]
            .map(|shift| u8::try_from((value.len() >> shift) & 0x7f).expect("seven bits"));
        [&[0x12, length[0] | 0x80, length[1] | 0x80, length[2]], value].concat()
    };
    let kind = b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod";
    let bytes = [&kind[..], &field(&field(&containers))].concat();
    assert_eq!(read(&bytes), Stored::Damaged("it contains too many values"));
}

fn check(bytes: &[u8]) {
    if let Stored::Object(object) = read(bytes) {
        assert!(!yaml(&object).is_empty());
        assert!(matches!(object, Value::Map(_) | Value::List(_)) || !bytes.starts_with(b"k8s"));
    }
}

proptest! {
    #[test]
    fn decoding_random_bytes_never_panics(
        prefix in prop::sample::select(vec![&b""[..], b"k8s\0", b"k8s:enc:", b"\xd9\xd9\xf7", b"{"]),
        bytes in prop::collection::vec(any::<u8>(), 0..300),
    ) {
        check(&[prefix, &bytes].concat());
    }

    #[test]
    fn corrupt_objects_never_panic(
        sample in any::<prop::sample::Index>(),
        places in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        end in any::<prop::sample::Index>(),
    ) {
        let samples = samples();
        let mut bytes = sample.get(&samples).1.clone();
        for (place, byte) in places {
            let place = place.index(bytes.len());
            bytes[place] = byte;
        }
        bytes.truncate(end.index(bytes.len() * 2) + 1);
        check(&bytes);
    }
}
