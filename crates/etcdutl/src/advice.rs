//! Hints for the commands that talk to a running cluster.

use cli::TlsFlags;
use etch_client::{Cause, EndpointError, Error, Fault, v2};

use crate::v2_to_v3::TargetError;

/// Returns the hint for the connection failure among the causes of an error.
pub(crate) fn connection_hint(error: &anyhow::Error) -> Option<String> {
    let fault = error.chain().find_map(|it| {
        (it.downcast_ref().map(Error::fault))
            .or_else(|| it.downcast_ref().map(v2::Error::fault))
            .or_else(|| it.downcast_ref().map(|cause: &Cause| cause.fault))
            .or_else(|| it.downcast_ref().map(|error: &TargetError| error.fault))
            .or_else(|| it.is::<EndpointError>().then_some(Fault::Endpoint))
    });
    cli::connection_hint(fault?, TlsFlags::V3)
}
