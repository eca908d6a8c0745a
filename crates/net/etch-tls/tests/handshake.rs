//! Handshakes between the server and the client of this crate, over a pipe in memory: accepted and
//! refused certificates, with the error messages.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::{Authority, Identity, TempDir};
use rcgen::{
    CertificateParams, CertificateRevocationListParams, ExtendedKeyUsagePurpose, KeyIdMethod,
    KeyPair, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tls::{Acceptor, Alpn, ClientSettings, Connector, ServerSettings, words};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

const HOST: &str = "127.9.9.9";

/// The results of both sides: the names that the server found, and the errors.
type Results = (Result<Option<Vec<String>>, String>, Result<(), String>);

async fn shake(server: &Acceptor, client: &Connector, host: &str) -> Results {
    let (near, far) = tokio::io::duplex(64 * 1024);
    let serving = async {
        let mut accepted = server.accept(far).await.map_err(|error| words(&error))?;
        // With TLS 1.3, the client learns only from the first data whether the server accepted its
        // certificate.
        accepted.stream.write_all(b"in").await.map_err(|error| words(&error))?;
        accepted.stream.shutdown().await.map_err(|error| words(&error))?;
        Ok(accepted.names.map(|names| names.to_vec()))
    };
    let calling = async {
        let mut stream = client.connect(host, near).await.map_err(|error| words(&error))?;
        stream.read_exact(&mut [0; 2]).await.map(drop).map_err(|error| words(&error))
    };
    tokio::join!(serving, calling)
}

fn server(identity: &Identity, change: impl FnOnce(&mut ServerSettings)) -> Acceptor {
    let mut settings = ServerSettings::new(identity.cert.clone(), identity.key.clone());
    change(&mut settings);
    tls::server(&settings).expect("server")
}

fn client(ca: &Path, identity: Option<&Identity>) -> Connector {
    let settings = ClientSettings {
        ca: Some(ca.to_owned()),
        cert: identity.map(|identity| identity.cert.clone()),
        key: identity.map(|identity| identity.key.clone()),
        ..ClientSettings::default()
    };
    tls::client(&settings, Alpn::Http2).expect("client")
}

fn names(of: &[&str]) -> Result<Option<Vec<String>>, String> {
    Ok(Some(of.iter().map(|name| (*name).to_owned()).collect()))
}

fn said<T>(text: &str) -> Result<T, String> {
    Err(text.to_owned())
}

#[tokio::test]
async fn server_certificates_are_checked_for_ca_name_and_time() {
    let directory = TempDir::new("server");
    let (ours, other) =
        (Authority::new(directory.path(), "ours"), Authority::new(directory.path(), "other"));
    let plain = |identity: &Identity| server(identity, |_| {});
    let good = plain(&ours.server("good", &[HOST, "etch.example"]));
    let client = client(&ours.ca, None);
    assert_eq!(shake(&good, &client, HOST).await, (Ok(None), Ok(())));
    assert_eq!(shake(&good, &client, "etch.example").await, (Ok(None), Ok(())));
    let old = ours.issue("old", &[HOST], |params| params.not_after = date_time_ymd(2020, 1, 2));
    let early =
        ours.issue("early", &[HOST], |params| params.not_before = date_time_ymd(4000, 1, 2));
    let purpose = ours.issue("purpose", &[HOST], |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    });
    // Go accepts a server certificate that may also sign others.
    let signer = ours.issue("signer", &[HOST], |params| {
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    });
    assert_eq!(shake(&plain(&signer), &client, HOST).await.1, Ok(()));
    let time = "x509: certificate has expired or is not yet valid: current time ";
    for (identity, host, expected) in [
        (other.server("alien", &[HOST]), HOST, "x509: certificate signed by unknown authority"),
        (
            ours.server("a", &["127.1.1.1", "b"]),
            HOST,
            "x509: certificate is valid for 127.1.1.1, not 127.9.9.9",
        ),
        (ours.server("b", &["b", "c"]), "a", "x509: certificate is valid for b, c, not a"),
        (
            ours.server("c", &["b"]),
            HOST,
            "x509: cannot validate certificate for 127.9.9.9 because it doesn't contain any IP SANs",
        ),
        (
            ours.server("d", &[]),
            "a",
            "x509: certificate is not valid for any names, but wanted to match a",
        ),
        (old, HOST, "is after 2020-01-02T00:00:00Z"),
        (early, HOST, "is before 4000-01-02T00:00:00Z"),
        (purpose, HOST, "x509: certificate specifies an incompatible key usage"),
    ] {
        let (refused, error) = shake(&plain(&identity), &client, host).await;
        let error = error.expect_err(expected);
        assert!(
            error == expected || (error.starts_with(time) && error.ends_with(expected)),
            "{error}"
        );
        assert!(refused.expect_err(expected).starts_with("remote error: tls: "), "{expected}");
    }
}

