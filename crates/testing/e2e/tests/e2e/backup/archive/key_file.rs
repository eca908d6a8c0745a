//! Reads the key file of an encrypted archive.

use e2e::{Program, Sandbox};

/// Generated for the tests.
const KEY: &str = "AGE-SECRET-KEY-15PQTQZEGY2R4Z6SAJQC5MKUUCHCWETFXU78G4UP7JYFPM4VQSTDQW6DFG7";

#[test]
fn key_files_in_utf16_or_latin1_are_accepted() {
    let sandbox = Sandbox::new("etcdutl-identity");
    let url = format!("file://{}", sandbox.directory.path().display());
    // The key is read first. If it is accepted, the command reports that the archive is empty.
    let verify = |content: &[u8]| {
        std::fs::write(sandbox.directory.path().join("key.txt"), content).unwrap();
        sandbox.run(Program::OurEtcdutl, &["archive", "verify", &url, "--identity=key.txt"]).stderr
    };
    let accepted = verify(KEY.as_bytes());
    assert_ne!(verify(b"not a key"), accepted);
    for content in [
        format!("\u{feff}{KEY}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        [b"# caf\xe9\n", KEY.as_bytes()].concat(),
        [b"# comment\r", KEY.as_bytes()].concat(),
    ] {
        assert_eq!(verify(&content), accepted);
    }
}
