//! HTTP, gRPC and the JSON gateway, with valid and malformed requests.

mod authority_header;
#[cfg(feature = "slow")]
mod invalid_grpc;
mod json_gateway;
#[cfg(feature = "slow")]
mod malformed;
pub(crate) mod raw_http;

e2e::scripts!(V3, ours only: reflection);