#[tokio::test]
async fn a_client_without_a_valid_certificate_from_the_trusted_ca_is_refused() {
    let directory = TempDir::new("client");
    let (ours, other) =
        (Authority::new(directory.path(), "ours"), Authority::new(directory.path(), "other"));
    let guarded = server(&ours.server("server", &[HOST]), |settings| {
        settings.trusted_ca = Some(ours.ca.clone());
    });
    let alice = client(&ours.ca, Some(&ours.client("alice")));
    assert_eq!(shake(&guarded, &alice, HOST).await, (names(&["alice", "ours"]), Ok(())));
    let unknown = "x509: certificate signed by unknown authority";
    let old = ours.issue("old", &[], |params| params.not_after = date_time_ymd(2020, 1, 2));
    for (identity, server_says, client_hears) in [
        (None, "tls: client didn't provide a certificate", "certificate required"),
        (Some(other.client("mallory")), unknown, "unknown certificate authority"),
        (Some(old), "x509: certificate has expired", "expired certificate"),
        (
            Some(ours.server("server2", &[HOST])),
            "x509: certificate specifies an incompatible key usage",
            "unsupported certificate",
        ),
    ] {
        let (refused, heard) = shake(&guarded, &client(&ours.ca, identity.as_ref()), HOST).await;
        let refused = refused.expect_err(server_says);
        assert!(refused.starts_with(server_says), "{refused}");
        assert_eq!(heard, said(&format!("remote error: tls: {client_hears}")));
    }
}

#[tokio::test]
async fn client_common_names_come_only_from_the_verified_chain() {
    let directory = TempDir::new("names");
    let root = Authority::new(directory.path(), "root");
    let middle = root.intermediate("middle");
    let guarded = server(&root.server("server", &[HOST]), |settings| {
        settings.trusted_ca = Some(root.ca.clone());
    });
    let bob = middle.client("bob");
    let own = std::fs::read_to_string(&bob.cert).unwrap();
    // The chain contains two certificates that do not belong to it: one with the same name as the
    // real CA `middle`, and its signer.
    let boss = Authority::new(directory.path(), "boss");
    let namesake = boss.intermediate("middle");
    std::fs::write(&bob.cert, [own.clone(), namesake.pem, boss.pem, middle.pem].concat()).unwrap();
    let client = client(&root.ca, Some(&bob));
    let expected = names(&["bob", "middle", "root"]);
    assert_eq!(shake(&guarded, &client, HOST).await, (expected, Ok(())));
}

/// Returns a CA whose certificate is changed by `change`, and a certificate for [`HOST`] that leads
/// to it through an intermediate.
fn below_root(directory: &TempDir, change: fn(&mut CertificateParams)) -> (PathBuf, Identity) {
    let named = |name: &str| {
        let mut params = CertificateParams::new(vec![HOST.to_owned()]).expect("host");
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        (params, KeyPair::generate().expect("key"))
    };
    let [mut root, middle, mut leaf] = ["root", "middle", "leaf"].map(named);
    change(&mut root.0);
    leaf.0.is_ca = rcgen::IsCa::NoCa;
    let sign = |of: &(CertificateParams, KeyPair), by: &(CertificateParams, KeyPair)| {
        of.0.signed_by(&of.1, &rcgen::Issuer::from_params(&by.0, &by.1)).expect("sign").pem()
    };
    let write = |name: &str, text: String| {
        std::fs::write(directory.join(name), text).expect("write");
        directory.join(name)
    };
    let cert = write("leaf.pem", sign(&leaf, &middle) + &sign(&middle, &root));
    let key = write("leaf.key", leaf.1.serialize_pem());
    (write("root.pem", sign(&root, &root)), Identity { cert, key })
}

