//! `archive choose`: settles which history has the newest state.

use archive::Identities;
use cli::{Call, Command, Flag, Kind, Stop, print};
use offline::archive::Archive;

const HISTORY: Flag = Flag::new(
    &["history"],
    Kind::Text,
    "the history of the real cluster; `etcdctl archive status` shows it",
);

pub(super) const COMMAND: Command = Command::new(
    "choose",
    "<url>",
    "record which of several histories restores take",
    &[HISTORY],
    run,
)
.with_details(
    "Needs write access, but no key. Deletes nothing: `restore --history` still reads the other\n\
             histories, and another choice reverses this one.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let archive = Archive::list(&super::url(call)?, Identities::default())?;
    let wanted = call.flags.string("history");
    let chosen = archive.histories.iter().find(|it| it.id.to_string() == wanted && it.has_base());
    let Some(chosen) = chosen else {
        let stop = Stop::error(1, "--history must name a history that can be restored");
        return Err(stop.with_hints(archive.describe()));
    };
    let rejected = archive::choose(&*archive.reader.store, chosen, &archive.histories);
    for id in rejected.map_err(|error| Stop::error(1, error))? {
        print(&format!("rejected history {id}\n"))?;
    }
    print(&format!("chose history {wanted}\n"))
}
