//! `member promote`: promotes a learner to a voting member.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::{MemberListResponse, MemberPromoteRequest};

use super::id_of;
use crate::v3::session::{self, Session, failed};
use crate::v3::show::Changed;

pub(super) const COMMAND: Command =
    Command::new("promote", "<memberID>", "promote a learner to a voting member", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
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
