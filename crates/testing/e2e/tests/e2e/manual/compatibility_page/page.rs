//! The text of the page.

use std::fmt::Write as _;

use super::{Section, Status};

pub(super) const COMMAND: &str =
    "ETCH_BLESS=1 cargo test --workspace --test e2e compatibility_page";
/// Lists are wrapped at this column.
const WIDTH: usize = 120;

pub(super) fn text(sections: &[Section]) -> String {
    let mut out = format!(
        "# Compatibility\n\n\
         What etch does with the flags, paths, metrics, methods and commands of etcd 3.4 to 3.7. The \
         [reference](reference/README.md)\ndescribes them. This page is generated from the \
         tables in the code, and a test fails if it is stale:\n\n```sh\n{COMMAND}\n```\n\n\
         The counts cover etcd's names. The sections also have etch's own. The server and the\nproxies warn of a flag without effect.\n\n\
         | | Work | Taken without effect | Refused or absent |\n|---|--:|--:|--:|\n"
    );
    let mut total = [0; 3];
    for section in sections {
        let [works, warned, refused] = section.counts();
        total = [total[0] + works, total[1] + warned, total[2] + refused];
        let _ = writeln!(out, "| {} | {works} | {warned} | {refused} |", section.title);
    }
    let [works, warned, refused] = total;
    let percent = 100.0 * refused as f64 / (works + warned + refused) as f64;
    let _ = writeln!(out, "| **All** | {works} | {warned} | {refused} ({percent:.1} %) |");
    sections.iter().for_each(|section| push_section(&mut out, section));
    out
}

fn push_section(out: &mut String, section: &Section) {
    let _ = write!(out, "\n## {}\n\nThese work:\n\n", section.title);
    let with = |status: &Status| -> Vec<&str> {
        let rows = section.known.iter().filter(|(_, its)| its == status);
        rows.map(|(name, _)| name.as_str()).collect()
    };
    push_list(out, &with(&Status::Works));
    let mut written = Vec::new();
    for (_, status) in &section.known {
        let (outcome, note) = match status {
            _ if written.contains(&status) => continue,
            Status::Works => continue,
            Status::Warning(note) => ("no effect", note),
            Status::Refused(note) => ("refused or absent", note),
        };
        if written.is_empty() {
            out.push_str("\n| Name | In etch | Reason or advice |\n|---|---|---|\n");
        }
        written.push(status);
        let _ = writeln!(out, "| `{}` | {outcome} | {note} |", with(status).join("`, `"));
    }
}

/// Writes names as running text. The flags of a command follow it in a list item of their own.
fn push_list(out: &mut String, names: &[&str]) {
    let has_commands = names.iter().any(|name| name.contains(" --"));
    let mut line = String::new();
    for name in names {
        let flag = name.find(" --").map(|at| &name[at + 1..]);
        let begins_item = has_commands && flag.is_none();
        let word = format!("`{}`", flag.unwrap_or(name));
        if line.is_empty() || begins_item || line.len() + word.len() >= WIDTH {
            out.extend((!line.is_empty()).then(|| format!("{line}\n")));
            line = if begins_item {
                "- "
            } else if has_commands {
                "  "
            } else {
                ""
            }
            .to_owned();
        } else {
            line.push(' ');
        }
        line.push_str(&word);
    }
    let _ = writeln!(out, "{line}");
}
