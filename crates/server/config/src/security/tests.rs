use super::*;
use crate::load::{Outcome, parse};

const SECURE: &str = "--listen-client-urls https://127.0.0.1:1 --advertise-client-urls https://a:1";
const PLAIN: &str = "--listen-client-urls http://127.0.0.1:1 --advertise-client-urls https://a:1";
const BOTH: &str = "--listen-client-urls http://127.0.0.1:1,https://127.0.0.1:1 \
                    --advertise-client-urls https://a:1";

fn run(lines: &[&str]) -> Result<(Option<ServerSettings>, Vec<&'static str>), String> {
    let line = lines.join(" ");
    let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    match parse(&arguments, &[], &|| None).map_err(|error| error.to_string())? {
        Outcome::Run { config, notes } => {
            let messages = notes.iter().map(|note| note.message);
            let messages = messages.filter(|text| !text.starts_with("'data-dir'"));
            Ok((config.security.clients, messages.collect()))
        }
        Outcome::Print { .. } => panic!("not a start: {line}"),
    }
}

#[test]
fn https_listeners_need_a_certificate_and_its_key() {
    let (tls, notes) = run(&[SECURE, "--cert-file c --key-file=k"]).unwrap();
    assert_eq!(tls, Some(ServerSettings::new("c".into(), "k".into())));
    assert!(notes.is_empty(), "{notes:?}");
    for (flags, expected) in [
        (
            "",
            "TLS key/cert (--cert-file, --key-file) must be provided for client url \
             https://127.0.0.1:1 with HTTPS scheme",
        ),
        ("--cert-file c", "KeyFile and CertFile must both be present[key: , cert: c]"),
        ("--key-file k", "KeyFile and CertFile must both be present[key: k, cert: ]"),
        ("--cipher-suites X", "unexpected TLS cipher suite \"X\""),
        ("--tls-min-version 1", "unexpected TLS version \"1\" (must be one of: TLS1.2, TLS1.3)"),
        (
            "--tls-min-version TLS1.3 --tls-max-version TLS1.2",
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ),
    ] {
        assert_eq!(run(&[SECURE, flags]), Err(expected.to_owned()));
    }
}

#[test]
fn client_certificate_and_cipher_flags_are_parsed_into_tls_settings() {
    let flags = "--cert-file c --key-file k --trusted-ca-file ca --client-cert-auth \
                 --client-crl-file crl --client-cert-allowed-hostname a,b --tls-min-version= \
                 --cipher-suites TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 --tls-max-version TLS1.2";
    let mut expected = ServerSettings::new("c".into(), "k".into());
    expected.trusted_ca = Some("ca".into());
    expected.client_cert_auth = true;
    expected.revoked = Some("crl".into());
    expected.allowed_hosts = vec!["a".to_owned(), "b".to_owned()];
    expected.cipher_suites = vec!["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384".to_owned()];
    expected.max = Version::Tls12;
    assert_eq!(run(&[SECURE, flags]).unwrap(), (Some(expected), Vec::new()));
    let (_, notes) = run(&[SECURE, "--cert-file c --key-file k --client-crl-file crl"]).unwrap();
    assert!(notes[0].starts_with("rules for client certificates have no effect"), "{notes:?}");
}

#[test]
fn tls_flags_are_ignored_with_a_warning_for_http_listeners() {
    let ignored =
        "scheme is HTTP while key and cert files are present; ignoring key and cert files";
    let flags = "--cert-file c --key-file k";
    assert_eq!(run(&[PLAIN, flags]).unwrap(), (None, vec![ignored]));
    let (tls, notes) = run(&[BOTH, flags]).unwrap();
    assert_eq!((tls.is_some(), notes), (true, vec![ignored]));
    let (_, notes) = run(&[PLAIN, "--client-cert-auth"]).unwrap();
    assert!(notes[0].ends_with("ignoring client cert auth for this URL"), "{notes:?}");
}

#[test]
fn an_https_metrics_listener_without_a_certificate_is_refused() {
    let expected = "client TLS key/cert (--cert-file, --key-file) must be provided for metrics \
                    secure url https://127.0.0.1:3";
    assert_eq!(run(&[PLAIN, "--listen-metrics-urls https://127.0.0.1:3"]), Err(expected.into()));
}
