//! Rejects what an unset variable, a failed checkout or a failed download leaves behind, before
//! `apply` writes anything.

use cli::{Call, Flag, Kind, Stop};
use keyfile::Location;

use super::apply::Plan;
use super::count_keys;
use super::source::{Layer, Wanted};
use crate::shared::session::BAD_ARGUMENTS;

pub(super) const ALLOW_ROOT: Flag =
    Flag::new(&["allow-root"], Kind::Switch, "allow --prune with the prefix / or an empty one");
pub(super) const ALLOW_EMPTY: Flag = Flag::new(
    &["allow-empty"],
    Kind::Switch,
    "accept a source without keys, and prune despite an empty subdirectory",
);
pub(super) const ALLOW_UNRELATED: Flag = Flag::new(
    &["allow-unrelated"],
    Kind::Switch,
    "delete or change keys although a source has none of the stored keys",
);

/// Checks what can be known without the store.
pub(super) fn check_source(call: &Call, wanted: &Wanted) -> Result<(), Stop> {
    let prunes = call.flags.is("prune") || call.flags.is_given("prune-from");
    if call.flags.is("prune") && call.flags.is_given("prune-from") {
        return Err(Stop::error(BAD_ARGUMENTS, "--prune cannot be combined with --prune-from"));
    }

    let is_root = matches!(&wanted.prefix[..], b"" | b"/");
    if is_root && call.flags.is("prune") && !call.flags.is("allow-root") {
        let stop =
            Stop::error(BAD_ARGUMENTS, "with this prefix, --prune would delete all other keys");
        return Err(stop.with_hint("check the prefix for an unset variable, or add --allow-root"));
    }

    if call.flags.is("allow-empty") {
        return Ok(());
    }

    let remedy = "if that is intended, add --allow-empty";
    for (layer, number) in wanted.layers.iter().zip(1..) {
        // An empty list has no keys, but it may be there to remove those of an earlier source.
        let is_useless = layer.keys.is_empty() && !layer.is_overlapping;
        let leaves_nothing = number == wanted.layers.len() && wanted.entries.is_empty();
        if is_useless || leaves_nothing {
            return Err(layer
                .invalid(&Location::Whole, "the source has no keys")
                .with_hint(remedy));
        }
        if prunes && let Some(directory) = &layer.empty_directory {
            let text = "the directory is empty, like a submodule or volume that is missing";
            return Err(layer.invalid(&Location::File(directory.clone()), text).with_hint(remedy));
        }
    }
    Ok(())
}

/// Refuses to lose stored values while a source has nothing to do with them or with the sources
/// before it. An error page such as `404: Not Found` is valid YAML. In place of a source, it would
/// prune that source's keys, or bring back the values of an earlier one.
pub(super) fn check_plan(call: &Call, wanted: &Wanted, plan: &Plan<'_>) -> Result<(), Stop> {
    let touched = plan.deletes.len() + plan.overwritten;
    if touched == 0 || call.flags.is("allow-unrelated") {
        return Ok(());
    }

    // The puts are still sorted by key.
    let puts = &plan.puts;
    let is_stored = |key: &[u8]| match puts.binary_search_by(|put| put.key[..].cmp(key)) {
        Ok(index) => puts[index].seen != 0,
        Err(_) => wanted.find(key).is_some(),
    };
    // A source without keys has needed --allow-empty.
    let is_related = |layer: &&Layer| {
        layer.is_overlapping || layer.keys.is_empty() || layer.keys.iter().any(|key| is_stored(key))
    };
    let Some(layer) = wanted.layers.iter().find(|layer| !is_related(layer)) else { return Ok(()) };

    let text = format!(
        "the source has none of the stored keys, and {} would be deleted or changed",
        count_keys(touched)
    );
    let remedy =
        "check the prefix, and that the source is not an error page; or add --allow-unrelated once";
    Err(layer.invalid(&Location::Whole, text).with_hint(remedy))
}
