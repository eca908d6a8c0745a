//! Reads the kernel's data about this process for the `process_*` metrics.

use std::fs;

use crate::Usage;

/// Clock ticks per second in `/proc/self/stat`; Linux always reports 100 to programs.
const TICKS_PER_SECOND: f64 = 100.0;

/// Reads the usage from `/proc`, or returns `None` if that is not mounted. Blocks the thread.
#[must_use]
pub fn usage() -> Option<Usage> {
    let file = |path: &str| fs::read_to_string(path).ok();
    let texts = Texts {
        stat: &file("/proc/self/stat")?,
        status: &file("/proc/self/status")?,
        limits: &file("/proc/self/limits")?,
        system: &file("/proc/stat")?,
    };
    let network_bytes = file("/proc/self/net/netstat").as_deref().and_then(network_bytes);
    Some(Usage { open_files: super::open_files()?, network_bytes, ..texts.parse()? })
}

/// The contents of the `/proc` files that are parsed.
struct Texts<'a> {
    stat: &'a str,
    status: &'a str,
    limits: &'a str,
    system: &'a str,
}

impl Texts<'_> {
    fn parse(&self) -> Option<Usage> {
        // The second field of `/proc/self/stat` is the program name, which may contain spaces and
        // parentheses.
        let (_, behind_name) = self.stat.rsplit_once(')')?;
        let fields: Vec<&str> = behind_name.split_ascii_whitespace().collect();
        // proc(5) numbers the fields of `/proc/self/stat` from 1. `fields` begins after the program
        // name, which is field 2, so field n is at index n - 3.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        let seconds = |ticks: u64| ticks as f64 / TICKS_PER_SECOND;
        let boot: f64 = value(self.system, "btime")?.parse().ok()?;
        Some(Usage {
            cpu_seconds: seconds(field(14)? + field(15)?),
            start_unix_seconds: boot + seconds(field(22)?),
            virtual_bytes: field(23)?,
            virtual_max_bytes: value(self.limits, "Max address space")?.parse().ok(),
            resident_bytes: value(self.status, "VmRSS:")?.parse::<u64>().ok()? * 1024,
            open_files: 0,
            open_files_max: value(self.limits, "Max open files")?.parse().ok()?,
            network_bytes: None,
        })
    }
}

/// Parses `netstat`, in which a line of names is followed by a line of numbers.
fn network_bytes(netstat: &str) -> Option<(u64, u64)> {
    let mut lines = netstat.lines().filter(|line| line.starts_with("IpExt:"));
    let pairs = lines.next()?.split(' ').zip(lines.next()?.split(' '));
    let number = |wanted| pairs.clone().find(|(name, _)| *name == wanted)?.1.parse().ok();
    Some((number("InOctets")?, number("OutOctets")?))
}

/// Returns the first word after `label`, on the line that begins with this label.
fn value<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    let rest = text.lines().find_map(|line| line.strip_prefix(label))?;
    rest.split_ascii_whitespace().next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_byte_counts_are_read_from_netstat_by_column_name() {
        let netstat = "TcpExt: A\nTcpExt: 1\nIpExt: B InOctets OutOctets\nIpExt: 2 3 4\n";
        assert_eq!(network_bytes(netstat), Some((3, 4)));
        assert_eq!(network_bytes("IpExt: InOctets OutOctets\nIpExt: 3"), None);
    }

    #[test]
    fn metrics_of_this_process_are_plausible() {
        let process = usage().unwrap();
        assert!(process.resident_bytes > 100_000);
        assert!(process.open_files > 0 && process.open_files < process.open_files_max);
        assert!(process.start_unix_seconds > 1.0e9);
    }

    #[test]
    fn proc_stat_parses_with_spaces_and_parentheses_in_the_process_name() {
        let mut stat = String::from("7 (a) b (c) R");
        (4..=52).for_each(|field| stat.push_str(&format!(" {field}")));
        let texts = Texts {
            stat: &stat,
            status: "VmPeak:\t 1 kB\nVmRSS:\t    12 kB\n",
            limits: "Max open files            1024   4096   files\n\
                     Max address space         unlimited unlimited bytes\n",
            system: "cpu 1 2\nbtime 1000\n",
        };
        let expected = Usage {
            cpu_seconds: 0.29,
            start_unix_seconds: 1000.22,
            virtual_bytes: 23,
            virtual_max_bytes: None,
            resident_bytes: 12 * 1024,
            open_files: 0,
            open_files_max: 1024,
            network_bytes: None,
        };
        assert_eq!(texts.parse(), Some(expected));
        assert_eq!(Texts { stat: "7 (a", ..texts }.parse(), None);
    }
}
