//! `archive base`: makes the archive's writer store a copy of the database now.

use cli::{Call, Clock, Command, ElapsedTime, Stop};
use etch_client::history::ArchiveBaseResponse;
use gojson::Object;

use crate::shared::each_member::EachMember;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use crate::shared::show::Show;

pub(super) const COMMAND: Command = Command::new("base", "", "write a full copy of the database to the archive now", &[], run)
    .with_details("Waits until the copy is complete. Use it before an upgrade: restores then need no older objects.");

fn run(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "archive base takes no arguments"));
    }
    session::run(call, async |session: Session| {
        let members = EachMember::find(&session).await?;
        let responses = members
            .ask(async |it| Ok(it.archive_status().await?.map(|status| (status, it.clone()))))
            .await;
        let writers = responses
            .iter()
            .flat_map(|(_, response)| response)
            .filter(|(it, _)| !it.history.is_empty());
        let Some((_, writer)) = writers.max_by_key(|(status, _)| status.error.is_empty()) else {
            let stop = Stop::error(FAILED, "no member is known to write an archive");
            return Err(stop.with_hint("`etcdctl archive status` says why"));
        };
        let globals = &session.call.globals;
        let timeout =
            globals.time("command-timeout").filter(|_| globals.is_given("command-timeout"));
        let writer = writer.with_time_limit(timeout);
        let written = ElapsedTime::show("writing").during(writer.archive_base().await);
        session.show(&written.map_err(failed)?)
    })
}

impl Show for ArchiveBaseResponse {
    fn simple(&self, _: bool) -> Vec<u8> {
        format!("wrote a base at revision {}, entry {}\n", self.revision, self.index).into()
    }

    fn json(&self, _: bool) -> String {
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        object.signed("revision", self.revision);
        object.signed("index", self.index);
        object.string("time", &Clock::local().show(self.unix_ms));
        object.finish();
        out
    }
}
