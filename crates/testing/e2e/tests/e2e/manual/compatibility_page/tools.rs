//! The commands of the tools and of the proxies, with their flags.

use std::collections::BTreeSet;
use std::process::Command;

use e2e::Program;
use e2e::etcd::START_TIMEOUT;

use super::reference::{cells, first_column, quoted, section, spelled_out};
use super::{Section, Status};

pub(super) fn sections() -> Vec<Section> {
    let text = |page, numbers: &[&str]| -> String {
        numbers.iter().map(|number| section(page, number) + "\n").collect()
    };
    let v3 = text("etcdctl-v3", &["1.1", "3.", "4.", "5.", "6.", "7.", "8.", "9.", "10."]);
    let v2 = text("api-v2", &["6.1", "6.6", "6.7", "6.8", "6.9", "6.10", "7"]);
    let files = text("etcdctl-v3", &["11."]);
    vec![
        tool("etcdctl, v3", (Program::OurEtcdctl, "3"), "etcdctl", &v3),
        tool("etcdctl, v2", (Program::OurEtcdctl, "2"), "etcdctl", &v2),
        tool("etcdutl", (Program::OurEtcdutl, "3"), "etcdutl", &files),
        proxies(),
    ]
}

/// A program, and the value of `ETCDCTL_API`.
type Tool = (Program, &'static str);

fn tool(title: &'static str, tool: Tool, name: &str, reference: &str) -> Section {
    let mut known = Vec::new();
    push_help(tool, name, &mut known);
    let mut listed = listed(name, reference);
    // A reference may list a global flag again under a command.
    listed.retain(|it| {
        let global = it.find(" --").map(|at| format!("{name}{}", &it[at..]));
        global.is_none_or(|global| global == *it || known.iter().all(|row| row.0 != global))
    });
    Section { title, known, listed }
}

fn proxies() -> Section {
    let (mut known, mut listed) = (Vec::new(), BTreeSet::new());
    for (command, number) in [("etcd gateway start", "13."), ("etcd grpc-proxy start", "14.")] {
        push_help((Program::Ours, "3"), command, &mut known);
        let flags = spelled_out(&first_column("server-config", number));
        listed.extend(flags.iter().map(|flag| format!("{command} --{flag}")));
        listed.insert(command.to_owned());
    }
    Section { title: "Proxies", known, listed }
}

/// Adds a command, its flags and all commands below it, as their help shows them.
fn push_help(tool: Tool, typed: &str, known: &mut Vec<(String, Status)>) {
    let mut command = Command::new(tool.0.path());
    command.env("ETCDCTL_API", tool.1).args(typed.split(' ').skip(1)).arg("--help");
    let help = e2e::etcdctl::run(command, "", START_TIMEOUT);
    let (text, is_program) = (help.stdout + &help.stderr, !typed.contains(' '));
    let (mut title, mut members) = ("", Vec::new());
    let position = known.len();
    for line in text.lines() {
        let Some((names, help)) = line.strip_prefix("   ").and_then(|row| row.split_once("  "))
        else {
            title = line.strip_suffix(':').filter(|_| !line.starts_with(' ')).unwrap_or(title);
            continue;
        };
        match title {
            "GLOBAL OPTIONS" if !is_program => {}
            "OPTIONS" | "GLOBAL OPTIONS" => {
                let flags = flags_in(names).into_iter().filter(|flag| flag != "help");
                known.extend(flags.map(|flag| (format!("{typed} --{flag}"), status(help.trim()))));
            }
            "NAME" | "USAGE" | "VERSION" | "DESCRIPTION" => {}
            _ if names.starts_with("help") || names.is_empty() => {}
            _ => members.push(format!("{typed} {names}")),
        }
    }
    if is_program || members.is_empty() {
        known.insert(position, (typed.to_owned(), Status::Works));
    }
    members.iter().for_each(|member| push_help(tool, member, known));
}

/// The help of a flag that does nothing begins by saying so.
fn status(help: &str) -> Status {
    let help = help.split(" (default: ").next().unwrap_or_default().trim_start_matches("has ");
    let rest =
        |start| Some(help.strip_prefix(start)?.trim_start_matches([':', ';', ' ']).to_owned());
    let refused = rest("not supported").map(|why| match why.as_str() {
        "" => Status::Refused("not supported; the message at the start says what to do".to_owned()),
        _ => Status::Refused(why),
    });
    refused.or(rest("no effect").map(Status::Warning)).unwrap_or(Status::Works)
}

/// Returns the commands in headings and first columns, and the flags that are listed with them.
fn listed(program: &str, reference: &str) -> BTreeSet<String> {
    let mut listed = BTreeSet::new();
    let (mut subject, mut header) = (program.to_owned(), Vec::new());
    for line in reference.lines().filter(|line| !line.starts_with("|-")) {
        let row = cells(line);
        if row.is_empty() || header.is_empty() {
            header.clone_from(&row);
        }
        let is_synopsis = line.starts_with('`')
            && quoted(line).next().is_some_and(|it| it.contains(" [") || it.contains(" <"));
        let (commands, flags) = match (header.first().copied(), row.first()) {
            (Some("Command"), Some(first)) => {
                let has_flags = matches!(header[1], "Flags" | "Details");
                (
                    commands_in(program, first),
                    [*first, if has_flags { row[1] } else { "" }].join(" "),
                )
            }
            (Some("Flag" | "Option"), Some(first)) => (vec![subject.clone()], (*first).to_owned()),
            (None, _) if line.starts_with('#') || is_synopsis => {
                let synopsis = format!("`{}`", quoted(line).next().unwrap_or_default());
                let commands = commands_in(program, &synopsis);
                subject = commands.first().map_or(program, String::as_str).to_owned();
                (commands, synopsis)
            }
            (None, _) if line.starts_with("Flags: ") || line.starts_with("Global: ") => {
                (vec![subject.clone()], line.split(". ").next().unwrap_or_default().to_owned())
            }
            _ => continue,
        };
        let flags: Vec<_> = quoted(&flags)
            .filter(|it| !it.contains("required"))
            .flat_map(flags_in)
            .filter(|it| it != "help")
            .collect();
        for command in commands {
            listed.extend(flags.iter().map(|flag| format!("{command} --{flag}")));
            listed.insert(command);
        }
    }
    assert!(listed.len() > 20, "the tables of {program} have another form");
    listed
}

/// Returns the commands with which quoted texts begin. `a b/c` stands for `a b` and `a c`.
fn commands_in(program: &str, text: &str) -> Vec<String> {
    let is_word = |word: &&str| {
        word.starts_with(|it: char| it.is_ascii_lowercase())
            && word.chars().all(|it| it.is_ascii_lowercase() || "-/".contains(it))
    };
    let mut commands = Vec::new();
    for usage in quoted(text) {
        let arguments: Vec<_> =
            usage.split(' ').take_while(is_word).filter(|it| *it != program).collect();
        let Some((last, group)) = arguments.split_last() else { continue };
        commands
            .extend(last.split('/').map(|last| [&[program], group, &[last]].concat().join(" ")));
    }
    commands
}

/// Returns the long flags in a text, without their dashes.
fn flags_in(text: &str) -> Vec<String> {
    let names = text.split("--").skip(1).map(|rest| {
        let name = rest.split(|it: char| !it.is_ascii_alphanumeric() && !"-/".contains(it)).next();
        name.unwrap_or_default().trim_end_matches('/').to_owned()
    });
    spelled_out(&names.filter(|name| !name.is_empty()).collect::<Vec<_>>())
}
