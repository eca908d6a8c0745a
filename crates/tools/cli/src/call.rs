//! The flags and arguments with which a command is called.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use crate::grammar::{Command, Flag, Kind};
use crate::parse::Value;
use crate::stop::Stop;

/// A call of a command.
#[derive(Clone, Debug, Default)]
pub struct Call {
    /// Flags of the program, which every command accepts.
    pub globals: Flags,
    /// Flags that only this command accepts.
    pub flags: Flags,
    /// The arguments, without flags and their values.
    pub arguments: Vec<OsString>,
    /// Number of arguments before `--`; `None` if there is no `--`.
    pub separator: Option<usize>,
    /// The groups and the command in the order in which they are typed, for example `member`,
    /// `add`.
    pub path: Vec<&'static Command>,
}

impl Call {
    /// Returns the argument at position `place` as text; empty if there are fewer arguments.
    #[must_use]
    pub fn arg(&self, place: usize) -> String {
        self.arguments.get(place).map(|arg| arg.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Returns the argument at position `place` as bytes; empty if there are fewer arguments.
    #[must_use]
    pub fn bytes(&self, place: usize) -> &[u8] {
        self.arguments.get(place).map(|arg| arg.as_bytes()).unwrap_or_default()
    }

    /// Adds a hint to the error of this call for each flag whose value is not among its fixed
    /// values.
    #[must_use]
    pub fn with_choices(&self, stop: Stop) -> Stop {
        stop.with_hints(self.flags.wrong_choices().chain(self.globals.wrong_choices()))
    }

    /// Copies the value of a command's flag to the global flag of the same name, which it shadows.
    pub fn share(&mut self, name: &'static str) {
        self.globals.given.extend(self.flags.last(name).map(|value| (name, value.clone())));
    }

    /// The words with which the command is called, such as `member add`.
    #[must_use]
    pub fn name(&self) -> String {
        self.path.iter().map(|command| command.name).collect::<Vec<_>>().join(" ")
    }

    /// Checks that the command has a use for each argument. Go's tools drop the others, so an
    /// unquoted value would end at its first space.
    ///
    /// # Errors
    /// The message, which leaves out the arguments, because they may be secret.
    pub fn check_argument_count(&self) -> Result<(), String> {
        let Some(most) = self.path.last().and_then(|command| command.arguments_max()) else {
            return Ok(());
        };

        // An empty argument, as from an unset variable in quotes, has nothing that could be lost.
        if self.arguments.iter().skip(most).all(|argument| argument.is_empty()) {
            return Ok(());
        }

        let (name, count) = (self.name(), self.arguments.len());
        Err(match most {
            0 => format!("`{name}` takes no arguments, but got {count}"),
            _ => format!(
                "too many arguments: `{name}` takes at most {most}, but got {count}; put an \
                 argument with spaces in quotes"
            ),
        })
    }

    /// Returns a hint that shows the arguments of the command.
    #[must_use]
    pub fn usage(&self, program: &str) -> String {
        let name = self.name();
        let arguments = self.path.last().map_or("", |command| command.arguments);
        let usage = format!("{program} {name} {arguments}");
        format!("usage: {}; `{program} {name} --help` says more", usage.trim_end())
    }
}

/// Flags with their values. A flag that was not given has its default value.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    given: Vec<(&'static str, Value)>,
    table: &'static [Flag],
}

impl Flags {
    pub(crate) fn of(table: &'static [Flag]) -> Self {
        Self { given: Vec::new(), table }
    }

    /// Parses arguments as Go's package `flag` does: the first non-flag argument ends the flags.
    /// Returns that argument and all after it, too.
    ///
    /// # Errors
    /// The error message of that package if a flag is wrong.
    pub fn leading(
        table: &'static [Flag],
        args: &[OsString],
    ) -> Result<(Self, Vec<OsString>), String> {
        let parsed = crate::parse::go_flag::leading(table, args).map_err(|error| error.text)?;
        Ok((parsed.flags, parsed.arguments))
    }

    pub(crate) fn table(&self) -> &'static [Flag] {
        self.table
    }

    pub(crate) fn push(&mut self, flag: &Flag, value: Value) {
        self.given.push((flag.names[0], value));
    }

