//! `snapshot restore`: makes a data directory from a saved database.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::{Call, Flag, Flags, Kind, ProgressBar, Stop, note};
use config::EndpointUrl;
use config::bootstrap::{
    InitialCluster, RESOLVE_TIMEOUT, check_members, parse_initial_cluster, system_resolver,
};
use datadir::Lag;
use datadir::restore::{self, InitialMembers, Options, Restored};
use membership::bootstrap::initial_members;

use crate::lag::note_tail;
use crate::{BAD_ARGUMENTS, failed, lag_of, warn_of_missing_wal};

/// Flags of `snapshot restore`.
pub const RESTORE_FLAGS: &[Flag] = &[
    Flag::new(&["data-dir"], Kind::Path, "data directory to create"),
    Flag::new(&["wal-dir"], Kind::Path, "WAL directory, if outside the data directory"),
    Flag::new(&["name"], Kind::Text, "name of this member").or("default"),
    Flag::new(&["initial-cluster"], Kind::Text, "members of the new cluster as NAME=URL,...")
        .or("default=http://localhost:2380"),
    Flag::new(&["initial-cluster-token"], Kind::Text, "token of the new cluster")
        .or("etcd-cluster"),
    Flag::new(
        &["initial-advertise-peer-urls"],
        Kind::Text,
        "peer URLs to advertise to other members",
    )
    .or("http://localhost:2380"),
    Flag::new(
        &["skip-hash-check"],
        Kind::Switch,
        "accept a file without a checksum, such as member/snap/db",
    ),
    Flag::new(
        &["bump-revision"],
        Kind::Number,
        "amount to add to the revision, so that watchers and caches notice; 0 keeps it",
    )
    .or("1000000000"),
    Flag::new(
        &["mark-compacted"],
        Kind::Switch,
        "mark all revisions before the new one as compacted; use with --bump-revision",
    ),
    Flag::number(&["initial-memory-map-size"], "has no effect: the database is not mapped"),
];

