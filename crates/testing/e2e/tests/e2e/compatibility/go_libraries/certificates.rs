//! Certificate chains, as Go's `crypto/x509` validates them.
//!
//! The oracle generates the chains, half for clients and half for servers. Each goes through a
//! handshake between our client and our server. `ETCH_CERTIFICATES_SEED` chooses other chains.

use std::path::PathBuf;
use std::process::Command;

use e2e::{Authority, Identity, TempDir};
use serde_json::{Value, json};
use tls::suites::Version;
use tls::{Alpn, ClientSettings, ServerSettings};

const CHAINS: usize = 3000;

/// Go must give each of these reasons, or the generator has missed a rule.
const REASONS: &[&str] = &[
    "cannot parse",
    "unknown authority",
    "has expired",
    "incompatible key usage",
    "path length",
    "cannot sign this kind of certificate",
    "is not permitted by any constraint",
    "is excluded by constraint",
    "invalid policies",
    "unhandled critical extension",
    "insecure algorithm",
    "certificate is valid for",
    "legacy Common Name",
    "attempts limit reached",
];

#[tokio::test]
async fn chains_are_validated_as_in_go() {
    let seed = std::env::var("ETCH_CERTIFICATES_SEED").unwrap_or_else(|_| "1".to_owned());
    let mut oracle = Command::new(super::oracle("certificates"));
    let output = oracle.args([&seed, &CHAINS.to_string()]).output().expect("run the oracle");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let verdicts = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    let verdicts: Vec<Value> = verdicts.map(|verdict| verdict.expect("JSON")).collect();
    assert_eq!(verdicts.len(), CHAINS);
    for reason in REASONS {
        assert!(verdicts.iter().any(|it| text(it, "Error").contains(reason)), "{reason}");
    }
    let files = Files::new();
    let (mut agreed, mut documented, mut wrong) = (0, 0, Vec::new());
    for (number, verdict) in verdicts.iter().enumerate() {
        let version = [Version::Tls12, Version::Tls13][number % 2];
        let (ours, error) = (files.shake(verdict, version).await, text(verdict, "Error"));
        let fault = match &ours {
            Err(_) if !error.is_empty() => continue,
            Ok(_) if !error.is_empty() => "admitted",
            Ok(names) if names.as_ref().is_none_or(|it| verdict["Names"] == json!(it)) => {
                agreed += 1;
                continue;
            }
            _ if verdict["Stricter"] == true => {
                documented += 1;
                continue;
            }
            Ok(_) => "another chain",
            Err(_) => "refused",
        };
        let (themes, host) = (&verdict["Themes"], &verdict["Host"]);
        wrong.push(format!("{fault}: chain {number} {themes} {host}: we {ours:?}, Go {error:?}"));
    }
    println!("{agreed} accepted by both, {documented} only by Go as docs/guides/tls.md says");
    assert!(wrong.is_empty(), "seed {seed}: {} differ\n{}", wrong.len(), wrong.join("\n"));
    assert!(agreed > CHAINS / 3 && documented < CHAINS / 50, "{agreed}, {documented}");
}

fn text<'a>(verdict: &'a Value, field: &str) -> &'a str {
    verdict[field].as_str().expect(field)
}

struct Files {
    directory: TempDir,
    /// The certificate of the server while a client is validated.
    server: Identity,
}

impl Files {
    fn new() -> Self {
        let directory = TempDir::new("chains");
        let server = Authority::new(directory.path(), "ca").server("server", &["server"]);
        Self { directory, server }
    }

    fn write(&self, verdict: &Value, field: &str) -> PathBuf {
        let path = self.directory.join(field);
        // Some file systems write a file to disk when it is overwritten.
        drop(std::fs::remove_file(&path));
        std::fs::write(&path, text(verdict, field)).expect("write");
        path
    }

    /// Returns the names of the client, if the chain is a client's.
    async fn shake(&self, verdict: &Value, max: Version) -> Result<Option<Vec<String>>, String> {
        let [ca, cert, key] = ["Roots", "Chain", "Key"].map(|field| self.write(verdict, field));
        let (host, mut client) = (text(verdict, "Host"), ClientSettings::default());
        let server = if host.is_empty() {
            (client.cert, client.key, client.skip_verify) = (Some(cert), Some(key), true);
            let Identity { cert, key } = self.server.clone();
            ServerSettings { trusted_ca: Some(ca), max, ..ServerSettings::new(cert, key) }
        } else {
            client.ca = Some(ca);
            ServerSettings { max, ..ServerSettings::new(cert, key) }
        };
        let server = tls::server(&server).map_err(|error| error.to_string())?;
        let client = tls::client(&client, Alpn::Http1).map_err(|error| error.to_string())?;
        let (near, far) = tokio::io::duplex(64 * 1024);
        match tokio::join!(server.accept(far), client.connect(host, near)) {
            (Ok(accepted), Ok(_)) => Ok(accepted.names.map(|names| names.to_vec())),
            (Err(error), _) if host.is_empty() => Err(tls::words(&error)),
            (_, Err(error)) | (Err(error), _) => Err(tls::words(&error)),
        }
    }
}
