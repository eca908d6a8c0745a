//! Finds the command that a command line names.
//!
//! Source:     Go's etcdctl; etcdctl 3.4.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use crate::call::Call;
use crate::grammar::{Action, Command, Flag, find};
use crate::help;
use crate::output::print;
use crate::parse::{Mistake, ParseError, go_flag, posix};
use crate::stop::Stop;
use crate::suggest;

/// How a program's flags are written, and the style of its error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// The style of the v2 commands of etcdctl: the flags of the program come before the command, and one dash is the
    /// same as two.
    GoFlag,
    /// The style of the v3 commands and of etcdutl: flags may be anywhere, and a command may be shortened to a prefix
    /// that no other command has.
    Posix,
}

/// A program and all its commands.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// The name with which the program is called.
    pub name: &'static str,
    /// The help text of the program: one line.
    pub help: &'static str,
    /// Returns the text that `--version` prints.
    pub version: fn() -> String,
    /// How the program's flags are written.
    pub style: Style,
    /// Whether the help that follows a flag error goes to standard output, as with Go's `etcdctl`,
    /// or to standard error, as with Go's `etcdutl`.
    pub has_help_on_stdout: bool,
    /// Flags that every command takes.
    pub globals: &'static [Flag],
    /// The commands, in the order in which the help lists them.
    pub commands: &'static [Command],
    /// Text at the end of the help.
    pub notes: &'static str,
}

/// What a command line asks for.
#[derive(Clone, Debug)]
pub enum Request {
    /// Only some text has to be printed, such as the help or the version.
    Print(String),
    /// This function has to be called with these flags and arguments.
    Run(fn(&Call) -> Result<(), Stop>, Call),
}

impl Program {
    /// Runs the command that the arguments name, or prints the help if they ask for it.
    ///
    /// # Errors
    /// Fails if the command does not exist, if its flags are wrong, or if it fails itself.
    pub fn run(&'static self, args: &[OsString]) -> Result<(), Stop> {
        match self.read(args)? {
            Request::Print(text) => print(&text),
            Request::Run(run, call) => run(&call).map_err(|stop| call.with_choices(stop)),
        }
    }

    /// Parses the arguments without running anything.
    ///
    /// # Errors
    /// Fails if the command does not exist or its flags are wrong.
    pub fn read(&'static self, args: &[OsString]) -> Result<Request, Stop> {
        match self.style {
            Style::GoFlag => self.read_go_flag(args),
            Style::Posix => self.read_posix(args),
        }
    }

    /// Returns how many of the first arguments are the exact names of a command and its groups: 2
    /// for `member add m1`, 1 for `member bogus`, and 0 for `bogus`.
    #[must_use]
    pub fn known_names(&self, args: &[OsString]) -> usize {
        let mut commands = self.commands;
        let mut count = 0;
        while let Some(command) = args.get(count).and_then(|name| find(commands, name)) {
            commands = command.members();
            count += 1;
        }
        count
    }

    /// Returns a hint that lists the commands similar to the first argument.
    #[must_use]
    pub fn suggest(&self, args: &[OsString]) -> Option<String> {
        suggest::command(self.commands, args)
    }

    /// Returns a hint for the flag `name`, for a program that parses its command line itself and
    /// has found an error in that flag.
    #[must_use]
    pub fn explain_flag(&self, name: &str) -> Option<String> {
        let is_known = self.globals.iter().any(|flag| flag.names.contains(&name));
        let mistake = if is_known { Mistake::BadValue } else { Mistake::UnknownFlag };
        self.suggest_flag(&mistake(name.to_owned()))
    }

    fn suggest_flag(&self, mistake: &Mistake) -> Option<String> {
        suggest::flag(mistake, &[self.globals])
    }

