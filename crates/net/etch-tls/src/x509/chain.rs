//! The search for a valid chain from a presented certificate to a trusted one.

use super::certificate::Certificate;
use super::host::check_host;
use super::policy;
use super::refusal::{VerifyError, shown};

/// How many possible issuers are tried for one handshake, as in Go. This bounds the signatures
/// that are verified, and the length of a chain. A search that needs more ends in a refusal.
const CANDIDATES_MAX: usize = 100;
/// Maximum number of comparisons between names and name constraints in one handshake.
const COMPARISONS_MAX: usize = 250_000;

const ANY_PURPOSE: &[u8] = b"\x55\x1d\x25\x00";
const SERVER_AUTH: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x01";
const CLIENT_AUTH: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x03\x02";

/// What a certificate must be good for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose<'a> {
    /// A server with this name or address.
    Server(&'a str),
    Client,
}

/// The certificates that the other side has sent.
#[derive(Debug)]
pub(crate) struct Presented {
    pub(crate) leaf: Certificate,
    /// In any order, and not necessarily related to the leaf.
    pub(crate) others: Vec<Certificate>,
}

impl Presented {
    pub(crate) fn parse(leaf: &[u8], others: &[impl AsRef<[u8]>]) -> Result<Self, VerifyError> {
        let parse = |der: &[u8]| Certificate::parse(der).ok_or(VerifyError::Malformed);
        let others = others.iter().map(|der| parse(der.as_ref())).collect::<Result<_, _>>()?;
        Ok(Self { leaf: parse(leaf)?, others: distinct(others) })
    }
}

/// The trusted certificates.
#[derive(Debug)]
pub(crate) struct Authorities(Vec<Certificate>);

impl Authorities {
    pub(crate) fn new(trusted: Vec<Certificate>) -> Self {
        Self(distinct(trusted))
    }

    /// Returns the encoded issuer names that a client uses to choose its certificate.
    pub(crate) fn issuers(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|it| if it.may_sign_as_root() { &it.subject[..] } else { &it.issuer[..] })
    }

    /// Returns the first valid chain, from the leaf to a trusted certificate. `now` is in whole
    /// seconds since 1970.
    pub(crate) fn verify<'a>(
        &'a self,
        presented: &'a Presented,
        purpose: Purpose<'a>,
        now: i64,
    ) -> Result<Vec<&'a Certificate>, VerifyError> {
        let leaf = &presented.leaf;
        if let Some(bound) = missed_bound(leaf, now) {
            return Err(VerifyError::Validity { now, bound });
        }
        check_usable(leaf)?;
        if let Purpose::Server(host) = purpose {
            check_host(leaf, host)?;
        }
        let mut search = Search {
            roots: &self.0,
            intermediates: &presented.others,
            purpose,
            now,
            chain: vec![leaf],
            candidates_left: CANDIDATES_MAX,
            comparisons_left: COMPARISONS_MAX,
        };
        if self.0.iter().any(|trusted| trusted.is_same(leaf)) {
            search.check_chain()?;
        } else {
            search.extend(leaf)?;
        }
        Ok(search.chain)
    }
}

/// A depth-first search.
struct Search<'a> {
    roots: &'a [Certificate],
    intermediates: &'a [Certificate],
    purpose: Purpose<'a>,
    now: i64,
    /// The chain so far, from the leaf upwards.
    chain: Vec<&'a Certificate>,
    candidates_left: usize,
    comparisons_left: usize,
}

impl<'a> Search<'a> {
    /// Completes the chain, which ends with `child`. If that fails, the chain is as before, and the
    /// error is the first that says more than "unknown authority".
    fn extend(&mut self, child: &'a Certificate) -> Result<(), VerifyError> {
        let mut reason = VerifyError::UnknownAuthority;
        for (pool, is_root) in [(self.roots, true), (self.intermediates, false)] {
            for issuer in possible_issuers(pool, child) {
                spend(&mut self.candidates_left, 1)?;
                match self.try_issuer(child, issuer, is_root) {
                    Ok(()) => return Ok(()),
                    Err(VerifyError::TooMuchWork) => return Err(VerifyError::TooMuchWork),
                    Err(found) if matches!(reason, VerifyError::UnknownAuthority) => reason = found,
                    Err(_) => {}
                }
            }
        }
        Err(reason)
    }

