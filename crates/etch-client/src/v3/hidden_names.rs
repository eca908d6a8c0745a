//! Finds the v2 nodes that the v2 API does not list.
//!
//! Source:     console-api.md.

use proto::etch::{FindRequest, SummaryRequest, SummaryResponse};

use super::ErrorKind;
use super::browse::FindPages;
use super::client::Client;
use super::error::Error;

/// Matches a key or directory whose own name begins with an underscore.
const HIDDEN: &str = "/_[^/]*/?$";

/// What a cluster tells about the v2 nodes whose names begin with `_`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HiddenNames {
    /// All their paths. A recursive get of the directory and of each path returns the whole tree.
    Listed(Vec<String>),
    /// There are some, which only root may list.
    Withheld,
    /// The endpoint cannot tell: it runs Go's etcd, or does not serve gRPC.
    Unknown,
}

impl Client {
    /// Returns the hidden nodes under a v2 directory, which has a slash at both ends.
    ///
    /// # Errors
    /// Fails if a member that can list them does not answer in time.
    pub async fn v2_hidden_names(&self, directory: &str) -> Result<HiddenNames, Error> {
        // The endpoint may serve only v2, as a v2 proxy does.
        if self.check_connection().await.is_err() {
            return Ok(HiddenNames::Unknown);
        }
        let Some(client) = self.as_root_of_v2().await? else {
            return self.check_hidden_names(directory).await;
        };

        let request = FindRequest {
            v2: true,
            prefix: directory.to_owned().into(),
            pattern: HIDDEN.to_owned(),
            is_regex: true,
            ..FindRequest::default()
        };

        let mut pages = FindPages::new(client, request);
        let mut names = Vec::new();
        loop {
            let entries = match pages.next().await {
                Ok(Some(entries)) => entries,
                Ok(None) => return Ok(HiddenNames::Listed(names)),
                Err(error) if error.code() == Some(tonic::Code::Unimplemented) => {
                    return Ok(HiddenNames::Unknown);
                }
                Err(error) => return Err(error),
            };

            // The directory itself matches if its own name is hidden, but it is not under itself.
            let paths = entries.iter().map(|entry| String::from_utf8_lossy(&entry.key));
            names.extend(paths.filter(|path| path != directory).map(|path| path.into_owned()));
        }
    }

    /// Asks whether the directory has hidden names. Unlike listing them, this does not need root.
    async fn check_hidden_names(&self, directory: &str) -> Result<HiddenNames, Error> {
        let request = SummaryRequest {
            v2: true,
            prefix: directory.to_owned().into(),
            checks_hidden: true,
            ..SummaryRequest::default()
        };
        let summary = self.as_v2_user()?.call_etch("/etch.Browse/Summary", request).await;
        Ok(match unless_refused::<SummaryResponse>(summary)?.has_hidden {
            Some(false) => HiddenNames::Listed(Vec::new()),
            Some(true) => HiddenNames::Withheld,
            None => HiddenNames::Unknown,
        })
    }

    /// Returns a client that members treat as root of v2; `None` if this user is not root. Members
    /// show hidden names only to root, and give others an empty list instead of an error.
    async fn as_root_of_v2(&self) -> Result<Option<Self>, Error> {
        let v2_user = self.as_v2_user()?;
        let Some(v2) = unless_refused(v2_user.rights(true).await)?.v2 else { return Ok(None) };
        if v2.is_auth_on {
            return Ok(v2.is_root.then_some(v2_user));
        }

        // While v2 auth is off, the user's rights in v3 decide.
        let v3 = unless_refused(self.rights(false).await)?.v3.unwrap_or_default();
        Ok(v3.is_root.then(|| self.clone()))
    }
}

/// Returns an empty response if the member refuses or lacks the method, which a retry would not change.
fn unless_refused<T: Default>(outcome: Result<Option<T>, Error>) -> Result<T, Error> {
    match outcome {
        Err(error) if error.is_passing() || error.kind() == ErrorKind::Timeout => Err(error),
        Err(error @ Error::DeadlineExceeded { .. }) => Err(error),
        Ok(Some(response)) => Ok(response),
        Ok(None) | Err(_) => Ok(T::default()),
    }
}
