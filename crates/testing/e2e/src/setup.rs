//! Named set-ups: other ways to deploy the clusters that the tests start.
//!
//! Most bugs appear only outside the default deployment. `ETCH_SETUP=NAME` runs any test in another
//! one, without a change to the test. A test that depends on the default deployment may then fail
//! for that reason alone.
//!
//! Owns:       the choice of the set-up, and what each set-up changes about a member.
//! Uses:       `machine` for network namespaces; `front` for TLS and proxies.

use std::net::Ipv4Addr;

use crate::etcd::{Spec, client_url};
use crate::program::Program;
use crate::{front, machine};

/// The environment variable that names the set-up.
const VARIABLE: &str = "ETCH_SETUP";
/// The set-up in which our servers keep no value in memory, unless a test sets their budget.
const ON_DISK: &str = "on-disk";
/// The set-up in which our servers run with `--initial-cluster-state=auto` wherever they can.
const AUTO: &str = "auto";

/// Whether the tests run in the set-up [`ON_DISK`].
pub(crate) fn keeps_values_on_disk() -> bool {
    std::env::var(VARIABLE).is_ok_and(|name| name == ON_DISK)
}

/// Returns what the set-up puts in front of our members, if anything.
pub(crate) fn front() -> Option<front::Kind> {
    front::Kind::named(&std::env::var(VARIABLE).ok()?)
}

/// Returns the settings that the set-up [`AUTO`] gives a server instead of `spec`, if any.
///
/// # Panics
/// If the file with the join secret cannot be written.
pub(crate) fn with_automatic_membership(spec: &Spec) -> Option<Spec> {
    let is_chosen = std::env::var(VARIABLE).is_ok_and(|name| name == AUTO);
    let is_manual = matches!(spec.setting("initial-cluster-state"), Some("new" | "existing"));
    if !is_chosen || !is_manual || !spec.runs(Program::Ours) {
        return None;
    }

    let is_rejected = |option: &String| {
        ["wal-dir", "force-new-cluster", "proxy"].contains(&option.as_str())
            || option.starts_with("discovery")
    };
    // An empty member can only find a cluster whose members all run with `auto`.
    let needs_list = spec.has_other_peers && !spec.data_dir().join("member").exists();
    if needs_list || spec.settings.keys().any(is_rejected) {
        return None;
    }

    let secret = spec.data_dir().with_extension("secret");
    if !secret.exists() {
        std::fs::write(&secret, "0123456789abcdef").expect("write the join secret");
    }
    // The tests expect a removed member to stay out.
    let spec =
        spec.clone().set("initial-cluster-state", "auto").set("rejoin-after-removal", "false");
    Some(spec.set("join-secret-file", secret.to_string_lossy()))
}

/// How the members of a [`Cluster`](crate::Cluster) are deployed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// All processes share one machine, and each member has a loopback address of its own.
    Default,
    /// `tutorial`: the cluster of the classic etcd tutorial. Each member has a machine of its own,
    /// and advertises `http://127.0.0.1:2379` besides its machine's address. Tools and shells run on
    /// the machine of their first endpoint. Needs root.
    Tutorial,
}

impl Setup {
    /// Returns the set-up of the calling test, and moves its thread into that set-up's network.
    ///
    /// # Panics
    /// If `ETCH_SETUP` names no set-up.
    pub(crate) fn current() -> Self {
        let chosen = match std::env::var(VARIABLE).unwrap_or_default().as_str() {
            // These set-ups change the servers' settings, but not their network.
            "" | "default" | ON_DISK | AUTO => Self::Default,
            _ if front().is_some() => Self::Default,
            "tutorial" => Self::Tutorial,
            other => {
                panic!(
                    "invalid {VARIABLE} {other:?}: expected default, {AUTO}, {ON_DISK}, grpc-proxy, mutual-tls, \
                     nginx or tutorial"
                )
            }
        };

        // A test that has made network namespaces of its own keeps them.
        if chosen == Self::Tutorial && machine::is_in_main_namespace() {
            machine::join_network();
        }
        if machine::is_in_network() { Self::Tutorial } else { Self::Default }
    }

    /// Runs `test` in the set-up `tutorial`, whatever `ETCH_SETUP` says.
    pub fn tutorial<T: Send>(test: impl FnOnce() -> T + Send) -> T {
        machine::in_network(test)
    }

    /// Changes the settings of a cluster's member on `host`. Client URLs that the test has chosen
    /// itself, for example for TLS, stay as they are.
    pub(crate) fn adjust(self, mut spec: Spec, host: Ipv4Addr) -> Spec {
        if self == Self::Default {
            return spec;
        }

        let own_url = client_url(host);
        let options = ["listen-client-urls", "advertise-client-urls"];
        let listens_as_usual = spec.setting(options[0]) == Some(&own_url);
        for option in options {
            if listens_as_usual && spec.setting(option) == Some(&own_url) {
                spec = spec.set(option, format!("{},{own_url}", client_url(Ipv4Addr::LOCALHOST)));
            }
        }
        spec
    }
}
