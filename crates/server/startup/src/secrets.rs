//! Reads the files with the root password, the join secret and the archive's key.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use archive::Identities;
use config::{Config, secret};
use runtime::hello::JoinKey;
use tls::Watched;

use crate::error::StartError;

const JOIN_SECRET_BYTES: RangeInclusive<usize> = 16..=1024;

pub(crate) struct Secrets {
    pub(crate) root_password: Option<String>,
    pub(crate) join_key: Watched<JoinKey>,
    pub(crate) archive_keys: Identities,
}

impl Secrets {
    pub(crate) fn read(Config { flags, automatic, .. }: &Config) -> Result<Self, StartError> {
        let path = automatic.secret_file.clone();
        let token = flags.initial_cluster_token.clone();
        let join_key = Watched::new(path.iter().cloned().collect(), move || {
            let parse = |text: &str| secret::line(text, JOIN_SECRET_BYTES);
            let secret = read("join-secret-file", &path, parse);
            secret.map(|secret| JoinKey::new(&token, &secret.unwrap_or_default()))
        })?;

        let root_password =
            read("root-password-file", &flags.root_password_file, secret::password)?;
        let archive_keys = read("archive-identity-file", &automatic.identity_file, str::parse)?;
        Ok(Self { root_password, join_key, archive_keys: archive_keys.unwrap_or_default() })
    }
}

/// Returns a key that changes with `--join-secret-file`.
pub(crate) fn follow_join_key(config: &Config, watched: Watched<JoinKey>) -> JoinKey {
    let key = JoinKey::clone(&watched.value());
    if let Some(path) = &config.automatic.secret_file {
        let key = key.clone();
        crate::renewal::follow(std::iter::once(path), watched, move |new| key.renew(&new));
    }
    key
}

/// Reads and parses the file that `flag` names. Returns `None` if the flag is not set.
fn read<T>(
    flag: &'static str,
    path: &Option<PathBuf>,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, StartError> {
    let Some(path) = path else { return Ok(None) };
    let parsed = secret::read(path)
        .map_err(|error| datadir::reason_of(&error))
        .and_then(|text| parse(&text));
    parsed.map(Some).map_err(|reason| StartError::Secret { flag, path: path.clone(), reason })
}
