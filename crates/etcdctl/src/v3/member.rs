//! `member`: lists, adds, removes and changes the members of the cluster.
//!
//! Source:     Go's etcdctl.

mod add;
mod list;
mod promote;
mod remove;
mod replace;
mod retire;
mod selection;
mod update;

use cli::{Call, Command, Flag, Kind, Stop};
use config::url::EndpointUrl;

use super::number::parse_unsigned;
use super::session::{BAD_ARGUMENTS, FAILED};

pub(crate) const COMMAND: Command = Command::group(
    "member",
    "list, add, promote, update and remove members",
    &[
        add::COMMAND,
        remove::COMMAND,
        update::COMMAND,
        list::COMMAND,
        promote::COMMAND,
        replace::COMMAND,
        retire::COMMAND,
    ],
);

const PEER_URLS: Flag =
    Flag::new(&["peer-urls"], Kind::Text, "peer URLs of the member, separated by commas");

/// Parses the only argument, which is the ID of a member.
fn id_of(call: &Call) -> Result<u64, Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "member ID is not provided"));
    }
    parse_unsigned(&call.arg(0), 16).map_err(|error| {
        Stop::error(BAD_ARGUMENTS, format!("bad member ID arg ({error}), expecting ID in Hex"))
            .with_hint(
                "specify a member by its ID, which `etcdctl member list` shows in its first column",
            )
    })
}

/// Returns the URLs in `--peer-urls`.
fn peer_urls(call: &Call) -> Result<Vec<String>, Stop> {
    let urls = call.flags.string("peer-urls");
    if urls.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "member peer urls not provided"));
    }
    let urls: Vec<String> = urls.split(',').map(str::to_owned).collect();
    for url in &urls {
        EndpointUrl::parse(url).map_err(|error| Stop::error(FAILED, error))?;
    }
    Ok(urls)
}
