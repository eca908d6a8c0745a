//! Generates the messages, clients and descriptors of `crates/base/proto` from its `.proto` files.

use std::fs;
use std::path::{Path, PathBuf};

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

/// Writes the generated files into `crates/base/proto`.
pub(crate) fn write() -> Result<()> {
    generate_into(&generated_dir())
}

/// Fails if the checked-in files differ from the generated ones.
pub(crate) fn check() -> Result<()> {
    let scratch = workspace().join("target/codegen-check");
    fs::create_dir_all(&scratch).context("create scratch directory")?;
    generate_into(&scratch)?;
    for entry in fs::read_dir(&scratch).context("list scratch directory")? {
        let fresh = entry?.path();
        let name = fresh.file_name().context("file name")?.to_owned();
        let kept = generated_dir().join(&name);
        if fs::read(&kept).ok() != fs::read(&fresh).ok() {
            bail!("{} is stale: run cargo xtask codegen", kept.display());
        }
    }
    Ok(())
}

fn generate_into(out: &Path) -> Result<()> {
    fs::create_dir_all(out).context("create output directory")?;
    let source = workspace().join("crates/base/proto/proto");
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
        // Malformed requests get grpc-go's error messages.
        .codec_path("crate::codec::GoCodec")
        // These hold secrets; see `redacted.rs` in `proto`.
        .skip_debug([
            ".etcdserverpb.AuthenticateRequest",
            ".etcdserverpb.AuthenticateResponse",
            ".etcdserverpb.AuthUserAddRequest",
            ".etcdserverpb.AuthUserChangePasswordRequest",
            ".etch.ChangePasswordRequest",
        ])
        .build_client(true)
        // The server dispatches calls through `api::METHODS`.
        .build_server(false)
        .build_transport(false)
        .out_dir(out)
        .compile_fds(descriptors)
        .context("generate code")?;
    Ok(())
}

fn generated_dir() -> PathBuf {
    workspace().join("crates/base/proto/src/generated")
}