#[tokio::test]
async fn root_ca_expiry_and_constraints_apply_to_client_and_server_certificates() {
    type Change = fn(&mut CertificateParams);
    let directory = TempDir::new("limits");
    let ours = Authority::new(directory.path(), "ours");
    let cases: [(Change, &str); 4] = [
        (|it| it.not_after = date_time_ymd(2020, 1, 2), "renew the CA certificate \"root\""),
        (
            |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            "the CA \"root\" needs the extended key usage",
        ),
        (
            |it| it.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0)),
            "path length constraint of \"root\"",
        ),
        (|it| it.key_usages = vec![rcgen::KeyUsagePurpose::CrlSign], "\"root\" needs CA:TRUE"),
    ];
    for (change, expected) in cases {
        let (ca, leaf) = below_root(&directory, change);
        let guarded =
            server(&ours.server("server", &[HOST]), |it| it.trusted_ca = Some(ca.clone()));
        let (of_client, heard) = shake(&guarded, &client(&ours.ca, Some(&leaf)), HOST).await;
        assert_eq!(heard, said("remote error: tls: bad certificate"), "{expected}");
        let (_, of_server) = shake(&server(&leaf, |_| {}), &client(&ca, None), HOST).await;
        for error in [of_client.unwrap_err(), of_server.unwrap_err()] {
            assert!(error.contains(expected), "{error}");
        }
    }
}

#[tokio::test]
async fn a_ca_with_too_many_name_constraints_is_refused() {
    let directory = TempDir::new("work");
    let (ca, leaf) = below_root(&directory, |it| {
        let tree = rcgen::GeneralSubtree::DnsName("a".to_owned());
        let excluded_subtrees = vec![tree; 130_000];
        it.name_constraints =
            Some(rcgen::NameConstraints { permitted_subtrees: Vec::new(), excluded_subtrees });
    });
    let (_, error) = shake(&server(&leaf, |_| {}), &client(&ca, None), HOST).await;
    assert!(error.unwrap_err().contains("too much work"));
}

#[tokio::test]
async fn a_wildcard_certificate_matches_exactly_one_dns_label() {
    let directory = TempDir::new("wildcard");
    let ours = Authority::new(directory.path(), "ours");
    let member = ours.issue("member", &["*.etcd"], |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any];
    });
    let client = client(&ours.ca, Some(&member));
    for (host, expected) in
        [("etcd-1.etcd", true), ("*.etcd", true), ("etcd", false), ("a.b.etcd", false)]
    {
        assert_eq!(shake(&server(&member, |_| {}), &client, host).await.1.is_ok(), expected);
        let guarded = server(&member, |settings| {
            settings.trusted_ca = Some(ours.ca.clone());
            settings.allowed_hosts = vec![host.to_owned()];
        });
        assert_eq!(shake(&guarded, &client, "a.etcd").await.0.is_ok(), expected, "{host}");
    }
}

#[tokio::test]
async fn the_handshake_fails_if_the_server_signs_with_the_wrong_key() {
    let directory = TempDir::new("stolen");
    let ours = Authority::new(directory.path(), "ours");
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let chain = vec![CertificateDer::from_pem_file(ours.server("a", &[HOST]).cert).unwrap()];
    let key = PrivateKeyDer::from_pem_file(ours.server("b", &[HOST]).key).unwrap();
    let stolen = CertifiedKey::new(chain, provider.key_provider.load_private_key(key).unwrap());
    for version in rustls::ALL_VERSIONS {
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(provider.clone()))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(stolen.clone())));
        let ((near, far), client) = (tokio::io::duplex(64 * 1024), client(&ours.ca, None));
        let serving = tokio_rustls::TlsAcceptor::from(Arc::new(config)).accept(far);
        let (_, connected) = tokio::join!(serving, client.connect(HOST, near));
        let expected = "tls: invalid signature by the certificate's key";
        assert_eq!(words(&connected.unwrap_err()), expected, "{version:?}");
    }
}