    fn read_go_flag(&'static self, args: &[OsString]) -> Result<Request, Stop> {
        let globals = go_flag::leading(self.globals, args).map_err(|error| {
            misuse(&error, ". ", &help::program(self)).with_hints(self.suggest_flag(&error.mistake))
        })?;
        if globals.flags.is("help") {
            return Ok(Request::Print(help::program(self)));
        }
        if globals.flags.is("version") {
            return Ok(Request::Print((self.version)()));
        }
        let call = Call { globals: globals.flags, ..Call::default() };
        self.enter(self.commands, call, &globals.arguments)
    }

    /// Finds the command that the first of `args` names, in the program or in a group, and
    /// continues with the words after it.
    fn enter(
        &'static self,
        commands: &'static [Command],
        call: Call,
        args: &[OsString],
    ) -> Result<Request, Stop> {
        let Some((name, rest)) = args.split_first() else {
            return Ok(Request::Print(help::of(self, &call.path)));
        };
        if name == "help" || name == "h" {
            return self.help_of(commands, &call.path, rest);
        }
        let command = find(commands, name).ok_or_else(|| no_topic(commands, args))?;
        self.dispatch(command, call, rest)
    }

    fn dispatch(
        &'static self,
        command: &'static Command,
        mut call: Call,
        args: &[OsString],
    ) -> Result<Request, Stop> {
        call.path.push(command);
        let usage = help::of(self, &call.path);
        match command.action {
            Action::Run(run) => {
                let parsed = go_flag::anywhere(command.flags, args).map_err(|error| {
                    let place = self.place_of(&error, command);
                    let hint = suggest::flag(&error.mistake, &[command.flags])
                        .filter(|_| place.is_empty());
                    misuse(&error, ": ", &usage).followed_by(&place).with_hints(hint)
                })?;
                if parsed.flags.is("help") {
                    return Ok(Request::Print(usage));
                }
                call.flags = parsed.flags;
                call.arguments = parsed.arguments;
                call.separator = parsed.separator;
                Ok(Request::Run(run, call))
            }
            Action::Group(members) => {
                let parsed = go_flag::leading(command.flags, args).map_err(|error| {
                    misuse(&error, ". ", &usage).followed_by(&self.place_of(&error, command))
                })?;
                if parsed.flags.is("help") {
                    return Ok(Request::Print(usage));
                }
                self.enter(members, call, &parsed.arguments)
            }
        }
    }

    /// Returns a hint if the unknown flag is a global one, which must come before the command.
    fn place_of(&self, error: &ParseError, command: &Command) -> String {
        let Mistake::UnknownFlag(name) = &error.mistake else { return String::new() };
        if !self.globals.iter().any(|flag| flag.names.contains(&name.as_str())) {
            return String::new();
        }
        let (program, command) = (self.name, command.name);
        format!("put it before the command: {program} --{name} ... {command}\n")
    }

