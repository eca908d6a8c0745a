//! Rewrites files that the parser refuses, although Go's library accepts them or their meaning is
//! certain.

use saphyr_parser::{Event, Parser, ScanError};

/// Limit for the bytes that are parsed again after repairs. Beyond it, the error is reported.
const REPARSED_MAX_BYTES: usize = 4 << 20;

/// Returns the text with all repairs that are possible.
pub(crate) fn repaired(text: &str) -> String {
    let fixed = fix_syntax(text);
    if !text.contains('\t') || first_error(&fixed).is_none() {
        return fixed;
    }

    // YAML forbids tabs as indentation. They are accepted if their width makes no difference.
    let [narrow, wide] = [1, 8].map(|width| fix_syntax(&without_tabs(text, width)));
    if events(&narrow).eq(events(&wide)) { wide } else { fixed }
}

fn without_tabs(text: &str, width: usize) -> String {
    let expand = |line: &str| {
        let (indent, rest) = line.split_at(indentation(line));
        indent.replace('\t', &" ".repeat(width)) + rest
    };
    text.split_inclusive('\n').map(expand).collect()
}

fn fix_syntax(text: &str) -> String {
    let mut text = text.to_owned();
    for _ in 0..REPARSED_MAX_BYTES / text.len().max(1) {
        let Some(error) = first_error(&text) else { break };
        let mut lines: Vec<String> = text.split_inclusive('\n').map(str::to_owned).collect();
        if fix_error(&mut lines, &error).is_none() {
            break;
        }
        text = lines.concat();
    }
    text
}

/// Rewrites what Go's library accepts and the parser does not: a comment without a space in front,
/// continuation lines of a value in brackets or quotes that are not indented, and `\'`. This
/// changes no value. Returns `None` for other errors.
fn fix_error(lines: &mut [String], error: &ScanError) -> Option<()> {
    let (line, column) = (error.marker().line(), error.marker().col());
    let (failed, below) = lines.get_mut(line.checked_sub(1)?..)?.split_first_mut()?;
    let offset = failed.char_indices().nth(column).map(|(offset, _)| offset);

    match error.info() {
        "invalid indentation" | "invalid indentation in flow construct" => {
            failed.insert_str(0, &" ".repeat(column + 8));
        }
        "invalid indentation in quoted scalar" => {
            let is_shallow = |it: &&mut String| !it.trim().is_empty() && indentation(it) <= column;
            below.iter_mut().find(is_shallow)?.insert_str(0, &" ".repeat(column + 1));
        }
        "comments must be separated from other tokens by whitespace" => failed.insert(offset?, ' '),
        "while parsing a quoted scalar, found unknown escape character" => {
            let below = below.iter_mut().map(|it| (it, 0));
            [(failed, offset?)].into_iter().chain(below).find_map(|(line, start)| {
                // Two backslashes stand for one, and escape nothing.
                let at = line[start..].replace("\\\\", "  ").find("\\'")?;
                Some(line.remove(start + at))
            })?;
        }
        _ => return None,
    }
    Some(())
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn first_error(text: &str) -> Option<ScanError> {
    Parser::new_from_str(text).find_map(Result::err)
}

/// Returns the events before the first error.
fn events(text: &str) -> impl Iterator<Item = Event<'_>> {
    Parser::new_from_str(text).map_while(Result::ok).map(|(event, _)| event)
}
