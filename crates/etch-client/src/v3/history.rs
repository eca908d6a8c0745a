//! etch-only methods: change history, used space, limits, archive status and request statistics.
//!
//! Source:     history-api.md.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use proto::etch::{RaiseVersionRequest, RaiseVersionResponse};
use tonic::Code;

use super::client::{Client, Repeat};
use super::error::Error;

pub use proto::etch::{
    ArchiveBaseRequest, ArchiveBaseResponse, ArchiveStatusRequest, ArchiveStatusResponse, Change,
    ChangesRequest, ChangesResponse, HeldBackClient, HeldBackResponse, ListLimitsRequest,
    ListLimitsResponse, MembersRequest, MembersResponse, MomentRequest, MomentResponse, Place,
    PrefixUse, SpaceRequest, SpaceResponse, SpaceSum, TopRequest, TopResponse, Usage,
};

impl Client {
    /// Lists changes with their times and authors, newest first. Returns `None` if no endpoint is etch.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member answers in time.
    pub async fn changes(&self, request: ChangesRequest) -> Result<Option<ChangesResponse>, Error> {
        self.for_store(request.v2).call_etch("/etch.History/Changes", request).await
    }

    /// Finds the revision that was current at a time. Returns `None` if no endpoint is etch.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn moment(&self, request: MomentRequest) -> Result<Option<MomentResponse>, Error> {
        self.for_store(request.v2).call_etch("/etch.History/Moment", request).await
    }

    /// Adds up one page of the space that live and old revisions take. Returns `None` if no endpoint
    /// has this method.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn space(&self, request: SpaceRequest) -> Result<Option<SpaceResponse>, Error> {
        self.call_etch("/etch.History/Space", request).await
    }

    /// Asks one member for the use of each limited prefix. Returns `None` if no endpoint has this method.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn list_limits(&self) -> Result<Option<ListLimitsResponse>, Error> {
        self.call_etch("/etch.Limits/List", ListLimitsRequest {}).await
    }

    /// Asks one member for its archiving progress. Returns `None` if no endpoint is etch.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn archive_status(&self) -> Result<Option<ArchiveStatusResponse>, Error> {
        self.call_etch("/etch.Archive/Status", ArchiveStatusRequest {}).await
    }

    /// Asks one member for the state of all members, and for its findings. Returns `None` if no
    /// endpoint is etch.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn member_states(&self) -> Result<Option<MembersResponse>, Error> {
        self.call_etch("/etch.Browse/Members", MembersRequest {}).await
    }

    /// Makes the archive's writer store a base backup. The client's timeout must cover the upload.
    ///
    /// # Errors
    /// Fails if the member is not the writer, or if its store fails.
    pub async fn archive_base(&self) -> Result<ArchiveBaseResponse, Error> {
        self.call("/etch.Archive/Base", Repeat::Unsent, ArchiveBaseRequest {}).await
    }

    /// Raises the cluster version, or tells what that would rule out.
    ///
    /// # Errors
    /// Fails if the member is not etch, or if a member or v2 data prevents the version.
    pub async fn raise_version(
        &self,
        request: RaiseVersionRequest,
    ) -> Result<RaiseVersionResponse, Error> {
        self.call("/etch.Version/Raise", Repeat::Unsent, request).await
    }

    /// Samples one member's requests. The client's timeout must exceed the sampling interval.
    /// Returns `None` if no endpoint is etch.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn top(&self, request: TopRequest) -> Result<Option<TopResponse>, Error> {
        self.call_etch("/etch.Load/Top", request).await
    }

    /// Like [`Self::top`], but counts the clients that the member throttles. Returns `None` if no
    /// endpoint is etch. With a duration of 0, the member does not sample, and returns the clients
    /// that it has throttled in the last 15 s.
    ///
    /// # Errors
    /// As for [`Self::changes`].
    pub async fn held_back(&self, request: TopRequest) -> Result<Option<HeldBackResponse>, Error> {
        self.call_etch("/etch.Load/HeldBack", request).await
    }

    /// Returns a client whose writes are recorded with the cause `revert`.
    #[must_use]
    pub fn reverting(&self) -> Self {
        self.with_metadata("etch-cause", "revert".to_owned())
    }

    /// Returns a client for requests about the v2 keys if `is_v2` is set, and otherwise a clone. v2
    /// has its own users, who send their password with each request.
    pub(super) fn for_store(&self, is_v2: bool) -> Self {
        match self.credentials() {
            Some(crate::Credentials { user, password }) if is_v2 => {
                let login = BASE64.encode(format!("{user}:{password}"));
                self.with_metadata("authorization", format!("Basic {login}"))
            }
            _ => self.clone(),
        }
    }

    /// Sends a read-only request. If the member does not implement the method, tries the others.
    pub(super) async fn call_etch<A: prost::Message + Default>(
        &self,
        path: &'static str,
        request: impl prost::Message + Clone,
    ) -> Result<Option<A>, Error> {
        let is_unknown = |error: &Error| error.code() == Some(Code::Unimplemented);
        match self.call(path, Repeat::Freely, request.clone()).await {
            Err(error) if is_unknown(&error) => {}
            response => return response.map(Some),
        }

        // A cluster may mix etch with Go's etcd. `None` means that every endpoint lacks the method,
        // so another error takes precedence.
        let mut outcome = Ok(None);
        for endpoint in self.endpoints() {
            match self.only(&endpoint).call(path, Repeat::Freely, request.clone()).await {
                Ok(response) => return Ok(Some(response)),
                Err(error) if is_unknown(&error) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}
