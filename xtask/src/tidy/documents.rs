//! Checks that links in documents have a target, and that every document is linked from somewhere.

use super::{Finding, SourceFile};

/// Directories whose README must list all their documents.
const INDEXED: &[&str] = &["docs/format", "docs/decisions", "docs/reference", "docs/internals"];

/// Checks the links in documents, and the documents that code mentions. `exists` tells whether a
/// path exists.
pub(super) fn check(files: &[SourceFile], exists: &dyn Fn(&str) -> bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files {
        if file.is_markdown() {
            findings.extend(broken_links(file, files, exists));
        }
        if file.is_markdown() || file.is_rust() {
            findings.extend(broken_mentions(file, exists));
        }
    }
    findings.extend(INDEXED.iter().flat_map(|directory| unlisted(directory, files)));
    findings
}

fn broken_links(
    file: &SourceFile,
    files: &[SourceFile],
    exists: &dyn Fn(&str) -> bool,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (number, line) in prose(&file.text) {
        for target in targets(line) {
            let outside = target.contains("://") || target.starts_with("mailto:");
            if outside {
                continue;
            }
            let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = if path.is_empty() { file.path.clone() } else { join(&file.path, path) };
            if !exists(&path) {
                findings.push(Finding::at(&file.path, number, format!("broken link: {target}")));
            } else if !anchor.is_empty() && !has_anchor(files, &path, anchor) {
                findings.push(Finding::at(
                    &file.path,
                    number,
                    format!("no such heading: {target}"),
                ));
            }
        }
    }
    findings
}

/// Returns the lines outside code blocks, with their line numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_code = false;
    text.lines().enumerate().filter_map(move |(at, line)| {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
            return None;
        }
        (!in_code).then_some((at + 1, line))
    })
}

/// Returns the targets of links, `[text](target)`, in a line.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target)
}

/// Resolves a link target relative to the document at `from`.
fn join(from: &str, target: &str) -> String {
    let directory = from.rsplit_once('/').map_or("", |(directory, _)| directory);
    let mut parts: Vec<&str> = directory.split('/').filter(|part| !part.is_empty()).collect();
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

fn has_anchor(files: &[SourceFile], path: &str, anchor: &str) -> bool {
    let Some(file) = files.iter().find(|file| file.path == path) else { return true };
    prose(&file.text)
        .filter(|(_, line)| line.starts_with('#'))
        .any(|(_, line)| slug(line.trim_start_matches('#')) == anchor)
}

/// Returns the anchor of a heading.
fn slug(heading: &str) -> String {
    let kept =
        heading.trim().chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// Checks that every file of `docs` that a line mentions exists. Test modules are skipped, because
/// they may invent names.
fn broken_mentions(file: &SourceFile, exists: &dyn Fn(&str) -> bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    let lines = file.text.lines().take_while(|line| line.trim() != "#[cfg(test)]");
    for (number, line) in lines.enumerate() {
        for (at, _) in line.match_indices("docs/") {
            let inside = line[..at]
                .chars()
                .next_back()
                .is_some_and(|c| c.is_alphanumeric() || matches!(c, '/' | '.' | '-' | '_'));
            let end = line[at..]
                .find(|c: char| !(c.is_alphanumeric() || matches!(c, '/' | '.' | '-' | '_')))
                .map_or(line.len(), |length| at + length);
            let mention = line[at..end].trim_end_matches('.');
            if !inside && mention.ends_with(".md") && !exists(mention) {
                let text = format!("names a document that is not there: {mention}");
                findings.push(Finding::at(&file.path, number + 1, text));
            }
        }
    }
    findings
}

/// Returns the documents in a directory that its README does not link to.
fn unlisted(directory: &str, files: &[SourceFile]) -> Vec<Finding> {
    let index = format!("{directory}/README.md");
    let listed: Vec<&str> = files
        .iter()
        .filter(|file| file.path == index)
        .flat_map(|file| file.text.lines().flat_map(targets))
        .collect();
    files
        .iter()
        .filter_map(|file| file.path.strip_prefix(directory)?.strip_prefix('/'))
        .filter(|name| name.ends_with(".md") && *name != "README.md" && !listed.contains(name))
        .map(|name| Finding::whole(&index, format!("does not list {name}")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;

    fn texts(files: &[SourceFile]) -> Vec<String> {
        let exists = |path: &str| files.iter().any(|file| file.path == path);
        check(files, &exists).into_iter().map(|finding| finding.text).collect()
    }

    #[test]
    fn broken_relative_links_and_missing_headings_are_reported() {
        let target = file("docs/state.md", "# The state, today\n");
        let good = file("docs/format/README.md", "[a](../state.md#the-state-today) [b](https://x)");
        assert_eq!(texts(&[target, good]), [""; 0]);
        let bad = file("docs/a.md", "[a](b.md) [c](#nowhere)\n```\n[d](e.md)\n```\n");
        assert_eq!(texts(&[bad]), ["broken link: b.md", "no such heading: #nowhere"]);
    }

    #[test]
    fn a_comment_that_names_a_missing_document_is_reported() {
        let code = "//! Source: docs/format/none.md.\n// see https://example.net/docs/else.md\n";
        assert_eq!(
            texts(&[file("crates/a/src/lib.rs", code)]),
            ["names a document that is not there: docs/format/none.md"]
        );
    }

    #[test]
    fn a_decision_record_missing_from_the_index_is_reported() {
        let index = file("docs/decisions/README.md", "[one](0001-one.md)\n");
        let files =
            [index, file("docs/decisions/0001-one.md", ""), file("docs/decisions/0002-two.md", "")];
        assert_eq!(texts(&files), ["does not list 0002-two.md"]);
    }
}
