//! Converts messages between protobuf and the JSON of etcd's gateway.

mod fields;

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, SerializeOptions};

const OUTPUT: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);

/// Converts a JSON object to an encoded message.
///
/// # Errors
/// Returns a message for the client if `text` is not JSON, or if a field has an invalid value.
pub fn encode(message: MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, String> {
    let json = gojson::read::parse(text)?;
    Ok(fields::message(message, &json)?.encode_to_vec())
}

/// Appends an encoded message to `text` as a JSON object.
///
/// # Errors
/// Returns the cause if `encoded` is malformed.
pub fn push_message(
    text: &mut Vec<u8>,
    message: MessageDescriptor,
    encoded: Bytes,
) -> Result<(), String> {
    DynamicMessage::decode(message, encoded)
        .map_err(|error| error.to_string())?
        .serialize_with_options(&mut serde_json::Serializer::new(text), &OUTPUT)
        .map_err(|error| error.to_string())
}
