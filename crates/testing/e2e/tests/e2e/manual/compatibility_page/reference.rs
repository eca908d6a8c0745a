//! Reads sections, tables and names from the lists in `tests/etcd`.

/// Returns a section with its heading and its subsections. `number` is how the heading begins.
pub(super) fn section(page: &str, number: &str) -> String {
    let text = super::read(&format!("tests/etcd/{page}.md"));
    let mut is_code = false;
    let mut lines = text.lines().map(|line| {
        is_code ^= line.starts_with("```");
        let level = line.split_once("# ").filter(|_| !is_code && line.starts_with('#'));
        (line, level.map(|(marks, title)| (marks.len(), title)))
    });
    let is_wanted = |title: &str| title.split(' ').next() == Some(number);
    let first = lines.find(|(_, heading)| heading.is_some_and(|(_, title)| is_wanted(title)));
    let Some((first, Some((level, _)))) = first else { panic!("{page} has no section {number}") };
    let rest = lines.take_while(|(_, heading)| heading.is_none_or(|(its, _)| its > level));
    rest.fold(first.to_owned(), |all, (line, _)| all + "\n" + line)
}

/// Returns the cells of a table row, or nothing if the line is not a row.
pub(super) fn cells(line: &str) -> Vec<&str> {
    line.strip_prefix("| ").map_or(Vec::new(), |row| row.split(" |").map(str::trim).collect())
}

/// Returns what stands between backticks.
pub(super) fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the quoted names in the first column of a section's tables. There must be at least one.
pub(super) fn first_column(page: &str, number: &str) -> Vec<String> {
    let text = section(page, number);
    let firsts = text.lines().filter_map(|line| cells(line).first().copied());
    let names: Vec<String> = firsts.flat_map(quoted).map(str::to_owned).collect();
    assert!(!names.is_empty(), "section {number} of {page} lists nothing");
    names
}

/// Returns the names that an abbreviation stands for: `a-b/-c` and `a/c-b` are two names each, and
/// in `a-b, -c` the second continues the first.
pub(super) fn spelled_out(names: &[String]) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for name in names {
        if let Some(rest) = name.strip_prefix("min/max") {
            all.extend([format!("min{rest}"), format!("max{rest}")]);
            continue;
        }
        let mut stem = String::new();
        for part in name.split('/') {
            if !part.starts_with('-') {
                all.push(part.to_owned());
            } else if stem.is_empty() && name.contains('/') {
                all.push(format!("experimental{part}"));
            } else if stem.is_empty() {
                let last = all.last().map_or("", String::as_str);
                all.push(format!(
                    "{}{part}",
                    last.splitn(3, '-').take(2).collect::<Vec<_>>().join("-")
                ));
            } else {
                all.push(format!("{stem}{part}"));
            }
            if stem.is_empty() {
                stem =
                    all.last().and_then(|it| it.rsplit_once('-')).map_or("", |it| it.0).to_owned();
            }
        }
    }
    all
}
