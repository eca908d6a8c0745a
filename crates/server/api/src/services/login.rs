//! The `Authenticate` method: verifies a password and issues a token.

use std::sync::Arc;

use apply::Response as Applied;
use bytes::Bytes;
use proto::etcdserverpb as pb;
use rand::distr::{Alphabetic, SampleString as _};
use runtime::Release;
use types::EtcdError;

use crate::call::Call;
use crate::error::Result;
use crate::tokens::TokenIssuer;
use crate::{reply, shared_roots};

/// Number of random letters in a simple token.
const SECRET_LETTERS: usize = 16;
/// From this release of Go's etcd on, a simple token ends with its log entry's index minus one.
const PREVIOUS_INDEX_FROM: [u16; 3] = [3, 5, 3];

/// The stored hash that a password has matched, and the auth revision at which it was read.
pub(crate) struct Verified {
    pub(crate) hash: Bytes,
    pub(crate) revision: u64,
}

pub(crate) async fn authenticate(
    call: &mut Call,
    request: pb::AuthenticateRequest,
) -> Result<pb::AuthenticateResponse> {
    let pb::AuthenticateRequest { name, password } = request;

    // Another member may have just acknowledged a new user or a new password.
    call.handle().linearize().await?;

    loop {
        let checked = verify_password(call, &name, password.as_bytes()).await?;
        shared_roots::compare(call, &name, password.as_bytes(), &checked.hash).await?;

        // The auth revision is read again, because bcrypt is slow. A JWT with the revision from
        // before the check could be outdated already.
        let verified = stored_hash(call, &name).await?;
        let token = match &call.api.options.tokens {
            TokenIssuer::None => return Err(EtcdError::AuthFailed.into()),
            TokenIssuer::Simple => issue_simple(call, &name).await?,
            TokenIssuer::Jwt(issuer) => Arc::clone(issuer).issue(&name, &verified).await?,
        };

        // If the password has changed meanwhile, the token is discarded and the login starts over.
        if stored_hash(call, &name).await?.hash == checked.hash {
            return Ok(pb::AuthenticateResponse { header: Some(call.current_header()), token });
        }
    }
}

/// Compares a password with the hash that this member has for the user.
pub(crate) async fn verify_password(call: &Call, name: &str, password: &[u8]) -> Result<Verified> {
    // An unknown user goes through the same slow check, so that the response time does not reveal
    // which names exist.
    let stored = match stored_hash(call, name).await {
        Err(EtcdError::AuthFailed) => None,
        stored => Some(stored?),
    };

    let hash = stored.as_ref().map(|stored| String::from_utf8_lossy(&stored.hash).into_owned());
    let client = call.caller.address.map(|address| address.ip());
    let checked = call.api.passwords.check(client, name, hash, password.to_vec()).await;
    let is_right = checked.map_err(EtcdError::from)?;
    if !is_right {
        tracing::warn!(user = format!("{name:.256}"), "wrong password, or no such user");
        return Err(EtcdError::AuthFailed.into());
    }
    Ok(stored.ok_or(EtcdError::AuthFailed)?)
}

async fn stored_hash(call: &Call, name: &str) -> std::result::Result<Verified, EtcdError> {
    call.handle()
        .with_machine(|machine| {
            let store = machine.auth();
            Ok(Verified { hash: store.password_hash(name)?, revision: store.revision() })
        })
        .await
}

/// Makes a new token known to all members through the log.
async fn issue_simple(call: &mut Call, name: &str) -> Result<String> {
    let secret = random_secret();
    let login = pb::InternalAuthenticateRequest {
        name: name.to_owned(),
        password: String::new(),
        simple_token: secret.clone(),
    };
    let done = call.propose(|entry| entry.authenticate = Some(login)).await?;
    let Applied::LoggedIn(index) = done.response else {
        return Err(reply::mismatch(&done.response));
    };

    // The client may present the token to any member. etch ignores the index in a token, so the
    // token gets the index that the members running Go's etcd expect.
    let peers = call.handle().peer_releases();
    let expects_previous = peers
        .iter()
        .any(|peer| matches!(peer, Some(Release::Go(version)) if *version >= PREVIOUS_INDEX_FROM));
    let token_index = if expects_previous { index.0 - 1 } else { index.0 };
    Ok(format!("{secret}.{token_index}"))
}

pub(super) fn random_secret() -> String {
    Alphabetic.sample_string(&mut rand::rng(), SECRET_LETTERS)
}
