//! Prints a plan while it is made.

use cli::{Stop, escape, hint, print};
use gojson::Object;

use super::States;
use super::plan::Skip;
use crate::shared::consent;
use crate::shared::session::{BAD_FEATURE, Session};
use crate::shared::show::{self, Kind};
use crate::shared::stored::{difference, glimpse};
use crate::shared::writer::Step;

/// The skips are for keys whose lease is gone, keys with a live lease, and keys that others have changed.
const ACTIONS: [&str; 6] = ["create", "change", "delete", "skip", "skip", "skip"];
const JSON_START: &str = r#"{"keys":["#;

pub(super) struct Preview {
    is_json: bool,
    shows_values: bool,
    /// The number of keys for each of [`ACTIONS`].
    counts: [u64; 6],
}

impl Preview {
    pub(super) fn new(session: &Session) -> Result<Self, Stop> {
        let format = session.format;
        if !matches!(format.kind, Kind::Simple | Kind::Json) {
            return Err(Stop::error(
                BAD_FEATURE,
                "revert supports only the output formats simple and json",
            ));
        }
        let shows_values = consent::shows_values(&session.call);
        Ok(Self { is_json: format.kind == Kind::Json, shows_values, counts: [0; 6] })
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
            _ if matches!(skip, Some(Skip::Changed)) => {
                (5, "others have changed it since".to_owned())
            }
            _ if skip.is_some() => (4, format!("belongs to lease {lease:x}")),
            (None, value) => (0, show(value.unwrap_or_default())),
            (Some(current), Some(value)) if current == value => {
                (1, "gets its earlier lease".to_owned())
            }
            (Some(current), Some(value)) => (1, difference(current, value)),
            (Some(current), None) => (2, show(current)),
        };
        let is_first = self.counts == [0; 6];
        self.counts[action] += 1;
        if !self.is_json {
            let has_no_values = skip.is_some() || current == step.value.as_deref();
            let detail = if self.shows_values || has_no_values {
                format!("  {detail}")
            } else {
                String::new()
            };
            return print(&format!("{:6}  {}{detail}\n", ACTIONS[action], escape(&step.key)));
        }
        let mut out = if is_first { JSON_START } else { "," }.to_owned();
        let mut object = Object::open(&mut out);
        object.string("action", ACTIONS[action]);
        show::text_or_base64(&mut object, "key", &step.key);
        if lease != 0 {
            object.signed("lease", lease);
        }
        object.finish();
        print(&cli::escape_json(out))
    }

    pub(super) fn finish(self, States { old, looked }: States) -> Result<(), Stop> {
        let [created, changed, deleted, gone, leased, theirs] = self.counts;
        if leased > 0 {
            hint(
                "keys with a lease, such as locks, are live state; --include-leased reverts them too",
            );
        }
        if self.is_json {
            let start = if self.counts == [0; 6] { JSON_START } else { "" };
            return print(&format!("{start}],\"to_revision\":{old},\"looked_at\":{looked}}}\n"));
        }
        let skipped: String = [
            (gone, "whose lease is gone"),
            (leased, "whose lease is alive"),
            (theirs, "which others have changed"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, reason)| format!("; {count} left out, {reason}"))
        .collect();
        print(&format!(
            "back to revision {old}: {created} to create, {changed} to change, {deleted} to delete{skipped}\n"
        ))
    }
}
