//! The Maintenance service. Most of its requests concern a single member: its state, its database, its alarms.
//!
//! Source:     etcd's v3 API.

use super::client::{Client, Repeat};
use super::error::Error;
use super::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeRequest,
    DowngradeResponse, HashKvRequest, HashKvResponse, MoveLeaderRequest, MoveLeaderResponse,
    SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use super::stream::{Opening, Stream};
use crate::debug::debug_only;

impl Client {
    /// Lists, raises or disarms alarms.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn alarm(&self, request: AlarmRequest) -> Result<AlarmResponse, Error> {
        self.call("/etcdserverpb.Maintenance/Alarm", Repeat::Freely, request).await
    }

    /// Asks a member for its state.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn status(&self, request: StatusRequest) -> Result<StatusResponse, Error> {
        self.call("/etcdserverpb.Maintenance/Status", Repeat::Freely, request).await
    }

    /// Defragments the database of a member.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn defragment(
        &self,
        request: DefragmentRequest,
    ) -> Result<DefragmentResponse, Error> {
        self.call("/etcdserverpb.Maintenance/Defragment", Repeat::Unsent, request).await
    }

    /// Asks a member for the hash of its key space.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn hash_kv(&self, request: HashKvRequest) -> Result<HashKvResponse, Error> {
        self.call("/etcdserverpb.Maintenance/HashKV", Repeat::Freely, request).await
    }

    /// Transfers the leadership to another member. Only the leader accepts this request.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn move_leader(
        &self,
        request: MoveLeaderRequest,
    ) -> Result<MoveLeaderResponse, Error> {
        self.call("/etcdserverpb.Maintenance/MoveLeader", Repeat::Unsent, request).await
    }

    /// Prepares the cluster for a downgrade to an older version.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn downgrade(&self, request: DowngradeRequest) -> Result<DowngradeResponse, Error> {
        self.call("/etcdserverpb.Maintenance/Downgrade", Repeat::Unsent, request).await
    }

    /// Downloads the database from the first member that responds. The last 32 bytes are the
    /// SHA-256 of everything before them.
    ///
    /// # Errors
    /// Fails if no member responds, or if one refuses the request.
    pub async fn snapshot(&self) -> Result<Snapshot, Error> {
        let mut opening = Opening::new("/etcdserverpb.Maintenance/Snapshot", SnapshotRequest {});
        if let Some(credentials) = self.credentials() {
            // The database also contains the v2 keys. The v2 API has no auth tokens, so the member needs the user's
            // name and password to check whether the user may read these keys.
            let header = credentials.header();
            if let Ok(text) = header.to_str() {
                opening.metadata.push(("authorization", text.to_owned()));
            }
        }

        let (member, stream) = self.open(&opening).await?;
        let endpoint = member.name.clone();
        Ok(Snapshot { endpoint, stream })
    }
}

/// A database that is being downloaded.
pub struct Snapshot {
    /// The endpoint of the member that sends the database.
    pub endpoint: String,
    stream: Stream<SnapshotRequest, SnapshotResponse>,
}

debug_only!(Snapshot, |it| { endpoint: it.endpoint });

impl Snapshot {
    /// Returns the next chunk of the database; `None` at its end.
    ///
    /// # Errors
    /// Fails if the connection breaks or the member fails. The download then has to start again.
    pub async fn next(&mut self) -> Result<Option<SnapshotResponse>, Error> {
        self.stream.next().await
    }
}
