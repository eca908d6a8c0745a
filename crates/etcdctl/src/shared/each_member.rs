//! Queries all members concurrently, even without a quorum.

use cli::Stop;
use etch_client::etcdserverpb::Member;
use etch_client::{Client, Error};
use futures_util::future::join_all;

use super::session::{Session, failed};

/// The members that have started, sorted by name.
pub(crate) struct EachMember {
    client: Client,
    members: Vec<Member>,
}

/// The name of a member with its response, or with the reason why there is none.
pub(crate) type Responses<T> = Vec<(String, Result<T, String>)>;

impl EachMember {
    /// Lists the members.
    pub(crate) async fn find(session: &Session) -> Result<Self, Stop> {
        let client = session.client.clone();
        let mut members = client.cluster_members(false).await.map_err(failed)?;
        members.retain(|member| !member.client_urls.is_empty());
        members.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(Self { client, members })
    }

    /// Sends each member a request that only etch supports. The members are reached anew each
    /// time, because one may have started or stopped since the last request.
    pub(crate) async fn ask<T>(
        &self,
        ask: impl AsyncFn(&Client) -> Result<Option<T>, Error>,
    ) -> Responses<T> {
        // All members are reached first. Otherwise `top` would count the search for one member as
        // load on another.
        let reach = |member| self.client.reach_member(member, &self.members);
        let clients = join_all(self.members.iter().map(reach)).await;

        let ask_member = async |(member, client): (&Member, Result<Client, Error>)| {
            let response = match client {
                Ok(client) => ask(&client).await,
                Err(error) => Err(error),
            };
            let response = match response {
                Ok(Some(response)) => Ok(response),
                Ok(None) => Err("it is not etch".to_owned()),
                Err(error) => Err(error.root_cause().text),
            };
            (member.name.clone(), response)
        };
        join_all(self.members.iter().zip(clients).map(ask_member)).await
    }
}
