//! The format of the transcripts.
//!
//! A line with `$ ` contains a command for `sh`. The lines after it are the output of the command:
//! `| ` begins a line of standard output, `! ` a line of standard error, and `= ` the exit code if
//! it is not 0. If our program prints something else than Go's, a line with `~ ` and the reason
//! follows, and then the output of our program. `% members 3` starts a cluster of three members.
//! `#` begins a comment.
//!
//! The commands can use these variables: `E0`, `E1` and so on contain the client URLs of the
//! members, `DEAD` a client URL on which nobody listens, and `SPARE` a peer URL for one more
//! member. The commands can also call the shell functions in `prelude.sh`.

use std::fmt;

/// The output of a command and its exit code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Output {
    pub(super) stdout: String,
    pub(super) stderr: String,
    pub(super) code: i32,
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (mark, text) in [('|', &self.stdout), ('!', &self.stderr)] {
            for line in text.lines() {
                writeln!(f, "{}", format!("{mark} {line}").trim_end())?;
            }
        }
        if self.code != 0 {
            writeln!(f, "= {}", self.code)?;
        }
        Ok(())
    }
}

/// A command of a transcript with its expected output.
#[derive(Clone, Debug, Default)]
pub(super) struct Step {
    /// The comments and empty lines before the command.
    above: String,
    pub(super) command: String,
    go: Output,
    /// If our program prints something else than Go's: the reason, and the output of our program.
    ours: Option<(String, Output)>,
}

impl Step {
    pub(super) fn expected(&self, is_go: bool) -> &Output {
        match &self.ours {
            Some((_, ours)) if !is_go => ours,
            _ => &self.go,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Transcript {
    pub(super) members: usize,
    pub(super) steps: Vec<Step>,
    /// The comments and empty lines after the last command.
    below: String,
}

impl Transcript {
    pub(super) fn parse(text: &str) -> Self {
        let mut transcript = Self { members: 1, steps: Vec::new(), below: String::new() };
        for line in text.lines() {
            if let Some(members) = line.strip_prefix("% members ") {
                transcript.members = members.parse().expect("a number of members");
            }
            if let Some(command) = line.strip_prefix("$ ") {
                let above = std::mem::take(&mut transcript.below);
                transcript.steps.push(Step {
                    above,
                    command: command.to_owned(),
                    ..Step::default()
                });
            } else if line.is_empty() || line.starts_with(['#', '%']) {
                transcript.below.push_str(&format!("{line}\n"));
            } else {
                let step = transcript.steps.last_mut().expect("a command stands before its output");
                step.read(line);
            }
        }
        transcript
    }

    /// Replaces the expected outputs of Go's program if `is_go` is true, otherwise those of our
    /// program.
    pub(super) fn set_outputs(&mut self, outputs: Vec<Output>, is_go: bool) {
        for (step, output) in self.steps.iter_mut().zip(outputs) {
            match &mut step.ours {
                _ if is_go => step.go = output,
                Some((_, ours)) => *ours = output,
                None if step.go == output => {}
                None => step.ours = Some(("REASON".to_owned(), output)),
            }
        }
    }
}

impl Step {
    fn read(&mut self, line: &str) {
        let (mark, rest) = line.split_at(1);
        let rest = rest.strip_prefix(' ').unwrap_or(rest);
        if mark == "~" {
            self.ours = Some((rest.to_owned(), Output::default()));
            return;
        }
        let output = match &mut self.ours {
            Some((_, ours)) => ours,
            None => &mut self.go,
        };
        match mark {
            "|" => output.stdout.push_str(&format!("{rest}\n")),
            "!" => output.stderr.push_str(&format!("{rest}\n")),
            "=" => output.code = rest.parse().expect("an exit code"),
            _ => panic!("not understood: {line}"),
        }
    }
}

impl fmt::Display for Transcript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Step { above, command, go, ours } in &self.steps {
            write!(f, "{above}$ {command}\n{go}")?;
            if let Some((reason, output)) = ours {
                write!(f, "~ {reason}\n{output}")?;
            }
        }
        f.write_str(&self.below)
    }
}

#[test]
fn what_is_read_is_written() {
    let text = "# Title\n\n$ a b\n| 1\n|\n| 2\n! no\n= 4\n~ because\n| 3\n$ c\n# end\n";
    let mut transcript = Transcript::parse(text);
    assert_eq!(transcript.to_string(), text);
    let output = |stdout: &str| Output { stdout: stdout.to_owned(), ..Output::default() };
    let [one, two] = &transcript.steps[..] else { panic!("two steps") };
    assert_eq!((one.expected(true).stdout.as_str(), one.expected(true).code), ("1\n\n2\n", 4));
    assert_eq!((one.expected(false), two.expected(false)), (&output("3\n"), &output("")));
    transcript.set_outputs(vec![output("5\n"), output("")], true);
    assert!(transcript.to_string().contains("$ a b\n| 5\n~ because\n| 3\n$ c\n"));
}
