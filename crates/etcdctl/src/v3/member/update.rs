//! `member update`: changes the peer URLs of a member.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::{MemberListResponse, MemberUpdateRequest};

use super::{PEER_URLS, id_of, peer_urls};
use crate::v3::session::{self, Session, failed};
use crate::v3::show::Changed;

pub(super) const COMMAND: Command =
    Command::new("update", "<memberID>", "change the peer URLs of a member", &[PEER_URLS], run);

fn run(call: &Call) -> Result<(), Stop> {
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
