//! The Lease service, except keepalives.
//!
//! Source:     etcd's v3 API.

use super::client::{Client, Repeat};
use super::error::Error;
use super::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};

impl Client {
    /// Creates a lease.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn lease_grant(
        &self,
        request: LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, Error> {
        // If the server picks the ID, a retry at worst leaves an unused lease, which expires.
        let repeat = if request.id == 0 { Repeat::Freely } else { Repeat::Unsent };
        self.call("/etcdserverpb.Lease/LeaseGrant", repeat, request).await
    }

    /// Revokes a lease, which deletes its keys.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn lease_revoke(
        &self,
        request: LeaseRevokeRequest,
    ) -> Result<LeaseRevokeResponse, Error> {
        self.call("/etcdserverpb.Lease/LeaseRevoke", Repeat::Unsent, request).await
    }

    /// Asks for the remaining time of a lease.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Error> {
        self.call("/etcdserverpb.Lease/LeaseTimeToLive", Repeat::Freely, request).await
    }

    /// Lists all leases.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn lease_leases(
        &self,
        request: LeaseLeasesRequest,
    ) -> Result<LeaseLeasesResponse, Error> {
        self.call("/etcdserverpb.Lease/LeaseLeases", Repeat::Freely, request).await
    }
}
