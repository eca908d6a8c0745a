//! What the directory remembers: the CAs, the holders, and each certificate that was ever issued.
//!
//! Times are in seconds since 1970.

use std::collections::BTreeMap;
use std::num::ParseIntError;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::Address;
use super::signing::Authority;

/// The version of the file's format.
pub(super) const FORMAT: u32 = 1;

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct State {
    pub(super) format: u32,
    pub(super) cluster_token: String,
    /// The default of `--install-dir` for later members.
    pub(crate) install_dir: Option<String>,
    pub(crate) ca_valid_seconds: i64,
    /// Whether a member was added after `init`, which shows that the cluster runs.
    pub(crate) has_grown: bool,
    /// The CAs that sign.
    pub(crate) authorities: Authorities,
    pub(crate) rotation: Option<Rotation>,
    /// Counts the changes. It is also the number of new revocation lists.
    pub(super) generation: u64,
    /// By name. Empty only if `init` was interrupted.
    pub(crate) holders: BTreeMap<String, Holder>,
    pub(super) issued: Vec<Issued>,
}

/// A CA for each port, so that no client can act as a member.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Authorities {
    client: Authority,
    peer: Authority,
}

/// One of a member's two ports.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Side {
    Client,
    Peer,
}

/// An unfinished replacement of the CAs, with the CAs that are trusted but do not sign.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Rotation {
    /// These new CAs are trusted too.
    Added(Authorities),
    /// All certificates are from the new CAs. These old ones are still trusted.
    Switched(Authorities),
}

/// A member or a client.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Holder {
    /// `None` for a client.
    pub(crate) address: Option<Address>,
    /// Where the holder's directory is on its own machine, if that differs.
    pub(crate) install_dir: Option<String>,
    /// The lifetime of its certificates, which a renewal repeats.
    pub(crate) valid_seconds: i64,
    /// When its newest certificates expire.
    pub(crate) not_after: i64,
    pub(crate) is_revoked: bool,
}

/// A certificate that may exist somewhere.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Issued {
    pub(super) name: String,
    pub(super) side: Side,
    pub(super) serial: Serial,
    pub(super) revoked_at: Option<i64>,
}

/// A serial number, stored in hexadecimal as `openssl` prints it.
#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Serial(pub(super) u128);

impl State {
    /// Creates the CAs of a new cluster.
    pub(crate) fn new(
        install_dir: Option<String>,
        ca_valid_seconds: i64,
        now: i64,
    ) -> Result<Self> {
        let cluster_token = format!("{:032x}", rand::random::<u128>());
        Ok(Self {
            format: FORMAT,
            install_dir,
            ca_valid_seconds,
            authorities: Authorities::generate(&cluster_token, ca_valid_seconds, now)?,
            cluster_token,
            has_grown: false,
            rotation: None,
            generation: 0,
            holders: BTreeMap::new(),
            issued: Vec::new(),
        })
    }

    /// Creates CAs that can replace the current ones.
    pub(crate) fn new_authorities(&self, now: i64) -> Result<Authorities> {
        Authorities::generate(&self.cluster_token, self.ca_valid_seconds, now)
    }

    /// Whether a CA with this common name was created in this directory.
    pub(super) fn owns_authority(&self, name: &str) -> bool {
        Side::BOTH.iter().any(|side| name.starts_with(&name_prefix(&self.cluster_token, *side)))
    }

    /// Returns the holders that are not revoked.
    pub(crate) fn active(&self) -> impl Iterator<Item = (&String, &Holder)> {
        self.holders.iter().filter(|(_, holder)| !holder.is_revoked)
    }

    /// Returns the members that are not revoked.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&String, &Address)> {
        self.active().filter_map(|(name, holder)| Some((name, holder.address.as_ref()?)))
    }

    /// Returns the CAs that all holders trust.
    pub(crate) fn trusted(&self) -> impl Iterator<Item = &Authorities> {
        let others = self.rotation.iter().map(|rotation| match rotation {
            Rotation::Added(others) | Rotation::Switched(others) => others,
        });
        [&self.authorities].into_iter().chain(others)
    }
}

impl Authorities {
    fn generate(cluster_token: &str, valid_seconds: i64, now: i64) -> Result<Self> {
        let generate = |side: Side| {
            let name = format!("{}{:08x}", name_prefix(cluster_token, side), rand::random::<u32>());
            Authority::generate(name, now, now + valid_seconds)
        };
        Ok(Self { client: generate(Side::Client)?, peer: generate(Side::Peer)? })
    }

    pub(crate) fn of(&self, side: Side) -> &Authority {
        match side {
            Side::Client => &self.client,
            Side::Peer => &self.peer,
        }
    }

    /// Returns when both expire.
    pub(crate) fn not_after(&self) -> i64 {
        self.client.not_after
    }
}

fn name_prefix(cluster_token: &str, side: Side) -> String {
    format!("etcd {} CA {cluster_token:.8}-", side.name())
}

impl Side {
    pub(crate) const BOTH: [Self; 2] = [Self::Client, Self::Peer];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
        }
    }
}

impl Holder {
    /// Creates a holder that has no certificate yet.
    pub(crate) fn new(
        address: Option<Address>,
        install_dir: Option<String>,
        valid_seconds: i64,
    ) -> Self {
        Self { address, install_dir, valid_seconds, not_after: 0, is_revoked: false }
    }

    /// Returns the ports for which the holder has a certificate.
    pub(super) fn sides(&self) -> &'static [Side] {
        if self.address.is_some() { &Side::BOTH } else { &[Side::Client] }
    }
}

impl Serial {
    /// Go's etcd ignores the issuer of a revocation list, so numbers must be unique across CAs.
    pub(super) fn random() -> Self {
        // The two top bits make the number positive, and its length constant.
        Self((rand::random::<u128>() >> 2) | (1 << 126))
    }
}

impl TryFrom<String> for Serial {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Self, ParseIntError> {
        u128::from_str_radix(&text, 16).map(Self)
    }
}

impl From<Serial> for String {
    fn from(Serial(number): Serial) -> Self {
        format!("{number:032X}")
    }
}
