//! Reaps all children, and passes each exit status to whoever has started the child.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};

use nix::unistd::Pid;
use parking_lot::{Mutex, MutexGuard};
use signal_hook::consts::SIGCHLD;
use signal_hook::iterator::Signals;
use tokio::sync::watch;

type Children = BTreeMap<Pid, watch::Sender<Option<ExitStatus>>>;

/// `None` until the thread runs. It is locked during a spawn, so that a child which exits at once
/// is not mistaken for an orphan.
static CHILDREN: Mutex<Option<Children>> = Mutex::new(None);

pub(crate) fn spawn(
    command: &mut Command,
) -> io::Result<(Pid, watch::Receiver<Option<ExitStatus>>)> {
    let mut children = lock();
    if children.is_none() {
        start_thread()?;
    }
    let children = children.get_or_insert_default();
    let id = Pid::from_raw(command.spawn()?.id().cast_signed());
    let (sender, status) = watch::channel(None);
    children.insert(id, sender);
    Ok((id, status))
}

fn start_thread() -> io::Result<()> {
    let mut exits = Signals::new([SIGCHLD])?;
    std::thread::Builder::new().name("reaper".to_owned()).spawn(move || {
        cli::leave_signals();
        exits.forever().for_each(|_| reap());
    })?;
    // A zombie still counts as a member of its group, and not every PID 1 reaps.
    platform::adopt_orphans();
    Ok(())
}

fn reap() {
    let mut children = lock();
    while let Some((id, status)) = platform::reap_child() {
        if let Some(sender) = children.as_mut().and_then(|children| children.remove(&id)) {
            sender.send_replace(Some(ExitStatus::from_raw(status)));
        }
    }
}

fn lock() -> MutexGuard<'static, Option<Children>> {
    CHILDREN.lock()
}
