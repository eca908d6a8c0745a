//! Writes the table of the files in `generated/`, whose names the bundler chooses.

use std::path::PathBuf;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=generated");
    let mut names = Vec::new();
    for entry in fs::read_dir("generated")? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    let row = |name: &String| {
        let path = format!("/generated/{name}");
        format!(
            "File::new({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),"
        )
    };
    let rows: String = names.iter().map(row).collect();
    let table = format!("static FILES: [File; {}] = [{rows}];", names.len());
    fs::write(PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default()).join("files.rs"), table)
}