    /// Returns the help for the command that the arguments after `help` name.
    fn help_of(
        &'static self,
        commands: &'static [Command],
        path: &[&'static Command],
        args: &[OsString],
    ) -> Result<Request, Stop> {
        let Some((arg, rest)) = args.split_first() else {
            return Ok(Request::Print(help::of(self, path)));
        };
        let found = find(commands, arg).ok_or_else(|| no_topic(commands, args))?;
        self.help_of(found.members(), &[path, &[found]].concat(), rest)
    }

    fn read_posix(&'static self, args: &[OsString]) -> Result<Request, Stop> {
        let help = |path: &[&'static Command]| Ok(Request::Print(help::of(self, path)));
        if let Some(rest) = args.strip_prefix(&[OsString::from("help")]) {
            return help(&self.find_posix(rest)?.0);
        }
        let (path, args) = self.find_posix(args)?;
        let call = posix::parse(self.globals, &path, &args).map_err(|error| {
            let own = path.last().map_or(&[][..], |command| command.flags);
            let (stop, help) = (Stop::error(1, &error.text), help::of(self, &path));
            let stop = if self.has_help_on_stdout {
                stop.with_help(help)
            } else {
                stop.followed_by(&help)
            };
            stop.with_hints(suggest::flag(&error.mistake, &[own, self.globals]))
                .caused_by(error.mistake)
        })?;
        if call.flags.is("help") {
            return help(&path);
        }
        match path.last().map(|command| command.action) {
            Some(Action::Run(run)) => Ok(Request::Run(run, call)),
            Some(Action::Group(_)) if call.arg(0) == "help" => help(&path),
            // Go's tools succeed here, so that `snapshot svae` would pass for a backup.
            Some(Action::Group(members)) if !call.arguments.is_empty() => {
                let unknown = format!("`{}` has no command {:?}", call.name(), call.arg(0));
                let stop = Stop::error(1, unknown).with_help(help::of(self, &path));
                Err(stop.with_hints(suggest::command(members, &call.arguments)))
            }
            Some(Action::Group(_)) | None => help(&path),
        }
    }

    /// Finds the command that the arguments name. Returns it together with all other arguments.
    fn find_posix(
        &'static self,
        args: &[OsString],
    ) -> Result<(Vec<&'static Command>, Vec<OsString>), Stop> {
        let (mut path, mut others) = (Vec::new(), Vec::new());
        let mut commands = self.commands;
        let mut rest = args;
        while let Some((arg, after)) = rest.split_first().filter(|_| !commands.is_empty()) {
            if arg == "--" {
                break;
            }
            if is_flag(arg) {
                let tables = commands.iter().map(|command| command.flags).chain([self.globals]);
                let width = posix::width(tables, arg).min(rest.len());
                others.extend_from_slice(&rest[..width]);
                rest = &rest[width..];
                continue;
            }
            match self.find_by_prefix(commands, arg) {
                Some(command) => {
                    path.push(command);
                    commands = command.members();
                }
                None if path.is_empty() => {
                    // A mistyped switch consumed the command as its value.
                    let error = posix::parse(self.globals, &[], &others).err();
                    let flag = error.and_then(|error| self.suggest_flag(&error.mistake));
                    let hint = flag.or_else(|| suggest::command(commands, rest));
                    return Err(self.unknown(arg).with_hints(hint));
                }
                None => break,
            }
            rest = after;
        }
        others.extend_from_slice(rest);
        Ok((path, others))
    }

    /// Finds a command by its name, or by a prefix that no other command has.
    fn find_by_prefix(
        &self,
        commands: &'static [Command],
        arg: &OsStr,
    ) -> Option<&'static Command> {
        let has_prefix = |command: &&Command| command.name.as_bytes().starts_with(arg.as_bytes());
        let mut longer = commands.iter().filter(|it| !it.needs_full_name).filter(has_prefix);
        find(commands, arg).or_else(|| longer.next().filter(|_| longer.next().is_none()))
    }

    fn unknown(&self, arg: &OsStr) -> Stop {
        let (name, arg) = (self.name, arg.to_string_lossy());
        Stop::new(
            1,
            format!(
                "Error: unknown command {arg:?} for {name:?}\nRun '{name} --help' for usage.\n"
            ),
        )
        .caused_by(Mistake::UnknownCommand)
    }
}

fn is_flag(arg: &OsStr) -> bool {
    arg.len() > 1 && arg.as_bytes()[0] == b'-'
}

/// Builds the error for wrong flags. The error message and the help go to standard output; only the
/// message goes to standard error.
fn misuse(error: &ParseError, separator: &str, help: &str) -> Stop {
    let ParseError { mistake, text } = error;
    Stop::plain(text)
        .with_help(format!("Incorrect Usage{separator}{text}\n\n{help}"))
        .caused_by(mistake.clone())
}

/// Builds the error for an unknown command after `help`. The v2 commands of etcdctl exit with code
/// 3 in this case.
fn no_topic(commands: &[Command], args: &[OsString]) -> Stop {
    let name = args.first().map(|name| name.to_string_lossy()).unwrap_or_default();
    Stop::new(3, format!("No help topic for '{name}'\n"))
        .caused_by(Mistake::UnknownCommand)
        .with_hints(suggest::command(commands, args))
}
