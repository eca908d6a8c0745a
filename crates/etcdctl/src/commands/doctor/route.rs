//! The way from `doctor` to one member's client port.

use etch_client::etcdserverpb::Member;
use etch_client::proto::etch::{MemberState, MembersResponse};
use etch_client::{Client, Error, ErrorKind, Failure};

/// All that is needed to reach a member.
pub(super) struct Route {
    client: Client,
    member: Member,
    members: Vec<Member>,
    /// The client URLs that no other member advertises.
    own_urls: Vec<String>,
    /// The user's endpoint at which the member has responded, if there is one.
    pub(super) endpoint: Option<String>,
}

impl Route {
    pub(super) fn new(client: &Client, cluster: &MembersResponse, member: &MemberState) -> Self {
        Self {
            client: client.clone(),
            member: listed(member),
            members: cluster.members.iter().map(listed).collect(),
            own_urls: diagnosis::own_urls(cluster, member),
            endpoint: None,
        }
    }

    /// Returns a client whose requests go to this member and to no other.
    pub(super) async fn reach(&self) -> Result<Client, Error> {
        // Prefer the user's endpoint, so that results appear under that name. If it is a proxy, the
        // ID check fails, and the member's URLs are tried.
        if let Some(endpoint) = &self.endpoint {
            let there = Member { client_urls: vec![endpoint.clone()], ..self.member.clone() };
            match self.client.only(endpoint).reach_member(&there, &[]).await {
                Err(error) if error.kind() == ErrorKind::Unreachable => {}
                outcome => return outcome,
            }
        }
        self.client.reach_member(&self.member, &self.members).await
    }

    /// Returns a client for the server that has taken over the member's own URLs, if the `error`
    /// from [`Self::reach`] shows that there may be one.
    pub(super) fn stranger(&self, error: &Error) -> Option<Client> {
        if self.own_urls.is_empty() || !matches!(error, Error::Unsent(Failure::WrongMember(_))) {
            return None;
        }
        self.client.with_members(self.own_urls.clone()).ok()
    }

    /// Returns where the member is expected, for messages.
    pub(super) fn address(&self) -> String {
        let urls = if self.own_urls.is_empty() { &self.member.client_urls } else { &self.own_urls };
        self.endpoint.clone().unwrap_or_else(|| urls.join(", "))
    }
}

fn listed(member: &MemberState) -> Member {
    Member {
        id: member.id,
        client_urls: member.client_urls.clone(),
        peer_urls: member.peer_urls.clone(),
        ..Member::default()
    }
}
