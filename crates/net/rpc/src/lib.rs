//! Everything in `proto`, together with the generated gRPC clients and their codecs.
//!
//! This is a separate crate so that the core can use the messages without depending on the network.
//! `etch-client` exports it under the name `proto`.
//!
//! Owns:       nothing.
//! Uses:       `proto` for the messages, `tonic` for the calls.
//! Never:      opens a connection, or retries a call.
//! Invariants: generated files equal the output of `cargo xtask codegen`.
//! Source:     etcd's v3 API.

pub mod codec;
pub mod raw;

pub use proto::*;

/// Shadows a module of `proto` with one that also has the clients of its services.
macro_rules! with_clients {
    ($module:ident, $file:literal) => {
        #[doc = concat!("The messages of [`proto::", stringify!($module), "`], and their clients.")]
        #[expect(
            unused_qualifications,
            clippy::allow_attributes_without_reason,
            clippy::missing_errors_doc,
            reason = "generated code"
        )]
        pub mod $module {
            pub use proto::$module::*;

            include!($file);
        }
    };
}

with_clients!(etcdserverpb, "generated/etcdserverpb.rs");
with_clients!(etch, "generated/etch.rs");
with_clients!(v3lockpb, "generated/v3lockpb.rs");
with_clients!(v3electionpb, "generated/v3electionpb.rs");
with_clients!(health, "generated/grpc.health.v1.rs");
with_clients!(reflection, "generated/grpc.reflection.v1.rs");
