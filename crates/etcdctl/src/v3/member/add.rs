//! `member add`: adds a member.

use cli::{Call, Command, Flag, Kind, Stop, note, print};
use client::v3::etcdserverpb::{Member, MemberAddRequest, MemberAddResponse, MemberListRequest};

use super::{PEER_URLS, peer_urls};
use crate::lone_member;
use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::{Added, Kind as Format};

const FLAGS: &[Flag] = &[
    PEER_URLS,
    Flag::new(
        &["learner"],
        Kind::Switch,
        "add it as a learner, which has no vote until it is promoted",
    ),
];

pub(super) const COMMAND: Command =
    Command::new("add", "<name>", "add a member to the cluster", FLAGS, run).with_details(
        "Prints the settings to start the new member with. Add members one at a time, and start\n\
         each one before you add the next. An added member counts toward the quorum immediately,\n\
         even if it is not running, unless it is a learner (--learner, and later\n\
         `member promote`).",
    );

fn run(call: &Call) -> Result<(), Stop> {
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
            warn_if_alone(&session, &name, &urls).await;
        }
        let request = MemberAddRequest { peer_urls: urls.clone(), is_learner };
        let added = session.client.member_add(request).await.map_err(failed)?;
        let settings = settings(&name, &urls, &added);
        session.show(&Added(added))?;
        if session.format.kind == Format::Simple { print(&settings) } else { Ok(()) }
    })
}

async fn warn_if_alone(session: &Session, name: &str, urls: &[String]) {
    let request = MemberListRequest { linearizable: false };
    let Ok(found) = session.client.member_list(request).await else { return };
    if found.members.iter().filter(|member| !member.is_learner).count() == 1 {
        note(&lone_member::warning("etcdctl", name, urls));
    }
}

/// Formats the environment variables with which the new member has to be started.
pub(super) fn settings(name: &str, urls: &[String], added: &MemberAddResponse) -> String {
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
