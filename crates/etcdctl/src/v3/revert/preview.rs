//! Prints a plan while it is made.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use cli::{Stop, escape, hint, print};
use gojson::{Object, replace_broken};

use super::Revisions;
use super::plan::Skip;
use crate::v3::session::BAD_FEATURE;
use crate::v3::show::{Format, Kind};
use crate::v3::stored::{difference, glimpse};
use crate::v3::writer::Step;

/// The last two are skips: one for keys whose lease is gone, one for keys with a live lease.
const ACTIONS: [&str; 5] = ["create", "change", "delete", "skip", "skip"];
const JSON_START: &str = r#"{"keys":["#;

pub(super) struct Preview {
    is_json: bool,
    /// The number of keys for each of [`ACTIONS`].
    counts: [u64; 5],
}

impl Preview {
    pub(super) fn new(format: Format) -> Result<Self, Stop> {
        if !matches!(format.kind, Kind::Simple | Kind::Json) {
            return Err(Stop::error(
                BAD_FEATURE,
                "revert supports only the output formats simple and json",
            ));
        }
        Ok(Self { is_json: format.kind == Kind::Json, counts: [0; 5] })
    }

    /// Prints a step, given its key's current value.
    pub(super) fn add(
        &mut self,
        step: &Step,
        current: Option<&[u8]>,
        skip: Option<Skip>,
    ) -> Result<(), Stop> {
        let show = |value: &[u8]| glimpse(value, value.len() as u64);
        let lease = if let Some(Skip::Leased(lease)) = skip { lease } else { step.lease };
        let (action, detail) = match (current, step.value.as_deref()) {
            _ if matches!(skip, Some(Skip::LeaseGone)) => {
                (3, format!("its lease {lease:x} is gone"))
            }
            _ if skip.is_some() => (4, format!("belongs to lease {lease:x}")),
            (None, value) => (0, show(value.unwrap_or_default())),
            (Some(current), Some(value)) if current == value => {
                (1, "gets its earlier lease".to_owned())
            }
            (Some(current), Some(value)) => (1, difference(current, value)),
            (Some(current), None) => (2, show(current)),
        };
        let is_first = self.counts == [0; 5];
        self.counts[action] += 1;
        if !self.is_json {
            return print(&format!("{:6}  {}  {detail}\n", ACTIONS[action], escape(&step.key)));
        }
        let mut out = if is_first { JSON_START } else { "," }.to_owned();
        let mut object = Object::open(&mut out);
        object.string("action", ACTIONS[action]);
        object.string("key", &replace_broken(&step.key));
        if str::from_utf8(&step.key).is_err() {
            object.string("key_base64", &BASE64.encode(&step.key));
        }
        if lease != 0 {
            object.signed("lease", lease);
        }
        object.finish();
        print(&cli::escape_json(out))
    }

    pub(super) fn finish(self, Revisions { old, looked }: Revisions) -> Result<(), Stop> {
        let [created, changed, deleted, gone, leased] = self.counts;
        if leased > 0 {
            hint(
                "keys with a lease, such as locks, are live state; --include-leased reverts them too",
            );
        }
        if self.is_json {
            let start = if self.counts == [0; 5] { JSON_START } else { "" };
            return print(&format!("{start}],\"to_revision\":{old},\"looked_at\":{looked}}}\n"));
        }
        let skipped =
            [(gone, "gone"), (leased, "alive")].into_iter().filter(|(count, _)| *count > 0);
        let skipped: String = skipped
            .map(|(count, state)| format!("; {count} left out, whose lease is {state}"))
            .collect();
        print(&format!(
            "back to revision {old}: {created} to create, {changed} to change, {deleted} to delete{skipped}\n"
        ))
    }
}
