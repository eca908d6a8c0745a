//! Builds the settings of the v3 services, for which it reads the key files of `--auth-token`.

use std::path::PathBuf;
use std::sync::Arc;

use api::{JwtIssuer, Options, TokenIssuer};
use config::Config;
use config::auth::TokenType;
use tls::Watched;

use crate::error::StartError;

pub(crate) fn load(config: &Config) -> Result<Options, StartError> {
    let tokens = match (&config.tokens, token_keys(&config.tokens)?) {
        (TokenType::Jwt { ttl, private_key, public_key, .. }, Some(keys)) => {
            let issuer = JwtIssuer::new(keys.value(), *ttl);

            // The issuer gets new keys whenever their files change.
            let renewed = Arc::clone(&issuer);
            let paths = private_key.iter().chain(public_key);
            crate::renewal::follow(paths, keys, move |keys| renewed.renew(keys));
            TokenIssuer::Jwt(issuer)
        }
        (TokenType::Simple, _) => TokenIssuer::Simple,
        _ => TokenIssuer::None,
    };

    Ok(Options {
        max_txn_ops: usize::try_from(config.flags.max_txn_ops).unwrap_or(usize::MAX),
        watch_progress_notify_interval: config.watch_progress_interval(),
        tokens,
        bcrypt_cost: config.bcrypt_cost,
        dns: dns(config),
        audit: None,
        is_member_list_open: config.flags.auth_open_member_list,
    })
}

pub(crate) fn dns(config: &Config) -> Option<api::Dns> {
    let dns = config.dns.clone()?;
    let addresses = dns.addresses.iter().map(ToString::to_string).collect();
    Some(api::Dns { addresses, prefix: dns.prefix, zones: dns.zones })
}

/// Reads the keys, if tokens are signed.
pub(crate) fn token_keys(
    tokens: &TokenType,
) -> Result<Option<Watched<api::jwt::Keys>>, StartError> {
    let TokenType::Jwt { method, private_key, public_key, .. } = tokens.clone() else {
        return Ok(None);
    };

    let paths = private_key.iter().chain(&public_key).cloned().collect();
    let load = move || Ok(api::jwt::Keys::new(&method, &read(&private_key)?, &read(&public_key)?)?);
    Watched::new(paths, load).map(Some)
}

/// Reads a key file. Without a path, the key is empty.
fn read(path: &Option<PathBuf>) -> Result<Vec<u8>, StartError> {
    let Some(path) = path else { return Ok(Vec::new()) };
    std::fs::read(path).map_err(|source| StartError::TokenKeyFile { path: path.clone(), source })
}
