//! `service register`: registers an instance that is started separately.

use cli::{Call, Command, Stop};

use super::login;
use super::registration::{Registration, Successor};
use super::settings::{REGISTER_FLAGS, Settings, bad};
use crate::shared::session::{FAILED, Session};
use crate::shared::signals::{Addressee, Signals};

pub(super) const COMMAND: Command = Command::new(
    "register",
    "<name>",
    "register a running instance while it is healthy",
    REGISTER_FLAGS,
    run,
)
.with_details(
    "Runs until it is stopped. It then removes the entry and waits for --drain, so stop it before the instance.\n\
     Example: etcdctl service register db --port 5432 --check cmd:pg_isready",
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(bad("service register takes the name of a service"));
    }
    let settings = Settings::of(call)?;
    login::run(call, async |session: Session| {
        let mut signals = Signals::catch(Addressee::OwnProcess)?;
        let registration = Registration::new(&session, &settings);
        tokio::select! {
            never = Box::pin(registration.keep()) => match never {},
            _ = signals.next_stop(|_| {}) => {}
        }
        tokio::select! {
            () = async { tokio::time::sleep(registration.withdraw(Successor::None).await).await } => {}
            _ = signals.next_stop(|_| {}) => {}
        }
        let is_listed = registration.may_be_listed();
        registration.close().await;

        // Exit code 0 tells the caller that the instance can be stopped without losing requests.
        if is_listed {
            return Err(Stop::error(FAILED, "the instance may stay registered until its TTL ends"));
        }
        Ok(())
    })
}
