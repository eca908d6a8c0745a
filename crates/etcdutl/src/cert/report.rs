//! Describes what a `cert` command has written.

use cli::{Clock, quote};

use crate::pki::{CONFIG_FILE, Directory, Written};

/// Formats a time, which is in seconds since 1970.
pub(super) fn time(seconds: i64) -> String {
    Clock::local().show(seconds * 1000).replace(".000", "")
}

/// Returns a table of the files to copy, and warns of certificates that are shorter than requested.
pub(super) fn copies(directory: &Directory, written: &Written) -> String {
    let Written { state, files, shortened } = written;
    if !shortened.is_empty() {
        cli::note(&format!(
            "warning: the certificates of {} expire early, with their CAs at {}; `etcdutl cert rotate-ca` replaces the CAs",
            shortened.join(", "),
            time(state.authorities.not_after()),
        ));
    }

    let row = |(name, files): (&String, &Vec<&str>)| {
        let holder = &state.holders[name];
        let machine = match &holder.address {
            Some(address) => address.host(),
            None => "the client".to_owned(),
        };
        let target = match &holder.install_dir {
            Some(path) => format!("{path} on {machine}"),
            None => machine,
        };
        let is_new = files.contains(&CONFIG_FILE);
        let files = if is_new { "all".to_owned() } else { files.join(" ") };
        vec![directory.join(name), files, target]
    };
    cli::columns(&["copy from", "files", "to"], &Vec::from_iter(files.iter().map(row)))
}

/// Returns the command that starts a member on its machine.
pub(super) fn start_command(directory: &Directory, written: &Written, name: &str) -> String {
    let holder = &written.state.holders[name];
    let path = holder.install_dir.clone().unwrap_or_else(|| directory.join(name));
    let host = holder.address.as_ref().map(|address| address.host()).unwrap_or_default();
    format!(
        "  etcd --config-file {}  # on {host}\n",
        quote(format!("{path}/{CONFIG_FILE}").as_bytes())
    )
}
