//! `alarm`: lists and disarms the alarms of members.

use cli::{Call, Command, Stop};
use etch_client::etcdserverpb::alarm_request::AlarmAction;
use etch_client::etcdserverpb::{AlarmRequest, AlarmResponse};

use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};

pub(crate) const COMMAND: Command =
    Command::group("alarm", "list and disarm alarms", &[DISARM, LIST]);

const DISARM: Command = Command::new("disarm", "", "disarm all alarms", &[], disarm);

fn disarm(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "alarm disarm command accepts no arguments"));
    }
    session::run(call, async |session: Session| {
        let request = AlarmRequest { action: AlarmAction::Get.into(), ..AlarmRequest::default() };
        let found = session.client.alarm(request).await.map_err(failed)?;
        // The response is printed without its header, as in Go's etcdctl.
        let mut ended = AlarmResponse::default();
        for alarm in found.alarms {
            let request = AlarmRequest {
                action: AlarmAction::Deactivate.into(),
                member_id: alarm.member_id,
                alarm: alarm.alarm,
            };
            let response = session.client.alarm(request).await.map_err(failed)?;
            ended.alarms.extend(response.alarms);
        }
        session.show(&ended)
    })
}

const LIST: Command = Command::new("list", "", "list the alarms of all members", &[], list);

fn list(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "alarm list command accepts no arguments"));
    }
    session::run(call, async |session: Session| {
        let request = AlarmRequest { action: AlarmAction::Get.into(), ..AlarmRequest::default() };
        let alarms = session.client.alarm(request).await.map_err(failed)?;
        session.show(&alarms)
    })
}
