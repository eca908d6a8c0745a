//! `etcd local-cluster`: several members on this machine, to try things out.
//!
//! Each member is a process of its own, so that one can be killed to see what the others do.
//!
//! Owns:       the processes, and the directory with their data and logs.
//! Uses:       `cli` for the command line.
//! Never:      handles clients.
//! Invariants: no member outlives this process, even if it is killed.

mod addresses;
mod member;
mod readiness;

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cli::{Call, Command, Flag, Kind, Stop, note, print};
use signal_hook::consts::{SIGINT, SIGTERM};

use addresses::MemberAddress;
use member::Member;
pub(crate) use member::end_with_parent;

const NAME: &str = "local-cluster";

/// How often to check the state of the members.
const PAUSE: Duration = Duration::from_millis(50);
/// After this time, members that are not ready yet are reported.
const SLOW_AFTER: Duration = Duration::from_secs(10);

const FLAGS: &[Flag] = &[
    Flag::number(&["members"], "number of members").or("3"),
    Flag::new(&["data-dir"], Kind::Path, "directory for data and logs").or("local-cluster.etcd"),
    Flag::new(&["host"], Kind::Text, "IP address of all members").or("127.0.0.1"),
    Flag::new(&["ports"], Kind::Text, "client port of each member; the next port is its peer port")
        .or(addresses::PORTS),
];

pub(crate) const COMMAND: Command = Command::new(
    NAME,
    "[name...] [-- flags for each member]",
    "start several members on this machine, until ctrl-c",
    FLAGS,
    run,
)
.with_details(
    "The data stays in the directory, and the same command resumes from it. If names are given,\n\
     only those members start, for example one that was killed.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let (names, flags) = call.arguments.split_at(call.separator.unwrap_or(call.arguments.len()));
    let directory = PathBuf::from(call.flags.text("data-dir").unwrap_or_default());
    let all = addresses::choose(&call.flags, &directory)?;
    let chosen = addresses::select(&all, names)?;
    for member in &chosen {
        member.check_free()?;
    }
    addresses::store(&all, &directory)?;
    let signal = Arc::new(AtomicUsize::new(0));
    for number in [SIGINT, SIGTERM] {
        let value = usize::try_from(number).unwrap_or(0);
        signal_hook::flag::register_usize(number, Arc::clone(&signal), value)
            .map_err(|error| Stop::plain(format_args!("cannot catch signals: {error}")))?;
    }
    let start = |member: &MemberAddress| Member::start(member, &all, &directory, flags);
    let members = chosen.iter().map(start).collect::<Result<Vec<_>, _>>()?;
    Cluster { members, all: &all, directory: &directory, flags }.watch(&signal)
}

struct Cluster<'a> {
    /// The members whose processes are running.
    members: Vec<Member>,
    all: &'a [MemberAddress],
    directory: &'a Path,
    /// Flags that the user has given for each member.
    flags: &'a [OsString],
}

impl Cluster<'_> {
    /// Waits for a signal, and meanwhile reports each member that exits on its own.
    fn watch(mut self, signal: &AtomicUsize) -> Result<(), Stop> {
        let began = Instant::now();
        let (mut is_ready, mut is_slow) = (false, false);
        loop {
            let signal = i32::try_from(signal.load(Ordering::Relaxed)).unwrap_or(SIGTERM);
            if signal != 0 {
                member::stop(&mut self.members);
                note(&format!("stopped; the data is in {}", self.directory.display()));
                // Like a single server, this process terminates itself with the signal that stopped
                // it.
                let _ = signal_hook::low_level::emulate_default_handler(signal);
                return Ok(());
            }
            while let Some((name, end)) = self.next_ended() {
                if !is_ready {
                    member::stop(&mut self.members);
                    return Err(Stop::plain(end));
                }
                note(&format!("{end}\nTo start it again: {}", self.command(&name)));
                if self.members.is_empty() {
                    return Err(Stop::plain("no member is left"));
                }
            }
            if !is_ready && self.members.iter_mut().all(Member::is_ready) {
                is_ready = true;
                print(&self.summary())?;
            }
            if !is_ready && !is_slow && began.elapsed() > SLOW_AFTER {
                is_slow = true;
                let directory = self.directory.display();
                note(&format!("not ready yet; the logs in {directory} say what is missing"));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Removes a member that has exited. Returns its name and how it exited.
    fn next_ended(&mut self) -> Option<(String, String)> {
        let ended = |(position, member): (usize, &mut Member)| Some((position, member.end()?));
        let (position, end) = self.members.iter_mut().enumerate().find_map(ended)?;
        Some((self.members.remove(position).name().to_owned(), end))
    }

    /// The shell command that starts a stopped member again.
    fn command(&self, name: &str) -> String {
        let program = std::env::args_os().next().unwrap_or_else(|| "etcd".into());
        let args = ["--data-dir".as_ref(), self.directory.as_os_str(), name.as_ref()];
        let separator = (!self.flags.is_empty()).then_some(OsStr::new("--"));
        let flags = separator.into_iter().chain(self.flags.iter().map(OsString::as_os_str));
        let args = [program.as_os_str(), NAME.as_ref()].into_iter().chain(args).chain(flags);
        args.map(quoted).collect::<Vec<_>>().join(" ")
    }

    fn summary(&self) -> String {
        let running: String = self
            .members
            .iter()
            .map(|member| format!("  {}  {}\n", member.name(), member.client_url()))
            .collect();
        let urls: Vec<String> = self.all.iter().map(MemberAddress::client_url).collect();
        format!(
            "These members run until ctrl-c, with data and logs in {}:\n\n{running}\n\
             To use them in another shell:\n\n  export ETCDCTL_ENDPOINTS={}\n  \
             etcdctl put greeting hello\n",
            self.directory.display(),
            urls.join(","),
        )
    }
}

/// Quotes an argument for the shell if necessary.
fn quoted(arg: &OsStr) -> String {
    let arg = arg.to_string_lossy();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=,@%+".contains(c);
    if !arg.is_empty() && arg.chars().all(is_plain) {
        arg.into_owned()
    } else {
        format!("'{}'", arg.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_quoted_for_a_shell() {
        for (arg, text) in
            [("a/b.c", "a/b.c"), ("", "''"), ("a b", "'a b'"), ("it's", r"'it'\''s'")]
        {
            assert_eq!(quoted(OsStr::new(arg)), text);
        }
    }
}
