//! Converts a call's requests from JSON, and its responses and errors to JSON.

use std::sync::LazyLock;

use ::http::StatusCode;
use api::{Error, METHODS, Shape};
use bytes::Bytes;
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use serde_json::Value;
use types::error::GrpcCode;
use types::grpc_text;

use super::invalid;

/// Returns the descriptor of the method with this index in [`METHODS`].
pub(super) fn descriptor(index: usize) -> &'static MethodDescriptor {
    static ALL: LazyLock<Vec<Option<MethodDescriptor>>> =
        LazyLock::new(|| methods::METHODS.iter().map(methods::Method::descriptor).collect());
    ALL[index].as_ref().expect("each method with a gateway path is in a .proto file")
}

/// Converts a request for a method to protobuf of at most `limit` bytes.
pub(crate) fn request(index: usize, text: &[u8], limit: usize) -> Result<Bytes, Error> {
    let encoded = methods::json::encode(descriptor(index).input(), text).map_err(invalid)?;
    if encoded.len() > limit {
        return Err(too_large(encoded.len(), limit));
    }
    Ok(encoded.into())
}

pub(super) fn too_large(length: usize, limit: usize) -> Error {
    Error::new(GrpcCode::ResourceExhausted, grpc_text::too_large(length, limit))
}

/// Converts a response of a method to JSON. In a stream it is a line with the field `result`.
pub(super) fn response(index: usize, encoded: Bytes) -> Result<Bytes, Error> {
    let (before, after) = match METHODS[index].shape() {
        Shape::Unary => ("", ""),
        Shape::ServerStream | Shape::BidiStream => (r#"{"result":"#, "}\n"),
    };

    // Base64 adds a third. Reserve more than that, because a buffer that has to grow would double.
    let mut text = Vec::with_capacity(encoded.len() + encoded.len() / 2);
    text.extend_from_slice(before.as_bytes());
    push_message(&mut text, descriptor(index).output(), encoded)?;
    text.extend_from_slice(after.as_bytes());
    Ok(text.into())
}

/// Appends an encoded message as a JSON object.
pub(super) fn push_message(
    text: &mut Vec<u8>,
    message: MessageDescriptor,
    encoded: Bytes,
) -> Result<(), Error> {
    methods::json::push_message(text, message, encoded)
        .map_err(|cause| Error::new(GrpcCode::Internal, cause))
}

/// Writes an error with the fields of both etcd 3.5 and 3.7.
pub(super) fn error(shape: Shape, error: &Error) -> Bytes {
    let code = error.code as u8;
    let message = Value::from(&*error.message);
    if shape == Shape::Unary {
        return format!(r#"{{"error":{message},"code":{code},"message":{message}}}"#).into();
    }

    // In a stream, the error is a line with the field `error` instead of `result`.
    let status = http_status(error);
    let fields = serde_json::json!({
        "code": code,
        "grpc_code": code,
        "http_code": status.as_u16(),
        "http_status": status.canonical_reason().unwrap_or_default(),
        "message": message,
    });
    format!("{{\"error\":{fields}}}\n").into()
}

pub(super) fn http_status(error: &Error) -> StatusCode {
    match error.code {
        GrpcCode::Canceled => StatusCode::REQUEST_TIMEOUT,
        GrpcCode::Unknown | GrpcCode::Internal | GrpcCode::DataLoss => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
        GrpcCode::InvalidArgument | GrpcCode::FailedPrecondition | GrpcCode::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        GrpcCode::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        GrpcCode::NotFound => StatusCode::NOT_FOUND,
        GrpcCode::AlreadyExists => StatusCode::CONFLICT,
        GrpcCode::PermissionDenied => StatusCode::FORBIDDEN,
        GrpcCode::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        GrpcCode::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        GrpcCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        GrpcCode::Unauthenticated => StatusCode::UNAUTHORIZED,
    }
}
