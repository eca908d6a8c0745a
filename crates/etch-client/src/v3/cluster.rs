//! The Cluster service: the list of members.
//!
//! Source:     etcd's v3 API.

use super::client::{Client, Repeat};
use super::error::Error;
use super::etcdserverpb::{
    MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse,
};

impl Client {
    /// Lists the members.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn member_list(
        &self,
        request: MemberListRequest,
    ) -> Result<MemberListResponse, Error> {
        self.call("/etcdserverpb.Cluster/MemberList", Repeat::Freely, request).await
    }

    /// Adds a member.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn member_add(&self, request: MemberAddRequest) -> Result<MemberAddResponse, Error> {
        self.change_members("/etcdserverpb.Cluster/MemberAdd", request).await
    }

    /// Removes a member permanently.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn member_remove(
        &self,
        request: MemberRemoveRequest,
    ) -> Result<MemberRemoveResponse, Error> {
        self.change_members("/etcdserverpb.Cluster/MemberRemove", request).await
    }

    /// Changes the peer URLs of a member.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn member_update(
        &self,
        request: MemberUpdateRequest,
    ) -> Result<MemberUpdateResponse, Error> {
        self.change_members("/etcdserverpb.Cluster/MemberUpdate", request).await
    }

    /// Promotes a learner to a voting member.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn member_promote(
        &self,
        request: MemberPromoteRequest,
    ) -> Result<MemberPromoteResponse, Error> {
        self.change_members("/etcdserverpb.Cluster/MemberPromote", request).await
    }

    /// Members also hold the v2 keys. So while v2 auth is on, only a v2 user with the root role may
    /// change the membership. That is why the request carries the user's password.
    async fn change_members<A: prost::Message + Default>(
        &self,
        path: &'static str,
        request: impl prost::Message + Clone,
    ) -> Result<A, Error> {
        self.for_store(true).call(path, Repeat::Unsent, request).await
    }
}
