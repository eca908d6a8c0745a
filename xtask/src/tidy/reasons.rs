//! Checks that the root manifest gives a reason for each third-party crate.

use super::{Finding, SourceFile};

pub(super) fn check(files: &[SourceFile]) -> Vec<Finding> {
    let root = files.iter().filter(|file| file.path == "Cargo.toml");
    root.flat_map(|file| {
        let lines = file.text.lines().enumerate();
        let table = lines
            .skip_while(|(_, line)| *line != "[workspace.dependencies]")
            .skip(1)
            .take_while(|(_, line)| !line.starts_with('['));
        table
            .filter(|(_, line)| line.contains(" = ") && !line.starts_with('#'))
            .filter(|(_, line)| !line.contains("path = ") && !line.contains("# "))
            .map(|(at, _)| Finding::at(&file.path, at + 1, "dependency without its reason"))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::super::file;
    use super::*;

    #[test]
    fn a_dependency_without_an_explanatory_comment_is_reported() {
        let text =
            "[workspace.dependencies]\nown = { path = \"a\" }\na = \"1\"  # why\nb = \"1\"\n";
        let findings = check(&[file("Cargo.toml", text)]);
        assert_eq!(findings, [Finding::at("Cargo.toml", 4, "dependency without its reason")]);
    }
}
