//! Formats tables like Go's tools: column headers are centred and in capitals, cells are aligned to
//! the right.

use crate::escape::escape;

/// Formats a table with borders, and escapes its cells. Each row must have as many cells as there
/// are column headers.
#[must_use]
pub fn table(heads: &[&str], rows: &[Vec<String>]) -> String {
    let escaped = |row: &Vec<String>| row.iter().map(|cell| escape(cell.as_bytes())).collect();
    let rows: &Vec<Vec<String>> = &rows.iter().map(escaped).collect();
    let chars = |text: &str| text.chars().count();
    let widths: Vec<usize> = heads
        .iter()
        .enumerate()
        .map(|(column, head)| {
            let cells = rows.iter().filter_map(|row| row.get(column)).map(|cell| chars(cell));
            cells.chain([chars(head)]).max().unwrap_or(0)
        })
        .collect();
    let border: Vec<String> = widths.iter().map(|width| "-".repeat(width + 2)).collect();
    let border = format!("+{}+\n", border.join("+"));
    let mut out = border.clone();
    let heads =
        heads.iter().zip(&widths).map(|(head, width)| centred(&head.to_uppercase(), *width));
    out.push_str(&line(heads));
    out.push_str(&border);
    for row in rows {
        out.push_str(&line(row.iter().zip(&widths).map(|(cell, width)| format!("{cell:>width$}"))));
    }
    if !rows.is_empty() {
        out.push_str(&border);
    }
    out
}

/// Formats a table without borders, whose cells are escaped and aligned to the left.
#[must_use]
pub fn columns(heads: &[&str], rows: &[Vec<String>]) -> String {
    let escaped = |row: &Vec<String>| row.iter().map(|cell| escape(cell.as_bytes())).collect();
    let heads = heads.iter().map(|head| head.to_uppercase()).collect();
    let rows: Vec<Vec<String>> = std::iter::once(heads).chain(rows.iter().map(escaped)).collect();
    let width = |column: usize| {
        rows.iter().filter_map(|row| row.get(column)).map(|it| it.chars().count()).max()
    };
    // Widths are capped, so that one long cell does not widen the whole column.
    let widths: Vec<usize> =
        (0..rows[0].len()).map(|column| width(column).unwrap_or(0).min(80)).collect();
    let line = |row: &Vec<String>| {
        let cells: Vec<_> =
            row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        format!("{}\n", cells.join("  ").trim_end())
    };
    rows.iter().map(line).collect()
}

fn line(cells: impl Iterator<Item = String>) -> String {
    format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "))
}

/// Centres a string. If the number of spaces is odd, the extra space comes after the text.
fn centred(text: &str, width: usize) -> String {
    format!("{text:^width$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected text is the output of Debian's etcdctl 3.4.23.
    #[test]
    fn tables_are_formatted_like_go() {
        let cells = ["a83d56b2", "13", "16", "20 kB"].map(str::to_owned).to_vec();
        let expected = "\
+----------+----------+------------+------------+
|   HASH   | REVISION | TOTAL KEYS | TOTAL SIZE |
+----------+----------+------------+------------+
| a83d56b2 |       13 |         16 |      20 kB |
+----------+----------+------------+------------+
";
        assert_eq!(table(&["hash", "revision", "total keys", "total size"], &[cells]), expected);
    }
}
