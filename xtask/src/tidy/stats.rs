//! Checks that each counter of a member is changed by few modules.
//!
//! `Stats` is a list of independent numbers, so the limit applies per counter. Any file that names
//! a counter as a field of `stats` is treated as changing it.

use super::{Finding, SourceFile};

const DEFINITION: &str = "crates/server/member/src/shared/stats.rs";
/// The source directories of the crates that update counters. `frontend` only reads them.
const DIRECTORIES: [&str; 3] =
    ["crates/server/member/src/", "crates/server/runtime/src/", "crates/server/api/src/"];
const WRITERS_MAX: usize = 3;

/// Reports each counter that too many files name.
pub(super) fn check(files: &[SourceFile]) -> Vec<Finding> {
    let Some(definition) = files.iter().find(|file| file.path == DEFINITION) else {
        return vec![Finding::whole(DEFINITION, "the stats have moved; tell this check")];
    };
    let counting = files.iter().filter(|file| {
        !file.is_test() && DIRECTORIES.iter().any(|directory| file.path.starts_with(directory))
    });
    let uses: Vec<_> = counting.map(|file| (&*file.path, counters_in(file))).collect();
    let fields =
        definition.text.lines().filter_map(|line| line.strip_prefix("    pub ")?.split_once(": "));
    let finding = |(name, _): (&str, &str)| {
        let writers = uses.iter().filter(|(_, names)| names.iter().any(|it| it == name));
        let writers: Vec<&str> = writers.map(|(path, _)| *path).collect();
        let text = format!("{name} is changed by more than {WRITERS_MAX} files: {writers:?}");
        (writers.len() > WRITERS_MAX).then(|| Finding::whole(DEFINITION, text))
    };
    fields.filter_map(finding).collect()
}

/// Returns the fields accessed through `stats` or `stats()`, or through `self` in the defining
/// file.
fn counters_in(file: &SourceFile) -> Vec<String> {
    let code = file.text.split("#[cfg(test)]").next().unwrap_or_default();
    let code = code.split_whitespace().collect::<String>().replace("stats()", "stats");
    let owner = if file.path == DEFINITION { "self." } else { "stats." };
    let field =
        |rest: &str| rest.chars().take_while(|it| it.is_alphanumeric() || *it == '_').collect();
    code.split(owner).skip(1).map(field).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::file;

    #[test]
    fn a_metric_written_from_too_many_files_is_reported() {
        let mut files = vec![
            file(DEFINITION, "    pub puts: Count,\n    pub put: Count,\n self.puts.add(1)"),
            file("crates/server/member/src/a.rs", "shared.stats\n    .puts.add(1)"),
            file("crates/server/runtime/src/b.rs", "handle.stats().puts.add(1)"),
            file("crates/server/runtime/src/c.rs", "stats.put.add(1)\n#[cfg(test)] stats.puts"),
            file("crates/server/frontend/src/d.rs", "stats.puts.value()"),
        ];
        assert_eq!(check(&files), []);
        files.push(file("crates/server/api/src/e.rs", "stats.puts.add(1)"));
        assert_eq!(check(&files).len(), 1);
    }
}
