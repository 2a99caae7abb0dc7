//! Cores and memory that the process can use, and its resource usage. Every size that follows the machine starts here.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use crate::simulator;

/// Memory of every simulated process, so that a seed runs alike on all machines.
const SIMULATED_MEMORY_BYTES: u64 = 4 << 30;

/// Resources that this process uses or has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProcessUsage {
    /// CPU time since the start of the process, user and system.
    pub cpu: Duration,
    /// Resident memory in bytes.
    pub resident_bytes: u64,
    /// Highest resident memory so far, in bytes.
    pub peak_resident_bytes: u64,
    /// Number of open file descriptors.
    pub open_files: u64,
}

impl ProcessUsage {
    /// Reads the current usage. Values that cannot be read (no `/proc`) are 0. Blocks for some microseconds.
    pub fn read() -> Self {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
        let open_files = fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
        Self {
            cpu: cpu_time(&stat),
            resident_bytes: kib_line(&status, "VmRSS:") * 1024,
            peak_resident_bytes: kib_line(&status, "VmHWM:") * 1024,
            open_files: open_files.try_into().unwrap_or(u64::MAX),
        }
    }
}

/// Returns the memory limit of this process in bytes: the lowest limit of its control group and of all groups
/// above it. `None` if there is no limit.
pub fn memory_limit_bytes() -> Option<u64> {
    if simulator::installed().is_some() {
        return None;
    }
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    limit_files(&groups)
        .iter()
        .filter_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok())
        // If there is no limit, cgroup version 1 reports a number close to 2⁶³, which is filtered out here.
        // Version 2 reports `max`, which has already failed to parse.
        .filter(|limit: &u64| *limit < 1 << 60)
        .min()
}

/// Returns the memory that this process can use in bytes: that of the machine, or the limit of its control group
/// if that is lower. Assumes 1 GiB if neither is known.
pub fn memory_bytes() -> u64 {
    if simulator::installed().is_some() {
        return SIMULATED_MEMORY_BYTES;
    }
    let machine = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let machine = Some(kib_line(&machine, "MemTotal:") * 1024).filter(|bytes| *bytes > 0);
    let limits = machine.into_iter().chain(memory_limit_bytes());
    limits.min().unwrap_or(1 << 30)
}

/// Returns the number of cores that this process can use, within the quota of its control group.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Multiplies a concurrency or a size that suits a small machine by up to 8, as far as cores and memory allow. Only
/// the first call reads the system's files.
pub fn scaled(count: usize) -> usize {
    static FACTOR: OnceLock<usize> = OnceLock::new();
    count * FACTOR.get_or_init(|| scale_factor(cores(), memory_bytes()))
}

/// Returns the number of times that a machine has 4 cores and 4 GiB, from 1 to 8.
fn scale_factor(cores: usize, memory_bytes: u64) -> usize {
    let by_memory = usize::try_from(memory_bytes / (4 << 30)).unwrap_or(usize::MAX);
    by_memory.min(cores / 4).clamp(1, 8)
}

/// Returns the files that contain the memory limits of a process. `groups` is the content of its
/// `/proc/self/cgroup`, in version 1 or 2 of the format: see cgroups(7).
///
/// The files of all ancestor cgroups are included, up to the root. This also handles containers that mount
/// their own cgroup at the root while `groups` still shows its path on the host.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else {
            continue;
        };
        let (root, names): (_, &[&str]) = if controllers.is_empty() {
            // Above `memory.high`, the kernel throttles the process instead of ending it.
            ("/sys/fs/cgroup", &["memory.max", "memory.high"])
        } else if controllers.split(',').any(|name| name == "memory") {
            ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
        } else {
            continue;
        };
        let relative = Path::new(path.trim_start_matches('/'));
        for group in relative.ancestors() {
            let directory = Path::new(root).join(group);
            files.extend(names.iter().map(|name| directory.join(name)));
        }
    }
    files
}

fn kib_line(status: &str, name: &str) -> u64 {
    status
        .lines()
        .find_map(|line| line.strip_prefix(name))
        .and_then(|rest| rest.trim().strip_suffix(" kB"))
        .and_then(|number| number.trim().parse().ok())
        .unwrap_or(0)
}

/// Returns the CPU time of a process: the sum of fields 14 and 15 of its `/proc/self/stat` (see proc(5)). The
/// code counts fields from the end of the command name, because the name may contain spaces.
fn cpu_time(stat: &str) -> Duration {
    let after_name = stat.rsplit_once(") ").map_or("", |(_, rest)| rest);
    let ticks: u64 = after_name
        .split(' ')
        .skip(11)
        .take(2)
        .filter_map(|field| field.parse::<u64>().ok())
        .sum();
    let per_second = rustix::param::clock_ticks_per_second().max(1);
    Duration::from_millis(ticks * 1000 / per_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_reports_memory_and_open_files() {
        let usage = ProcessUsage::read();
        assert!(usage.resident_bytes > 100_000);
        assert!(usage.peak_resident_bytes >= usage.resident_bytes / 2);
        assert!(usage.open_files >= 3);
    }

    #[test]
    fn scale_follows_the_scarcer_of_cores_and_memory() {
        for (cores, memory_mib, factor) in [
            (1, 512, 1),
            (2, 1024, 1),
            (64, 1024, 1),
            (2, 512 << 10, 1),
            (16, 64 << 10, 4),
            (64, 512 << 10, 8),
        ] {
            assert_eq!(scale_factor(cores, memory_mib << 20), factor);
        }
    }

    #[test]
    fn limit_files_include_all_parent_groups() {
        let paths = |groups| {
            let files = limit_files(groups);
            let files = files.iter().map(|path| path.display().to_string());
            files.collect::<Vec<_>>()
        };
        assert_eq!(
            paths("0::/a/b\n"),
            [
                "/sys/fs/cgroup/a/b/memory.max",
                "/sys/fs/cgroup/a/b/memory.high",
                "/sys/fs/cgroup/a/memory.max",
                "/sys/fs/cgroup/a/memory.high",
                "/sys/fs/cgroup/memory.max",
                "/sys/fs/cgroup/memory.high"
            ]
        );
        assert_eq!(
            paths("5:cpu,cpuacct:/x\n4:memory:/y\nnonsense\n"),
            [
                "/sys/fs/cgroup/memory/y/memory.limit_in_bytes",
                "/sys/fs/cgroup/memory/memory.limit_in_bytes"
            ]
        );
    }

    #[test]
    fn cpu_time_is_parsed_after_command_names_with_spaces() {
        let stat = "12 (a b) c) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0";
        let ticks = 200 * 1000 / rustix::param::clock_ticks_per_second();
        assert_eq!(cpu_time(stat), Duration::from_millis(ticks));
    }
}
