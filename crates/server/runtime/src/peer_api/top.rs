//! `/etch/top` on the peer port: a member counts its clients' requests for another one.

use std::time::Duration;

use futures_util::future::join;
use http::{Method, StatusCode};
use membership::Member;
use peers::PeerReply;
use peers::client::{Call, ClientError, PeerResponse};
use prost::Message as _;
use proto::etch::{TopRequest, TopResponse};

use crate::handle::{Handle, LoadCounter};
use crate::peer_api::replies::reply;

pub(crate) const PATH: &str = "/etch/top";
/// Time allowed for a response, on top of the measurement's duration.
const TIMEOUT_EXTRA: Duration = Duration::from_secs(2);

impl Handle {
    /// Sets the function behind [`Handle::top_of`]. Only the first call counts.
    pub fn count_load_with(&self, counter: LoadCounter) {
        self.inner().load_counter.get_or_init(|| counter);
    }

    /// Asks a member to count its requests.
    ///
    /// # Errors
    /// The reason why the member returned no counts.
    pub async fn top_of(
        &self,
        member: &Member,
        request: TopRequest,
    ) -> Result<TopResponse, String> {
        if member.id == self.local() {
            return self.own_top(request).await;
        }

        let call =
            Call { method: Method::POST, body: request.encode_to_vec().into(), ..Call::get(PATH) };
        let timeout = Duration::from_millis(request.duration_ms.unsigned_abs()) + TIMEOUT_EXTRA;

        let mut failure = ClientError::NoUrl.to_string();
        for url in &member.peer_urls {
            // Another member may listen at this URL, and the response with the counts names only
            // the cluster. So also request the status, which names the member.
            let (response, status) =
                join(self.inner().calls.call(url, &call, timeout), self.status_at(url)).await;
            let is_stranger = status.is_ok_and(|status| !self.is_status_of(member, &status));

            match response.map(|response| self.parse_top(response)) {
                Ok(Ok(_)) if is_stranger => {
                    failure = "another member responds at its address".to_owned();
                }
                Ok(top) => return top,
                Err(error) => failure = error.to_string(),
            }
        }
        Err(failure)
    }

    fn parse_top(&self, response: PeerResponse) -> Result<TopResponse, String> {
        match response.status {
            StatusCode::NOT_FOUND => Err("it runs Go's etcd".to_owned()),
            _ if response.cluster_id() != Some(self.cluster_id()) => {
                Err("the server at its address is not a member of this cluster".to_owned())
            }
            StatusCode::OK => TopResponse::decode(response.body).map_err(|error| error.to_string()),
            _ => Err(String::from_utf8_lossy(&response.body).into_owned()),
        }
    }

    async fn own_top(&self, request: TopRequest) -> Result<TopResponse, String> {
        let count = self.inner().load_counter.get().ok_or("it is starting")?;
        count(request).await
    }
}

pub(crate) async fn respond(handle: &Handle, body: &[u8]) -> PeerReply {
    let Ok(request) = TopRequest::decode(body) else {
        return reply(StatusCode::BAD_REQUEST, "text/plain", "invalid request");
    };
    match handle.own_top(request).await {
        Ok(top) => reply(StatusCode::OK, "application/protobuf", top.encode_to_vec()),
        Err(error) => reply(StatusCode::SERVICE_UNAVAILABLE, "text/plain", error),
    }
}
