//! `member`: lists, adds, removes and changes the members of the cluster.
//!
//! Source:     Go's etcdctl.

mod replace;
mod retire;
mod selection;

use cli::{Call, Command, Flag, Kind, Stop, note, print};
use config::url::EndpointUrl;
use etch_client::etcdserverpb::{
    Member, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
};

use crate::shared::lone_member;
use crate::shared::number::parse_unsigned;
use crate::shared::session::{self, BAD_ARGUMENTS, BAD_FEATURE, FAILED, Session, failed};
use crate::shared::show::{Added, Changed, Kind as Format, Members};

pub(crate) const COMMAND: Command = Command::group(
    "member",
    "list, add, promote, update and remove members",
    &[ADD, REMOVE, UPDATE, LIST, PROMOTE, replace::COMMAND, retire::COMMAND],
);

const PEER_URLS: Flag =
    Flag::new(&["peer-urls"], Kind::Text, "peer URLs of the member, separated by commas");

const ADD_FLAGS: &[Flag] = &[
    PEER_URLS,
    Flag::new(
        &["learner"],
        Kind::Switch,
        "add it as a learner, which has no vote until it is promoted",
    ),
];

const ADD: Command = Command::new("add", "<name>", "add a member to the cluster", ADD_FLAGS, add)
    .with_details(
        "Prints the settings to start the new member with. Add members one at a time, and start\n\
         each one before you add the next. An added member counts toward the quorum immediately,\n\
         even if it is not running, unless it is a learner (--learner, and later\n\
         `member promote`).",
    );

fn add(call: &Call) -> Result<(), Stop> {
    let fail = |text: String| Err(Stop::error(BAD_ARGUMENTS, text));
    let name = match call.arguments.len() {
        0 => return fail("member name not provided".to_owned()),
        1 => call.arg(0),
        _ => {
            let args = (0..call.arguments.len()).map(|place| call.arg(place));
            let urls = args.filter(|arg| arg.to_lowercase().starts_with("http"));
            let hints = urls.map(|url| format!(", did you mean --peer-urls={url}"));
            return fail(format!("too many arguments{}", hints.collect::<String>()));
        }
    };
    let urls = peer_urls(call)?;
    session::run(call, async |session: Session| {
        let is_learner = session.call.flags.is("learner");
        if !is_learner {
            warn_if_alone(&session, &name).await;
        }
        let request = MemberAddRequest { peer_urls: urls.clone(), is_learner };
        let added = session.client.member_add(request).await.map_err(failed)?;
        let settings = settings(&name, &urls, &added);
        session.show(&Added(added))?;
        if session.format.kind == Format::Simple { print(&settings) } else { Ok(()) }
    })
}

async fn warn_if_alone(session: &Session, name: &str) {
    let request = MemberListRequest { linearizable: false };
    let Ok(found) = session.client.member_list(request).await else { return };
    if found.members.iter().filter(|member| !member.is_learner).count() == 1 {
        note(&lone_member::warning(name));
    }
}

/// Formats the environment variables with which the new member has to be started.
fn settings(name: &str, urls: &[String], added: &MemberAddResponse) -> String {
    let id = added.member.as_ref().map_or(0, |member| member.id);
    let name_of = |member: &Member| {
        if member.id == id { name.to_owned() } else { member.name.clone() }
    };
    let urls_of = |member: &Member| {
        let name = name_of(member);
        let urls = member.peer_urls.iter().map(move |url| format!("{name}={url}"));
        urls.collect::<Vec<_>>()
    };
    let cluster: Vec<String> = added.members.iter().flat_map(urls_of).collect();
    format!(
        "\nETCD_NAME={}\nETCD_INITIAL_CLUSTER={}\nETCD_INITIAL_ADVERTISE_PEER_URLS={}\n\
         ETCD_INITIAL_CLUSTER_STATE=\"existing\"\n",
        gojson::quote(name.as_bytes()),
        gojson::quote(cluster.join(",").as_bytes()),
        gojson::quote(urls.join(",").as_bytes())
    )
}

const REMOVE: Command =
    Command::new("remove", "<memberID>", "remove a member permanently", &[], remove);

fn remove(call: &Call) -> Result<(), Stop> {
    let id = id_of(call)?;
    session::run(call, async |session: Session| {
        let request = MemberRemoveRequest { id };
        let response = session.client.member_remove(request).await.map_err(failed)?;
        let response = MemberListResponse { header: response.header, members: response.members };
        let cluster = response.header.unwrap_or_default().cluster_id;
        let text = format!("Member {id:16x} removed from cluster {cluster:16x}");
        session.show(&Changed { text, response })
    })
}

const UPDATE: Command =
    Command::new("update", "<memberID>", "change the peer URLs of a member", &[PEER_URLS], update);

fn update(call: &Call) -> Result<(), Stop> {
    let id = id_of(call)?;
    let urls = peer_urls(call)?;
    session::run(call, async |session: Session| {
        let request = MemberUpdateRequest { id, peer_urls: urls };
        let response = session.client.member_update(request).await.map_err(failed)?;
        let response = MemberListResponse { header: response.header, members: response.members };
        let cluster = response.header.unwrap_or_default().cluster_id;
        let text = format!("Member {id:16x} updated in cluster {cluster:16x}");
        session.show(&Changed { text, response })
    })
}

const LIST_FLAGS: &[Flag] = &[Flag::new(
    &["consistency"],
    Kind::Choice(&["l", "s"]),
    "l: linearizable; s: serializable (from one member, may be stale)",
)
.or("l")];

const LIST: Command = Command::new("list", "", "list all members", LIST_FLAGS, list)
    .with_details(
        "Prints ID, whether the member has started, name, peer URLs, client URLs, whether it is a learner.",
    );

fn list(call: &Call) -> Result<(), Stop> {
    let linearizable = match call.flags.string("consistency").as_str() {
        "l" => true,
        "s" => false,
        other => {
            return Err(Stop::error(BAD_FEATURE, format!("unknown consistency flag {other:?}")));
        }
    };
    session::run(call, async |session: Session| {
        let found = session.client.member_list(MemberListRequest { linearizable }).await;
        session.show(&Members(found.map_err(failed)?))
    })
}

const PROMOTE: Command =
    Command::new("promote", "<memberID>", "promote a learner to a voting member", &[], promote);

fn promote(call: &Call) -> Result<(), Stop> {
    let id = id_of(call)?;
    session::run(call, async |session: Session| {
        let request = MemberPromoteRequest { id };
        let response = session.client.member_promote(request).await.map_err(failed)?;
        let response = MemberListResponse { header: response.header, members: response.members };
        let cluster = response.header.unwrap_or_default().cluster_id;
        let text = format!("Member {id:16x} promoted in cluster {cluster:16x}");
        session.show(&Changed { text, response })
    })
}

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
