//! Names and addresses of the members, which stay the same as long as the directory exists.
//!
//! Owns:       the file `members` in the directory: a line `NAME ADDRESS` for each member.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::Path;

use cli::{Flags, Stop};

/// The ports for clients, as in etcd's own example with three members.
pub(super) const PORTS: &str = "2379,22379,32379,42379,52379";
const FILE: &str = "members";

/// The name and the address of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberAddress {
    pub(super) name: String,
    /// The member's address for clients.
    client: SocketAddr,
}

impl MemberAddress {
    /// The address for the other members: the port after the one for clients. [`check`] ensures
    /// that this port exists.
    fn peer(&self) -> SocketAddr {
        SocketAddr::new(self.client.ip(), self.client.port().saturating_add(1))
    }

    pub(super) fn client_url(&self) -> String {
        format!("http://{}", self.client)
    }

    pub(super) fn peer_url(&self) -> String {
        format!("http://{}", self.peer())
    }

    /// Fails if one of the member's addresses is in use. This is checked before any file is
    /// written.
    pub(super) fn check_free(&self) -> Result<(), Stop> {
        for address in [self.client, self.peer()] {
            let Err(error) = TcpListener::bind(address) else { continue };
            return Err(Stop::plain(if error.kind() == ErrorKind::AddrInUse {
                let user = platform::port_user(address, platform::Transport::Tcp);
                format!("{address} is in use: {user}\nStop it, or choose other ports with --ports.")
            } else {
                format!("{} cannot listen on {address}: {error}", self.name)
            }));
        }
        Ok(())
    }
}

/// Returns the members that are stored in the directory. If there are none, returns those of a new
/// cluster.
pub(super) fn choose(flags: &Flags, directory: &Path) -> Result<Vec<MemberAddress>, Stop> {
    let file = directory.join(FILE);
    let text = match std::fs::read_to_string(&file) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return wanted(flags),
        Err(error) => return Err(Stop::plain(format_args!("read {}: {error}", file.display()))),
    };
    let stored: Option<Vec<MemberAddress>> = text.lines().map(parse).collect();
    let stored = stored
        .filter(|addresses| check(addresses).is_ok())
        .ok_or_else(|| Stop::plain(format_args!("{} is not a list of members", file.display())))?;
    let is_changed = ["members", "host", "ports"].iter().any(|flag| flags.is_given(flag));
    if is_changed && wanted(flags)? != stored {
        return Err(Stop::plain(format_args!(
            "{} holds a cluster with other members:\n{text}Start it without --members, --host and \
             --ports, or choose another --data-dir.",
            directory.display()
        )));
    }
    Ok(stored)
}

/// Returns the members of a new cluster that the flags describe.
fn wanted(flags: &Flags) -> Result<Vec<MemberAddress>, Stop> {
    let host = flags.string("host");
    let host: IpAddr = host
        .parse()
        .map_err(|_| Stop::plain(format_args!("--host must be an IP address, not {host:?}")))?;
    let ports = flags.string("ports");
    let ports: Vec<u16> =
        ports.split(',').map(str::parse).collect::<Result<_, _>>().map_err(|_| {
            Stop::plain(format_args!("--ports must be port numbers, not {ports:?}"))
        })?;
    let is_by_ports = flags.is_given("ports") && !flags.is_given("members");
    let count = usize::try_from(flags.number("members")).unwrap_or(0);
    let count = if is_by_ports { ports.len() } else { count };
    if count == 0 || count > ports.len() {
        let most = ports.len();
        return Err(Stop::plain(format_args!(
            "--members must be from 1 to {most}; for more, give a port for each with --ports"
        )));
    }
    let member = |(number, port): (usize, &u16)| MemberAddress {
        name: format!("m{}", number + 1),
        client: SocketAddr::new(host, *port),
    };
    let addresses: Vec<MemberAddress> = ports.iter().take(count).enumerate().map(member).collect();
    check(&addresses).map(|()| addresses)
}

/// Checks that each member has two ports of its own.
fn check(addresses: &[MemberAddress]) -> Result<(), Stop> {
    let all = addresses.iter().flat_map(|member| [member.client, member.peer()]);
    let different: BTreeSet<SocketAddr> = all.filter(|address| address.port() > 0).collect();
    if different.len() == 2 * addresses.len() {
        return Ok(());
    }
    Err(Stop::plain("each member needs two ports: the one in --ports and the next one"))
}

