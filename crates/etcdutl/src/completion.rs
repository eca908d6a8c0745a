//! `completion`: prints a shell script that completes commands and flags.

use cli::{Call, Command, Stop, print};

pub(crate) const COMMAND: Command =
    Command::new("completion", "bash|zsh|fish", "print a shell completion script", &[], run)
        .with_details("For example in ~/.bashrc: source <(etcdutl completion bash)");

fn run(call: &Call) -> Result<(), Stop> {
    let script = cli::script(&call.arg(0), &[&crate::PROGRAM]);
    print(&script.ok_or_else(|| Stop::plain("Provide the name of a shell: bash, zsh or fish"))?)
}
