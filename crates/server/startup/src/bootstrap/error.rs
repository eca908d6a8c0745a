//! Errors of discovery with etcd's messages, and advice for the operator.

use config::{Config, V2Bootstrap};
use etch_client::v2::Error;

/// Why no cluster was found. Every error except [`ServiceError::Full`] ends the process.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    /// The discovery URL or a registered value is invalid.
    #[error("discovery: invalid URL")]
    InvalidUrl,
    /// The configured cluster size is not a number above 0.
    #[error("discovery: size key is bad")]
    BadSize,
    /// The discovery URL does not lead to a v2 keys API.
    #[error("discovery: bad discovery endpoint")]
    BadEndpoint,
    /// The ID of this member is already registered with the discovery service, by an earlier run of
    /// this member or by another member with the same URLs.
    #[error("discovery: found duplicate id")]
    DuplicateId,
    /// Two registered members have the same name.
    #[error("discovery: found duplicate name")]
    DuplicateName,
    /// All slots in the new cluster are taken by other members.
    #[error("discovery: cluster is full")]
    Full,
    /// `--discovery-proxy` is not the URL of an HTTP proxy.
    #[error("{0}")]
    BadProxy(String),
    /// The v3 cluster does not know the token.
    #[error("discovery: size key not found; put the number of members into {0}")]
    NoSize(String),
    /// The v3 cluster has refused a request, or its settings are unusable.
    #[error(transparent)]
    V3(Box<etch_client::Error>),
    /// DNS does not list the members.
    #[error("{0}")]
    Records(String),
    /// The URLs of this member do not result in a valid ID.
    #[error(transparent)]
    Id(#[from] membership::bootstrap::BootstrapError),
    /// The discovery service returned an error or no response.
    #[error(transparent)]
    Service(Error),
}

impl From<Error> for ServiceError {
    fn from(error: Error) -> Self {
        match error {
            Error::InvalidJson | Error::EmptyBody => Self::BadEndpoint,
            Error::Endpoint(_) => Self::InvalidUrl,
            error => Self::Service(error),
        }
    }
}

impl ServiceError {
    /// Returns whether the error may be temporary, so that the request should be repeated.
    pub(crate) fn is_temporary(&self) -> bool {
        use Error::{DeadlineExceeded, Failed, Unavailable};
        matches!(self, Self::Service(Unavailable(_) | Failed(_) | DeadlineExceeded))
    }

    /// Returns whether the discovery service has already deleted the events from which a watch was
    /// to start.
    pub(crate) fn is_history_lost(&self) -> bool {
        matches!(self, Self::Service(error) if error.is_code(401))
    }

    /// Logs advice for the operator on how to solve the problem behind this error.
    pub(crate) fn advise(&self, service: &V2Bootstrap, config: &Config) {
        let name = &config.flags.name;
        let url = &service.url;
        match self {
            Self::DuplicateId => {
                let data_dir = config.flags.data_dir.display();
                tracing::error!(
                    "member {name:?} has previously registered with discovery service token ({url})."
                );
                tracing::error!(
                    "But etcd could not find valid cluster configuration in the given data dir ({data_dir})."
                );
                tracing::info!(
                    "Please check the given data dir path if the previous bootstrap succeeded"
                );
                tracing::info!("or use a new discovery token if the previous bootstrap failed.");
            }
            Self::DuplicateName => {
                tracing::error!(
                    "member with duplicated name has registered with discovery service token({url})."
                );
                tracing::error!("please check (cURL) the discovery token for more information.");
                tracing::error!(
                    "please do not reuse the discovery token and generate a new one to bootstrap the cluster."
                );
            }
            _ => {
                tracing::error!("failed to join discovery cluster ({self})");
                tracing::info!(
                    "discovery token {url} was used, but failed to bootstrap the cluster."
                );
                tracing::info!("please generate a new discovery token and try to bootstrap again.");
            }
        }
    }
}