    /// Gives a text flag a value, as if it were last on the command line.
    pub fn set_text(&mut self, name: &'static str, text: impl Into<OsString>) {
        self.given.push((name, Value::Text(text.into())));
    }

    /// Whether the flag was given, even with an empty value.
    #[must_use]
    pub fn is_given(&self, name: &str) -> bool {
        self.last(name).is_some()
    }

    /// Whether a switch is on.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        match self.last(name) {
            Some(value) => *value == Value::Switch(true),
            None => self.default(name) == "true",
        }
    }

    /// The value of a text flag; `None` if the value is empty.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&OsStr> {
        let text = match self.last(name) {
            Some(Value::Text(text)) => text,
            Some(_) => return None,
            None => OsStr::new(self.default(name)),
        };
        Some(text).filter(|text| !text.is_empty())
    }

    /// The value of a flag as text for messages; invalid UTF-8 is replaced. Empty if there is no
    /// value.
    #[must_use]
    pub fn string(&self, name: &str) -> String {
        self.text(name).map(|text| text.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// The value of a flag as bytes; empty if there is no value.
    #[must_use]
    pub fn bytes(&self, name: &str) -> Vec<u8> {
        self.text(name).map(|text| text.as_bytes().to_vec()).unwrap_or_default()
    }

    /// All values of a flag that can be repeated.
    #[must_use]
    pub fn texts(&self, name: &str) -> Vec<String> {
        let given = self.given.iter().filter(|(given, _)| *given == name);
        let texts = given.filter_map(|(_, value)| match value {
            Value::Text(text) => Some(text.to_string_lossy().into_owned()),
            _ => None,
        });
        texts.collect()
    }

    /// The items of a flag that may be repeated and may contain commas, or those of its default.
    /// Go reads each value as CSV, so an item may be in double quotes.
    #[must_use]
    pub fn list(&self, name: &str) -> Vec<String> {
        let flag = self.table.iter().find(|flag| flag.names[0] == name);
        let default = flag.map_or("", |flag| flag.default).to_owned();
        let values = if self.is_given(name) { self.texts(name).join(",") } else { default };

        let items = values.split(',').map(|item| item.trim().trim_matches('"'));
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    /// The value of a number flag; 0 if there is none.
    #[must_use]
    pub fn number(&self, name: &str) -> i64 {
        match self.last(name) {
            Some(Value::Number(number)) => *number,
            _ => self.default(name).parse().unwrap_or(0),
        }
    }

    /// The value of a duration flag, which may be the default.
    #[must_use]
    pub fn time(&self, name: &str) -> Option<Duration> {
        match self.last(name) {
            Some(Value::Time(time)) => Some(*time),
            _ => crate::parse::duration(self.default(name)),
        }
    }

    /// The value of a flag in the form in which a user would type it.
    #[must_use]
    pub fn display(&self, name: &str) -> String {
        match self.last(name) {
            Some(Value::Switch(is_on)) => is_on.to_string(),
            Some(Value::Text(text)) => text.to_string_lossy().into_owned(),
            Some(Value::Number(number)) => number.to_string(),
            Some(Value::Time(time)) => format!("{time:?}"),
            None => self.default(name).to_owned(),
        }
    }

    fn wrong_choices(&self) -> impl Iterator<Item = String> {
        self.table.iter().filter_map(|flag| {
            let (Kind::Choice(values), name) = (flag.kind, flag.names[0]) else { return None };
            let given = self.text(name)?;
            let is_wrong = !values.iter().any(|value| given.eq_ignore_ascii_case(value));
            is_wrong.then(|| format!("--{name} must be one of: {}", values.join(", ")))
        })
    }

    pub(crate) fn last(&self, name: &str) -> Option<&Value> {
        self.given.iter().rev().find(|(given, _)| *given == name).map(|(_, value)| value)
    }

    /// The default value of a flag; empty if it has none.
    fn default(&self, name: &str) -> &'static str {
        let flag = self.table.iter().find(|flag| flag.names[0] == name);
        debug_assert!(flag.is_some() || name == "help", "--{name} is not in the table");
        flag.filter(|flag| flag.kind != Kind::Texts).map_or("", |flag| flag.default)
    }
}
