//! Guesses what the user meant by a command or flag that does not exist.

use std::ffi::OsString;

use crate::grammar::{Command, Flag, HELP, Kind};
use crate::parse::Mistake;

/// Maximum number of suggestions for one mistake.
const SUGGESTIONS_MAX: usize = 5;
/// Longer words are not compared, because no name is similar to them.
const ARG_MAX_BYTES: usize = 64;
/// Sets of synonymous commands. A command group has at most one from each row.
const SYNONYMS: &[&[&str]] = &[
    &["del", "delete", "remove", "rm", "revoke"],
    &["list", "ls"],
    &["add", "create", "grant"],
    &["save", "backup"],
    &["timetolive", "ttl"],
];

/// Returns a hint for the unknown command with which `args` begin.
pub(crate) fn command(commands: &[Command], args: &[OsString]) -> Option<String> {
    let arg = args.first()?.to_string_lossy();
    let names = || commands.iter().map(|command| command.name);
    // The word may be a subcommand whose group name is missing or comes after it.
    let has_it = |group: &&Command| group.members().iter().any(|member| member.name == arg);
    let mut groups: Vec<&str> = commands.iter().filter(has_it).map(|group| group.name).collect();
    if let Some(next) = groups.iter().find(|group| args.get(1).is_some_and(|next| next == **group))
    {
        return did_you_mean(&[format!("{next} {arg}")]);
    }
    let synonyms = SYNONYMS.iter().find(|row| row.contains(&&*arg)).copied().unwrap_or_default();
    let mut found: Vec<String> =
        names().filter(|name| synonyms.contains(name)).map(str::to_owned).collect();
    if found.is_empty() && groups.is_empty() {
        found = nearest(&arg, names()).into_iter().map(str::to_owned).collect();
    }
    groups.truncate(SUGGESTIONS_MAX);
    found.extend(groups.iter().map(|group| format!("{group} {arg}")));
    did_you_mean(&found)
}

/// Returns a hint for a mistake in a flag.
pub(crate) fn flag(mistake: &Mistake, tables: &[&'static [Flag]]) -> Option<String> {
    let flags = || tables.iter().copied().flatten().chain([&HELP]);
    let unknown = match mistake {
        Mistake::UnknownFlag(name) => name,
        Mistake::BadValue(name) => {
            return value(flags().find(|flag| flag.names.contains(&name.as_str()))?);
        }
        Mistake::UnknownCommand | Mistake::BadSyntax => return None,
    };

    if unknown.starts_with(|letter: char| letter.is_ascii_digit()) {
        return Some("put `--` before arguments that begin with a dash".to_owned());
    }
    let unknown = unknown.split('=').next().unwrap_or_default();
    let names = flags().flat_map(|flag| flag.names).copied().filter(|name| name.len() > 1);
    let found: Vec<String> =
        nearest(unknown, names).iter().map(|name| format!("--{name}")).collect();
    did_you_mean(&found)
}

/// Says which values a flag takes.
fn value(flag: &Flag) -> Option<String> {
    let name = flag.spellings().next()?;
    match flag.kind {
        Kind::Time => {
            Some(format!("{name} takes a duration with a unit, such as 500ms, 10s or 1m"))
        }
        Kind::Number => Some(format!("{name} takes a whole number, without a unit")),
        Kind::Switch => Some(format!("{name} takes no value, or =true or =false")),
        Kind::Choice(values) => Some(format!("{name} must be one of: {}", values.join(", "))),
        Kind::Text | Kind::Texts | Kind::Path => None,
    }
}

fn did_you_mean(found: &[String]) -> Option<String> {
    let quoted: Vec<String> = found.iter().map(|name| format!("`{name}`")).collect();
    (!found.is_empty()).then(|| format!("did you mean {}?", quoted.join(" or ")))
}

/// Returns the names that differ least from a word, if they are similar to it at all.
fn nearest<'a>(arg: &str, names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    if arg.len() < 2 || arg.len() > ARG_MAX_BYTES {
        return Vec::new();
    }
    let arg = arg.to_ascii_lowercase();
    let edits_max = if arg.len() < 6 { 1 } else { 2 };
    let rank = |name: &'a str| {
        let edits = edits(arg.as_bytes(), name.as_bytes());
        let is_part = name.starts_with(&arg)
            || arg.starts_with(name)
            || name.split('-').any(|part| part == arg);
        // Partial matches rank below typos.
        (edits <= edits_max || is_part).then_some((edits.min(edits_max + 1), name))
    };
    let ranked: Vec<(usize, &str)> = names.filter_map(rank).collect();
    let best = ranked.iter().map(|(rank, _)| *rank).min();
    let best = ranked.into_iter().filter(|(rank, _)| Some(*rank) == best);
    best.map(|(_, name)| name).take(SUGGESTIONS_MAX).collect()
}

/// Counts the insertions, deletions, replacements and swaps of neighbours that turn one word into
/// another.
fn edits(from: &[u8], to: &[u8]) -> usize {
    let mut counts = vec![vec![0; to.len() + 1]; from.len() + 1];
    for row in 0..=from.len() {
        for column in 0..=to.len() {
            if row == 0 || column == 0 {
                counts[row][column] = row + column;
                continue;
            }
            let replaced =
                counts[row - 1][column - 1] + usize::from(from[row - 1] != to[column - 1]);
            let mut count =
                replaced.min(counts[row - 1][column] + 1).min(counts[row][column - 1] + 1);
            if row > 1 && column > 1 && from[row - 2..row] == [to[column - 1], to[column - 2]] {
                count = count.min(counts[row - 2][column - 2] + 1);
            }
            counts[row][column] = count;
        }
    }
    counts[from.len()][to.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_suggested() {
        let names = ["get", "del", "defrag", "endpoints", "keys-only", "count-only"];
        for (arg, expected) in [
            ("gte", &["get"][..]),
            ("GET", &["get"]),
            ("endpiont", &["endpoints"]),
            ("keys_only", &["keys-only"]),
            ("only", &["keys-only", "count-only"]),
            ("defragment", &["defrag"]),
            ("bogus", &[]),
            ("g", &[]),
        ] {
            assert_eq!(nearest(arg, names.into_iter()), expected, "{arg}");
        }
    }
}
