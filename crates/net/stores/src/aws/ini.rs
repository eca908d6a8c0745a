//! The syntax of the AWS files `config` and `credentials`.
//!
//! ```text
//! [services local]
//! region = here            a setting of the section
//! s3 =
//!   endpoint_url = there   a nested one, which gets the name s3.endpoint_url
//! ```

use std::collections::BTreeMap;

/// The settings of one section, by their names in lower case. No value is empty.
pub(super) type Section = BTreeMap<String, String>;

/// Returns the settings under the last heading that `is_heading` accepts; `None` if there is none.
pub(super) fn section(text: &str, is_heading: impl Fn(&str) -> bool) -> Option<Section> {
    let mut found: Option<Section> = None;
    let mut is_wanted = false;

    // The last setting without a value, and its indentation. Deeper lines are nested in it.
    let mut parent: Option<(String, usize)> = None;

    for line in text.lines() {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if line.starts_with(['#', ';']) {
            continue;
        }

        if let Some((heading, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_wanted = is_heading(heading.trim());
            parent = None;
            if is_wanted {
                found = Some(Section::new());
            }
        } else if is_wanted && let Some((key, value)) = line.split_once(['=', ':']) {
            let (mut key, value) = (key.trim().to_lowercase(), value_of(value));
            match &parent {
                Some((outer, depth)) if indent > *depth => key = format!("{outer}.{key}"),
                _ => parent = value.is_empty().then(|| (key.clone(), indent)),
            }
            if !value.is_empty() {
                found.get_or_insert_default().insert(key, value.to_owned());
            }
        }
    }
    found
}

/// Whether a heading is `KIND NAME`. The name may be in quotes.
pub(super) fn is_named(heading: &str, kind: &str, name: &str) -> bool {
    let parts = heading.split_once(char::is_whitespace);
    parts.is_some_and(|(first, rest)| first == kind && unquoted(rest) == name)
}

/// The values that etch uses never contain quotes, or a comment character after a space.
fn value_of(text: &str) -> &str {
    let comment = [" #", " ;"].iter().filter_map(|start| text.find(start)).min();
    unquoted(&text[..comment.unwrap_or(text.len())])
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}
