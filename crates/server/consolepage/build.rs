//! Compresses the files in `generated/`, whose names the bundler chooses, and writes their table.

use std::io::Read as _;
use std::path::PathBuf;
use std::{env, fs, io};

use flate2::Compression;
use flate2::read::GzEncoder;

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=generated");
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    let mut rows = Vec::new();
    for entry in fs::read_dir("generated")? {
        let entry = entry?;
        let (name, bytes) = (entry.file_name().display().to_string(), fs::read(entry.path())?);
        let mut gzip = Vec::new();
        GzEncoder::new(&*bytes, Compression::best()).read_to_end(&mut gzip)?;
        fs::write(out.join(format!("{name}.gz")), gzip)?;
        let tag = format!("W/\"{:x}-{:08x}\"", bytes.len(), crc32c::crc32c(&bytes));
        rows.push(format!("file!({name:?}, {tag:?})"));
    }
    rows.sort();
    fs::write(out.join("files.rs"), format!("&[{}]", rows.join(",")))
}
