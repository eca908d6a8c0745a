//! The keys API of v2, except watches.
//!
//! Source:     etcd 3.4's v2 API.

use http::Method;

use super::cluster::{Client, Repeat};
use super::error::Error;
use super::exchange::{Body, Request};
use super::node::{self, Response};
use super::query::{Pairs, below};
use super::watch::{Watch, Watcher};
use crate::debug::debug_only;

/// The path of the keys API.
const PREFIX: &str = "/v2/keys";

/// Options for reading.
#[derive(Clone, Copy, Debug, Default)]
pub struct Get {
    /// Whether to return everything in a directory, with all its subdirectories.
    pub recursive: bool,
    /// Whether to sort the content of directories by key.
    pub sorted: bool,
    /// Whether a quorum must confirm the read. Otherwise the member serves its own, possibly stale,
    /// data.
    pub quorum: bool,
}

/// A write's precondition on the node's existence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PrevExist {
    /// No condition.
    #[default]
    Any,
    /// The node must exist.
    Yes,
    /// The node must not exist.
    No,
}

/// Options for writing.
#[derive(Clone, Debug, Default)]
pub struct Put {
    /// The value to write. A directory has none.
    pub value: Vec<u8>,
    /// Whether to write a directory instead of a key.
    pub dir: bool,
    /// Time to live in seconds; 0 means that the node does not expire.
    pub ttl: u64,
    /// Condition on whether the node exists.
    pub prev_exist: PrevExist,
    /// The value that the node must have; empty for no condition.
    pub prev_value: Vec<u8>,
    /// The modified index that the node must have; 0 for no condition.
    pub prev_index: u64,
}

/// Options for deleting.
#[derive(Clone, Debug, Default)]
pub struct Delete {
    /// Whether an empty directory may be deleted.
    pub dir: bool,
    /// Whether a directory may be deleted with everything in it.
    pub recursive: bool,
    /// The value that the node must have; empty for no condition.
    pub prev_value: Vec<u8>,
    /// The modified index that the node must have; 0 for no condition.
    pub prev_index: u64,
}

/// The keys API of a cluster. Keys are bytes; they are sent unchanged, even if they are not valid
/// UTF-8.
#[derive(Clone)]
pub struct Keys {
    client: Client,
    prefix: String,
}

debug_only!(Keys, |it| { client: it.client, prefix: it.prefix });

impl Client {
    /// The keys API of this cluster.
    #[must_use]
    pub fn keys(&self) -> Keys {
        self.keys_below(PREFIX)
    }

    /// Returns a keys API rooted at `prefix` instead of `/v2/keys`, such as a discovery URL's path.
    #[must_use]
    pub fn keys_below(&self, prefix: &str) -> Keys {
        Keys { client: self.clone(), prefix: prefix.trim_end_matches('/').to_owned() }
    }
}

