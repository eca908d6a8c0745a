//! Generates man pages: one for the program, and one for each command.
//!
//! Source:     man-pages(7) for the order of sections, groff_man(7) for the macros.

use std::fmt::Write as _;

use crate::grammar::{Command, Flag, HELP};
use crate::help;
use crate::program::Program;

/// A program or one of its commands, as a subject of a man page.
struct View {
    program: &'static Program,
    /// The command with its enclosing groups; empty for the program itself.
    path: Vec<&'static Command>,
}

/// Returns the pages, each as file name (such as `etcdctl-member-add.1`) and text in the format of `man`. Programs with
/// the same name share their pages, which describe the programs in the order of the list.
#[must_use]
pub fn pages(programs: &[&'static Program]) -> Vec<(String, String)> {
    let mut places: Vec<(String, Vec<View>)> = Vec::new();
    for program in programs {
        let mut open = vec![Vec::new()];
        while let Some(path) = open.pop() {
            let view = View { program, path };
            let members = view.members().iter().rev();
            open.extend(members.map(|member| [&view.path[..], &[member]].concat()));
            let name = view.page_name();
            match places.iter_mut().find(|(known, _)| *known == name) {
                Some((_, views)) => views.push(view),
                None => places.push((name, vec![view])),
            }
        }
    }
    places.into_iter().map(|(name, views)| (format!("{name}.1"), page(&name, &views))).collect()
}

impl View {
    /// The words to type before any flags, such as `etcdctl member add`.
    fn typed(&self) -> String {
        let names = self.path.iter().map(|command| command.name);
        [self.program.name].into_iter().chain(names).collect::<Vec<_>>().join(" ")
    }

    fn page_name(&self) -> String {
        self.typed().replace(' ', "-")
    }

    fn members(&self) -> &'static [Command] {
        self.path.last().map_or(self.program.commands, |command| command.members())
    }

    fn help(&self) -> &'static str {
        self.path.last().map_or(self.program.help, |command| command.help)
    }

    fn flags(&self) -> &'static [Flag] {
        self.path.last().map_or(self.program.globals, |command| command.flags)
    }

    fn arguments(&self) -> &'static str {
        self.path.last().map_or("command [flags] [arguments]", |command| command.arguments)
    }

    /// The API version from the program's version text, as ` (API version: 2)`. Empty if that text has none.
    fn api(&self) -> String {
        let version = (self.program.version)();
        version.lines().nth(1).map(|line| format!(" ({line})")).unwrap_or_default()
    }
}

fn page(name: &str, views: &[View]) -> String {
    let Some(first) = views.first() else { return String::new() };
    let mut out = begin(first.program, name, first.help());
    out.push_str(".SH SYNOPSIS\n");
    for (number, view) in views.iter().enumerate() {
        let between = if number == 0 { "" } else { ".br\n" };
        let _ = writeln!(
            out,
            "{between}.B {}\n[flags] {}",
            text(&view.typed()),
            text(view.arguments())
        );
    }
    for view in views {
        // The API version is only needed if the command exists for both APIs.
        let api = if views.len() > 1 { view.api() } else { String::new() };
        push_view(&mut out, view, &api);
    }
    if !first.path.is_empty() {
        let _ = writeln!(out, ".SH SEE ALSO\n.BR {} (1)", text(first.program.name));
    }
    out
}

fn push_view(out: &mut String, view: &View, api: &str) {
    let details = view.path.last().map_or(view.program.notes, |command| command.details);
    if !details.is_empty() {
        let _ = writeln!(out, ".SH \"DESCRIPTION{}\"\n{}", text(api), text(details));
    }
    if !view.members().is_empty() {
        let _ = writeln!(out, ".SH \"COMMANDS{}\"", text(api));
    }
    for command in view.members() {
        let page = format!("{}-{}", view.page_name(), command.name);
        let _ = writeln!(out, ".TP\n.BR {} (1)\n{}", text(&page), text(command.help));
    }
    let _ = writeln!(out, ".SH \"OPTIONS{}\"", text(api));
    for flag in view.flags().iter().chain([&HELP]) {
        let (names, explanation) = help::row(flag);
        let _ = writeln!(out, ".TP\n\\fB{}\\fR\n{}", text(&names), text(&explanation));
    }
}

fn begin(program: &Program, name: &str, help: &str) -> String {
    let title = name.to_uppercase();
    let version = (program.version)();
    let version = version.lines().next().unwrap_or_default();
    format!(
        ".TH \"{}\" 1 \"\" \"{}\"\n.SH NAME\n{} \\- {}\n",
        text(&title),
        text(version),
        text(name),
        text(help)
    )
}

/// Escapes text, so that `man` prints it unchanged. Backslashes, dashes, and a dot or quote at the start of a line have
/// a special meaning there.
fn text(text: &str) -> String {
    let escaped = text.trim_end().replace('\\', "\\e").replace('-', "\\-");
    let lines = escaped.lines().map(|line| {
        if line.starts_with(['.', '\'']) { format!("\\&{line}") } else { line.to_owned() }
    });
    lines.collect::<Vec<_>>().join("\n.br\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roff_control_characters_are_escaped() {
        assert_eq!(text("a\\b\n.B --x\n'y"), "a\\eb\n.br\n\\&.B \\-\\-x\n.br\n\\&'y");
    }
}
