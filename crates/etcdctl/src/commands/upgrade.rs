//! `upgrade`: raises the cluster version.

use cli::{Call, Command, Flag, Kind, Stop, note};
use etch_client::Code;
use etch_client::proto::etch::RaiseVersionRequest;

use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use crate::shared::show::Done;

pub(crate) const COMMAND: Command = Command::new(
    "upgrade",
    "VERSION",
    "raise the cluster version, after showing what that rules out",
    &[Flag::new(&["yes"], Kind::Switch, "do not ask for confirmation")],
    run,
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "upgrade takes one version, such as 3.7"));
    }
    session::run(call, async |session: Session| {
        let raise = async |dry_run| {
            let request = RaiseVersionRequest { version: call.arg(0), dry_run };
            session.client.raise_version(request).await.map_err(|error| match error.code() {
                Some(Code::Unimplemented) => {
                    failed(error).with_hint("name a member of etch with --endpoints")
                }
                _ => failed(error),
            })
        };
        let plan = raise(true).await?;
        if plan.previous != plan.version {
            note(&format!(
                "After raising the cluster version from {} to {}:",
                plan.previous, plan.version
            ));
            plan.consequences.iter().for_each(|it| note(&format!("- {it}")));
            note(&crate::shared::isolated::direct(
                "`etcdctl downgrade enable` lowers it again, one release at a time.",
            ));
            if !call.flags.is("yes") && !session::confirm("Raise it?").await? {
                return Err(Stop::error(FAILED, "the cluster version is unchanged")
                    .with_hint("add --yes to raise it"));
            }
            raise(false).await?;
        }
        let text = format!("Cluster version {}", plan.version);
        session.show(&Done { text, header: None, has_fields: false })
    })
}
