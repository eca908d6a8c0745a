//! Version numbers: the etcd release that this server is compatible with, and its own version.

/// The etcd release with which the API is compatible.
///
/// Clients enable features by this number, and some refuse a server that is two releases older.
pub const SERVER: &str = "3.7.1";
/// The same without the patch level.
pub const API: &str = "3.7";

/// The lowest version that peers are told. Go's leader raises the cluster version to the lowest one
/// announced, so a higher number would end v2 and prevent a rollback.
pub const PEER: &str = "3.5.33";

/// The version of this binary.
pub const ETCH: &str = env!("CARGO_PKG_VERSION");

/// Returns the output of `--version`: etcd's four lines, then a line with the version of this
/// binary.
///
/// The lines about Git and Go are kept because scripts parse them.
#[must_use]
pub fn text() -> String {
    format!(
        "etcd Version: {SERVER}\nGit SHA: none\nGo Version: none (Rust {})\nGo OS/Arch: {}/{}\n\
         etch Version: {ETCH}\n",
        rust_version(),
        std::env::consts::OS.replace("macos", "darwin"),
        go_arch(),
    )
}

/// Returns the version of the compiler, recorded by the build script.
fn rust_version() -> &'static str {
    env!("ETCH_RUSTC_VERSION")
}

/// Returns the processor architecture with Go's name for it, which scripts expect in this line.
fn go_arch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" if cfg!(target_endian = "little") => "ppc64le",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_output_has_etcds_four_lines_and_then_the_etch_version() {
        let text = text();
        let names: Vec<&str> =
            text.lines().map(|line| line.split(": ").next().unwrap_or("")).collect();
        assert_eq!(names, ["etcd Version", "Git SHA", "Go Version", "Go OS/Arch", "etch Version"]);
    }
}
