//! How much memory the process may use: that of the machine, or less in a container.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::LazyLock;

use nix::unistd::{SysconfVar, sysconf};

/// Returns the bytes that the process may use now, or `None` if the limits cannot be read.
#[must_use]
pub fn memory_limit() -> Option<u64> {
    available(&|path| std::fs::read_to_string(path))
}

/// Returns the bytes that the process has in RAM, or `None` without `/proc`. Takes microseconds.
#[must_use]
pub fn resident_bytes() -> Option<usize> {
    // The file stays open, because this must also work when no descriptor is left.
    static STATM: LazyLock<Option<File>> = LazyLock::new(|| File::open("/proc/self/statm").ok());
    let mut text = [0; 128];
    let length = STATM.as_ref()?.read_at(&mut text, 0).ok()?;
    let pages: usize = str::from_utf8(&text[..length]).ok()?.split(' ').nth(1)?.parse().ok()?;
    pages.checked_mul(sysconf(SysconfVar::PAGE_SIZE).ok()??.try_into().ok()?)
}

/// Returns the lowest limit among the machine, the process's control group and those above it.
fn available(read: &dyn Fn(&Path) -> io::Result<String>) -> Option<u64> {
    // A missing file sets no limit. After any other error, such as a lack of file descriptors, the
    // remaining files could only tell a limit that is too high.
    let read = |path: &Path| match read(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            Some(String::new())
        }
        other => other.ok(),
    };

    let machine = read(Path::new("/proc/meminfo"))?;
    let total = machine.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|total| total.split_whitespace().next()?.parse::<u64>().ok());
    let mut limits = Vec::from_iter(kib.and_then(|kib| kib.checked_mul(1024)));

    for line in read(Path::new("/proc/self/cgroup"))?.lines() {
        let (root, files, group): (_, &[&str], _) =
            match line.split_once(':').and_then(|(_, rest)| rest.split_once(":/")) {
                // Above `memory.high`, the kernel slows the process down until it is useless.
                Some(("", group)) => ("/sys/fs/cgroup", &["memory.max", "memory.high"], group),
                Some(("memory", group)) => {
                    ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes", "memory.stat"], group)
                }
                _ => continue,
            };
        // A container sees its own group at the root, whatever path the kernel names.
        for directory in Path::new(group).ancestors().map(|up| Path::new(root).join(up)) {
            for file in files {
                limits.extend(limit_in(&read(&directory.join(file))?));
            }
        }
    }
    limits.into_iter().min()
}

/// Parses a file that contains only a limit, or finds the limit in `memory.stat`. The latter also
/// covers the groups above a container, whose directories the container cannot see.
fn limit_in(text: &str) -> Option<u64> {
    let inherited = text.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    inherited.unwrap_or(text).trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn available_memory_is_the_lowest_of_ram_and_the_cgroup_limits() {
        const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:   1000 kB\nMemFree: 7 kB\n");
        const UNIT: (&str, &str) = ("/proc/self/cgroup", "0::/system.slice/etcd.service\n");
        const OWN: &str = "/sys/fs/cgroup/system.slice/etcd.service/memory.max";
        const HIGH: &str = "/sys/fs/cgroup/system.slice/etcd.service/memory.high";
        const DOCKER: (&str, &str) = ("/proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1f\n0::/\n");
        const V1: &str = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        const INHERITED: (&str, &str) =
            ("/sys/fs/cgroup/memory/memory.stat", "rss 9\nhierarchical_memory_limit 700\nswap 0\n");
        let table: [(&[(&str, &str)], u64); 9] = [
            (&[MACHINE, DOCKER, (V1, "9223372036854771712\n"), INHERITED], 700),
            (&[MACHINE], 1_024_000),
            (&[MACHINE, UNIT, (OWN, "max\n")], 1_024_000),
            (&[MACHINE, UNIT, (OWN, "5000\n")], 5000),
            (&[UNIT, (OWN, "5000\n"), ("/sys/fs/cgroup/system.slice/memory.max", "400\n")], 400),
            (&[MACHINE, UNIT, (OWN, "max\n"), (HIGH, "4000\n")], 4000),
            (&[MACHINE, UNIT, (OWN, "5000\n"), (HIGH, "max\n")], 5000),
            (&[MACHINE, DOCKER, (V1, "300\n")], 300),
            (&[MACHINE, DOCKER, (V1, "9223372036854771712\n")], 1_024_000),
        ];
        assert_eq!(available(&|_| Err(ErrorKind::NotFound.into())), None);
        for (files, expected) in table {
            let read = |path: &Path| {
                let found = files.iter().find(|(name, _)| Path::new(name) == path);
                found.map(|(_, text)| (*text).to_owned()).ok_or(ErrorKind::NotFound.into())
            };
            assert_eq!(available(&read), Some(expected), "{files:?}");

            let groups_fail = |path: &Path| match path.starts_with("/sys") {
                true => Err(io::Error::from(nix::errno::Errno::EMFILE)),
                false => read(path),
            };
            assert_eq!(available(&groups_fail).is_some(), files.len() == 1, "{files:?}");
        }
    }
}
