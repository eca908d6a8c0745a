//! Opens the data directory, after creating or repairing its files if necessary.

use std::io;
use std::time::{Duration, Instant};

use config::{ClusterState, Config};
use membership::Member;
use peers::client::Client;
use runtime::Options;
use runtime::boot::{self, BootError, Booted, BootstrapData, Found};

use crate::bootstrap::{self, Attempt};
use crate::error::StartError;
use crate::repair;

/// How long a start waits for the lock on the data directory, because the previous process may
/// still be stopping.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_BACKOFF: Duration = Duration::from_millis(50);
/// Huge pages waste some tens of megabytes. A member whose store may use less than this cannot spare
/// them.
const HUGE_PAGES_STORE_BYTES_MIN: usize = 512 << 20;

/// An open data directory.
pub(crate) struct Opened {
    pub(crate) booted: Booted,
    /// The members that are known before the log is applied, from a bootstrap or a repair.
    pub(crate) known: Vec<Member>,
}

/// Opens the data directory, bootstrapping it if needed.
pub(crate) async fn or_bootstrap(
    config: &Config,
    options: &Options,
    client: &Client,
) -> Result<Opened, StartError> {
    let has_log = boot::has_log(options)
        .map_err(|source| StartError::System { operation: "look for log", source })?;
    if has_log {
        if config.v2_bootstrap.is_some() {
            tracing::warn!(
                "discovery token is ignored since cluster already initialized; valid logs are found"
            );
        }
        let opened = or_repair(config, options, client, None).await?;

        // If the first start of a new cluster's member was interrupted, its log may lack the initial
        // members. The files are then closed, and the bootstrap is repeated.
        let must_bootstrap_again = opened.booted.found == Found::Unbootstrapped
            && config.flags.initial_cluster_state == ClusterState::New;
        if !must_bootstrap_again {
            return Ok(opened);
        }
    }

    let attempt = if has_log { Attempt::Again } else { Attempt::First };
    let plan = bootstrap::plan(config, client, attempt).await?;
    let booted = open_with(options, Some(plan.bootstrap_data)).await?;
    Ok(Opened { booted, known: plan.peers })
}

/// Opens the data directory, and begins a repair if its files are corrupt. Unlike
/// [`or_bootstrap`], this creates a log only from `bootstrap_data`.
pub(crate) async fn or_repair(
    config: &Config,
    options: &Options,
    client: &Client,
    bootstrap_data: Option<BootstrapData>,
) -> Result<Opened, StartError> {
    match open_with(options, bootstrap_data).await {
        Ok(booted) => Ok(Opened { booted, known: Vec::new() }),
        Err(StartError::Boot(error)) => {
            let known = repair::begin(config, options, client, error).await?;
            let booted = open_with(options, None).await?;
            Ok(Opened { booted, known })
        }
        Err(error) => Err(error),
    }
}

/// Opens the data directory on a blocking thread.
async fn open_with(
    options: &Options,
    bootstrap_data: Option<BootstrapData>,
) -> Result<Booted, StartError> {
    let options = options.clone();
    let opened =
        tokio::task::spawn_blocking(move || open_with_retry(&options, bootstrap_data.as_ref()));
    let booted = opened.await.map_err(|error| StartError::System {
        operation: "open data directory",
        source: io::Error::other(error),
    })??;
    Ok(booted)
}

/// Opens the data directory; retries for a while if another process has locked it.
fn open_with_retry(
    options: &Options,
    bootstrap_data: Option<&BootstrapData>,
) -> Result<Booted, BootError> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    let mut has_warned = false;
    loop {
        let open = || boot::open(options, bootstrap_data);

        // Huge pages speed up loading a large database, but waste memory that a small member lacks.
        let has_room = options.store.total_bytes >= HUGE_PAGES_STORE_BYTES_MIN;
        let opened =
            if has_room { platform::with_huge_pages(&options.paths.db(), open) } else { open() };

        match opened {
            Err(BootError::InUse { path }) if Instant::now() < deadline => {
                if !has_warned {
                    has_warned = true;
                    tracing::warn!(path = %path.display(), "db file is flocked by another process");
                }
                std::thread::sleep(LOCK_BACKOFF);
            }
            result => return result,
        }
    }
}
