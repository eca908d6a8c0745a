//! Parses documents that contain blocks with shell commands.
//!
//! A block that begins with ```` ```console ```` is a terminal: lines that begin with `$ ` are
//! commands, the others are their output. A watch must be the last command of its block, because it
//! runs until it is stopped. The commands in the next block cause its output. The block ```` ```ini
//! ```` is the configuration file of the first member.

/// A command in a document, and the output that the document shows for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Step {
    /// The line of the command in the document, starting at 1.
    pub(super) line: usize,
    /// The number of the block that contains the command.
    pub(super) block: usize,
    pub(super) command: String,
    /// The lines of the output, including their line ends.
    pub(super) output: String,
}

/// The parts of a document that the tests need.
#[derive(Debug)]
pub(super) struct Document {
    steps: Vec<Step>,
    settings: Vec<(String, String)>,
}

/// The kind of a line in a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Text,
    Command,
    Output,
    Setting,
}

impl Document {
    pub(super) fn parse(text: &str) -> Self {
        let mut document = Self { steps: Vec::new(), settings: Vec::new() };
        for (number, block, kind, line) in lines(text) {
            match kind {
                Kind::Text => {}
                Kind::Setting => document.settings.extend(setting(line)),
                Kind::Command => document.steps.push(Step {
                    line: number,
                    block,
                    command: line[2..].to_owned(),
                    output: String::new(),
                }),
                Kind::Output => {
                    let step =
                        document.steps.last_mut().expect("a command stands before its output");
                    step.output.push_str(line);
                    step.output.push('\n');
                }
            }
        }
        document
    }

    pub(super) fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the `ETCD_*` variables of the first member, from the document's configuration file.
    pub(super) fn settings(&self) -> Vec<(String, String)> {
        self.settings.clone()
    }

    /// Returns the document `text` with the outputs of its commands replaced by `outputs`, where
    /// they differ.
    pub(super) fn with_outputs(&self, text: &str, outputs: &[Option<String>]) -> String {
        let mut new = String::new();
        let mut steps = self.steps.iter().zip(outputs);
        let mut keeps_output = true;
        for (_, _, kind, line) in lines(text) {
            if kind != Kind::Output || keeps_output {
                new.push_str(line);
                new.push('\n');
            }
            if kind == Kind::Command {
                let (step, found) = steps.next().expect("the text was parsed before");
                let differs =
                    |found: &&String| !super::normal::is_same(&step.command, &step.output, found);
                let found = found.as_ref().filter(differs);
                keeps_output = found.is_none();
                new.push_str(found.map_or("", String::as_str));
            }
        }
        new
    }
}

/// Returns each line of a document with its number, the number of its block, and its kind.
fn lines(text: &str) -> impl Iterator<Item = (usize, usize, Kind, &str)> {
    let (mut inside, mut block) = (None, 0);
    text.lines().enumerate().map(move |(at, line)| {
        let kind = match (line.strip_prefix("```"), inside) {
            (Some(language), None) => {
                inside = Some(language);
                block += 1;
                Kind::Text
            }
            (Some(_), Some(_)) => {
                inside = None;
                Kind::Text
            }
            (None, Some("console")) if line.starts_with("$ ") => Kind::Command,
            (None, Some("console")) => Kind::Output,
            (None, Some("ini")) => Kind::Setting,
            (None, _) => Kind::Text,
        };
        (at + 1, block, kind, line)
    })
}

/// Parses a line `NAME="value"` of a configuration file. Returns `None` for comments and empty
/// lines.
fn setting(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=').filter(|_| !line.starts_with('#'))?;
    Some((name.to_owned(), value.trim_matches('"').to_owned()))
}

#[test]
fn blocks_are_found_and_outputs_replaced() {
    let text = "# A\n```ini\n# no\nETCD_NAME=\"a\"\n```\n```console\n$ one\n1\n$ two\n```\nend\n";
    let document = Document::parse(text);
    assert_eq!(document.settings(), [("ETCD_NAME".to_owned(), "a".to_owned())]);
    let seen: Vec<_> = document.steps().iter().map(|s| (s.line, &*s.command, &*s.output)).collect();
    assert_eq!(seen, [(7, "one", "1\n"), (9, "two", "")]);
    assert_eq!(document.with_outputs(text, &[None, None]), text);
    let new = document.with_outputs(text, &[Some("4\n5\n".to_owned()), Some("6\n".to_owned())]);
    assert_eq!(new, text.replace("1\n$ two\n", "4\n5\n$ two\n6\n"));
}