#[tokio::test]
async fn self_signed_certificates_work_in_the_ca_file() {
    let directory = TempDir::new("own");
    let identity = Identity { cert: directory.join("own.pem"), key: directory.join("own.key") };
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    std::fs::write(&identity.cert, params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(&identity.key, key.serialize_pem()).unwrap();
    let guarded = server(&identity, |settings| settings.trusted_ca = Some(identity.cert.clone()));
    let itself = client(&identity.cert, Some(&identity));
    assert_eq!(shake(&guarded, &itself, HOST).await, (names(&["rcgen self signed cert"]), Ok(())));
    let (_, error) = shake(&guarded, &itself, "127.9.9.8").await;
    assert_eq!(error, said("x509: certificate is valid for 127.9.9.9, not 127.9.9.8"));
    let other = Authority::new(directory.path(), "other");
    let (_, error) = shake(&guarded, &client(&other.ca, Some(&identity)), HOST).await;
    assert_eq!(error, said("x509: certificate signed by unknown authority"));
    let blind = ClientSettings {
        cert: Some(identity.cert.clone()),
        key: Some(identity.key.clone()),
        skip_verify: true,
        ..ClientSettings::default()
    };
    let blind = tls::client(&blind, Alpn::Http1).unwrap();
    assert_eq!(shake(&guarded, &blind, "anybody").await.1, Ok(()));
}

#[tokio::test]
async fn a_certificate_signed_by_a_trusted_leaf_certificate_is_refused() {
    let directory = TempDir::new("pinned");
    let ours = Authority::new(directory.path(), "ours");
    let alice = ours.client("alice");
    // The CA file contains either only the certificate under test, or another CA certificate too.
    let both = directory.join("both.pem");
    let pem = std::fs::read_to_string(&alice.cert).unwrap();
    let other = Authority::new(directory.path(), "other");
    std::fs::write(&both, format!("{pem}{}", other.pem)).unwrap();
    let key = KeyPair::from_pem(&std::fs::read_to_string(&alice.key).unwrap()).unwrap();
    let named = |name: &str| {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params
    };
    let signer = rcgen::Issuer::new(named("alice"), key);
    let forged = Identity { cert: directory.join("forged.pem"), key: directory.join("forged.key") };
    let key = KeyPair::generate().unwrap();
    let own = named("root").signed_by(&key, &signer).unwrap().pem();
    std::fs::write(&forged.cert, own + &pem).unwrap();
    std::fs::write(&forged.key, key.serialize_pem()).unwrap();
    for trusted in [&alice.cert, &both] {
        let guarded = server(&ours.server("server", &[HOST]), |settings| {
            settings.trusted_ca = Some(trusted.clone());
        });
        let (seen, heard) = shake(&guarded, &client(&ours.ca, Some(&alice)), HOST).await;
        assert_eq!((seen, heard), (names(&["alice"]), Ok(())));
        let (seen, _) = shake(&guarded, &client(&ours.ca, Some(&forged)), HOST).await;
        assert!(seen.is_err(), "{seen:?}");
    }
}

/// Tests client certificates of version 1, which `openssl x509 -req` creates by default.
#[tokio::test]
async fn x509_v1_client_certificates_are_accepted() {
    let directory = TempDir::new("version1");
    let file = |name: &str| Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/version1").join(name);
    let ours = Authority::new(directory.path(), "ours");
    let server_identity = ours.server("server", &[HOST]);
    let old = Identity { cert: file("client.pem"), key: file("client.key") };
    let client = client(&ours.ca, Some(&old));
    for max in [tls::suites::Version::Tls12, tls::suites::Version::Tls13] {
        let guarded = |ca: PathBuf| {
            server(&server_identity, |settings| {
                settings.trusted_ca = Some(ca);
                settings.max = max;
            })
        };
        let (seen, heard) = shake(&guarded(file("ca.pem")), &client, HOST).await;
        assert_eq!((seen, heard), (names(&["old-client", "old-authority"]), Ok(())), "{max:?}");
        assert!(shake(&guarded(ours.ca.clone()), &client, HOST).await.0.is_err());
    }
}

#[tokio::test]
async fn client_certificates_that_are_revoked_or_for_disallowed_hosts_are_refused() {
    let directory = TempDir::new("revoked");
    let ours = Authority::new(directory.path(), "ours");
    let numbered = |name: &str, number: u8, hosts: &[&str]| {
        let serial = SerialNumber::from_slice(&[0, number]);
        client(
            &ours.ca,
            Some(&ours.issue(name, hosts, |params| params.serial_number = Some(serial))),
        )
    };
    let list = |numbers: &[u8]| {
        let one = |number: &u8| RevokedCertParams {
            serial_number: SerialNumber::from_slice(&[*number]),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(4000, 1, 1),
            crl_number: SerialNumber::from_slice(&[1]),
            issuing_distribution_point: None,
            revoked_certs: numbers.iter().map(one).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(ours.issuer()).unwrap().pem().unwrap()
    };
    let file = directory.join("revoked.pem");
    std::fs::write(&file, list(&[5])).unwrap();
    let guarded = server(&ours.server("server", &[HOST]), |settings| {
        settings.trusted_ca = Some(ours.ca.clone());
        settings.revoked = Some(file.clone());
        settings.allowed_hosts = vec!["x.example".to_owned(), "y.example".to_owned()];
    });
    let (five, six) = (numbered("five", 5, &["x.example"]), numbered("six", 6, &["y.example"]));
    let seven = numbered("seven", 7, &["z.example"]);
    assert_eq!(shake(&guarded, &five, HOST).await.0, said("transport: certificate revoked"));
    assert_eq!(shake(&guarded, &six, HOST).await.0, names(&["six", "ours"]));
    let foreign = said("client certificate authentication failed");
    assert_eq!(shake(&guarded, &seven, HOST).await.0, foreign);
    for (from, to) in [("\n", "\t\r\n"), ("X509 ", ""), ("-----BEGIN", "\u{feff}-----BEGIN")] {
        std::fs::write(&file, list(&[6]).replace(from, to) + &list(&[8])).unwrap();
        assert_eq!(shake(&guarded, &six, HOST).await.0, said("transport: certificate revoked"));
        std::fs::write(&file, list(&[5])).unwrap();
        assert_eq!(shake(&guarded, &six, HOST).await.0, names(&["six", "ours"]));
    }
    std::fs::write(&file, list(&[6, 8])).unwrap();
    assert_eq!(shake(&guarded, &five, HOST).await.0, names(&["five", "ours"]));
    assert_eq!(shake(&guarded, &six, HOST).await.0, said("transport: certificate revoked"));
    std::fs::write(&file, "nothing").unwrap();
    assert_eq!(shake(&guarded, &five, HOST).await.0, names(&["five", "ours"]));
    assert_eq!(shake(&guarded, &six, HOST).await.0, said("transport: certificate revoked"));
}

#[tokio::test]
async fn every_list_in_a_crl_file_revokes_the_certificates_of_its_issuer() {
    let directory = TempDir::new("several-lists");
    let [first, second] = ["first", "second"].map(|name| Authority::new(directory.path(), name));
    let (bundle, file) = (directory.join("bundle.pem"), directory.join("crl"));
    std::fs::write(&bundle, format!("{}{}", first.pem, second.pem)).unwrap();
    let der = [(&first, 1), (&second, 2), (&first, 3)].map(|(authority, serial)| {
        authority.write_crl(&file, serial);
        std::fs::read(&file).unwrap()
    });
    let pem = der.each_ref().map(|list| {
        format!("-----BEGIN X509 CRL-----\n{}\n-----END X509 CRL-----", STANDARD.encode(list))
    });
    let damaged = "\n-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n";

    let [one, two, three] = pem.each_ref().map(String::as_bytes);
    let commented = format!("Issuer: CN = first\n{}\n{}", "ab".repeat(32), first.pem);
    let with = |part: &[u8]| [&der[0], part, b"\n", two, &der[2]].concat();

    for (content, is_complete) in [
        (pem.join("\n").into(), true),
        (pem.concat().into(), true),
        (der.concat(), true),
        (der.join(&b'\n'), true),
        ([one, &der[1], three].concat(), true),
        (with(b""), true),
        (with(commented.as_bytes()), true),
        (pem.join(damaged).into(), false),
        (with(&der[0][..40]), false),
        (with(&one[..100]), false),
        (with(&one[one.len() - 40..]), false),
        (with(STANDARD.encode(&der[0]).as_bytes()), false),
    ] {
        std::fs::write(&file, &content).unwrap();
        let shown = String::from_utf8_lossy(&content);
        assert_eq!(tls::check_revocations(&file).is_ok(), is_complete, "{shown}");
        let guarded = server(&first.server("server", &[HOST]), |settings| {
            settings.trusted_ca = Some(bundle.clone());
            settings.revoked = Some(file.clone());
        });
        for (authority, serial, is_revoked) in [
            (&first, 1, true),
            (&second, 2, true),
            (&first, 3, true),
            (&first, 2, false),
            (&second, 1, false),
        ] {
            let number = SerialNumber::from_slice(&[serial]);
            let identity = authority.issue("ann", &[], |it| it.serial_number = Some(number));
            let (result, _) = shake(&guarded, &client(&first.ca, Some(&identity)), HOST).await;
            assert_eq!(result.is_err(), is_revoked, "{serial} {result:?}");
        }
    }
}

#[tokio::test]
async fn a_changed_ca_bundle_is_reloaded_unless_half_written() {
    let directory = TempDir::new("bundle");
    let [old, new] = ["old", "new"].map(|name| Authority::new(directory.path(), name));
    let (file, both) = (directory.join("bundle.pem"), format!("{}{}", old.pem, new.pem));
    std::fs::write(&file, &old.pem).unwrap();
    let guarded = server(&old.server("server", &[HOST]), |it| it.trusted_ca = Some(file.clone()));
    let clients = [old.client("ann"), new.client("bob")].map(|it| client(&old.ca, Some(&it)));
    for (bundle, expected) in [
        (&old.pem[..], [true, false]),
        (&both, [true, true]),
        (&both[..both.len() - 100], [true, true]),
        ("", [true, true]),
        (&new.pem, [false, true]),
    ] {
        std::fs::write(&file, bundle).unwrap();
        for (client, expected) in clients.iter().zip(expected) {
            assert_eq!(shake(&guarded, client, HOST).await.0.is_ok(), expected, "{bundle}");
        }
    }
}

#[tokio::test]
async fn a_renewed_certificate_is_served_once_its_key_is_also_replaced() {
    let directory = TempDir::new("renewed");
    let (old, new) =
        (Authority::new(directory.path(), "old"), Authority::new(directory.path(), "new"));
    let identity = old.server("server", &[HOST]);
    let acceptor = server(&identity, |_| {});
    let (of_old, of_new) = (client(&old.ca, None), client(&new.ca, None));
    assert!(shake(&acceptor, &of_old, HOST).await.1.is_ok());
    let renewed = new.server("renewed", &[HOST]);
    std::fs::copy(&renewed.cert, &identity.cert).unwrap();
    assert!(shake(&acceptor, &of_old, HOST).await.1.is_ok(), "the new key does not exist yet");
    std::fs::rename(&renewed.key, &identity.key).unwrap();
    assert!(shake(&acceptor, &of_new, HOST).await.1.is_ok());
    std::fs::remove_file(&identity.key).unwrap();
    assert!(shake(&acceptor, &of_new, HOST).await.1.is_ok(), "there is no newer valid pair");
}

#[tokio::test]
async fn plain_text_is_reported_as_not_tls() {
    let directory = TempDir::new("plain");
    let ours = Authority::new(directory.path(), "ours");
    let acceptor = server(&ours.server("server", &[HOST]), |_| {});
    for (bytes, expected) in [
        (&b"GET / HTTP/1.1\r\n\r\n"[..], "tls: first record does not look like a TLS handshake"),
        (b"", "EOF"),
        (b"\x16\x03\x01\x02", "EOF"),
    ] {
        let (mut near, far): (DuplexStream, DuplexStream) = tokio::io::duplex(1024);
        near.write_all(bytes).await.unwrap();
        near.shutdown().await.unwrap();
        assert_eq!(words(&acceptor.accept(far).await.unwrap_err()), expected);
    }
}

#[test]
fn unusable_certificate_and_key_files_give_the_same_errors_as_go() {
    let directory = TempDir::new("files");
    let ours = Authority::new(directory.path(), "ours");
    let (good, other) = (ours.server("good", &[HOST]), ours.server("other", &[HOST]));
    let junk = directory.join("junk");
    std::fs::write(&junk, "junk").unwrap();
    let missing = PathBuf::from("nope.pem");
    for (cert, key, expected) in [
        (&missing, &good.key, "open nope.pem: no such file or directory"),
        (&junk, &good.key, "tls: failed to find any PEM data in certificate input"),
        (&good.cert, &junk, "tls: failed to find any PEM data in key input"),
        (&good.cert, &other.key, "tls: private key does not match public key"),
    ] {
        let settings = ServerSettings::new(cert.clone(), key.clone());
        assert_eq!(tls::server(&settings).unwrap_err().to_string(), expected);
    }
    let half = ClientSettings { cert: Some(good.cert.clone()), ..ClientSettings::default() };
    let error = tls::client(&half, Alpn::Http1).unwrap_err().to_string();
    let expected =
        format!("KeyFile and CertFile must both be present[key: , cert: {}]", good.cert.display());
    assert_eq!(error, expected);
    let nobody = ClientSettings { ca: Some(junk), ..ClientSettings::default() };
    assert!(
        tls::client(&nobody, Alpn::Http1)
            .unwrap_err()
            .to_string()
            .contains("no certificate in CA file")
    );
}

#[test]
fn invalid_cipher_suite_and_tls_version_settings_are_refused() {
    use tls::suites::Version;
    let check = |suites: &[&str], min, max| {
        let mut settings = ServerSettings::new(PathBuf::new(), PathBuf::new());
        settings.cipher_suites = suites.iter().map(|name| (*name).to_owned()).collect();
        (settings.min, settings.max) = (min, max);
        settings.check().map_err(|error| error.to_string())
    };
    let (old, new) = (Version::Tls12, Version::Tls13);
    let good = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    assert_eq!(check(&[], old, new), Ok(()));
    assert_eq!(check(&[good, "TLS_RSA_WITH_AES_128_CBC_SHA"], old, new), Ok(()));
    assert_eq!(check(&[good, "X"], old, new), said("unexpected TLS cipher suite \"X\""));
    let none = check(&["TLS_RSA_WITH_AES_128_CBC_SHA"], old, new).unwrap_err();
    assert!(
        none.starts_with("none of the TLS cipher suites TLS_RSA_WITH_AES_128_CBC_SHA is"),
        "{none}"
    );
    assert_eq!(
        check(&[], new, old),
        said("min version (TLS1.3) is greater than max version (TLS1.2)")
    );
    let useless = "cipher suites cannot be configured when only TLS1.3 is enabled";
    assert_eq!(check(&[good], new, new), said(useless));
    let unknown = Version::parse("TLS1.1").unwrap_err().to_string();
    assert_eq!(unknown, "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)");
}
