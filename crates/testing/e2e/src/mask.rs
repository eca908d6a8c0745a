//! Replaces the parts of a text that differ from one test run to the next.

/// Finds each value in `text` that follows one of the strings in `keys`, and replaces it by `#`. A
/// value ends at the first character for which `belongs` is false.
#[must_use]
pub fn after(text: String, keys: &[&str], belongs: impl Fn(char) -> bool) -> String {
    keys.iter().fold(text, |text, key| {
        let mut parts = text.split(key);
        let mut clean = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let rest = part.trim_start_matches(&belongs);
            clean.push_str(key);
            clean.push_str(if rest.len() < part.len() { "#" } else { "" });
            clean.push_str(rest);
        }
        clean
    })
}

/// Removes the hints and warnings that our tools add to Go's output.
#[must_use]
pub fn without_hints(text: &str) -> String {
    let is_added = |line: &str| line.starts_with("hint: ") || line.starts_with("warning: ");
    text.split_inclusive('\n').filter(|line| !is_added(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_after_a_key_is_masked() {
        let mask = |text: &str| after(text.to_owned(), &["[", "Index: "], |c| c.is_ascii_digit());
        assert_eq!(mask("12 [34] Index: 5\nIndex: x"), "12 [#] Index: #\nIndex: x");
    }
}
