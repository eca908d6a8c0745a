//! `man`: writes the man pages into a directory.

use cli::{Call, Command, Stop};

use crate::{classic, commands};

pub(crate) const COMMAND: Command =
    Command::new("man", "<directory>", "write a man page for each command", &[], run).with_details(
        "For example: etcdctl man ~/.local/share/man/man1, then man etcdctl-snapshot-save.",
    );

fn run(call: &Call) -> Result<(), Stop> {
    offline::write_manual(&[&commands::PROGRAM, &classic::PROGRAM], call)
}
