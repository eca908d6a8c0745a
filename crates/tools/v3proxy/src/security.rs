//! The TLS settings of the gRPC proxy, towards clients and towards members.

use std::path::PathBuf;

use cli::Flags;
use tls::suites::Version;

use crate::StartError;
use crate::flags::{limit, path};

/// Returns `None` if clients connect without TLS.
pub(crate) fn for_clients(flags: &Flags) -> Result<Option<tls::Acceptor>, StartError> {
    let mut settings = tls::ServerSettings::new(PathBuf::new(), PathBuf::new());
    settings.trusted_ca = path(flags, "trusted-ca-file");
    settings.revoked = path(flags, "client-crl-file");
    settings.cipher_suites = flags.list("listen-cipher-suites");
    for (name, version) in
        [("tls-min-version", &mut settings.min), ("tls-max-version", &mut settings.max)]
    {
        if flags.text(name).is_some() {
            *version = Version::parse(&flags.string(name))
                .map_err(|error| StartError::Setting(format!("{name} is invalid: {error}")))?;
        }
    }
    settings.check()?;
    if settings.revoked.is_some() && settings.trusted_ca.is_none() {
        tracing::warn!("--client-crl-file has no effect without --trusted-ca-file");
    }
    (settings.cert, settings.key) = match (path(flags, "cert-file"), path(flags, "key-file")) {
        (Some(cert), Some(key)) => (cert, key),
        (None, None) if flags.is("auto-tls") => self_signed(flags)?,
        (None, None) if settings.trusted_ca.is_none() => return Ok(None),
        _ => return Err(StartError::Setting("TLS needs both --cert-file and --key-file".into())),
    };
    Ok(Some(tls::server(&settings)?))
}

fn self_signed(flags: &Flags) -> Result<(PathBuf, PathBuf), StartError> {
    let years = limit(flags, "self-signed-cert-validity")?
        .ok_or_else(|| StartError::Setting("invalid self-signed-cert-validity 0".into()))?;
    let directory = path(flags, "data-dir").unwrap_or_default().join("fixtures/proxy");
    let address = flags.string("listen-addr");
    let host = match gourl::split_host(&address) {
        ("", _) | (_, None) => "localhost",
        (host, _) => host,
    };
    Ok(tls::self_signed(&directory, &[host.to_owned()], years)?)
}

/// Refuses a certificate with a common name, which members would take for the name of a user.
pub(crate) fn for_members(flags: &Flags) -> Result<tls::ClientSettings, StartError> {
    let cert = path(flags, "cert");
    if let Some(name) = cert.as_deref().and_then(tls::common_name) {
        return Err(StartError::Setting(format!(
            "cert has non empty Common Name ({name}): every client would act as this user"
        )));
    }
    tls::forbid_client_names();
    let skip_verify = flags.is("insecure-skip-tls-verify");
    if skip_verify {
        tracing::warn!("--insecure-skip-tls-verify: member certificates are not verified");
    }
    Ok(tls::ClientSettings {
        ca: path(flags, "cacert"),
        cert,
        key: path(flags, "key"),
        skip_verify,
        ..Default::default()
    })
}
