//! The table of targets.

mod age;
mod archives;
mod certificates;
mod configuration;
mod connections;
mod database;
mod dns;
mod json;
mod log;
mod machine;
mod peers;
mod rpc;
mod templates;
mod v2_requests;
mod v2_tree;
mod values;

use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, OpenMode};
use simdisk::SimDisk;

/// A decoder, and the inputs that mutation starts from.
pub struct Target {
    /// The name on the command line and of the directory in the corpus.
    pub name: &'static str,
    /// Builds the well-formed inputs.
    pub valid: fn() -> Vec<Vec<u8>>,
    /// Decodes an input and uses the result. Returns `None` if the decoder refuses the input, and
    /// panics if it finds a bug.
    pub run: fn(&[u8]) -> Option<()>,
}

impl Target {
    /// Reads the inputs that once failed, from the target's directory in [`CORPUS`].
    ///
    /// # Panics
    /// If a file cannot be read.
    #[must_use]
    pub fn saved(&self) -> Vec<Vec<u8>> {
        let files = fs::read_dir(Path::new(CORPUS).join(self.name)).into_iter().flatten();
        let inputs: Result<_, _> = files.map(|file| fs::read(file?.path())).collect();
        inputs.expect("the corpus is readable")
    }
}

/// The directory of the regression corpus.
pub const CORPUS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/corpus");

/// All targets.
pub const TARGETS: &[Target] = &[
    target("http1", connections::http1_streams, connections::read_http1),
    target("http2", connections::http2_streams, connections::read_http2),
    target("headers", connections::headers, connections::read_header),
    target("grpc-frames", rpc::bodies, rpc::read_body),
    target("rpc", rpc::requests, rpc::read_request),
    target("gateway", rpc::json_bodies, rpc::read_json_body),
    target("v2-paths", v2_requests::paths, v2_requests::read_path),
    target("v2-forms", v2_requests::forms, v2_requests::read_form),
    target("v2-auth", json::users_and_roles, json::read_user_and_role),
    target("dns-packets", dns::queries, dns::read_query),
    target("dns-records", dns::records, dns::read_record),
    target("peer-urls", json::members, json::read_peer_urls),
    target("members", json::members, json::read_member),
    target("peer-messages", peers::message_streams, peers::read_messages),
    target("peer-appends", peers::append_streams, peers::read_appends),
    target("raft-message", peers::encoded_messages, peers::read_message),
    target("wal-bytes", log::segments, log::read_segment),
    target("wal-records", log::records, log::read_records),
    target("snap", log::snap_files, log::read_snap_file),
    target("database", database::files, database::read_file),
    target("entries", machine::logs, machine::apply_log),
    target("rows", machine::rows, machine::restore_rows),
    target("key-values", values::key_values, values::read_key_value),
    target("v2-snapshot", v2_tree::snapshots, v2_tree::read_snapshot),
    target("v2-events", v2_tree::event_rows, v2_tree::read_event_row),
    target("kubernetes", values::objects, values::read_object),
    target("flags", configuration::command_lines, configuration::read_command_line),
    target("flag-values", configuration::values, configuration::read_value),
    target("config-file", configuration::files, configuration::read_file),
    target("x509", certificates::certificates, certificates::read_certificate),
    target("x509-chains", certificates::chains, certificates::read_chain),
    target("x509-crl", certificates::revocations, certificates::read_revocations),
    target("age-files", age::files, age::read_file),
    target("age-keys", age::keys, age::read_keys),
    target("archive", archives::archives, archives::read_archive),
    target("templates", templates::templates, templates::render),
];

const fn target(
    name: &'static str,
    valid: fn() -> Vec<Vec<u8>>,
    run: fn(&[u8]) -> Option<()>,
) -> Target {
    Target { name, valid, run }
}

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// Splits an input as a network might. The sizes depend on the input alone.
fn chunks(input: &[u8]) -> Vec<Bytes> {
    let sum: usize = input.iter().map(|byte| usize::from(*byte)).sum();
    input.chunks(1 + sum % input.len().max(1)).map(Bytes::copy_from_slice).collect()
}

/// Returns a simulated disk with one file.
fn disk_with(path: &Path, content: &[u8]) -> Arc<dyn Disk> {
    let disk = SimDisk::new(0).disk();
    disk.create_dir_all(path.parent().expect("the path names a file"))
        .and_then(|()| disk.open(path, OpenMode::CreateNew)?.write_at(0, content))
        .expect("the disk has no faults");
    disk
}
