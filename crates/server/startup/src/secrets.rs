//! Reads the files with the root password, the join secret and the archive's key.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use archive::Identities;
use config::{Config, secret};
use runtime::hello::JoinKey;

use crate::error::StartError;

const JOIN_SECRET_BYTES: RangeInclusive<usize> = 16..=1024;

pub(crate) struct Secrets {
    pub(crate) root_password: Option<String>,
    pub(crate) join_key: JoinKey,
    pub(crate) archive_keys: Identities,
}

impl Secrets {
    pub(crate) fn read(
        Config { auth, automatic, initial_cluster_token, .. }: &Config,
    ) -> Result<Self, StartError> {
        let join_secret = read("join-secret-file", &automatic.secret_file, |text| {
            secret::line(text, JOIN_SECRET_BYTES)
        })?;
        Ok(Self {
            root_password: read("root-password-file", &auth.root_password_file, secret::password)?,
            join_key: JoinKey::new(initial_cluster_token, &join_secret.unwrap_or_default()),
            archive_keys: read("archive-identity-file", &automatic.identity_file, str::parse)?
                .unwrap_or_default(),
        })
    }
}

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
