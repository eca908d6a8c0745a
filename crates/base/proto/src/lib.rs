//! The protobuf types: the client API (generated) and raft's messages (written by hand).
//!
//! Owns:       the encodings of all messages that the process sends, receives or stores.
//! Uses:       `prost`, `bytes`. The gRPC clients are in `rpc`.
//! Never:      has behaviour. Other crates convert these types to and from their own types.
//! Invariants: generated files equal the output of `cargo xtask codegen`. `raftpb` writes zero
//!             values like Go's etcd 3.6 and older, and accepts every encoding that Go has used.
//! Source:     etcd's v3 API; internals/peer-protocol.md; internals/raft-library.md 1.

pub mod entry;
pub mod history;
pub mod raftpb;
mod redacted;
pub mod stamp;
mod stored;
pub mod v2_request;

pub use stored::StoredKeyValue;

/// All messages and services as an encoded `FileDescriptorSet`, for JSON and gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.pb");

/// Error text if a message on a stream cannot be decoded; gRPC code `INTERNAL`.
pub const BAD_STREAM_MESSAGE: &str =
    "grpc: failed to unmarshal the received message: proto: cannot parse invalid wire-format data";

/// Messages for users, roles and permissions.
#[expect(missing_docs, reason = "generated code")]
pub mod authpb {
    include!("generated/authpb.rs");
}

/// The client API, and the log entries of the v3 API.
#[expect(missing_docs, clippy::all, reason = "generated code")]
pub mod etcdserverpb {
    include!("generated/etcdserverpb.rs");
}

/// gRPC services that etch has and etcd lacks.
#[expect(missing_docs, reason = "generated code")]
pub mod etch {
    include!("generated/etch.rs");
}

/// The Lock service.
#[expect(missing_docs, reason = "generated code")]
pub mod v3lockpb {
    include!("generated/v3lockpb.rs");
}

/// The Election service.
#[expect(missing_docs, reason = "generated code")]
pub mod v3electionpb {
    include!("generated/v3electionpb.rs");
}

/// gRPC health checking.
#[expect(missing_docs, reason = "generated code")]
pub mod health {
    include!("generated/grpc.health.v1.rs");
}

/// gRPC server reflection.
#[expect(missing_docs, reason = "generated code")]
pub mod reflection {
    include!("generated/grpc.reflection.v1.rs");
}

/// Leases as stored and as forwarded to the leader.
#[expect(missing_docs, reason = "generated code")]
pub mod leasepb {
    include!("generated/leasepb.rs");
}

/// Log entries about members, as etcd writes them since 3.6.
#[expect(missing_docs, reason = "generated code")]
pub mod membershippb {
    include!("generated/membershippb.rs");
}

/// Messages for key-value pairs and events.
#[expect(missing_docs, reason = "generated code, and the message it is generated around")]
pub mod mvccpb {
    include!("generated/mvccpb.rs");

    /// A stored key-value pair. Replies contain it as [`crate::StoredKeyValue`], without decoding
    /// it.
    #[derive(Clone, PartialEq, ::prost::Message)]
    pub struct KeyValue {
        #[prost(bytes = "bytes", tag = "1")]
        pub key: ::prost::bytes::Bytes,
        #[prost(int64, tag = "2")]
        pub create_revision: i64,
        #[prost(int64, tag = "3")]
        pub mod_revision: i64,
        #[prost(int64, tag = "4")]
        pub version: i64,
        #[prost(bytes = "bytes", tag = "5")]
        pub value: ::prost::bytes::Bytes,
        #[prost(int64, tag = "6")]
        pub lease: i64,
    }

    impl KeyValue {
        /// Returns the key as a string.
        ///
        /// # Errors
        /// Fails if it is not valid UTF-8.
        pub fn key_str(&self) -> Result<&str, std::str::Utf8Error> {
            std::str::from_utf8(&self.key)
        }

        /// Returns the value as a string.
        ///
        /// # Errors
        /// Fails if it is not valid UTF-8.
        pub fn value_str(&self) -> Result<&str, std::str::Utf8Error> {
            std::str::from_utf8(&self.value)
        }
    }
}
