//! Generates the messages and descriptors of `proto`, and the clients of `rpc`, from `.proto` files.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::workspace;

const FILES: &[&str] = &[
    "auth.proto",
    "browse.proto",
    "election.proto",
    "health.proto",
    "history.proto",
    "lease.proto",
    "lock.proto",
    "membership.proto",
    "mvcc.proto",
    "raft_internal.proto",
    "reflection.proto",
    "rpc.proto",
    "search.proto",
    "version.proto",
];

const SOURCE: &str = "crates/base/proto/proto";
const MESSAGES: &str = "crates/base/proto/src/generated";
const CLIENTS: &str = "crates/net/rpc/src/generated";

/// Writes the generated files into their crates.
pub(crate) fn write() -> Result<()> {
    generate_under(&workspace())
}

/// Fails if the checked-in files differ from the generated ones.
pub(crate) fn check() -> Result<()> {
    let scratch = workspace().join("target/codegen-check");
    generate_under(&scratch)?;

    for directory in [MESSAGES, CLIENTS] {
        for entry in fs::read_dir(scratch.join(directory)).context("list scratch directory")? {
            let fresh = entry?;
            let kept = workspace().join(directory).join(fresh.file_name());
            if fs::read(&kept).ok() != fs::read(fresh.path()).ok() {
                bail!("{} is stale: run cargo xtask codegen", kept.display());
            }
        }
    }
    Ok(())
}

fn generate_under(root: &Path) -> Result<()> {
    generate_messages(&root.join(MESSAGES))?;
    generate_clients(&root.join(CLIENTS))
}

fn generate_messages(out: &Path) -> Result<()> {
    fs::create_dir_all(out).context("create output directory")?;
    let source = workspace().join(SOURCE);
    let mut compiler = protox::Compiler::new([&source]).context("find .proto files")?;
    compiler.include_imports(true).open_files(FILES).context("compile .proto files")?;
    fs::write(out.join("descriptors.pb"), compiler.encode_file_descriptor_set())
        .context("write descriptors")?;
    // Unlike the descriptors above, these include the comments.
    let mut descriptors = protox::compile(FILES, [&source]).context("compile .proto files")?;
    let messages = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type);
    for field in messages.flat_map(|message| &mut message.field) {
        // Otherwise `peerURLs` would become `peer_ur_ls` in Rust.
        field.name = Some(field.name().replace("URLs", "Urls"));
    }
    tonic_prost_build::configure()
        .bytes(".")
        // Stored pairs are sent without decoding them; see `proto::StoredKeyValue`.
        .extern_path(".mvccpb.KeyValue", "crate::StoredKeyValue")
        // These hold secrets; see `redacted.rs` in `proto`.
        .skip_debug([
            ".etcdserverpb.AuthenticateRequest",
            ".etcdserverpb.AuthenticateResponse",
            ".etcdserverpb.AuthUserAddRequest",
            ".etcdserverpb.AuthUserChangePasswordRequest",
            ".etch.ChangePasswordRequest",
        ])
        .build_client(false)
        .build_server(false)
        .out_dir(out)
        .compile_fds(descriptors)
        .context("generate messages")
}

fn generate_clients(out: &Path) -> Result<()> {
    fs::create_dir_all(out).context("create output directory")?;

    // Only the services remain. Their clients find the messages through re-exports.
    let mut descriptors =
        protox::compile(FILES, [workspace().join(SOURCE)]).context("compile .proto files")?;
    descriptors.file.retain(|file| !file.service.is_empty());
    for file in &mut descriptors.file {
        file.message_type.clear();
        file.enum_type.clear();
    }

    tonic_prost_build::configure()
        // Malformed requests get grpc-go's error messages.
        .codec_path("crate::codec::GoCodec")
        // The server dispatches calls through `api::METHODS`.
        .build_server(false)
        .build_transport(false)
        .out_dir(out)
        .compile_fds(descriptors)
        .context("generate clients")
}
