//! Puts paths into command lines, with the quotes that the shell needs at that position.

/// The shell's quoting state at a position in a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Within {
    Single,
    Double,
    Parentheses,
    Backticks,
}

/// Tracks the quoting state along a line.
#[derive(Default)]
struct Scanner {
    open: Vec<Within>,
    is_escaped: bool,
    last: char,
}

impl Scanner {
    fn read(&mut self, letter: char) {
        let last = std::mem::replace(&mut self.last, letter);
        if std::mem::take(&mut self.is_escaped) {
            self.last = '\\';
            return;
        }
        match (self.open.last(), letter) {
            (Some(Within::Single), '\'')
            | (Some(Within::Double), '"')
            | (Some(Within::Parentheses), ')')
            | (Some(Within::Backticks), '`') => drop(self.open.pop()),
            (Some(Within::Single), _) => {}
            (_, '\\') => self.is_escaped = true,
            (_, '`') => self.open.push(Within::Backticks),
            (Some(Within::Double), '(') if last == '$' => self.open.push(Within::Parentheses),
            (Some(Within::Double), _) => {}
            (_, '(') => self.open.push(Within::Parentheses),
            (_, '\'') => self.open.push(Within::Single),
            (_, '"') => self.open.push(Within::Double),
            _ => {}
        }
    }

    fn quote(&self, path: &str) -> String {
        // A plain path stays plain, so that it also passes through `ssh` and `sh -c`.
        if path.chars().all(|it| it.is_alphanumeric() || "/._-+,:@%".contains(it)) {
            return path.to_owned();
        }
        let single = path.replace('\'', r"'\''");
        let quoted = match self.open.last() {
            Some(Within::Single) => single,
            Some(Within::Double) => with_backslashes(path, "\\$`\""),
            _ => format!("'{single}'"),
        };
        if self.open.contains(&Within::Backticks) {
            with_backslashes(&quoted, "\\$`")
        } else {
            quoted
        }
    }
}

fn with_backslashes(text: &str, special: &str) -> String {
    text.chars()
        .flat_map(|it| special.contains(it).then_some('\\').into_iter().chain([it]))
        .collect()
}

/// Replaces `{{.src}}` and `{{.dest}}`, and `{{"{{"}}` by the braces that it stands for. Other
/// braces stay, because tools such as `docker inspect` have templates of their own.
pub(crate) fn fill(line: &str, src: &str, dest: &str) -> String {
    let (mut filled, mut scanner, mut rest) = (String::new(), Scanner::default(), line);
    while let Some(letter) = rest.chars().next() {
        let (text, after) = match action(rest) {
            Some((".src", after)) => (scanner.quote(src), after),
            Some((".dest", after)) => (scanner.quote(dest), after),
            Some((r#""{{""#, after)) => ("{{".to_owned(), after),
            _ => {
                scanner.read(letter);
                (letter.to_string(), &rest[letter.len_utf8()..])
            }
        };
        filled.push_str(&text);
        rest = after;
    }
    filled
}

/// Splits `{{ inside }}after`.
fn action(text: &str) -> Option<(&str, &str)> {
    let (inside, after) = text.strip_prefix("{{")?.split_once("}}")?;
    Some((inside.trim_matches([' ', '-']), after))
}

/// Puts `exec` in front of a single command, so that signals reach the command itself.
pub(crate) fn with_exec(line: &str) -> String {
    const BUILT_IN: &[&str] = &["exec", "exit", "eval", "."];
    let (line, mut scanner) = (line.trim(), Scanner::default());
    let mut word_starts = vec![0];
    let is_single = line.char_indices().all(|(at, letter)| {
        let is_plain = scanner.open.is_empty() && !scanner.is_escaped;
        word_starts.extend((is_plain && matches!(letter, ' ' | '\t')).then_some(at + 1));
        let is_operator = match letter {
            '&' => !matches!(scanner.last, '>' | '<'),
            '(' => scanner.last != '$',
            _ => matches!(letter, ';' | '|' | '\n'),
        };
        scanner.read(letter);
        !(is_plain && is_operator)
    });
    // Variables stay in front, where the shell does not split their values into words.
    let is_command = |(variables, rest): &(&str, &str)| {
        let is_in_braces = variables.matches("${").count() > variables.matches('}').count();
        !is_in_braces && !rest.starts_with([' ', '\t']) && !is_assignment(rest)
    };
    let mut splits = word_starts.into_iter().map(|at| line.split_at(at));
    let Some((variables, command)) = splits.find(is_command) else { return line.to_owned() };
    match command.split_whitespace().next() {
        Some(first) if is_single && !BUILT_IN.contains(&first) => {
            format!("{variables}exec {command}")
        }
        _ => line.to_owned(),
    }
}

/// Whether the text begins with `NAME=`.
fn is_assignment(text: &str) -> bool {
    text.trim_start_matches(|it: char| it.is_ascii_alphanumeric() || it == '_').starts_with('=')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substituted_paths_reach_the_shell_intact_in_any_quoting_context() {
        let lines = [
            "printf %s {{.src}}",
            "printf %s '{{ .dest }}'",
            r#"printf %s "{{.src}}""#,
            r#": \' "'" '"'; printf %s {{.src}}"#,
            r#"printf %s "$(printf %s {{.src}})""#,
            r#"printf %s "$(printf %s "{{.src}}")""#,
            r#"x=`printf %s '{{.src}}'`; printf %s "$x""#,
        ];
        for path in ["/a/.b1", "/a b/it's \"$HOME\" `x` $(y);\\*\nz"] {
            let script = lines.map(|line| fill(line, path, path)).join("\necho\n");
            let shell = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&shell.stdout), [path; 7].join("\n"), "{script}");
        }
    }

    #[test]
    fn placeholders_other_than_src_and_dest_are_not_substituted() {
        let line = r#"docker inspect -f '{{.State}} {{"{{"}}.Id}}' {{.src}} {{"#;
        assert_eq!(fill(line, "/s", "/d"), "docker inspect -f '{{.State}} {{.Id}}' /s {{");
    }

    #[test]
    fn exec_is_prepended_only_to_a_single_simple_command() {
        for (line, before) in [
            ("nginx -g 'daemon off;' 2>&1", "exec "),
            ("app $(hostname)", "exec "),
            ("PORT=1 exec app", ""),
            ("exit 7", ""),
            ("cd /a && app", ""),
            ("(app)", ""),
        ] {
            assert_eq!(with_exec(line), format!("{before}{line}"));
        }
        assert_eq!(with_exec("A=$B  C=${D:-e f} app g=h"), "A=$B  C=${D:-e f} exec app g=h");
    }
}
