//! `make-mirror` has two connections, each with its own TLS settings.

use std::path::Path;

use e2e::{Authority, Cluster, Process, Program, TIMEOUT, eventually};

use super::TlsSandbox;

#[test]
fn skipping_the_verification_of_the_source_does_not_skip_that_of_the_destination() {
    let source = Cluster::start("mirror-source", Program::Ours, 1);
    source.connect(0).put("secret", "1");
    let sandbox = TlsSandbox::new("mirror-destination");
    let destination = sandbox.server(&sandbox.identity()).start();
    let stranger = Authority::new(sandbox.directory.path(), "stranger");

    let mirror = |ca: &Path| {
        let (ca, url) =
            (format!("--dest-cacert={}", ca.display()), format!("https://{}", sandbox.secure()));
        let command =
            source.etcdctl().command(&["--insecure-skip-tls-verify", "make-mirror", &ca, &url]);
        Process::spawn("mirror", command, &sandbox.directory.join("mirror.log"))
    };
    // Without a file, the system's CAs count.
    for ca in [Path::new(""), &stranger.ca] {
        mirror(ca).wait_log("x509: ");
    }
    assert_eq!(destination.connect().count("secret"), Ok(0));

    let _mirror = mirror(&sandbox.authority.ca);
    eventually("the copy", TIMEOUT, || {
        (destination.connect().count("secret") == Ok(1)).then_some(())
    });
}
