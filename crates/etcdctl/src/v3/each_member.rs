//! Queries all members concurrently, even without a quorum.

use std::time::Duration;

use cli::Stop;
use etch_client::etcdserverpb::{MemberListRequest, StatusRequest};
use etch_client::{Client, Error};
use futures_util::future::join_all;

use super::session::{Session, failed};

/// Timeout for asking an endpoint which member it is.
const IDENTIFY_TIME: Duration = Duration::from_secs(1);

/// The members, each with its name and a client that asks only it.
pub(super) struct EachMember(Vec<(String, Result<Client, Error>)>);

/// The name of a member with its response, or with the reason why there is none.
pub(super) type Responses<T> = Vec<(String, Result<T, String>)>;

impl EachMember {
    /// Finds the members. An endpoint given by the user takes precedence over the URLs that its
    /// member advertises, which may not be reachable from here.
    pub(super) async fn find(session: &Session) -> Result<Self, Stop> {
        let client = &session.client;
        let listed =
            client.member_list(MemberListRequest { linearizable: false }).await.map_err(failed)?;
        let identify = async |endpoint: String| {
            let only = client.only(&endpoint);
            let status = only.with_time_limit(Some(IDENTIFY_TIME)).status(StatusRequest {}).await;
            Some((status.ok()?.header?.member_id, only))
        };
        let named: Vec<_> = join_all(client.endpoints().into_iter().map(identify))
            .await
            .into_iter()
            .flatten()
            .collect();
        let mut members = Vec::new();
        for member in listed.members.into_iter().filter(|member| !member.client_urls.is_empty()) {
            let own =
                named.iter().find(|(id, _)| *id == member.id).map(|(_, only)| Ok(only.clone()));
            members.push((
                member.name,
                own.unwrap_or_else(|| client.with_members(member.client_urls)),
            ));
        }
        members.sort_by(|one, other| one.0.cmp(&other.0));
        Ok(Self(members))
    }

    /// Sends each member a request that only etch supports.
    pub(super) async fn ask<T>(
        &self,
        ask: impl AsyncFn(&Client) -> Result<Option<T>, Error>,
    ) -> Responses<T> {
        let one = async |(name, client): &(String, Result<Client, Error>)| {
            let response = match client {
                Ok(client) => ask(client).await,
                Err(error) => Err(error.clone()),
            };
            let response = response
                .map_err(|error| error.connection_failure().unwrap_or_else(|| error.to_string()));
            (
                name.clone(),
                response.and_then(|response| {
                    response.ok_or_else(|| "it is not etch 0.3 or later".to_owned())
                }),
            )
        };
        join_all(self.0.iter().map(one)).await
    }
}
