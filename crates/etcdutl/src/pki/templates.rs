//! The names of a holder's files, and the text of its settings.

use std::fmt::Write as _;

use cli::quote;

use super::{Address, Holder, Side, State};

pub(crate) const CONFIG_FILE: &str = "etcd.yaml";
pub(crate) const ENV_FILE: &str = "env";
/// A client's certificate alone. Some Java libraries refuse a certificate file that also has a key.
pub(super) const CERTIFICATE_FILE: &str = "cert.pem";

/// A certificate and its key share a file, so that nobody ever reads a new one of them with an old
/// one of the other, neither here nor during a copy.
pub(super) fn identity_file(holder: &Holder, side: Side) -> &'static str {
    match (&holder.address, side) {
        (None, _) => "identity.pem",
        (Some(_), Side::Client) => "server-identity.pem",
        (Some(_), Side::Peer) => "peer-identity.pem",
    }
}

pub(super) fn ca_file(side: Side) -> &'static str {
    match side {
        Side::Client => "ca.pem",
        Side::Peer => "peer-ca.pem",
    }
}

pub(super) fn list_file(side: Side) -> &'static str {
    match side {
        Side::Client => "client.crl",
        Side::Peer => "peer.crl",
    }
}

/// Returns the configuration of a member, whose files are in `directory` on its machine.
/// `cluster_state` is `new` or `existing`.
pub(super) fn config(
    state: &State,
    name: &str,
    address: &Address,
    directory: &str,
    cluster_state: &str,
) -> String {
    let peers =
        state.members().map(|(name, address)| format!("{name}={}", address.url(Side::Peer)));
    let path = |file: &str| yaml_string(&format!("{directory}/{file}"));

    let mut text = "# Edit this file freely: `etcdutl cert` never rewrites it.\n\
                    # Relative paths begin in the member's working directory.\n"
        .to_owned();
    for (key, value) in [
        ("name", name),
        ("data-dir", &format!("{name}.etcd")),
        ("listen-client-urls", &address.listen_urls(Side::Client)),
        ("advertise-client-urls", &address.url(Side::Client)),
        ("listen-peer-urls", &address.listen_urls(Side::Peer)),
        ("initial-advertise-peer-urls", &address.url(Side::Peer)),
        ("initial-cluster", &Vec::from_iter(peers).join(",")),
        ("initial-cluster-state", cluster_state),
        ("initial-cluster-token", &state.cluster_token),
    ] {
        let _ = writeln!(text, "{key}: {}", yaml_string(value));
    }

    // With a configuration file, Go's etcd 3.4 has no JSON gateway by default.
    text += "enable-grpc-gateway: true\n";

    for side in Side::BOTH {
        let identity = path(identity_file(&state.holders[name], side));
        let (ca, list, side) = (path(ca_file(side)), path(list_file(side)), side.name());
        let _ = write!(
            text,
            "\n{side}-transport-security:\n  cert-file: {identity}\n  key-file: {identity}\n  \
             trusted-ca-file: {ca}\n  client-cert-auth: true\n{side}-crl-file: {list}\n"
        );
    }
    text
}

/// Returns a script that sets the variables of `etcdctl`, for a client whose files are in `directory`.
pub(super) fn env(state: &State, directory: &str) -> String {
    let endpoints = Vec::from_iter(state.members().map(|(_, address)| address.url(Side::Client)));
    let endpoints = quote(endpoints.join(",").as_bytes());
    let directory = quote(directory.as_bytes());

    format!(
        r#"# Source this file to use etcdctl as this client. `etcdutl cert` rewrites it when the members change.
etcd_client_dir={directory}

# bash and zsh know where this file is, so they also work with a copy of the directory.
etcd_env_file=${{BASH_SOURCE:-${{ZSH_VERSION:+$0}}}}
if [ -n "$etcd_env_file" ] && [ -f "$(dirname -- "$etcd_env_file")/identity.pem" ]; then
  etcd_client_dir=$(CDPATH='' cd -- "$(dirname -- "$etcd_env_file")" >/dev/null && pwd)
fi

export ETCDCTL_ENDPOINTS={endpoints}
export ETCDCTL_CACERT="$etcd_client_dir/ca.pem"
export ETCDCTL_CERT="$etcd_client_dir/identity.pem"
export ETCDCTL_KEY="$etcd_client_dir/identity.pem"
unset etcd_client_dir etcd_env_file

if [ ! -r "$ETCDCTL_KEY" ]; then
  printf 'cannot read %s; check its owner, or correct etcd_client_dir in the file env\n' "$ETCDCTL_KEY" >&2
  false
fi
"#
    )
}

/// Quotes a value, so that a name such as `no` or `1e3` stays a string.
fn yaml_string(value: &str) -> String {
    let mut text = String::from('"');
    for letter in value.chars() {
        match letter {
            '"' | '\\' => text.extend(['\\', letter]),
            ' '..='~' => text.push(letter),
            _ if letter.is_alphanumeric() => text.push(letter),
            // YAML takes some other characters for line breaks.
            _ => text += &format!("\\U{:08x}", u32::from(letter)),
        }
    }
    text + "\""
}
