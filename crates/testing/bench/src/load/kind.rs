//! The loads, and the options that they accept.

use std::fmt;
use std::str::FromStr;

use anyhow::{Result, bail};
use serde::{Deserialize, Serialize};

use super::options::{Distribution, Length, Options};

/// Number of puts per transaction in the load `fill`, below etcd's limit of 128.
pub(super) const FILL_PUTS: u64 = 100;

/// The kinds of load that the generator can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Puts each key once, with many puts per transaction. This is a fast way to create keys, not a
    /// measurement.
    Fill,
    /// Puts of single keys.
    Put,
    /// Puts of single keys with a lease.
    PutLease,
    /// Linearizable gets of single keys.
    Get,
    /// Serializable gets of single keys.
    GetSerializable,
    /// Ranges of `limit` consecutive keys.
    Range,
    /// Ranges over all keys that return only the first `limit` key-value pairs.
    Page,
    /// Like the load `range`, but the responses contain no values.
    KeysOnly,
    /// Requests for the number of all keys.
    CountOnly,
    /// Transactions with three compares that succeed, and a put.
    Txn,
    /// Deletes of existing keys, until none is left.
    Delete,
    /// A mixture of 90 % linearizable gets and 10 % puts.
    Mixed,
    /// Many watchers of the same key.
    WatchOne,
    /// Many watchers, each of a different key.
    WatchMany,
    /// Watchers that start at an old revision.
    WatchCatchUp,
    /// Keep-alives of leases.
    Keepalive,
    /// Locks that nobody holds, until each name is locked.
    Lock,
    /// Puts of single keys through the JSON gateway.
    GatewayPut,
    /// Sets of single keys through the v2 API.
    V2Set,
    /// Gets of single keys through the v2 API.
    V2Get,
    /// Gets of single keys through the v2 API with `quorum=true`.
    V2QuorumGet,
    /// Long-polls that wait for changes of one key, through the v2 API.
    V2Watch,
}

/// All loads with their names.
pub(super) const ALL: [(Kind, &str); 22] = [
    (Kind::Fill, "fill"),
    (Kind::Put, "put"),
    (Kind::PutLease, "put-lease"),
    (Kind::Get, "get"),
    (Kind::GetSerializable, "get-serializable"),
    (Kind::Range, "range"),
    (Kind::Page, "page"),
    (Kind::KeysOnly, "keys-only"),
    (Kind::CountOnly, "count-only"),
    (Kind::Txn, "txn"),
    (Kind::Delete, "delete"),
    (Kind::Mixed, "mixed"),
    (Kind::WatchOne, "watch-one"),
    (Kind::WatchMany, "watch-many"),
    (Kind::WatchCatchUp, "watch-catch-up"),
    (Kind::Keepalive, "keepalive"),
    (Kind::Lock, "lock"),
    (Kind::GatewayPut, "gateway-put"),
    (Kind::V2Set, "v2-set"),
    (Kind::V2Get, "v2-get"),
    (Kind::V2QuorumGet, "v2-quorum-get"),
    (Kind::V2Watch, "v2-watch"),
];

impl FromStr for Kind {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        match ALL.iter().find(|(_, name)| *name == text) {
            Some((kind, _)) => Ok(*kind),
            None => bail!("no load is named {text:?}\n{}", super::options::USAGE),
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = ALL.iter().find(|(kind, _)| kind == self).map_or("?", |(_, name)| name);
        f.write_str(name)
    }
}

impl Kind {
    /// Whether the load uses HTTP/1.1 instead of gRPC.
    #[must_use]
    pub fn is_http1(self) -> bool {
        matches!(
            self,
            Self::GatewayPut | Self::V2Set | Self::V2Get | Self::V2QuorumGet | Self::V2Watch
        )
    }

    /// Whether the load writes keys and has watchers that receive these writes.
    #[must_use]
    pub fn is_fan_out(self) -> bool {
        matches!(self, Self::WatchOne | Self::WatchMany | Self::V2Watch)
    }

    /// Whether all keys must exist before the load starts.
    pub(super) fn wants_keys(self) -> bool {
        use Kind::{CountOnly, Delete, Get, GetSerializable, KeysOnly, Mixed, Page, Range, Txn};
        let readers = matches!(self, Get | GetSerializable | Range | Page | KeysOnly | CountOnly);
        readers || matches!(self, Txn | Delete | Mixed)
    }

    /// Whether the load uses each key only once.
    pub(super) fn uses_keys_up(self) -> bool {
        matches!(self, Self::Delete | Self::Fill | Self::Lock)
    }

    /// Returns the default of the option `--limit` for this load.
    pub(super) fn limit(self) -> u64 {
        if self == Self::WatchCatchUp { 10_000 } else { 1000 }
    }

    /// Returns the default of the option `--watchers` for this load.
    pub(super) fn watchers(self, connections: u64) -> u64 {
        if self == Self::V2Watch { connections } else { 1000 }
    }

    /// Returns the default of the option `--outstanding` for this load.
    pub(super) fn outstanding(self) -> u64 {
        if self.is_http1() { 1 } else { 10 }
    }

    /// Checks that the options are valid for this kind of load.
    ///
    /// # Errors
    /// If options are not valid for this load.
    pub(super) fn check(self, options: &Options) -> Result<()> {
        let Options { keys, limit, processes, .. } = *options;
        if self.is_http1() && options.outstanding != 1 {
            bail!("HTTP/1.1 has one request under way per connection: --outstanding 1");
        }
        if self.is_http1() && options.token.is_some() {
            bail!("--token is for loads over gRPC");
        }
        if matches!(self, Self::Range | Self::KeysOnly | Self::Page) && limit > keys {
            bail!("--limit {limit} is more than --keys {keys}");
        }
        if self.is_fan_out() && options.value_bytes < 16 {
            bail!("values of watch loads carry when they were sent: --value-bytes 16 at least");
        }
        if self.is_fan_out() && options.watchers < processes {
            bail!("--processes {processes} need a watcher each");
        }
        if self == Self::V2Watch && options.connections != options.watchers {
            bail!("each v2 watcher is a connection: --watchers is the number of --connections");
        }
        if self.uses_keys_up() && options.distribution != Distribution::Uniform {
            bail!("{self} uses each key once: there is no --distribution");
        }
        if self == Self::Delete && matches!(options.length, Length::Requests(n) if n > keys) {
            bail!("--requests of delete are at most --keys {keys}");
        }
        Ok(())
    }
}
