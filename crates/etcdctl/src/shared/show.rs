//! Prints responses in the formats of `--write-out`.
//!
//! Source:     the output of etcdctl 3.5.

mod auth;
mod cluster;
mod json;
mod keys;
mod lease;

pub(crate) use auth::{RoleOf, UserOf};
pub(crate) use cluster::{Added, Changed, Hashes, Health, Healths, Members, Statuses, alarm_name};
pub(crate) use json::text_or_base64;
pub(crate) use keys::{kind, lines, pairs};
pub(crate) use lease::Remaining;

use cli::{Call, Stop, escape, print, print_bytes};
use etch_client::etcdserverpb::ResponseHeader;
use prost::Message as _;

use super::session::BAD_FEATURE;

/// The formats of `--write-out`.
pub(crate) const FORMATS: &[&str] = &["simple", "fields", "json", "protobuf", "table", "yaml"];

/// The format of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Format {
    pub(crate) kind: Kind,
    /// Whether `--hex` is given.
    pub(crate) is_hex: bool,
}

/// The formats of `--write-out`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Simple,
    Fields,
    Json,
    Protobuf,
    Table,
    /// Only `get` supports this format.
    Yaml,
}

/// A response that can be printed. A method returns `None` if the response does not support its
/// format.
pub(crate) trait Show {
    /// Text for people. Keys and values are printed unchanged, even if they are not valid UTF-8.
    fn simple(&self, is_hex: bool) -> Vec<u8>;

    /// One line for each field.
    fn fields(&self) -> Option<String> {
        None
    }

    /// One line of JSON.
    fn json(&self, is_hex: bool) -> String;

    /// The protobuf message, as the server sent it.
    fn protobuf(&self) -> Option<Vec<u8>> {
        None
    }

    /// A table with borders around its cells.
    fn table(&self) -> Option<String> {
        None
    }
}

impl Format {
    /// Reads the format from the flags.
    pub(crate) fn of(call: &Call) -> Result<Self, Stop> {
        let kind = match call.globals.string("write-out").as_str() {
            "simple" => Kind::Simple,
            "fields" => Kind::Fields,
            "json" => Kind::Json,
            "protobuf" => Kind::Protobuf,
            "table" => Kind::Table,
            "yaml" => Kind::Yaml,
            _ => return Err(Stop::error(BAD_FEATURE, "unsupported output format")),
        };
        Ok(Self { kind, is_hex: call.globals.is("hex") })
    }

    /// Prints an answer.
    pub(crate) fn show(self, response: &dyn Show) -> Result<(), Stop> {
        let is_hex = self.is_hex;
        let unsupported = |name: &str| {
            Stop::error(BAD_FEATURE, format!("{name} not supported as output format"))
                .with_hint("the request was executed; -w simple and -w json work everywhere")
        };
        match self.kind {
            Kind::Simple => print_bytes(&response.simple(is_hex)),
            Kind::Json => print(&(cli::escape_json(response.json(is_hex)) + "\n")),
            Kind::Fields => print(&response.fields().ok_or_else(|| unsupported("fields"))?),
            Kind::Table => print(&response.table().ok_or_else(|| unsupported("table"))?),
            Kind::Yaml => Err(unsupported("yaml")),
            Kind::Protobuf => {
                print_bytes(&response.protobuf().ok_or_else(|| unsupported("protobuf"))?)
            }
        }
    }
}

/// A response with nothing to show but its header. In the format `simple`, a message says what was
/// done.
pub(crate) struct Done {
    /// The text for the format `simple`, without a newline.
    pub(crate) text: String,
    pub(crate) header: Option<ResponseHeader>,
    pub(crate) has_fields: bool,
}

/// Decodes only the header of a response. The header is the first field of every response.
#[derive(Clone, PartialEq, prost::Message)]
struct HeaderAlone {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
}

impl Show for Done {
    fn simple(&self, _: bool) -> Vec<u8> {
        (escape(self.text.as_bytes()) + "\n").into()
    }

    fn fields(&self) -> Option<String> {
        self.has_fields.then(|| header_fields(self.header.as_ref()))
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| json::header(object, self.header.as_ref()))
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(HeaderAlone { header: self.header }.encode_to_vec())
    }
}

/// Formats the header for the format `fields`, which ignores `--hex`.
fn header_fields(header: Option<&ResponseHeader>) -> String {
    let ResponseHeader { cluster_id, member_id, revision, raft_term } =
        header.copied().unwrap_or_default();
    format!(
        "\"ClusterID\" : {cluster_id}\n\"MemberID\" : {member_id}\n\"Revision\" : {revision}\n\
         \"RaftTerm\" : {raft_term}\n"
    )
}
