//! Checks rules that clippy does not know: file headers, dependencies between crates, cycles
//! among modules, writers of stats, forbidden words, links.
//!
//! Owns:       the rules of CONTRIBUTING.md that are decided by looking at files.
//! Uses:       `git ls-files` for the list of files, `cargo metadata` for crates.
//! Never:      changes a file.
//! Invariants: all findings are reported, in the order of the checks, before the command fails.
//! Source:     CONTRIBUTING.md.

mod citations;
mod dependencies;
mod documents;
mod headers;
mod module_cycles;
mod reasons;
mod stats;
mod text;

use std::fmt;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::metadata::Metadata;

/// A violation of a rule.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    path: String,
    /// Line number, starting at 1. It is 0 if the finding concerns the whole file.
    line: usize,
    text: String,
}

impl Finding {
    fn whole(path: &str, text: impl Into<String>) -> Self {
        Self { path: path.to_owned(), line: 0, text: text.into() }
    }

    fn at(path: &str, line: usize, text: impl Into<String>) -> Self {
        Self { path: path.to_owned(), line, text: text.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => write!(f, "{}: {}", self.path, self.text),
            line => write!(f, "{}:{line}: {}", self.path, self.text),
        }
    }
}

/// A text file of the repository.
#[derive(Debug)]
struct SourceFile {
    /// Path relative to the workspace, with `/` as separator.
    path: String,
    text: String,
}

impl SourceFile {
    fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    fn is_markdown(&self) -> bool {
        self.path.ends_with(".md")
    }

    fn is_generated(&self) -> bool {
        self.path.contains("/generated/")
    }

    /// Whether the whole file is test code.
    fn is_test(&self) -> bool {
        self.path.contains("/tests/") || self.path.ends_with("/tests.rs")
    }
}

/// Runs every check.
pub(crate) fn run() -> Result<()> {
    let root = crate::workspace();
    let files = text_files(&root)?;
    let metadata = Metadata::load(&root)?;
    let mut findings = headers::check(&files);
    findings.extend(dependencies::check(&metadata, &files));
    findings.extend(module_cycles::check(&files));
    findings.extend(stats::check(&files));
    findings.extend(text::check(&files));
    findings.extend(documents::check(&files, &|path| root.join(path).exists()));
    findings.extend(citations::check(&files));
    findings.extend(reasons::check(&files));
    for finding in &findings {
        println!("{finding}");
    }
    if !findings.is_empty() {
        bail!("tidy: {} findings", findings.len());
    }
    println!("tidy: {} files, {} packages, nothing found", files.len(), metadata.packages.len());
    Ok(())
}

/// Returns the text files that git tracks or would track. Binary files are left out.
fn text_files(root: &Path) -> Result<Vec<SourceFile>> {
    let mut files = Vec::new();
    for path in crate::git::files(root)? {
        let bytes = fs::read(root.join(&path)).with_context(|| format!("read {path}"))?;
        if let Ok(text) = String::from_utf8(bytes) {
            files.push(SourceFile { path, text });
        }
    }
    Ok(files)
}

#[cfg(test)]
fn file(path: &str, text: &str) -> SourceFile {
    SourceFile { path: path.to_owned(), text: text.to_owned() }
}