impl Keys {
    /// Reads a key or a directory.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get(&self, key: impl AsRef<[u8]>, how: Get) -> Result<Response, Error> {
        let mut request = self.request(Method::GET, key.as_ref());
        let mut query = Pairs::default();
        query.add("recursive", how.recursive.to_string());
        query.add("sorted", how.sorted.to_string());
        query.add("quorum", how.quorum.to_string());
        request.query = query.encode();
        node::read(&self.client.send(&request, Repeat::Freely).await?)
    }

    /// Writes a value, whether the key exists or not.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<Response, Error> {
        self.put(key, Put { value: value.as_ref().to_vec(), ..Put::default() }).await
    }

    /// Writes a value if the key does not exist.
    ///
    /// # Errors
    /// See [`Error`]; code 105 if the key exists.
    pub async fn create(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<Response, Error> {
        let value = value.as_ref().to_vec();
        self.put(key, Put { value, prev_exist: PrevExist::No, ..Put::default() }).await
    }

    /// Writes a key or a directory with the options in `how`.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn put(&self, key: impl AsRef<[u8]>, how: Put) -> Result<Response, Error> {
        let mut request = self.request(Method::PUT, key.as_ref());

        let mut query = Pairs::default();
        let mut form = Pairs::default();
        if how.dir {
            query.add("dir", "true");
        } else {
            if !how.prev_value.is_empty() {
                query.add("prevValue", &how.prev_value);
            }
            form.add("value", &how.value);
        }
        add_number(&mut query, "prevIndex", how.prev_index);
        match how.prev_exist {
            PrevExist::Any => {}
            PrevExist::Yes => query.add("prevExist", "true"),
            PrevExist::No => query.add("prevExist", "false"),
        }
        add_number(&mut form, "ttl", how.ttl);
        request.query = query.encode();
        request.body = Some(Body::Form(form.encode()));

        // A create or a compare-and-swap must not be retried if it may have been executed: its
        // condition would fail the second time.
        if how.prev_exist == PrevExist::No {
            let reply = self.client.send(&request, Repeat::Unsent).await;
            return node::read(&reply.map_err(Error::of_one)?);
        }
        let is_conditional = how.prev_index != 0 || !how.prev_value.is_empty();
        let repeat = if is_conditional { Repeat::Unsent } else { Repeat::Freely };
        node::read(&self.client.send(&request, repeat).await?)
    }

    /// Gives a key a new TTL in seconds, if its modified index is still `prev_index`. The key keeps
    /// its value and gets a new index, but no watcher is woken.
    ///
    /// # Errors
    /// See [`Error`]; code 100 if the key does not exist, and 101 if it has a different index.
    pub async fn refresh(
        &self,
        key: impl AsRef<[u8]>,
        ttl: u64,
        prev_index: u64,
    ) -> Result<Response, Error> {
        let mut request = self.request(Method::PUT, key.as_ref());

        let mut query = Pairs::default();
        query.add("prevExist", "true");
        add_number(&mut query, "prevIndex", prev_index);
        request.query = query.encode();

        let mut form = Pairs::default();
        form.add("refresh", "true");
        add_number(&mut form, "ttl", ttl);
        request.body = Some(Body::Form(form.encode()));

        node::read(&self.client.send(&request, Repeat::Unsent).await?)
    }

    /// Creates a key in the directory `dir`. The server assigns names in increasing order.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn create_in_order(
        &self,
        dir: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: u64,
    ) -> Result<Response, Error> {
        let mut request = self.request(Method::POST, dir.as_ref());
        let mut form = Pairs::default();
        form.add("value", value);
        add_number(&mut form, "ttl", ttl);
        request.body = Some(Body::Form(form.encode()));
        node::read(&self.client.send(&request, Repeat::Unsent).await?)
    }

    /// Deletes a key or a directory.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn delete(&self, key: impl AsRef<[u8]>, how: Delete) -> Result<Response, Error> {
        let mut request = self.request(Method::DELETE, key.as_ref());

        let mut query = Pairs::default();
        if !how.prev_value.is_empty() {
            query.add("prevValue", &how.prev_value);
        }
        add_number(&mut query, "prevIndex", how.prev_index);
        if how.dir {
            query.add("dir", "true");
        }
        if how.recursive {
            query.add("recursive", "true");
        }
        request.query = query.encode();

        // A repeated delete would report a missing key, although the first one succeeded.
        let reply = self.client.send(&request, Repeat::Unsent).await;
        node::read(&reply.map_err(Error::of_one)?)
    }

    /// Creates a watch of a key. It begins with the first call of [`Watcher::next`].
    #[must_use]
    pub fn watch(&self, key: impl AsRef<[u8]>, how: Watch) -> Watcher {
        Watcher::new(self.client.clone(), below(&self.prefix, key.as_ref()), how)
    }

    fn request(&self, method: Method, key: &[u8]) -> Request {
        Request::new(method, below(&self.prefix, key))
    }
}

/// Adds a parameter unless it is 0, which means that the option is not set.
fn add_number(pairs: &mut Pairs, name: &'static str, number: u64) {
    if number != 0 {
        pairs.add(name, number.to_string());
    }
}
