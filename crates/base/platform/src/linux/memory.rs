//! How much memory the process may use: that of the machine, or less in a container.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::LazyLock;

use nix::unistd::{SysconfVar, sysconf};

/// Returns the bytes that the process may use, or `None` if no limit can be read.
#[must_use]
pub fn memory_limit() -> Option<u64> {
    available(&|path| std::fs::read_to_string(path).ok())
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
fn available(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| {
        let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
    });
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        // A container sees its own group at the root, whatever path the kernel names.
        let files = Path::new(group).ancestors().map(|up| Path::new(root).join(up).join(file));
        files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(limit_of).chain(machine).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn available_memory_is_the_lowest_of_ram_and_the_cgroup_limits() {
        const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:   1000 kB\nMemFree: 7 kB\n");
        const UNIT: (&str, &str) = ("/proc/self/cgroup", "0::/system.slice/etcd.service\n");
        const OWN: &str = "/sys/fs/cgroup/system.slice/etcd.service/memory.max";
        const DOCKER: (&str, &str) = ("/proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1f\n0::/\n");
        const V1: &str = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        let table: [(&[(&str, &str)], u64); 6] = [
            (&[MACHINE], 1_024_000),
            (&[MACHINE, UNIT, (OWN, "max\n")], 1_024_000),
            (&[MACHINE, UNIT, (OWN, "5000\n")], 5000),
            (&[UNIT, (OWN, "5000\n"), ("/sys/fs/cgroup/system.slice/memory.max", "400\n")], 400),
            (&[MACHINE, DOCKER, (V1, "300\n")], 300),
            (&[MACHINE, DOCKER, (V1, "9223372036854771712\n")], 1_024_000),
        ];
        assert_eq!(available(&|_| None), None);
        for (files, expected) in table {
            let read = |path: &Path| {
                let found = files.iter().find(|(name, _)| Path::new(name) == path);
                found.map(|(_, text)| (*text).to_owned())
            };
            assert_eq!(available(&read), Some(expected), "{files:?}");
        }
    }
}
