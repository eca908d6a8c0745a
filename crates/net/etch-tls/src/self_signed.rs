//! Self-signed certificates for `--auto-tls`. They encrypt, but prove nothing.

use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

use crate::error::TlsError;
use crate::files;

const YEAR_SECONDS: u64 = 365 * 86_400;
/// A longer validity would exceed the date range of a certificate.
const YEARS_MAX: u64 = 1000;

/// Returns the paths of a certificate and its key in `directory`. If there is no valid pair,
/// creates one for `hosts` that is valid for `years`.
///
/// # Errors
/// A host is not a valid name, or the files cannot be written.
pub fn self_signed(
    directory: &Path,
    hosts: &[String],
    years: u64,
) -> Result<(PathBuf, PathBuf), TlsError> {
    let (cert, key, now) =
        (directory.join("cert.pem"), directory.join("key.pem"), SystemTime::now());
    if files::identity(&cert, &key, &files::provider()).is_ok()
        && files::end(&cert).is_some_and(|end| end.at > now)
    {
        return Ok((cert, key));
    }
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "etcd");
    params.extended_key_usages = vec![ServerAuth, ClientAuth];
    params.not_after = (now + Duration::from_secs(years.min(YEARS_MAX) * YEAR_SECONDS)).into();
    let pair = KeyPair::generate()?;
    for (path, pem) in [(&key, pair.serialize_pem()), (&cert, params.self_signed(&pair)?.pem())] {
        write(directory, path, &pem).map_err(|error| TlsError::open(path, error))?;
    }
    tracing::info!(path = %cert.display(), "created a self-signed certificate");
    Ok((cert, key))
}

fn write(directory: &Path, path: &Path, pem: &str) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(pem.as_bytes())?;
    file.sync_data()
}