fn parse(line: &str) -> Option<MemberAddress> {
    let (name, client) = line.split_once(' ')?;
    Some(MemberAddress { name: name.to_owned(), client: client.parse().ok()? })
}

/// Returns the members with these names, or all members if no names are given.
pub(super) fn select(
    all: &[MemberAddress],
    names: &[OsString],
) -> Result<Vec<MemberAddress>, Stop> {
    for name in names {
        if !all.iter().any(|member| *name == *member.name) {
            let known: Vec<&str> = all.iter().map(|member| member.name.as_str()).collect();
            let known = known.join(", ");
            return Err(Stop::plain(format_args!("no member {name:?}; the members are {known}")));
        }
    }
    let is_chosen =
        |member: &&MemberAddress| names.is_empty() || names.iter().any(|n| *n == *member.name);
    Ok(all.iter().filter(is_chosen).cloned().collect())
}

/// Creates the directory and writes the names and addresses of the members to it, so that later
/// starts use the same addresses.
pub(super) fn store(all: &[MemberAddress], directory: &Path) -> Result<(), Stop> {
    let text: String =
        all.iter().map(|member| format!("{} {}\n", member.name, member.client)).collect();
    std::fs::create_dir_all(directory)
        .and_then(|()| std::fs::write(directory.join(FILE), text))
        .map_err(|error| Stop::plain(format_args!("write to {}: {error}", directory.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(line: &str) -> Flags {
        let args: Vec<OsString> = line.split_whitespace().map(Into::into).collect();
        crate::commands::PROGRAM.commands[0].parse(&args).expect("valid flags").flags
    }

    fn listed(addresses: Result<Vec<MemberAddress>, Stop>) -> String {
        let line =
            |member: &MemberAddress| format!("{}={} {}", member.name, member.client, member.peer());
        match addresses {
            Ok(addresses) => addresses.iter().map(line).collect::<Vec<_>>().join(", "),
            Err(stop) => stop.text().trim_end().to_owned(),
        }
    }

    #[test]
    fn member_addresses_come_from_the_members_host_and_ports_flags() {
        for (line, members) in [
            ("--members 2", "m1=127.0.0.1:2379 127.0.0.1:2380, m2=127.0.0.1:22379 127.0.0.1:22380"),
            ("--host ::1 --ports 5000", "m1=[::1]:5000 [::1]:5001"),
            (
                "--members 0",
                "--members must be from 1 to 5; for more, give a port for each with --ports",
            ),
            (
                "--members 2 --ports 1",
                "--members must be from 1 to 1; for more, give a port for each with --ports",
            ),
            ("--host localhost", "--host must be an IP address, not \"localhost\""),
            ("--ports 1,x", "--ports must be port numbers, not \"1,x\""),
        ] {
            assert_eq!(listed(wanted(&flags(line))), members, "{line}");
        }
        assert_eq!(wanted(&flags("")).expect("defaults").len(), 3);
        for line in ["--ports 7,8", "--ports 65535", "--ports 0", "--ports 7,7"] {
            assert!(listed(wanted(&flags(line))).starts_with("each member needs two"), "{line}");
        }
    }

    #[test]
    fn stored_member_addresses_are_reused_and_conflicting_flags_are_refused() {
        let directory = std::env::temp_dir().join(format!("addresses-{}", std::process::id()));
        let first = choose(&flags("--ports 5000,6000"), &directory).expect("new");
        store(&first, &directory).expect("write");
        for line in ["", "--ports 5000,6000", "--members 2 --ports 5000,6000"] {
            assert_eq!(choose(&flags(line), &directory).expect(line), first);
        }
        let refused = listed(choose(&flags("--members 3"), &directory));
        assert!(refused.contains("other members:\nm1 127.0.0.1:5000\nm2 "), "{refused}");
        std::fs::write(directory.join(FILE), "nonsense\n").expect("write");
        assert!(listed(choose(&flags(""), &directory)).ends_with("is not a list of members"));
        std::fs::remove_dir_all(&directory).expect("remove");
        assert_eq!(
            listed(select(&first, &["m9".into()])),
            "no member \"m9\"; the members are m1, m2"
        );
        assert_eq!(select(&first, &["m2".into()]).expect("a member"), first[1..]);
    }
}
