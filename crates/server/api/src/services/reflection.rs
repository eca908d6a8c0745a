//! gRPC server reflection, with which tools such as `grpcurl` need no `.proto` files.

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use methods::descriptors;
use prost_reflect::FileDescriptor;
use proto::reflection as pb;
use proto::reflection::server_reflection_request::MessageRequest as Query;
use proto::reflection::server_reflection_response::MessageResponse as Found;
use types::error::GrpcCode;

use crate::call::Call;
use crate::messages::Stream;

pub(crate) fn open(
    _: Call,
    requests: Stream<pb::ServerReflectionRequest>,
) -> Stream<pb::ServerReflectionResponse> {
    let responses = requests.map_ok(|request| {
        let found = request.message_request.as_ref().and_then(find).unwrap_or_else(|| {
            Found::ErrorResponse(pb::ErrorResponse {
                error_code: GrpcCode::NotFound as i32,
                error_message: "not found".to_owned(),
            })
        });
        pb::ServerReflectionResponse {
            valid_host: request.host.clone(),
            original_request: Some(request),
            message_response: Some(found),
        }
    });
    responses.boxed()
}

fn find(query: &Query) -> Option<Found> {
    let pool = descriptors();
    let file = match query {
        Query::FileByFilename(name) => pool.get_file_by_name(name)?,
        Query::FileContainingSymbol(name) => file_of(name)?,
        // No message has extensions.
        Query::FileContainingExtension(_) => return None,
        Query::AllExtensionNumbersOfType(name) => {
            let base_type_name = pool.get_message_by_name(name)?.full_name().to_owned();
            let none = pb::ExtensionNumberResponse { base_type_name, ..Default::default() };
            return Some(Found::AllExtensionNumbersResponse(none));
        }
        Query::ListServices(_) => {
            let names = pool.services().map(|service| service.full_name().to_owned());
            let service = names.map(|name| pb::ServiceResponse { name }).collect();
            return Some(Found::ListServicesResponse(pb::ListServiceResponse { service }));
        }
    };

    let mut file_descriptor_proto = Vec::new();
    add_with_imports(&file, &mut file_descriptor_proto);
    Some(Found::FileDescriptorResponse(pb::FileDescriptorResponse { file_descriptor_proto }))
}

/// Returns the file that declares a service, a method, a message or an enum.
fn file_of(symbol: &str) -> Option<FileDescriptor> {
    let pool = descriptors();
    let service = pool.services().find(|service| {
        service.full_name() == symbol
            || service.methods().any(|method| method.full_name() == symbol)
    });
    if let Some(service) = service {
        return Some(service.parent_file());
    }
    if let Some(message) = pool.get_message_by_name(symbol) {
        return Some(message.parent_file());
    }
    Some(pool.get_enum_by_name(symbol)?.parent_file())
}

/// Adds a file and all files that it imports, directly or not, each of them once.
fn add_with_imports(file: &FileDescriptor, files: &mut Vec<Bytes>) {
    let encoded = file.encode_to_vec().into();
    if !files.contains(&encoded) {
        files.push(encoded);
        file.dependencies().for_each(|import| add_with_imports(&import, files));
    }
}
