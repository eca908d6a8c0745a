//! Discovery through keys in another v3 cluster, in the layout of etcd 3.6.
//!
//! Invariants: the members are those that registered first. Registering again keeps the position.
//! Source:     Go's etcd.

use std::time::Duration;

use config::bootstrap::{cluster_text, parse_initial_cluster};
use config::{Config, V3Bootstrap};
use etch_client::etcdserverpb::{PutRequest, RangeRequest};
use etch_client::{Client, Error, User, prefix_end};
use types::error::GrpcCode;

use super::ServiceError;
use super::v2::own_id;

/// Interval for polling the registered members.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Backoff after the service could not be reached.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);

/// Registers this member, waits for all others, and returns the initial cluster.
pub(crate) async fn join(service: &V3Bootstrap, config: &Config) -> Result<String, ServiceError> {
    let directory = format!("/_etcd/registry/{}", service.token.trim_matches('/'));
    let own = vec![(config.flags.name.clone(), config.flags.initial_advertise_peer_urls.clone())];
    let key = format!("{directory}/members/{}", own_id(&service.token, config)?).into();
    let own = PutRequest { key, value: cluster_text(&own).into(), ..PutRequest::default() };

    let client = connect(service)?;
    loop {
        match wait(&client, &directory, &own).await {
            Err(ServiceError::V3(error)) if is_temporary(&error) => {
                tracing::warn!(%error, "failed to get from discovery server; retrying");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            ended => return ended,
        }
    }
}

/// One attempt of [`join`]. `own` is the request that registers this member.
async fn wait(client: &Client, directory: &str, own: &PutRequest) -> Result<String, ServiceError> {
    client.authenticate().await?;
    let size = cluster_size(client, directory).await?;

    let prefix = format!("{directory}/members/");
    let range_end = prefix_end(prefix.as_bytes()).into();
    let list = RangeRequest { key: prefix.into(), range_end, ..RangeRequest::default() };
    let mut logged_count = 0;
    loop {
        // The members that registered first form the cluster.
        let mut found = client.range(list.clone()).await?.kvs;
        found.sort_by_key(|pair| pair.create_revision);
        found.truncate(size);

        let is_admitted = found.iter().any(|pair| pair.key == own.key);
        let is_complete = found.len() == size;
        match (is_admitted, is_complete) {
            (false, true) => return Err(ServiceError::Full),
            (false, false) => drop(client.put(own.clone()).await?),
            (true, false) => tokio::time::sleep(POLL_INTERVAL).await,
            (true, true) => {
                let members: Vec<_> =
                    found.iter().map(|pair| String::from_utf8_lossy(&pair.value)).collect();
                return match parse_initial_cluster(&members.join(",")) {
                    Ok(cluster) if cluster.len() == size => Ok(cluster_text(&cluster)),
                    // Parsing merges the entries that have the same name.
                    Ok(_) => Err(ServiceError::DuplicateName),
                    Err(_) => Err(ServiceError::InvalidUrl),
                };
            }
        }

        if found.len() != logged_count {
            logged_count = found.len();
            tracing::info!(found = found.len(), size, "waiting for peers from discovery service");
        }
    }
}

/// Reads the number of members that the new cluster is to have.
async fn cluster_size(client: &Client, directory: &str) -> Result<usize, ServiceError> {
    let key = format!("{directory}/_config/size");
    let request = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
    let response = client.range(request).await?;
    let pair = response.kvs.first().ok_or(ServiceError::NoSize(key))?;

    match String::from_utf8_lossy(&pair.value).trim().parse() {
        Ok(0) | Err(_) => Err(ServiceError::BadSize),
        Ok(size) => Ok(size),
    }
}

pub(super) fn connect(service: &V3Bootstrap) -> Result<Client, ServiceError> {
    let (keep_alive_time, keep_alive_timeout) = service.keep_alive;
    let client = Client::new(etch_client::Config {
        is_tls_default: service.is_tls_default,
        user: service.user.clone().map(|(name, password)| User::Password { name, password }),
        dial_timeout: service.dial_timeout,
        keep_alive_time,
        keep_alive_timeout,
        tls: service.tls.clone(),
        ..etch_client::Config::new(service.endpoints.clone())
    })?;
    Ok(client.with_time_limit(Some(service.request_timeout)))
}

/// Only wrong credentials and missing permissions are certain to be permanent.
fn is_temporary(error: &Error) -> bool {
    let has_code = |code: GrpcCode| error.code().is_some_and(|found| found as i32 == code as i32);
    !has_code(GrpcCode::InvalidArgument) && !has_code(GrpcCode::PermissionDenied)
}

impl From<Error> for ServiceError {
    fn from(error: Error) -> Self {
        Self::V3(Box::new(error))
    }
}
