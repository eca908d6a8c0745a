//! `member remove`: removes a member permanently.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::{MemberListResponse, MemberRemoveRequest};

use super::id_of;
use crate::v3::session::{self, Session, failed};
use crate::v3::show::Changed;

pub(super) const COMMAND: Command =
    Command::new("remove", "<memberID>", "remove a member permanently", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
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
