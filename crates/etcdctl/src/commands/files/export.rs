//! `export`: prints the keys under a prefix as a file.
//!
//! Invariants: nothing is printed before all keys are read, so a failed export cannot pass for a
//!             shorter one.

use archive::Target;
use cli::{Call, Clock, Command, Flag, Kind, Stop, escape, note, print};
use keyfile::{Export, Format};
use offline::archive::{HISTORY, IDENTITY};

use super::store::{Listing, Stored};
use super::{V2, count_keys, note_leased, v2};
use crate::shared::past::{self, FROM, Source};
use crate::shared::session::{self, BAD_ARGUMENTS, BAD_FEATURE, FAILED, Session};
use crate::shared::show;

const FLAGS: &[Flag] = &[
    Flag::number(&["rev"], "export the keys at this revision"),
    Flag::new(
        &["at"],
        Kind::Text,
        "export the keys as they were at this time, such as '10 minutes ago'",
    ),
    FROM,
    IDENTITY,
    HISTORY,
    V2,
    Flag::new(&["skip-hidden"], Kind::Switch, "with v2, leave out the names that begin with _"),
];

pub(crate) const COMMAND: Command =
    Command::new("export", "<prefix>", "print the keys under a prefix as YAML or JSON", FLAGS, run)
        .with_full_name()
        .with_details(
            "Names are relative to the prefix, sorted, and read at one revision. Keys with a lease or\n\
             TTL are left out. /app means /app/. -w json prints JSON. `diff` and `apply` read the result.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    super::expect_arguments(call, 1, "one prefix")?;
    let prefix = super::prefix(call)?;
    let clock = Clock::local();
    let target = target(call, &clock)?;

    super::run(call, async |session: Session| {
        if call.flags.is("skip-hidden") && !call.flags.is("v2") {
            return Err(Stop::error(BAD_ARGUMENTS, "--skip-hidden needs --v2"));
        }

        let mut file = File { export: Export::new(format(&session)?, &prefix), leased: 0 };
        let (source, revision) =
            session::until_interrupted(Source::at(&session, target, &clock)).await?;

        let read = async {
            if call.flags.is("v2") {
                add_v2(&session, &source, &prefix, &mut file).await.map(|()| String::new())
            } else {
                let revision = add_v3(&session, &source, &prefix, revision, &mut file).await?;
                Ok(format!(" at revision {revision}"))
            }
        };
        let when = session::until_interrupted(read).await?;

        let count = count_keys(file.export.keys());
        print(&file.export.finish())?;
        note(&format!("exported {count} under {}{when}", escape(&prefix)));
        note_leased(file.leased, &prefix);
        Ok(())
    })
}

pub(super) fn format(session: &Session) -> Result<Format, Stop> {
    match session.format.kind {
        show::Kind::Simple | show::Kind::Yaml => Ok(Format::Yaml),
        show::Kind::Json => Ok(Format::Json),
        _ => Err(Stop::error(BAD_FEATURE, "export supports only the output formats yaml and json")),
    }
}

fn target(call: &Call, clock: &Clock) -> Result<Target, Stop> {
    let fail = |text: &str| Stop::error(BAD_ARGUMENTS, text);
    let time = past::time(call, "at", clock)?;
    let has_revision = call.flags.is_given("rev");

    if call.flags.is("v2") && has_revision {
        return Err(fail("v2 keys have no revisions; use --at with an archive"));
    }
    // v2 remembers that a directory was deleted, but not what was in it.
    if call.flags.is("v2") && time.is_some() && !past::is_archive(call) {
        let remedy =
            "add --from with the archive's URL, or read a snapshot with --from and no --at";
        return Err(fail("only an archive has earlier states of v2 keys").with_hint(remedy));
    }

    match (time, call.flags.number("rev")) {
        (Some(_), _) if has_revision => Err(fail("--at cannot be combined with --rev")),
        (Some(unix_ms), _) => Ok(Target::Time(unix_ms.cast_unsigned())),
        (None, _) if !has_revision => Ok(Target::End),
        (None, revision @ 1..) => Ok(Target::Revision(revision.cast_unsigned())),
        (None, _) => Err(fail("--rev must be at least 1")),
    }
}

/// An export, with the number of keys that it has left out.
struct File {
    export: Export,
    leased: usize,
}

impl File {
    fn add(&mut self, stored: &Stored) -> Result<(), Stop> {
        // Without its lease, a lock or a registration would stay for ever.
        if stored.is_leased {
            self.leased += 1;
            return Ok(());
        }
        self.export.add(&stored.key, &stored.value).map_err(|problem| Stop::error(FAILED, problem))
    }
}

/// Returns the revision at which the keys were read.
async fn add_v3(
    session: &Session,
    source: &Source,
    prefix: &[u8],
    revision: i64,
    file: &mut File,
) -> Result<i64, Stop> {
    let mut listing = Listing::open(source, prefix, revision).await?;
    while let Some(page) = listing.next().await? {
        page.iter().try_for_each(|stored| file.add(stored))?;
    }

    // The cluster was checked before the read.
    if let (Source::File(saved), 0) = (source, listing.total)
        && !session.call.flags.is_given("v2")
        && let Ok(directory) = v2::directory(prefix)
        && v2::exported(&v2::read_file(saved, &directory)?).next().is_some()
    {
        return Err(super::only_in_v2(prefix));
    }
    Ok(listing.revision)
}

async fn add_v2(
    session: &Session,
    source: &Source,
    prefix: &[u8],
    file: &mut File,
) -> Result<(), Stop> {
    let mut nodes = match source {
        Source::File(saved) => v2::read_file(saved, prefix)?,
        Source::Cluster(_) => v2::read_whole(session, prefix).await?,
    };

    let skips_hidden = session.call.flags.is("skip-hidden");
    let is_hidden = |key: &[u8]| key[prefix.len() - 1..].windows(2).any(|it| it == b"/_");
    nodes.retain(|node| !(skips_hidden && is_hidden(&node.key)));
    v2::exported(&nodes).try_for_each(|stored| file.add(stored))
}
