//! Formats users, roles and permissions.

use std::fmt::Write as _;

use cli::escape;
use etch_client::authpb::{Permission, permission::Type};
use etch_client::etcdserverpb::{
    AuthRoleGetResponse, AuthRoleListResponse, AuthStatusResponse, AuthUserGetResponse,
    AuthUserListResponse,
};
use etch_client::prefix_end;
use gojson::quote;
use prost::Message as _;

use super::{Show, header_fields, json};

/// The permissions of a role.
pub(crate) struct RoleOf<'a> {
    pub(crate) name: &'a str,
    pub(crate) response: AuthRoleGetResponse,
}

impl Show for RoleOf<'_> {
    fn simple(&self, _: bool) -> Vec<u8> {
        let mut out = format!("Role {}\n", escape(self.name.as_bytes())).into_bytes();
        for (title, only) in [("KV Read:\n", Type::Read), ("KV Write:\n", Type::Write)] {
            out.extend_from_slice(title.as_bytes());
            let allows =
                |it: &&Permission| it.perm_type() == only || it.perm_type() == Type::Readwrite;
            out.extend(self.response.perm.iter().filter(allows).flat_map(range));
        }
        out
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.response.header.as_ref());
        for permission in &self.response.perm {
            let name = permission.perm_type().as_str_name();
            let (key, end) = (quote(&permission.key), quote(&permission.range_end));
            let _ = write!(out, "\"PermType\" :  {name}\n\"Key\" : {key}\n\"RangeEnd\" : {end}\n");
        }
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.response.header.as_ref());
            json::list(object, "perm", &self.response.perm, |object, permission| {
                json::signed(object, "permType", permission.perm_type.into());
                json::bytes(object, "key", &permission.key);
                json::bytes(object, "range_end", &permission.range_end);
            });
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.response.encode_to_vec())
    }
}

/// Formats the range of a permission: as a key, a range, or a prefix if it contains all keys with
/// that prefix.
fn range(permission: &Permission) -> Vec<u8> {
    let (key, end) = (escape(&permission.key), escape(&permission.range_end));
    let is_prefix = prefix_end(&permission.key) == permission.range_end[..];
    let remark = if is_prefix { format!(" (prefix {key})") } else { String::new() };
    match permission.range_end[..] {
        [] => format!("\t{key}\n"),
        [0] => format!("\t[{key}, <open ended>{remark}\n"),
        _ => format!("\t[{key}, {end}){remark}\n"),
    }
    .into()
}

/// The roles of a user.
pub(crate) struct UserOf<'a> {
    pub(crate) name: &'a str,
    pub(crate) response: AuthUserGetResponse,
}

impl Show for UserOf<'_> {
    fn simple(&self, _: bool) -> Vec<u8> {
        let roles: String = self
            .response
            .roles
            .iter()
            .map(|role| format!(" {}", escape(role.as_bytes())))
            .collect();
        format!("User: {}\nRoles:{roles}\n", escape(self.name.as_bytes())).into()
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.response.header.as_ref());
            json::texts(object, "roles", &self.response.roles);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.response.encode_to_vec())
    }
}

impl Show for AuthRoleListResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        self.roles.iter().map(|role| escape(role.as_bytes()) + "\n").collect::<String>().into()
    }

    fn fields(&self) -> Option<String> {
        let roles = self.roles.iter().map(|role| format!(" {}", quote(role.as_bytes())));
        let roles: String = roles.collect();
        Some(format!("{}\"Roles\" :{roles}\n", header_fields(self.header.as_ref())))
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.header.as_ref());
            json::texts(object, "roles", &self.roles);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

impl Show for AuthUserListResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        self.users.iter().map(|user| escape(user.as_bytes()) + "\n").collect::<String>().into()
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.header.as_ref());
            json::texts(object, "users", &self.users);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

impl Show for AuthStatusResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        format!("Authentication Status: {}\nAuthRevision: {}\n", self.enabled, self.auth_revision)
            .into()
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            json::header(object, self.header.as_ref());
            json::flag(object, "enabled", self.enabled);
            json::unsigned(object, "authRevision", self.auth_revision);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}
