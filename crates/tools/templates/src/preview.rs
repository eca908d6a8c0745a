//! What `-noop` and `-dry` print.

use std::io::IsTerminal as _;
use std::path::Path;
use std::time::Duration;

use similar::TextDiff;

/// After this time the search for a minimal diff stops, and a longer diff is printed.
const DIFFERENCE_TIME_MAX: Duration = Duration::from_secs(1);

/// Prints the difference in the form of `diff -u`. `old` is `None` if there is no file yet.
pub(crate) fn print_difference(dest: &Path, old: Option<&[u8]>, new: &[u8]) -> Result<(), String> {
    print(difference(&name(dest), old, new).as_bytes())
}

/// Prints `> path` and the text, as consul-template does.
pub(crate) fn print_text(dest: &Path, text: &[u8]) -> Result<(), String> {
    print(&[format!("> {}\n", name(dest)).as_bytes(), text].concat())
}

fn name(dest: &Path) -> String {
    cli::escape(dest.as_os_str().as_encoded_bytes())
}

fn difference(name: &str, old: Option<&[u8]>, new: &[u8]) -> String {
    let old_name = if old.is_some() { name } else { "/dev/null" };
    match (str::from_utf8(old.unwrap_or_default()), str::from_utf8(new)) {
        (Ok(old), Ok(new)) => {
            let lines = TextDiff::configure().timeout(DIFFERENCE_TIME_MAX).diff_lines(old, new);
            lines.unified_diff().header(old_name, name).to_string()
        }
        _ if old == Some(new) => String::new(),
        _ => format!("Binary files {old_name} and {name} differ\n"),
    }
}

fn print(bytes: &[u8]) -> Result<(), String> {
    let is_terminal = std::io::stdout().is_terminal();
    let printed =
        if is_terminal { cli::print(&cli::escape_lines(bytes)) } else { cli::print_bytes(bytes) };
    printed.map_err(|stop| stop.text().trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_shown_as_a_unified_diff() {
        for (old, new, expected) in [
            (Some(&b"a\nb\n"[..]), &b"a\nc\n"[..], "--- f\n+++ f\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n"),
            (None, b"a\n", "--- /dev/null\n+++ f\n@@ -0,0 +1 @@\n+a\n"),
            (Some(b"a"), b"a", ""),
            (Some(b"a"), b"\xff", "Binary files f and f differ\n"),
        ] {
            assert_eq!(difference("f", old, new), expected);
        }
    }
}
