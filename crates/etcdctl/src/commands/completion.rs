//! `completion`: prints a shell script that completes commands and flags.

use cli::{Call, Command, Program, Stop, print};

use crate::{classic, commands};

pub(crate) const COMMAND: Command =
    Command::new("completion", "bash|zsh|fish", "print a shell completion script", &[], run)
        .with_details("For example in ~/.bashrc: source <(etcdctl completion bash)");

/// The commands of both APIs, v3 first.
const PROGRAMS: [&Program; 2] = [&commands::PROGRAM, &classic::PROGRAM];

fn run(call: &Call) -> Result<(), Stop> {
    let script = cli::script(&call.arg(0), &PROGRAMS);
    print(&script.ok_or_else(|| Stop::plain("Provide the name of a shell: bash, zsh or fish"))?)
}

#[cfg(test)]
mod tests {
    use cli::{Action, Flag};

    use super::*;

    /// Returns every command and group, such as `member add`, with the flags and commands that can
    /// follow it.
    fn places() -> Vec<(String, Vec<&'static Flag>, Vec<&'static str>)> {
        let mut places = Vec::new();
        for program in PROGRAMS {
            let mut open = vec![(String::new(), program.globals, program.commands)];
            while let Some((path, flags, commands)) = open.pop() {
                for command in commands {
                    let members = match command.action {
                        Action::Group(members) => members,
                        Action::Run(_) => &[],
                    };
                    let path = format!("{path} {}", command.name).trim_start().to_owned();
                    open.push((path, command.flags, members));
                }
                let names = commands.iter().map(|command| command.name).collect();
                places.push((path, flags.iter().collect(), names));
            }
        }
        assert!(places.len() > 100, "{}", places.len());
        places
    }

    #[test]
    fn completion_scripts_list_all_commands_and_flags() {
        for shell in cli::SHELLS {
            let script = cli::script(shell, &PROGRAMS).unwrap();
            for (path, flags, commands) in places() {
                // Finds the lines of the script that list what can be typed after this command or
                // group.
                let mark = match *shell {
                    "fish" => format!("_is_at \"{path}\"'"),
                    _ => format!("        '{path}') "),
                };
                let lines: Vec<&str> = script.lines().filter(|line| line.contains(&mark)).collect();
                let lines = lines.join(" ").replace([':', '(', ')', '\''], " ") + " ";
                let names = flags.iter().flat_map(|flag| flag.names).map(|name| {
                    match (*shell, name.len()) {
                        ("fish", 1) => format!(" -s {name} "),
                        ("fish", _) => format!(" -l {name} "),
                        (_, 1) => format!(" -{name} "),
                        (_, _) => format!(" --{name} "),
                    }
                });
                for arg in names.chain(commands.iter().map(|name| format!(" {name} "))) {
                    assert!(lines.contains(&arg), "{shell} {path:?}: {arg:?} is not in {lines}");
                }
            }
        }
    }

    #[test]
    fn man_pages_list_all_commands_and_flags() {
        let pages = cli::pages(&PROGRAMS);
        for (path, flags, commands) in places() {
            let name = format!("etcdctl {path}").trim_end().replace(' ', "-");
            let page = pages.iter().find(|(file, _)| *file == format!("{name}.1"));
            let (_, page) = page.unwrap_or_else(|| panic!("no page {name}"));
            for flag in flags.iter().flat_map(|flag| flag.names) {
                let dashes = if flag.len() == 1 { "\\-" } else { "\\-\\-" };
                let flag = format!("{dashes}{}", flag.replace('-', "\\-"));
                assert!(page.contains(&flag), "{name}: {flag}");
            }
            for command in commands {
                let line =
                    format!("\n.BR {} (1)\n", format!("{name}-{command}").replace('-', "\\-"));
                assert!(page.contains(&line), "{name}: {command}");
            }
        }
    }
}
