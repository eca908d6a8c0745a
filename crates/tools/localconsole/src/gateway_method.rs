//! Translates the page's JSON calls into gRPC calls.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::Bytes;
use etch_client::Status;
use methods::{METHODS, json};
use prost_reflect::MethodDescriptor;

/// A method of the JSON gateway.
pub(crate) struct GatewayMethod {
    /// For example `/etcdserverpb.KV/Range`.
    pub(crate) grpc_path: String,
    /// Whether a read-only console allows it.
    pub(crate) is_read: bool,
    descriptor: MethodDescriptor,
}

impl GatewayMethod {
    /// Finds a method by its path after `/v3/`.
    #[must_use]
    pub(crate) fn at(path: &str) -> Option<&'static Self> {
        static ALL: LazyLock<BTreeMap<&str, GatewayMethod>> = LazyLock::new(|| {
            let methods = METHODS.iter().filter_map(|method| {
                let path = *method.gateway_paths.first()?;
                let descriptor = method.descriptor()?;
                let grpc_path = format!("/{}/{}", method.service, method.name);
                let is_read = consolepage::is_read(path);
                Some((path, GatewayMethod { grpc_path, is_read, descriptor }))
            });
            methods.collect()
        });
        ALL.get(path)
    }

    /// Whether the method has a stream of responses.
    #[must_use]
    pub(crate) fn is_streaming(&self) -> bool {
        self.descriptor.is_server_streaming()
    }

    /// Converts a request from JSON to protobuf.
    ///
    /// # Errors
    /// Fails if the JSON is not a request of this method.
    pub(crate) fn encode_request(&self, text: &[u8]) -> Result<Bytes, Status> {
        let encoded = json::encode(self.descriptor.input(), text);
        encoded.map(Bytes::from).map_err(Status::invalid_argument)
    }

    /// Converts a response from protobuf to JSON.
    ///
    /// # Errors
    /// Fails if the message is malformed.
    pub(crate) fn decode_response(&self, encoded: Bytes) -> Result<Vec<u8>, Status> {
        let mut text = Vec::new();
        json::push_message(&mut text, self.descriptor.output(), encoded)
            .map_err(Status::internal)?;
        Ok(text)
    }
}
