//! `/version`, which every release serves, even without the v2 API.

use http::Method;
use serde::Deserialize;

use super::cluster::{Client, Repeat};
use super::error::Error;
use super::exchange::Request;

/// The versions that a member reports.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Versions {
    /// Version of the member, such as `3.5.21`.
    #[serde(rename = "etcdserver")]
    pub server: String,
    /// The cluster version, such as `3.5.0`, or `not_decided`.
    #[serde(rename = "etcdcluster")]
    pub cluster: String,
}

impl Client {
    /// Returns the versions of the first endpoint that responds.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn versions(&self) -> Result<Versions, Error> {
        let reply = self.send(&Request::new(Method::GET, "/version"), Repeat::Freely).await?;
        serde_json::from_slice(&reply.body).map_err(|_| Error::InvalidJson)
    }
}
