//! As in Go, the label of a PEM block need not name its format.

use std::process::Command;

use e2e::http;
use rcgen::{CertificateParams, KeyPair};
use tls::Alpn;

use super::TlsSandbox;

#[test]
fn certificates_may_have_headers_and_a_ca_any_label() {
    let sandbox = TlsSandbox::new("certificate-labels");
    let identity = sandbox.identity();
    let pem = std::fs::read_to_string(&identity.cert).expect("read the certificate");
    let with_header = pem.replacen("-----\n", "-----\nComment: a\n\n", 1);
    std::fs::write(&identity.cert, with_header).expect("write the certificate");
    let _server = sandbox.server(&identity).start();

    let ca = identity.cert.with_extension("ca");
    let health = |pem: String| {
        std::fs::write(&ca, pem).expect("write the CA");
        let mut command = Command::new(e2e::Program::OurEtcdctl.path());
        command.args(["endpoint", "health", &format!("--endpoints=https://{}", sandbox.secure())]);
        command.arg("--cacert").arg(&ca).output().expect("etcdctl").status.success()
    };
    assert!(health(sandbox.authority.pem.replace("CERTIFICATE", "X509 CERTIFICATE")));
    assert!(!health(format!("# {}", sandbox.authority.pem)));
}

#[test]
fn a_key_of_any_format_may_have_any_label() {
    let algorithms =
        [&rcgen::PKCS_RSA_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ED25519];
    for algorithm in algorithms {
        let sandbox = TlsSandbox::new("key-labels");
        let (identity, key) =
            (sandbox.identity(), KeyPair::generate_for(algorithm).expect("a key"));
        let params = CertificateParams::new([sandbox.host.to_string()]).expect("a host");
        let certificate =
            params.signed_by(&key, sandbox.authority.issuer()).expect("a certificate");
        std::fs::write(&identity.cert, certificate.pem()).expect("write the certificate");
        std::fs::write(&identity.key, key.serialize_pem()).expect("write the key");

        // This gives PKCS#1 or SEC 1. Ed25519 has only PKCS#8.
        let mut convert = Command::new("openssl");
        convert.args(["pkey", "-traditional", "-in"]).arg(&identity.key);
        let traditional =
            String::from_utf8(convert.output().expect("openssl").stdout).expect("PEM");
        assert_eq!(traditional.is_empty(), algorithm == &rcgen::PKCS_ED25519);

        for pem in [key.serialize_pem(), traditional].iter().filter(|pem| !pem.is_empty()) {
            let body: Vec<_> = pem.lines().filter(|line| !line.starts_with('-')).collect();
            for label in ["PRIVATE KEY", "RSA PRIVATE KEY", "ED25519 PRIVATE KEY"] {
                let relabelled = format!(
                    "-----BEGIN {label}-----\n{}\n-----END {label}-----\n",
                    body.join("\n")
                );
                std::fs::write(&identity.key, relabelled).expect("write the key");

                let _server = sandbox.server(&identity).start();
                let tunnel = sandbox.tunnel(sandbox.secure(), None, Alpn::Http1);
                assert_eq!(http::get(tunnel.entry, "/version").expect("a response").status, 200);
            }
        }
    }
}
