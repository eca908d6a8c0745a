//! The KV service: reads and writes keys.
//!
//! Source:     etcd's v3 API.

use rpc::raw;

use super::client::{Chunks, Client, Method, Repeat};
use super::error::Error;
use super::etcdserverpb::request_op::Request;
use super::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest,
};
use super::messages::{DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse};

impl Client {
    /// Reads keys.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.call("/etcdserverpb.KV/Range", Repeat::Freely, request).await
    }

    /// Reads keys like [`Self::range`], but in chunks, so that the member needs little memory and
    /// no message is large. etcd added this method in 3.7.
    ///
    /// # Errors
    /// As for [`Self::range`]. Members refuse filters, and an explicit order other than key order.
    pub async fn range_stream(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let method = Method::Chunked("/etcdserverpb.KV/RangeStream");
        let mut whole = RangeResponse::default();
        let Chunks(chunks) =
            self.call_method(method, Repeat::Freely, raw::encode(&request)).await?;

        // The pairs add up. All other fields are those of the last chunk.
        for chunk in chunks {
            let Some(next) = raw::decode::<Chunk>(&chunk)?.range else { continue };
            whole.kvs.extend(next.kvs);
            whole = RangeResponse { kvs: whole.kvs, ..next };
        }
        Ok(whole)
    }

    /// Writes a key.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse, Error> {
        self.call("/etcdserverpb.KV/Put", Repeat::Unsent, request).await
    }

    /// Deletes keys.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn delete_range(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, Error> {
        self.call("/etcdserverpb.KV/DeleteRange", Repeat::Unsent, request).await
    }

    /// Compares keys, and executes one of two lists of operations, depending on the result.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        // A transaction that only reads may be retried.
        let repeat = if is_read_only(&request) { Repeat::Freely } else { Repeat::Unsent };
        self.call("/etcdserverpb.KV/Txn", repeat, request).await
    }

    /// Compacts the key space: removes old revisions.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member responds in time.
    pub async fn compact(&self, request: CompactionRequest) -> Result<CompactionResponse, Error> {
        self.call("/etcdserverpb.KV/Compact", Repeat::Unsent, request).await
    }
}

/// One response of `RangeStream`. Only the last one has the header, the count and `more`.
#[derive(Clone, PartialEq, prost::Message)]
struct Chunk {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeResponse>,
}

fn is_read_only(request: &TxnRequest) -> bool {
    let operations = request.success.iter().chain(&request.failure);
    operations.filter_map(|operation| operation.request.as_ref()).all(|request| match request {
        Request::RequestRange(_) => true,
        Request::RequestTxn(request) => is_read_only(request),
        Request::RequestPut(_) | Request::RequestDeleteRange(_) => false,
    })
}
