//! `--feature-gates`, and the older flags for the same features.
//!
//! Source:     Go's etcd.

use std::collections::BTreeMap;

use goflag::parse_bool;

use crate::flags::FLAG;
use crate::load::{Note, Settings, without_effect};
use crate::old_names::{self, Name};

/// The names that set all gates of a stage that are not set yet.
const GROUPS: [&str; 2] = ["AllAlpha", "AllBeta"];

/// A feature that can be enabled or disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gate {
    /// Name in `--feature-gates`.
    pub name: &'static str,
    /// `ALPHA` or `BETA`.
    pub stage: &'static str,
    /// Whether the feature is on.
    pub is_on: bool,
    /// Whether the settings turn the feature on or off, instead of leaving it at its default.
    pub is_given: bool,
    /// The older flag for the feature; empty if there is none.
    pub flag: &'static str,
    /// What to use instead, if the gate has no effect here.
    pub instead: Option<&'static str>,
}

/// All gates with their defaults.
pub const GATES: [Gate; 9] = [
    alpha("CompactHashCheck", "experimental-compact-hash-check-enabled"),
    alpha("InitialCorruptCheck", "experimental-initial-corrupt-check"),
    Gate { is_on: true, ..alpha("LeaseCheckpoint", "experimental-enable-lease-checkpoint") },
    alpha("SetMemberLocalAddr", ""),
    alpha("LeaseCheckpointPersist", "experimental-enable-lease-checkpoint-persist")
        .without_effect("nothing; after a restart, a lease may get its whole TTL again"),
    alpha("PriorityRequest", "")
        .without_effect("nothing; the leader's revokes have their own queue"),
    alpha("StopGRPCServiceOnDefrag", "experimental-stop-grpc-service-on-defrag")
        .without_effect("nothing; a member serves while it is defragmented"),
    beta("FastLeaseKeepAlive", "").without_effect("nothing; renewals are always fast"),
    beta("TxnModeWriteWithSharedBuffer", "experimental-txn-mode-write-with-shared-buffer")
        .without_effect("nothing; there is no such buffer"),
];

const fn alpha(name: &'static str, flag: &'static str) -> Gate {
    Gate { name, stage: "ALPHA", is_on: false, is_given: false, flag, instead: None }
}

const fn beta(name: &'static str, flag: &'static str) -> Gate {
    Gate { stage: "BETA", is_on: true, ..alpha(name, flag) }
}

impl Gate {
    const fn without_effect(self, instead: &'static str) -> Self {
        Self { instead: Some(instead), ..self }
    }
}

/// The state of all gates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gates(pub [Gate; GATES.len()]);

impl Gates {
    /// Whether the gate with this name is on.
    #[must_use]
    pub fn is_on(&self, name: &str) -> bool {
        self.0.iter().any(|gate| gate.name == name && gate.is_on)
    }

    /// Whether the settings choose a state for the gate with this name.
    #[must_use]
    pub fn is_given(&self, name: &str) -> bool {
        self.0.iter().any(|gate| gate.name == name && gate.is_given)
    }

    pub(crate) fn read(settings: &Settings, notes: &mut Vec<Note>) -> Result<Self, String> {
        let (given, mut gates) = (parse(settings.text(&FLAG.feature_gates))?, Self(GATES));
        for gate in &mut gates.0 {
            let Gate { name, flag, .. } = *gate;
            let older = settings.0.get(flag);
            let mut by_flag = older.and_then(|older| parse_bool(&older.value));
            let by_name = given.get(name).and(settings.source(&FLAG.feature_gates));
            if let (Some(older), Some(source)) = (older, by_name) {
                let newer = format!("{}={name}", FLAG.feature_gates.name);
                if old_names::choose((flag, older.source), (&newer, source), notes)? == Name::New {
                    by_flag = None;
                }
            }

            let all = given.get(if gate.stage == "BETA" { "AllBeta" } else { "AllAlpha" });
            let wanted = by_flag.or(given.get(name).or(all).copied());
            gate.is_given = wanted.is_some();

            let is_on = wanted.unwrap_or(gate.is_on);
            if let Some(instead) = gate.instead.filter(|_| is_on != gate.is_on) {
                notes.push(without_effect(format!("feature gate {name}={is_on}"), instead));
            }
            gate.is_on = is_on;
        }
        if gates.is_on("LeaseCheckpointPersist") && !gates.is_on("LeaseCheckpoint") {
            let text =
                "enabling feature gate LeaseCheckpointPersist requires enabling feature gate";
            return Err(format!("{text} LeaseCheckpoint"));
        }
        Ok(gates)
    }
}

/// Joins the lists of a repeated `--feature-gates` into one.
///
/// # Errors
/// One of the lists is invalid.
pub(crate) fn join<'a>(lists: impl Iterator<Item = &'a str>) -> Result<String, String> {
    let mut all = BTreeMap::new();
    for list in lists {
        let mut given = parse(list)?;
        // The first list with a group leaves no gate for a later one to set.
        given.retain(|name, _| !(GROUPS.contains(name) && all.contains_key(name)));
        all.extend(given);
    }
    Ok(Vec::from_iter(all.iter().map(|(name, is_on)| format!("{name}={is_on}"))).join(","))
}

fn parse(list: &str) -> Result<BTreeMap<&str, bool>, String> {
    let mut given = BTreeMap::new();
    for pair in list.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').ok_or(format!("missing bool value for {pair}"))?;
        let name = name.trim();
        if !GATES.iter().map(|gate| gate.name).chain(GROUPS).any(|it| it == name) {
            return Err(format!("unrecognized feature gate: {name}"));
        }
        let invalid = format!("invalid value of {pair}, err: expected true or false");
        given.insert(name, parse_bool(value.trim()).ok_or(invalid)?);
    }
    Ok(given)
}
