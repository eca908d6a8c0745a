//! Checks citations in comments, such as `bolt.md 2 and 4`: the document and the sections must exist.

use super::{Finding, SourceFile};

/// Directories that are searched for a cited document, in this order.
const DIRECTORIES: [&str; 4] = ["docs/reference/", "docs/format/", "docs/", ""];
/// Strings that may separate two section numbers.
const BETWEEN: [&str; 4] = [", ", " and ", " to ", " or "];

/// Checks the comments in Rust and protobuf files of the crates.
pub(super) fn check(files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| has_comments(file)) {
        for (at, line) in file.text.lines().enumerate() {
            let Some(comment) = line.trim_start().strip_prefix("//") else { continue };
            let wrong = citations(comment).filter_map(|citation| citation.wrong(file, files));
            findings.extend(wrong.map(|text| Finding::at(&file.path, at + 1, text)));
        }
    }
    findings
}

fn has_comments(file: &SourceFile) -> bool {
    let is_code = file.is_rust() || file.path.ends_with(".proto");
    is_code && file.path.starts_with("crates/") && !file.is_generated()
}

struct Citation<'a> {
    document: &'a str,
    sections: Vec<&'a str>,
}

/// Returns every document that a comment names, with the section numbers after it.
fn citations(comment: &str) -> impl Iterator<Item = Citation<'_>> {
    comment.match_indices(".md").filter_map(|(at, ending)| {
        let end = at + ending.len();
        let rest = &comment[end..];
        if rest.starts_with(is_part_of_name) && !rest.starts_with('.') {
            return None;
        }
        let start = comment[..at].rfind(|c| !is_part_of_name(c)).map_or(0, |before| before + 1);
        let document = &comment[start..end];
        // If a slash comes first, the name is a part of a URL.
        let is_here = start < at && !document.starts_with('/');
        is_here.then(|| Citation { document, sections: sections(rest) })
    })
}

fn is_part_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '/' | '.' | '-' | '_')
}

/// Returns the section numbers at the beginning of `text`: `2.2`, `3` and `5.1` in ` 2.2, 3 and 5.1; 7`.
fn sections(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut rest = text.strip_prefix(' ').unwrap_or_default();
    loop {
        let end = rest.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(rest.len());
        let section = rest[..end].trim_end_matches('.');
        if section.is_empty() {
            return found;
        }
        found.push(section);
        rest = &rest[section.len()..];
        let Some(next) = BETWEEN.iter().find_map(|between| rest.strip_prefix(between)) else {
            return found;
        };
        rest = next;
    }
}

impl Citation<'_> {
    /// Describes what is wrong with a citation in the file `citing`; `None` if it is right.
    fn wrong(&self, citing: &SourceFile, files: &[SourceFile]) -> Option<String> {
        let Some(document) = self.find(citing, files) else {
            return Some(format!("cites a document that is not there: {}", self.document));
        };
        let missing = self.sections.iter().find(|section| !has_section(document, section))?;
        Some(format!("cites a section that {} does not have: {missing}", document.path))
    }

    /// Finds the document in one of the directories, or anywhere in the crate that cites it.
    fn find<'f>(&self, citing: &SourceFile, files: &'f [SourceFile]) -> Option<&'f SourceFile> {
        let at = |path: &str| files.iter().find(|file| file.path == path);
        let in_crate = || {
            let ends = ["/src/", "/tests/"].into_iter().filter_map(|part| citing.path.find(part));
            let root = &citing.path[..=ends.min()?];
            let name = format!("/{}", self.document);
            files.iter().find(|file| file.path.starts_with(root) && file.path.ends_with(&name))
        };
        DIRECTORIES
            .iter()
            .find_map(|directory| at(&format!("{directory}{}", self.document)))
            .or_else(in_crate)
    }
}

/// Whether the document has a heading that begins with this section number.
fn has_section(document: &SourceFile, section: &str) -> bool {
    let headings = document.text.lines().filter(|line| line.starts_with('#'));
    headings
        .filter_map(|line| line.trim_start_matches('#').split_whitespace().next())
        .any(|number| number.trim_end_matches('.') == section)
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;

    fn texts(comment: &str) -> Vec<String> {
        let files = [
            file("docs/reference/api.md", "# The API\n## 2. Keys\n### 2.1 Ranges\n### 2.2 Puts\n"),
            file("docs/format/rows.md", "# Rows\n"),
            file("crates/a/tests/story/original.md", "# A story\n"),
            file("crates/a/src/lib.rs", comment),
        ];
        check(&files).into_iter().map(|finding| finding.to_string()).collect()
    }

    #[test]
    fn citations_of_existing_documents_and_sections_are_accepted() {
        for comment in [
            "//! Source:     api.md 2, 2.1 and 2.2; rows.md; 7 others.",
            "    /// What it does (api.md 2.1 to 2.2), in 3 steps.",
            "// reference/api.md 2.",
            "//! Owns: `original.md`.",
            "// https://example.net/else.md 4",
            "let code = \"none.md 4\";",
        ] {
            assert_eq!(texts(comment), [""; 0], "{comment}");
        }
    }

    #[test]
    fn citations_of_missing_documents_or_sections_are_reported() {
        let at = "crates/a/src/lib.rs:1: cites a";
        for (comment, expected) in [
            ("//! Source: none.md 2.", "document that is not there: none.md"),
            ("/// As in api.md 2.3.", "section that docs/reference/api.md does not have: 2.3"),
            ("// (api.md 2.1 and 4)", "section that docs/reference/api.md does not have: 4"),
            ("// rows.md 1", "section that docs/format/rows.md does not have: 1"),
        ] {
            assert_eq!(texts(comment), [format!("{at} {expected}")], "{comment}");
        }
    }
}
