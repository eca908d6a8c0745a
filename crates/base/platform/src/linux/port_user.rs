//! Finds the process that listens on an address, to name it when the address is in use.
//!
//! Source:     proc(5): `net/tcp`, `net/udp`, `PID/fd`, `PID/comm`.

use std::fs::{read_dir, read_link, read_to_string};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::Transport;

/// Says which process listens on an address that is in use, as `process 12 (etcd) listens there`.
///
/// The processes of other users can be seen only by root. If the process cannot be determined, the
/// text says how to find it.
#[must_use]
pub fn port_user(address: SocketAddr, transport: Transport) -> String {
    // The table in `/proc/net`, the state of a listening socket there, and the option of `ss`.
    let (name, listening, option) = match transport {
        Transport::Tcp => ("tcp", "0A", 't'),
        Transport::Udp => ("udp", "07", 'u'),
    };
    let tables = ["", "6"].map(|family| format!("/proc/self/net/{name}{family}"));
    let tables = tables.map(|path| read_to_string(path).unwrap_or_default());
    let sockets: Vec<String> =
        tables.iter().flat_map(|table| listening_sockets(table, listening, address)).collect();
    let processes = read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let found = processes.filter(|process| has_socket(process, &sockets)).find_map(describe);
    found.map_or_else(
        || {
            format!(
                "another process listens there, which `sudo ss -l{option}np sport = :{}` shows",
                address.port()
            )
        },
        |process| format!("{process} listens there"),
    )
}

/// Returns the listening sockets that prevent others from listening on `address`. `table` is the
/// content of a file like `/proc/net/tcp`. The sockets are named like the links in `/proc/PID/fd`.
fn listening_sockets(table: &str, listening: &str, address: SocketAddr) -> Vec<String> {
    let wanted = hex(address.ip());
    let is_any = |ip: &str| ip.bytes().all(|digit| digit == b'0');
    let read = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let (ip, port) = columns.get(1)?.split_once(':')?;
        let is_same = u16::from_str_radix(port, 16) == Ok(address.port())
            && (ip == wanted || is_any(ip) || is_any(&wanted));
        let is_listening = columns.get(3) == Some(&listening);
        (is_same && is_listening).then(|| format!("socket:[{}]", columns.get(9).unwrap_or(&"")))
    };
    table.lines().filter_map(read).collect()
}

/// Formats an IP address as in `/proc/net/tcp`: words of four bytes in the byte order of this
/// machine.
fn hex(ip: IpAddr) -> String {
    let bytes = match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let word = |bytes: &[u8]| bytes.try_into().map_or(0, u32::from_ne_bytes);
    bytes.chunks(4).map(|bytes| format!("{:08X}", word(bytes))).collect()
}

fn has_socket(process: &Path, sockets: &[String]) -> bool {
    let files = read_dir(process.join("fd")).into_iter().flatten().flatten();
    let mut links = files.filter_map(|file| read_link(file.path()).ok());
    links.any(|link| sockets.iter().any(|socket| link.as_os_str() == socket.as_str()))
}

fn describe(process: impl AsRef<Path>) -> Option<String> {
    let process = process.as_ref();
    let id: u32 = process.file_name()?.to_str()?.parse().ok()?;
    let name = read_to_string(process.join("comm")).unwrap_or_default();
    Some(format!("process {id} ({})", name.trim_end()))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn port_user_reports_the_pid_of_the_listening_process() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let text = port_user(listener.local_addr().unwrap(), Transport::Tcp);
        assert!(text.starts_with(&format!("process {} (", std::process::id())), "{text}");
    }

    #[test]
    fn the_socket_lookup_finds_only_listeners_whose_address_conflicts() {
        let line = |address: &str, state: &str, inode: u32| {
            format!("0: {address} 00000000:0000 {state} 0:0 00:0 0 0 0 {inode} 1 0 100\n")
        };
        let loopback = hex("127.0.0.1".parse().unwrap());
        let table = [
            "sl local_address rem_address st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode\n",
            &line(&format!("{loopback}:094B"), "0A", 1),
            &line(&format!("{loopback}:094B"), "01", 2),
            &line(&format!("{loopback}:094C"), "0A", 3),
            &line("00000000:094B", "0A", 4),
            &line(&format!("{}:094B", hex("127.0.0.2".parse().unwrap())), "0A", 5),
        ]
        .concat();
        let sockets = |address: &str| listening_sockets(&table, "0A", address.parse().unwrap());
        assert_eq!(sockets("127.0.0.1:2379"), ["socket:[1]", "socket:[4]"]);
        assert_eq!(sockets("0.0.0.0:2379"), ["socket:[1]", "socket:[4]", "socket:[5]"]);
        assert_eq!(sockets("127.0.0.1:2381"), [""; 0]);
    }
}
