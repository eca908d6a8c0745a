//! `Debug` for the client API's messages that hold a password or a token.

use std::fmt;

use crate::{etcdserverpb, etch};

macro_rules! debug_only {
    ($module:ident::$message:ident, [$($field:ident),*]) => {
        impl fmt::Debug for $module::$message {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($message))
                    $(.field(stringify!($field), &self.$field))*
                    .finish_non_exhaustive()
            }
        }
    };
}

debug_only!(etcdserverpb::AuthenticateRequest, [name]);
debug_only!(etcdserverpb::AuthenticateResponse, [header]);
debug_only!(etcdserverpb::AuthUserAddRequest, [name, options]);
debug_only!(etcdserverpb::AuthUserChangePasswordRequest, [name]);
debug_only!(etch::ChangePasswordRequest, []);
