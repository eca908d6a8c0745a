//! The commands of the three binaries, from their help, each with a line of `examples.txt`.

use std::process::Command;

use e2e::Program;
use e2e::etcd::START_TIMEOUT;

use super::{check_page, code, escape, row, table_head};

const EXAMPLES: &str = include_str!("examples.txt");
const V2: &str = "ETCDCTL_API=2 ";
const SERVER_COMMANDS: [&str; 6] =
    ["local-cluster", "check-config", "gateway", "grpc-proxy", "man", "completion"];
const INTRODUCTION: &str = "# Commands

[etcdctl](#etcdctl) talks to a cluster, also through the [v2 API](#etcdctl-v2). [etcdutl](#etcdutl) works on files.
[etcd](#etcd) has a few commands besides the server, whose flags are [listed separately](flags.md).
";

#[test]
fn the_page_is_up_to_date() {
    let mut page = INTRODUCTION.to_owned();
    for typed in ["etcdctl", "ETCDCTL_API=2 etcdctl", "etcdutl"] {
        let help = Help::of(typed);
        page += &format!(
            "\n## {}\n\nFlags of all commands:\n{}",
            title(typed),
            help.table("GLOBAL OPTIONS")
        );
        page += &describe(typed);
    }
    page += "\n## etcd\n";
    page.extend(SERVER_COMMANDS.map(|name| describe(&format!("etcd {name}"))));
    for example in EXAMPLES.lines() {
        assert!(page.contains(&format!("\n{example}\n")), "no such command: {example}");
    }
    check_page("commands", &page);
}

fn title(typed: &str) -> String {
    typed.strip_prefix(V2).map_or_else(|| typed.to_owned(), |rest| format!("{rest} (v2)"))
}

/// Describes a command, or all commands of a group.
fn describe(typed: &str) -> String {
    let help = Help::of(typed);
    let members = help.members();
    if !members.is_empty() {
        return members.iter().map(|name| describe(&format!("{typed} {name}"))).collect();
    }
    let (_, summary) = help.lines("NAME")[0].split_once(" - ").expect("a summary");
    let usage = help.lines("USAGE")[0].replace("[command options]", "[flags]");
    let mut text = format!("\n### {}\n\n`{usage}`: {}.\n", title(typed), escape(summary));
    let mut details = help.lines("DESCRIPTION");
    details.retain(|line| !line.starts_with("Example: "));
    if details.iter().any(|line| line.starts_with(' ')) {
        text += &format!("\n```text\n{}\n```\n", details.join("\n"));
    } else if !details.is_empty() {
        text += &format!("\n{}\n", escape(&details.join("\n")));
    }
    let is_own = |line: &&str| format!("{line} ").starts_with(&format!("{typed} "));
    let example =
        EXAMPLES.lines().find(is_own).unwrap_or_else(|| panic!("add {typed} to examples.txt"));
    let known = help.table("OPTIONS") + &help.table("GLOBAL OPTIONS");
    for flag in example.split(' ').take_while(|it| *it != "--").filter(|it| it.starts_with("--")) {
        assert!(known.split([' ', ',', '`']).any(|it| it == flag), "{typed} has no {flag}");
    }
    format!("{text}\n```sh\n{example}\n```\n{}", help.table("OPTIONS"))
}

/// The sections of a help text, with their titles and without their indentation.
struct Help(Vec<(String, Vec<String>)>);

impl Help {
    fn of(typed: &str) -> Self {
        let mut arguments = typed.trim_start_matches(V2).split(' ');
        let binary = match arguments.next() {
            Some("etcd") => Program::Ours,
            Some("etcdutl") => Program::OurEtcdutl,
            _ => Program::OurEtcdctl,
        };
        let mut command = Command::new(binary.path());
        command
            .env("ETCDCTL_API", if typed.starts_with(V2) { "2" } else { "3" })
            .args(arguments)
            .arg("--help");
        let printed = e2e::etcdctl::run(command, "", START_TIMEOUT);
        let mut sections = Vec::<(String, Vec<String>)>::new();
        for line in printed.stdout.lines().chain(printed.stderr.lines()) {
            match (line.strip_prefix("   "), sections.last_mut()) {
                (Some(line), Some((_, lines))) => lines.push(line.to_owned()),
                _ => sections
                    .extend(line.strip_suffix(':').map(|title| (title.to_owned(), Vec::new()))),
            }
        }
        Self(sections)
    }

    fn lines(&self, title: &str) -> Vec<&str> {
        self.0.iter().filter(|it| it.0 == title).flat_map(|it| &it.1).map(String::as_str).collect()
    }

    fn members(&self) -> Vec<&str> {
        let others = ["NAME", "USAGE", "VERSION", "DESCRIPTION", "OPTIONS", "GLOBAL OPTIONS"];
        let lines = self.0.iter().filter(|it| !others.contains(&&*it.0)).flat_map(|it| &it.1);
        let names = lines.filter_map(|line| Some(line.split_once("  ")?.0));
        names.filter(|name| !name.is_empty() && !name.starts_with("help")).collect()
    }

    fn table(&self, title: &str) -> String {
        let flags = self.lines(title).into_iter().filter(|line| !line.starts_with("--help"));
        let rows: String = flags
            .filter_map(|line| line.split_once("  "))
            .map(|(names, help)| {
                let split = help.strip_suffix(')').and_then(|it| it.rsplit_once(" (default: "));
                let (help, default) = split.unwrap_or((help, ""));
                row(&[&code(names), &code(default), help.trim()])
            })
            .collect();
        if rows.is_empty() { rows } else { table_head(&["Flag", "Default", "Meaning"]) + &rows }
    }
}
