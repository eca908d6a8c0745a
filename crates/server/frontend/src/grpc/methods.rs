//! Finds the method that the path of a gRPC call names.

use api::{METHODS, Method};

/// The result of looking up the gRPC method that a request path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found<'a> {
    /// Index of the method in [`METHODS`].
    Method(usize),
    UnknownMethod {
        service: &'a str,
        method: &'a str,
    },
    UnknownService(&'a str),
    Malformed,
}

/// Finds the gRPC method that a request path names.
pub(crate) fn find(path: &str) -> Found<'_> {
    let Some((service, name)) = path.strip_prefix('/').unwrap_or(path).rsplit_once('/') else {
        return Found::Malformed;
    };

    let is_named = |method: &Method| method.name == name && method.service == service;
    if let Some(index) = METHODS.iter().position(is_named) {
        return Found::Method(index);
    }

    // grpc-go has one error message for an unknown method, and another for an unknown service.
    if METHODS.iter().any(|method| method.service == service) {
        return Found::UnknownMethod { service, method: name };
    }
    Found::UnknownService(service)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_splits_into_service_and_method_at_the_last_slash() {
        assert_eq!(find("/etcdserverpb.KV/Range"), Found::Method(0));
        let service = "etcdserverpb.KV";
        assert_eq!(find("/etcdserverpb.KV/Nope"), Found::UnknownMethod { service, method: "Nope" });
        assert_eq!(find("/a/b/c"), Found::UnknownService("a/b"));
        assert_eq!(find("/nothing"), Found::Malformed);
        assert_eq!(find("/"), Found::Malformed);
    }
}
