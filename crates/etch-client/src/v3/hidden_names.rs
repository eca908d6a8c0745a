//! Finds the v2 nodes that the v2 API does not list.
//!
//! Source:     console-api.md.

use proto::etch::FindRequest;

use super::ErrorKind;
use super::client::Client;
use super::error::Error;

/// Matches a key or directory whose own name begins with an underscore.
const HIDDEN: &str = "/_[^/]*/?$";
/// The most entries that a member puts into a page.
const PAGE_ENTRIES: i64 = 1000;

impl Client {
    /// Returns the paths under a v2 directory whose last element begins with `_`. `directory` has
    /// a slash at both ends. A recursive get of it and of each path returns the whole tree.
    ///
    /// Returns `None` if they cannot be listed: only etch does that, over gRPC, and with auth only
    /// for root.
    ///
    /// # Errors
    /// Fails if a member that can list them does not answer in time.
    pub async fn v2_hidden_names(&self, directory: &str) -> Result<Option<Vec<String>>, Error> {
        let Some(client) = self.as_root_of_v2().await? else { return Ok(None) };
        let mut request = FindRequest {
            v2: true,
            prefix: directory.to_owned().into(),
            limit: PAGE_ENTRIES,
            pattern: HIDDEN.to_owned(),
            is_regex: true,
            ..FindRequest::default()
        };

        let mut names = Vec::new();
        loop {
            let page = client.call_etch("/etch.Browse/Find", request.clone()).await?;
            let Some(proto::etch::Page { entries, next, .. }) = page else { return Ok(None) };
            let paths = entries.iter().map(|entry| String::from_utf8_lossy(&entry.key));
            names.extend(paths.filter(|path| path != directory).map(|path| path.into_owned()));
            if next.is_empty() {
                return Ok(Some(names));
            }
            request.from = next;
        }
    }

    /// Returns a client to which members show hidden names. To others, they silently show none.
    async fn as_root_of_v2(&self) -> Result<Option<Self>, Error> {
        // The endpoint may serve only v2, as a v2 proxy does.
        if self.check_connection().await.is_err() {
            return Ok(None);
        }

        let rights = async |is_v2_user| match self.rights(is_v2_user).await {
            Err(error) if error.is_passing() || error.kind() == ErrorKind::Timeout => Err(error),
            Err(error @ Error::DeadlineExceeded { .. }) => Err(error),
            outcome => Ok(outcome.ok().flatten().unwrap_or_default()),
        };
        let Some(v2) = rights(true).await?.v2 else { return Ok(None) };
        if v2.is_auth_on {
            return Ok(v2.is_root.then(|| self.for_store(true)));
        }

        let v3 = rights(false).await?.v3.unwrap_or_default();
        Ok(v3.is_root.then(|| self.clone()))
    }
}
