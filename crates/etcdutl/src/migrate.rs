//! `migrate`: converts a database to the storage format of another release.

use std::path::Path;

use cli::{Call, Command, Flag, Kind, Stop, note};
use datadir::storage_version::{OLDEST, migrate};
use membership::ClusterVersion;

use crate::required::require;

pub(crate) const COMMAND: Command = Command::new(
    "migrate",
    "",
    "convert a stopped member's database to the format of another release",
    &[
        Flag::new(&["data-dir"], Kind::Path, "data directory of the member"),
        Flag::new(&["target-version"], Kind::Text, "release as X.Y, at least 3.5"),
        Flag::new(
            &["force"],
            Kind::Switch,
            "migrate even if the safety checks fail; not recommended",
        ),
    ],
    run,
);

fn run(call: &Call) -> Result<(), Stop> {
    offline::check_argument_count(call)?;
    require(call, &["data-dir", "target-version"])?;
    let target = target(&call.flags.string("target-version"))?;
    let data_dir = Path::new(call.flags.text("data-dir").unwrap_or_default());
    crate::lock::wait_until_free(call, &disk::Paths::new(data_dir, None).db())?;
    let before = migrate(data_dir, target, call.flags.is("force"));
    let before = before.map_err(|error| Stop::error(1, error))?;
    note(&if before == target {
        format!("storage version is {target} already")
    } else {
        format!("changed storage version from {before} to {target}")
    });
    Ok(())
}

fn target(text: &str) -> Result<ClusterVersion, Stop> {
    let refused = |text: String| Stop::error(128, text);
    if text.matches('.').count() != 1 {
        return Err(refused(format!(
            "wrong target version format, expected \"X.Y\", got {text:?}"
        )));
    }
    let target = ClusterVersion::parse(&format!("{text}.0"))
        .ok_or_else(|| refused(format!("failed to parse target version: {text:?}")))?;
    if target < OLDEST {
        return Err(refused(format!("target version {text:?} not supported. Minimal \"3.5\"")));
    }
    Ok(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_or_unsupported_target_versions_are_refused() {
        assert_eq!(target("3.6"), Ok(ClusterVersion::new(3, 6)));
        for (text, expected) in [
            ("3", "wrong target version format, expected \"X.Y\", got \"3\""),
            ("3.6.0", "wrong target version format, expected \"X.Y\", got \"3.6.0\""),
            ("3.x", "failed to parse target version: \"3.x\""),
            ("3.4", "target version \"3.4\" not supported. Minimal \"3.5\""),
        ] {
            assert_eq!(target(text), Err(Stop::error(128, expected)), "{text}");
        }
    }
}
