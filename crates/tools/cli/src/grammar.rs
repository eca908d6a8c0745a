//! The types from which the tables of commands are built.

use std::ffi::{OsStr, OsString};

use crate::call::Call;
use crate::stop::Stop;

/// The kind of value that a flag takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// No value. `=true` and `=false` are also accepted.
    Switch,
    /// A string. If the flag is repeated, the last value wins.
    Text,
    /// One of the listed strings. The command itself has to refuse others, so that it can print its
    /// own error message.
    Choice(&'static [&'static str]),
    /// The path of a file or directory.
    Path,
    /// A string. If the flag is repeated, all values count.
    Texts,
    /// An integer.
    Number,
    /// A duration such as `1m30s`.
    Time,
}

/// A flag.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The names of the flag, without dashes. Code asks for the value by the first name.
    pub names: &'static [&'static str],
    /// The kind of value that the flag takes.
    pub kind: Kind,
    /// The default value of the flag, as the user would type it.
    pub default: &'static str,
    /// The help text of the flag: one line.
    pub help: &'static str,
}

impl Flag {
    /// Creates a flag without a default.
    #[must_use]
    pub const fn new(names: &'static [&'static str], kind: Kind, help: &'static str) -> Self {
        Self { names, kind, default: "", help }
    }

    /// Creates a number flag with the default 0.
    #[must_use]
    pub const fn number(names: &'static [&'static str], help: &'static str) -> Self {
        Self { names, kind: Kind::Number, default: "0", help }
    }

    /// Returns the flag with this default.
    #[must_use]
    pub const fn or(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    /// The names of the flag with dashes, such as `--recursive` and `-r`.
    pub(crate) fn spellings(&self) -> impl Iterator<Item = String> + use<> {
        self.names
            .iter()
            .map(|name| if name.len() == 1 { format!("-{name}") } else { format!("--{name}") })
    }
}

/// A command, or a group of commands.
#[derive(Clone, Copy, Debug)]
pub struct Command {
    /// The word with which the command is called.
    pub name: &'static str,
    /// The heading under which the program's help lists the command; empty for none.
    pub section: &'static str,
    /// The help text of the command: one line.
    pub help: &'static str,
    /// The arguments of the command as the help shows them, such as `<key> <value>`. They also
    /// limit how many it takes, unless one is repeated with `...`.
    pub arguments: &'static str,
    /// More help text, if one line is not enough.
    pub details: &'static str,
    /// The flags of this command, without those of the program.
    pub flags: &'static [Flag],
    /// Whether one dash before a long name is the same as two, as in programs that use Go's package `flag`.
    pub has_go_flags: bool,
    /// Whether the name must be typed in full. A new command sets this so that abbreviations of
    /// older commands do not become ambiguous.
    pub needs_full_name: bool,
    /// What happens when the command is called.
    pub action: Action,
}

/// What happens when a command is called.
#[derive(Clone, Copy, Debug)]
pub enum Action {
    /// This function is called.
    Run(fn(&Call) -> Result<(), Stop>),
    /// The command is a group, which only contains other commands.
    Group(&'static [Command]),
}

impl Command {
    /// Creates a command that calls a function.
    #[must_use]
    pub const fn new(
        name: &'static str,
        arguments: &'static str,
        help: &'static str,
        flags: &'static [Flag],
        run: fn(&Call) -> Result<(), Stop>,
    ) -> Self {
        Self { arguments, flags, action: Action::Run(run), ..Self::group(name, help, &[]) }
    }

    /// Creates a group of commands.
    #[must_use]
    pub const fn group(name: &'static str, help: &'static str, members: &'static [Self]) -> Self {
        Self {
            name,
            section: "",
            help,
            arguments: "",
            details: "",
            flags: &[],
            has_go_flags: false,
            needs_full_name: false,
            action: Action::Group(members),
        }
    }

    /// How many arguments the command takes at most; `None` if there is no limit.
    pub(crate) fn arguments_max(&self) -> Option<usize> {
        if self.arguments.contains("...") {
            return None;
        }

        // A name in angle brackets may have spaces, as in `<name or memberID>`.
        let (mut count, mut is_in_name) = (0, false);
        for word in self.arguments.split_whitespace() {
            if !is_in_name {
                count += 1;
            }
            is_in_name = (is_in_name || word.contains('<')) && !word.contains('>');
        }
        Some(count)
    }

    /// Returns the command with more help text.
    #[must_use]
    pub const fn with_details(self, details: &'static str) -> Self {
        Self { details, ..self }
    }

    /// Returns the command, accepting `-name` for `--name`.
    #[must_use]
    pub const fn with_go_flags(self) -> Self {
        Self { has_go_flags: true, ..self }
    }

    /// Returns the command, with abbreviations of its name disabled.
    #[must_use]
    pub const fn with_full_name(self) -> Self {
        Self { needs_full_name: true, ..self }
    }

    /// Returns the command under a heading of the program's help.
    #[must_use]
    pub const fn in_section(self, section: &'static str) -> Self {
        Self { section, ..self }
    }

    /// Parses the arguments after the command's name. Flags of the program are not accepted there.
    ///
    /// # Errors
    /// The error message of Go's package `flag` if a flag is wrong.
    pub fn parse(&'static self, args: &[OsString]) -> Result<Call, String> {
        crate::parse::posix::parse(&[], &[self], args).map_err(|error| error.text)
    }

    /// The commands in a group; empty for a command that calls a function.
    pub(crate) fn members(&self) -> &'static [Self] {
        match self.action {
            Action::Group(members) => members,
            Action::Run(_) => &[],
        }
    }
}

/// The flag `--help`, which every command has.
pub(crate) const HELP: Flag = Flag::new(&["help", "h"], Kind::Switch, "show help");

/// Finds a command by its full name.
pub(crate) fn find(commands: &'static [Command], name: &OsStr) -> Option<&'static Command> {
    commands.iter().find(|command| name == command.name)
}
