//! Creates certificates for tests of TLS.

use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

/// A certificate authority that writes its certificates to one directory.
#[derive(Debug)]
pub struct Authority {
    directory: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    /// The file with the authority's own certificate.
    pub ca: PathBuf,
    /// The authority's own certificate as PEM text.
    pub pem: String,
}

/// A certificate and its private key, each in a file.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The file with the certificate.
    pub cert: PathBuf,
    /// The file with the private key.
    pub key: PathBuf,
}

impl Identity {
    /// Replaces the certificate and the key by those of `other`, as when a certificate is renewed.
    /// The files of `other` are moved, so `other` cannot be used afterwards.
    ///
    /// # Panics
    /// If a file cannot be replaced.
    pub fn replace_with(&self, other: &Self) {
        std::fs::rename(&other.cert, &self.cert).expect("replace certificate");
        std::fs::rename(&other.key, &self.key).expect("replace key");
    }
}

impl Authority {
    /// Creates a self-signed root authority.
    ///
    /// # Panics
    /// If the authority's certificate cannot be written.
    #[must_use]
    pub fn new(directory: &Path, name: &str) -> Self {
        let key = new_key();
        let params = authority_params(name);
        let pem = params.self_signed(&key).expect("certificate").pem();
        Self::write(directory, name, Issuer::new(params, key), pem)
    }

    /// Creates an intermediate authority. Its certificate is signed by the authority `self`.
    ///
    /// # Panics
    /// If the certificate of the intermediate authority cannot be written.
    #[must_use]
    pub fn intermediate(&self, name: &str) -> Self {
        let key = new_key();
        let params = authority_params(name);
        let pem = params.signed_by(&key, &self.issuer).expect("certificate").pem();
        Self::write(&self.directory, name, Issuer::new(params, key), pem)
    }

    fn write(directory: &Path, name: &str, issuer: Issuer<'static, KeyPair>, pem: String) -> Self {
        let ca = directory.join(format!("{name}.ca.pem"));
        std::fs::write(&ca, &pem).expect("write CA certificate");
        Self { directory: directory.to_owned(), issuer, ca, pem }
    }

    /// Creates a certificate for a server that clients reach under the names or addresses in
    /// `hosts`.
    #[must_use]
    pub fn server(&self, name: &str, hosts: &[&str]) -> Identity {
        self.issue(name, hosts, |params| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        })
    }

    /// Creates a client certificate with the common name `name`.
    #[must_use]
    pub fn client(&self, name: &str) -> Identity {
        self.issue(name, &[], |params| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        })
    }

    /// Creates a certificate. `change` can change the certificate's parameters before it is signed.
    ///
    /// # Panics
    /// If the certificate cannot be created or written.
    #[must_use]
    pub fn issue(
        &self,
        name: &str,
        hosts: &[&str],
        change: impl FnOnce(&mut CertificateParams),
    ) -> Identity {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut params = CertificateParams::new(hosts).expect("hosts");
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = new_key();
        let pem = params.signed_by(&key, &self.issuer).expect("certificate").pem();
        let identity = Identity {
            cert: self.directory.join(format!("{name}.pem")),
            key: self.directory.join(format!("{name}.key")),
        };
        std::fs::write(&identity.cert, pem).expect("write certificate");
        std::fs::write(&identity.key, key.serialize_pem()).expect("write key");
        identity
    }

    /// The key and the certificate of this authority, for signing certificate revocation lists.
    #[must_use]
    pub fn issuer(&self) -> &Issuer<'static, KeyPair> {
        &self.issuer
    }

    /// Atomically replaces `file` by a CRL that lists one serial number.
    pub fn write_crl(&self, file: &Path, serial: u64) {
        let past = rcgen::date_time_ymd(2020, 1, 1);
        let list = rcgen::CertificateRevocationListParams {
            this_update: past,
            next_update: rcgen::date_time_ymd(4000, 1, 1),
            crl_number: serial.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![rcgen::RevokedCertParams {
                serial_number: serial.into(),
                revocation_time: past,
                reason_code: None,
                invalidity_date: None,
            }],
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        let list = list.signed_by(self.issuer()).expect("sign the CRL");
        let next = file.with_extension("next");
        std::fs::write(&next, list.der()).expect("write the CRL");
        std::fs::rename(next, file).expect("replace the CRL");
    }
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Old Go servers need some 100 ms of CPU time for a handshake with the default curve, P-384.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("key")
}