    fn try_issuer(
        &mut self,
        child: &Certificate,
        issuer: &'a Certificate,
        is_root: bool,
    ) -> Result<(), VerifyError> {
        if self.has_passed(issuer) {
            return Err(VerifyError::UnknownAuthority);
        }
        let name = || shown(&issuer.common_name);
        let scheme =
            child.scheme.ok_or_else(|| VerifyError::Algorithm(shown(&child.common_name)))?;
        check_usable(issuer)?;
        if !issuer.key.has_signed(scheme, &child.signed, &child.signature) {
            return Err(VerifyError::UnknownAuthority);
        }
        if !(issuer.may_sign() || (is_root && issuer.may_sign_as_root())) {
            return Err(VerifyError::NoCa(name()));
        }
        if let Some(bound) = missed_bound(issuer, self.now) {
            return Err(VerifyError::ValidityOfCa { now: self.now, bound, name: name() });
        }
        if issuer.extensions.path_length.is_some_and(|most| self.chain.len() - 1 > most) {
            return Err(VerifyError::PathLength(name()));
        }
        self.chain.push(issuer);
        let outcome = if is_root { self.check_chain() } else { self.extend(issuer) };
        if outcome.is_err() {
            self.chain.pop();
        }
        outcome
    }

    /// Returns whether the chain already has a certificate with the same subject, key and names,
    /// so that `issuer` would close a loop.
    fn has_passed(&self, issuer: &Certificate) -> bool {
        self.chain.iter().any(|it| {
            it.subject == issuer.subject
                && it.key.info == issuer.key.info
                && it.extensions.names.encoded == issuer.extensions.names.encoded
        })
    }

    /// Checks the rules that concern a complete chain.
    fn check_chain(&mut self) -> Result<(), VerifyError> {
        let (wanted, usage) = match self.purpose {
            Purpose::Server(_) => (SERVER_AUTH, "serverAuth"),
            Purpose::Client => (CLIENT_AUTH, "clientAuth"),
        };
        for (height, certificate) in self.chain.iter().enumerate() {
            let name = || shown(&certificate.common_name);
            let (purposes, constraints) =
                (&certificate.extensions.purposes, &certificate.extensions.constraints);
            if !purposes.is_empty() && !purposes.iter().any(|it| it == wanted || it == ANY_PURPOSE)
            {
                return Err(match height {
                    0 => VerifyError::Purpose,
                    _ => VerifyError::PurposeOfCa { name: name(), usage },
                });
            }
            for below in &self.chain[..height] {
                spend(&mut self.comparisons_left, constraints.cost(&below.extensions.names))?;
                if let Some(outside) = constraints.violation(&below.extensions.names) {
                    return Err(VerifyError::Constraint { name: shown(&outside), ca: name() });
                }
            }
        }
        if policy::is_obeyed(&self.chain) { Ok(()) } else { Err(VerifyError::Policy) }
    }
}

/// Returns the certificates whose subject is the child's issuer. Key IDs only decide the order.
fn possible_issuers<'a>(pool: &'a [Certificate], child: &Certificate) -> Vec<&'a Certificate> {
    let wanted = &child.extensions.authority_key_id;
    let mut found: Vec<_> = pool.iter().filter(|it| it.subject == child.issuer).collect();
    found.sort_by_key(|it| {
        let id = &it.extensions.subject_key_id;
        (id != wanted, !id.is_empty() && !wanted.is_empty())
    });
    found
}

/// Returns the validity bound that `now` is outside of. `now` is rounded down, so a certificate has
/// already expired when `now` equals `not_after`.
fn missed_bound(certificate: &Certificate, now: i64) -> Option<i64> {
    let (from, until) = (certificate.not_before, certificate.not_after);
    if now < from { Some(from) } else { (now >= until).then_some(until) }
}

fn check_usable(certificate: &Certificate) -> Result<(), VerifyError> {
    if certificate.extensions.has_unhandled {
        return Err(VerifyError::CriticalExtension(shown(&certificate.common_name)));
    }
    if !certificate.key.is_usable() {
        return Err(VerifyError::Key(shown(&certificate.common_name)));
    }
    Ok(())
}

fn spend(left: &mut usize, cost: usize) -> Result<(), VerifyError> {
    *left = left.checked_sub(cost).ok_or(VerifyError::TooMuchWork)?;
    Ok(())
}

fn distinct(certificates: Vec<Certificate>) -> Vec<Certificate> {
    let mut kept: Vec<Certificate> = Vec::new();
    for certificate in certificates {
        if !kept.iter().any(|it| it.is_same(&certificate)) {
            kept.push(certificate);
        }
    }
    kept
}
