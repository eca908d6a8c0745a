//! A method as its callers see it.

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MethodDescriptor};

macro_rules! shape {
    // Only the server distinguishes the unary methods that may take long.
    (Waiting) => {
        Shape::Unary
    };
    ($shape:ident) => {
        Shape::$shape
    };
}

macro_rules! rows {
    ($($service:literal {
        $($name:ident $shape:ident $access:ident $learner:ident $module:ident::$handler:ident $subjects:tt $paths:tt)*
    })*) => {
        &[$($(Method {
            service: $service,
            name: stringify!($name),
            gateway_paths: &$paths,
            shape: shape!($shape),
        },)*)*]
    };
}

/// All methods of the v3 API.
pub static METHODS: &[Method] = table!(rows);

/// The names and the shape of a method.
#[derive(Debug)]
pub struct Method {
    /// Full name of the gRPC service.
    pub service: &'static str,
    /// Name of the method within its service.
    pub name: &'static str,
    /// Paths of the JSON gateway, without the leading `/v3/`.
    pub gateway_paths: &'static [&'static str],
    /// Which sides of a call are streams.
    pub shape: Shape,
}

impl Method {
    /// Looks up the method's declaration. Returns `None` for the former name of the reflection
    /// service, which no `.proto` file declares.
    #[must_use]
    pub fn descriptor(&self) -> Option<MethodDescriptor> {
        let service = descriptors().get_service_by_name(self.service)?;
        service.methods().find(|declared| declared.name() == self.name)
    }
}

/// Which sides of a call are streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One request, one response.
    Unary,
    /// One request, any number of responses.
    ServerStream,
    /// Any number of requests and responses.
    BidiStream,
}

impl Shape {
    /// The name of this kind of call in the labels of metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Unary => "unary",
            Self::ServerStream => "server_stream",
            Self::BidiStream => "bidi_stream",
        }
    }
}

/// Returns the descriptors of all messages and services.
#[must_use]
pub fn descriptors() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
        DescriptorPool::decode(proto::DESCRIPTORS).expect("the descriptors are generated")
    });
    &POOL
}