/// Makes the data directory of a member from a saved database.
///
/// # Errors
/// Fails if the arguments are wrong, the file is corrupt, or the directory cannot be written.
pub fn restore(call: &Call) -> Result<(), Stop> {
    let [file] = &call.arguments[..] else {
        let text = "snapshot restore requires exactly one argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    };
    let flags = &call.flags;
    let raise_by = raise_by(flags)?;
    let initial_members = new_cluster(flags).map_err(failed)?;
    let data_dir = flags.text("data-dir").map(PathBuf::from);
    let options = Options {
        file: file.into(),
        data_dir: data_dir.unwrap_or_else(|| format!("{}.etcd", flags.string("name")).into()),
        wal_dir: flags.text("wal-dir").map(PathBuf::from),
        skip_hash_check: flags.is("skip-hash-check"),
        raise_by,
        unix_ms: cli::Clock::local().now_ms().cast_unsigned(),
    };

    // Without the flag, the restore refuses a member's database file for its missing checksum.
    let lag = if options.skip_hash_check { lag_of(&options.file)? } else { Lag::None };
    let restored = if let Lag::Behind(tail) = &lag {
        let restored = restore::run_with_tail(&options, &initial_members, tail);
        restored.inspect(|_| note_tail(&options.file, tail))
    } else {
        let mut bar = ProgressBar::new("restored");
        let restored =
            restore::run(&options, &initial_members, &mut |done, whole| bar.show(done, whole));
        bar.end();
        restored
    };
    note(&outcome(&options.data_dir, restored.map_err(failed)?));

    // Operators who restore several members compare these lines: all must have the same IDs.
    for member in &initial_members.members {
        let (id, name, urls) = (member.id, &member.name, member.peer_urls.join(","));
        note(&format!(
            "added member {id} ({name}={urls}) to cluster {}",
            initial_members.cluster_id
        ));
    }
    warn_of_missing_wal(&options.file, &lag);
    Ok(())
}

/// Returns by how much a restore has to raise the revision of the key space.
///
/// # Errors
/// Fails if the flags contradict each other. The rules are those of etcd's tool.
pub fn raise_by(flags: &Flags) -> Result<i64, Stop> {
    let by = flags.number("bump-revision");
    if by < 0 {
        return Err(failed(format_args!(
            "invalid argument \"{by}\" for \"--bump-revision\" flag: strconv.ParseUint: parsing \"{by}\": invalid \
             syntax"
        )));
    }
    // Without `--bump-revision` and `--mark-compacted`, the safe default applies: the revision is
    // raised, and earlier revisions count as compacted.
    let is_chosen = flags.is_given("bump-revision") || flags.is_given("mark-compacted");
    let is_raised = flags.is_given("bump-revision") && by > 0;
    if is_chosen && is_raised != flags.is("mark-compacted") {
        let text = "--mark-compacted required if --revision-bump > 0";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    Ok(by)
}

fn outcome(data_dir: &Path, Restored { revision, raised }: Restored) -> String {
    let dir = data_dir.display();
    if revision == raised {
        return format!("restored {dir} at revision {revision}");
    }
    format!(
        "restored {dir}: revision {revision} is now {raised}, and earlier revisions count as \
         compacted, so that watchers and caches resync; --bump-revision=0 keeps revisions"
    )
}

/// Builds the new cluster from the flags, with the same checks as etcd's server.
fn new_cluster(flags: &Flags) -> Result<InitialMembers, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let name = flags.string("name");
    let advertised = EndpointUrl::parse_list(&flags.string("initial-advertise-peer-urls"));
    let advertised = advertised.map_err(|error| text(&error))?;
    let cluster = parse_initial_cluster(&flags.string("initial-cluster"));
    let cluster: InitialCluster = cluster.map_err(|error| text(&error))?;
    let mut resolve = system_resolver(RESOLVE_TIMEOUT);
    check_members(&cluster, &name, Some(&advertised), &mut resolve)
        .map_err(|error| text(&error))?;
    let urls = |urls: Vec<EndpointUrl>| urls.iter().map(ToString::to_string).collect();
    let cluster: BTreeMap<String, Vec<String>> =
        cluster.into_iter().map(|(name, list)| (name, urls(list))).collect();
    let (members, cluster_id) = initial_members(&cluster, &flags.string("initial-cluster-token"))
        .map_err(|error| text(&error))?;
    let local = members.iter().find(|member| member.name == name).map(|member| member.id);
    Ok(InitialMembers { local: local.unwrap_or_default(), cluster_id, members })
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMAND: cli::Command =
        cli::Command::new("restore", "<file>", "", RESTORE_FLAGS, restore);
    static RESTORE: cli::Command = COMMAND;

    fn flags(args: &[&str]) -> Flags {
        let args: Vec<_> = args.iter().map(Into::into).collect();
        RESTORE.parse(&args).unwrap().flags
    }

    #[test]
    fn restore_bumps_the_revision_by_default_and_validates_the_bump_flags() {
        let refused = Err(Stop::error(128, "--mark-compacted required if --revision-bump > 0"));
        for (args, expected) in [
            (&[][..], Ok(restore::RAISE_DEFAULT)),
            (&["--bump-revision=0"], Ok(0)),
            (&["--bump-revision=7", "--mark-compacted"], Ok(7)),
            (&["--bump-revision=7"], refused.clone()),
            (&["--bump-revision=0", "--mark-compacted"], refused.clone()),
            (&["--mark-compacted"], refused),
        ] {
            assert_eq!(raise_by(&flags(args)), expected, "{args:?}");
        }
        assert_eq!(raise_by(&flags(&["--bump-revision=-1"])).unwrap_err().code(), 1);
    }

    /// The expected texts are those of etcdutl 3.5.1.
    #[test]
    fn an_invalid_initial_cluster_is_refused() {
        let two = "default=http://127.0.0.1:1,default=http://127.0.0.1:2";
        for (args, expected) in [
            (
                &["--name=m1"][..],
                "couldn't find local name \"m1\" in the initial cluster configuration",
            ),
            (&["--initial-cluster="], {
                "couldn't find local name \"default\" in the initial cluster configuration"
            }),
            (&["--initial-cluster=default=foo"], {
                "URL scheme must be http, https, unix, or unixs: foo"
            }),
            (&["--initial-cluster", two], {
                "--initial-cluster has default=http://127.0.0.1:1,default=http://127.0.0.1:2 but missing from \
                 --initial-advertise-peer-urls=http://localhost:2380 (len([\"http://localhost:2380\"]) != \
                 len([\"http://127.0.0.1:1\" \"http://127.0.0.1:2\"]))"
            }),
            (&["--initial-cluster=default=http://localhost:2380,b=http://localhost:2380"], {
                "initial cluster b=http://localhost:2380,default=http://localhost:2380 has duplicate url"
            }),
        ] {
            assert_eq!(new_cluster(&flags(args)), Err(expected.to_owned()), "{args:?}");
        }
        assert_eq!(new_cluster(&flags(&[])).unwrap().local.to_string(), "8e9e05c52164694d");
    }
}
