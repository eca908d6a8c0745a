//! Hashes and verifies passwords on blocking threads, a limited number at a time.
//!
//! Owns:       the cache of verified credentials, as salted hashes; the queues of passwords to
//!             hash.
//! Never:      keeps a password after its request; reveals by the response time whether a user name
//!             exists.
//! Invariants: a client address has at most as many passwords in line as there are processors for
//!             hashing, so that all addresses take turns. Credentials in the cache do not wait.

mod in_use;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use bcrypt::Version;
use parking_lot::Mutex;
use rand::RngExt;
use sha1::{Digest, Sha1};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;
use types::EtcdError;
use types::limits::{CREDENTIALS_REMEMBERED_MAX, CREDENTIALS_WAITING_MAX};

use in_use::InUse;

/// The default bcrypt cost of Go's library, which etcd uses. A hash takes about 60 ms.
pub(crate) const DEFAULT_COST: u32 = 10;
/// Salt and digest of a dummy hash that no known password matches. Logins of unknown users are
/// checked against it, so that they take as long as other logins.
const DUMMY_HASH: &str = "L/hsXlApItrIkQfY9GOYi.Vt5xyblkbmffxuzr7IeNCQkBtc266HG";
/// How long verified credentials are accepted without hashing them again.
const REMEMBERED_FOR: Duration = Duration::from_secs(300);

/// The error when too many credentials from one address are waiting to be checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Busy;

impl From<Busy> for EtcdError {
    fn from(_: Busy) -> Self {
        Self::RequestTooManyRequests
    }
}

/// Identifies credentials in the cache: a salted hash of user name, stored password hash and
/// password. The salt is chosen when the server starts.
type Tag = [u8; 20];

/// Hashes passwords, and remembers which credentials were correct.
pub struct Passwords {
    cost: u32,
    salt: [u8; 16],
    verified: Mutex<Verified>,
    /// The checks in progress. Requests with the same credentials share one check.
    checks: InUse<Tag, OnceCell<bool>>,
    /// For each client address, the permits to wait for a processor.
    turns: InUse<Option<IpAddr>, Semaphore>,
    /// Limits how many passwords are hashed at the same time, over all clients.
    processors: Arc<Semaphore>,
    processor_count: usize,
}

impl Default for Passwords {
    fn default() -> Self {
        Self::new(DEFAULT_COST)
    }
}

impl Passwords {
    /// Creates an empty cache. New hashes get the bcrypt cost `cost`.
    pub(crate) fn new(cost: u32) -> Self {
        // Hashing may use half of the processors, so that the others can serve the cluster.
        let processor_count = (platform::cores() / 2).max(1);
        Self {
            cost: cost.clamp(4, 31),
            salt: rand::rng().random(),
            verified: Mutex::default(),
            checks: InUse::default(),
            turns: InUse::default(),
            processors: Arc::new(Semaphore::new(processor_count)),
            processor_count,
        }
    }

    /// Hashes a new password in the format of Go's bcrypt library.
    ///
    /// # Errors
    /// Too many requests from the address `client` are waiting.
    pub async fn hash(&self, client: Option<IpAddr>, password: String) -> Result<String, Busy> {
        let (cost, salt) = (self.cost, rand::rng().random());
        let hash =
            self.in_turn(client, move || bcrypt::hash_with_salt(password, cost, salt)).await?;
        Ok(hash.expect("the cost is in range").format_for_version(Version::TwoA))
    }

    /// Returns whether a password matches the hash `stored`, which is `None` for an unknown user
    /// name.
    ///
    /// # Errors
    /// Too many requests from the address `client` are waiting.
    pub async fn check(
        &self,
        client: Option<IpAddr>,
        name: &str,
        stored: Option<String>,
        password: Vec<u8>,
    ) -> Result<bool, Busy> {
        let is_known = stored.is_some();
        let hash = stored.unwrap_or_else(|| self.dummy_hash());

        let tag = self.tag(name, &hash, &password);
        if self.is_verified(&tag) {
            return Ok(true);
        }

        // Concurrent requests with the same credentials wait for one run of bcrypt. A malformed
        // stored hash matches no password. Only other programs could have written such a hash.
        let check = self.checks.enter(tag, usize::MAX, OnceCell::new).ok_or(Busy)?;
        let verify = || self.in_turn(client, move || bcrypt::verify(password, &hash));
        let matches_hash = *check
            .get_or_try_init(|| async { verify().await.map(|result| result.unwrap_or(false)) })
            .await?;

        // An unknown user is refused even if the password matches the dummy hash.
        let is_right = matches_hash && is_known;
        if is_right {
            self.verified.lock().insert(tag, Instant::now());
        }
        Ok(is_right)
    }

    /// Whether a hash was made with the configured cost.
    #[must_use]
    pub fn has_current_cost(&self, hash: &str) -> bool {
        hash.parse::<bcrypt::HashParts>().is_ok_and(|parts| parts.get_cost() == self.cost)
    }

    fn dummy_hash(&self) -> String {
        format!("$2a${:02}${DUMMY_HASH}", self.cost)
    }

    fn is_verified(&self, tag: &Tag) -> bool {
        self.verified.lock().contains(tag)
    }

    fn tag(&self, name: &str, hash: &str, password: &[u8]) -> Tag {
        let mut digest = Sha1::new().chain_update(self.salt);
        for part in [name.as_bytes(), hash.as_bytes(), password] {
            // The length of each part is hashed too, so that different credentials never give the
            // same input.
            digest.update((part.len() as u64).to_be_bytes());
            digest.update(part);
        }
        digest.finalize().into()
    }

    /// Waits until it is the client's turn, then runs slow work on a blocking thread.
    async fn in_turn<T: Send + 'static>(
        &self,
        client: Option<IpAddr>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Busy> {
        // A request first waits behind those from its own address, and only then for a processor.
        // So one address cannot fill the queue that all addresses share.
        let address = client.map(network);
        let permits = || Semaphore::new(self.processor_count);
        let turns = self.turns.enter(address, CREDENTIALS_WAITING_MAX, permits).ok_or(Busy)?;
        let _turn = turns.acquire().await.map_err(|_| Busy)?;
        let processor = Arc::clone(&self.processors).acquire_owned().await.map_err(|_| Busy)?;

        let work = move || {
            // The permit is dropped only when the work ends, because the work continues if the
            // client disconnects.
            let _processor = processor;
            work()
        };
        tokio::task::spawn_blocking(work).await.map_err(|_| Busy)
    }
}

/// Returns the address by which requests take turns. IPv6 addresses are grouped by /64 network,
/// because a client usually controls a whole network.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

/// The cache of verified credentials. It has two generations: when the younger one is full, the
/// older one is dropped.
#[derive(Default)]
struct Verified {
    recent: BTreeMap<Tag, Instant>,
    older: BTreeMap<Tag, Instant>,
}

impl Verified {
    fn contains(&mut self, tag: &Tag) -> bool {
        // Credentials that are still in use move to the younger generation of the cache. They keep
        // the time of their verification.
        if let Some(verified_at) = self.older.remove(tag) {
            self.insert(*tag, verified_at);
        }
        self.recent.get(tag).is_some_and(|verified_at| verified_at.elapsed() < REMEMBERED_FOR)
    }

    fn insert(&mut self, tag: Tag, verified_at: Instant) {
        if self.recent.len() >= CREDENTIALS_REMEMBERED_MAX / 2 {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(tag, verified_at);
    }
}

#[cfg(test)]
mod tests;
