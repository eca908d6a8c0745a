//! Builds the settings of the v3 services, for which it reads the key files of `--auth-token`.

use std::path::PathBuf;

use api::{JwtIssuer, Options, TokenIssuer};
use config::Config;
use config::auth::TokenType;

use crate::error::StartError;

pub(crate) fn load(config: &Config) -> Result<Options, StartError> {
    let tokens = match &config.auth.tokens {
        TokenType::None => TokenIssuer::None,
        TokenType::Simple => TokenIssuer::Simple,
        TokenType::Jwt { method, private_key, public_key, ttl } => {
            let keys = jwt::Keys::new(method, &read(private_key)?, &read(public_key)?)?;
            TokenIssuer::Jwt(JwtIssuer::new(keys, *ttl))
        }
    };
    Ok(Options {
        max_txn_ops: usize::try_from(config.max_txn_ops).unwrap_or(usize::MAX),
        watch_progress_notify_interval: config.serving.watch_progress_notify_interval,
        tokens,
        bcrypt_cost: config.auth.bcrypt_cost,
    })
}

fn read(path: &Option<PathBuf>) -> Result<Vec<u8>, StartError> {
    let Some(path) = path else { return Ok(Vec::new()) };
    std::fs::read(path).map_err(|source| StartError::TokenKeyFile { path: path.clone(), source })
}
