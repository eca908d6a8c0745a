//! Creates CAs, certificates and revocation lists.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
};
use serde::{Deserialize, Serialize};

use super::state::Serial;

/// Certificates and lists begin this much earlier, because the clock of another machine may be behind.
const BACKDATE_SECONDS: i64 = 3600;
/// A short-lived certificate is backdated by at most this part of its lifetime. Members derive from
/// the lifetime when a client's certificate is due.
const BACKDATE_DIVISOR: i64 = 10;

/// A CA with its key.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Authority {
    /// The common name, which differs for each CA.
    pub(crate) name: String,
    pub(crate) not_after: i64,
    /// In PEM, like the key.
    pub(super) certificate: String,
    key: String,
}

/// What a certificate says.
pub(super) struct Subject<'a> {
    pub(super) name: &'a str,
    /// Empty for a client, which then cannot act as a server.
    pub(super) hosts: Vec<String>,
    pub(super) serial: Serial,
    pub(super) not_after: i64,
}

impl Authority {
    pub(super) fn generate(name: String, now: i64, not_after: i64) -> Result<Self> {
        let mut params = authority_params(&name);
        params.serial_number = Some(serial_number(Serial::random()));
        set_validity(&mut params, now, not_after);

        let key = new_key()?;
        let certificate = params.self_signed(&key)?.pem();
        Ok(Self { name, not_after, certificate, key: key.serialize_pem() })
    }

    /// Returns a new certificate and its new key, in PEM.
    pub(super) fn issue(&self, subject: Subject<'_>, now: i64) -> Result<(String, String)> {
        // A member is a client too: of its peers, and in Go's gateway of its own client port.
        let purposes =
            if subject.hosts.is_empty() { vec![ClientAuth] } else { vec![ServerAuth, ClientAuth] };

        let mut params = CertificateParams::new(subject.hosts)?;
        params.distinguished_name = common_name(subject.name);
        params.serial_number = Some(serial_number(subject.serial));
        params.extended_key_usages = purposes;
        set_validity(&mut params, now, subject.not_after);

        // Strict verifiers, such as Python's, require the key identifiers that these settings add.
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;

        let key = new_key()?;
        Ok((params.signed_by(&key, &self.issuer()?)?.pem(), key.serialize_pem()))
    }

    /// Returns a list of serial numbers with the times of their revocation. It is in DER, because Go's
    /// etcd reads nothing else.
    pub(super) fn revocation_list(
        &self,
        number: u64,
        revoked: impl Iterator<Item = (Serial, i64)>,
        now: i64,
    ) -> Result<Vec<u8>> {
        let entry = |(serial, at)| RevokedCertParams {
            serial_number: serial_number(serial),
            revocation_time: time(at).into(),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: time(now - BACKDATE_SECONDS).into(),
            // Some programs refuse every client once the list is outdated, and nothing renews it.
            next_update: rcgen::date_time_ymd(9999, 12, 31),
            crl_number: number.into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(params.signed_by(&self.issuer()?)?.der().to_vec())
    }

    fn issuer(&self) -> Result<Issuer<'static, KeyPair>> {
        let key = KeyPair::from_pem(&self.key)
            .with_context(|| format!("read the key of {}", self.name))?;
        Ok(Issuer::new(authority_params(&self.name), key))
    }
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn common_name(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

fn set_validity(params: &mut CertificateParams, now: i64, not_after: i64) {
    let backdate = BACKDATE_SECONDS.min((not_after - now) / BACKDATE_DIVISOR);
    params.not_before = time(now - backdate).into();
    params.not_after = time(not_after).into();
}

/// Every TLS library supports P-256, and Go has no faster curve for certificates.
fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}

fn serial_number(Serial(number): Serial) -> SerialNumber {
    SerialNumber::from_slice(&number.to_be_bytes())
}

fn time(seconds: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.try_into().unwrap_or(0))
}
