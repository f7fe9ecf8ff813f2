//! Reads figures of this machine and of its processes from `/proc`.

use serde::{Deserialize, Serialize};
use std::fs::read_to_string;

/// The unit of time in `/proc/PID/stat`. Linux shows programs hundredths of a second, whatever its
/// own ticks are. So a measurement of some seconds is accurate to one percent.
const TICK_US: u64 = 10_000;
/// The unit of memory there. It is the same on all machines that nodes run on.
const PAGE_BYTES: u64 = 4_096;

/// A description of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// Number of cores that this process may use.
    pub cores: usize,
    /// The model name of the processor.
    pub model: String,
    /// Memory, in MiB.
    pub memory_mib: u64,
    /// The release of the kernel.
    pub kernel: String,
}

impl Machine {
    /// Describes this machine. Unknown fields are empty.
    pub fn detect() -> Self {
        let cpu = read_to_string("/proc/cpuinfo").unwrap_or_default();
        let memory = read_to_string("/proc/meminfo").unwrap_or_default();
        let kernel = read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        let kib = field(&memory, "MemTotal").trim_end_matches(" kB").parse::<u64>();
        Self {
            cores: std::thread::available_parallelism().map_or(0, usize::from),
            model: field(&cpu, "model name").to_owned(),
            memory_mib: kib.unwrap_or(0) / 1_024,
            kernel: kernel.trim().to_owned(),
        }
    }

    /// Returns the description as one line.
    pub fn line(&self) -> String {
        let Self { cores, model, memory_mib, kernel } = self;
        format!("{cores} cores of {model}, {memory_mib} MiB, Linux {kernel}")
    }
}

/// Returns the value of the first line with this name, in a file of `name : value` lines.
fn field<'a>(text: &'a str, name: &str) -> &'a str {
    let mut values = text.lines().filter_map(|line| {
        let (key, value) = line.split_once(':')?;
        (key.trim() == name).then_some(value.trim())
    });
    values.next().unwrap_or_default()
}

/// Resources used by a process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// CPU time of all its threads so far, in microseconds.
    pub cpu_us: u64,
    /// Current memory, in bytes.
    pub rss_bytes: u64,
}

impl Usage {
    /// Reads the usage of a process. All fields are 0 if it does not exist.
    pub fn of(process: u32) -> Self {
        let stat = read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
        Self::parse(&stat).unwrap_or_default()
    }

    /// Reads the usage of this process.
    pub fn of_this_process() -> Self {
        Self::of(std::process::id())
    }

    /// Returns the sum over several processes.
    pub(crate) fn of_all(processes: &[u32]) -> Self {
        processes.iter().map(|process| Self::of(*process)).fold(Self::default(), |sum, one| Self {
            cpu_us: sum.cpu_us + one.cpu_us,
            rss_bytes: sum.rss_bytes + one.rss_bytes,
        })
    }

    /// Parses a line of `/proc/PID/stat`. The name in its second field may contain anything, so
    /// fields are counted from the last bracket.
    fn parse(stat: &str) -> Option<Self> {
        let (_, fields) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let number = |at: usize| fields.get(at)?.parse::<u64>().ok();
        // Fields 14, 15 and 24 of the manual page. The first two fields are before the bracket.
        let user = number(11)?;
        let system = number(12)?;
        let pages = number(21)?;
        Some(Self { cpu_us: (user + system) * TICK_US, rss_bytes: pages * PAGE_BYTES })
    }
}

/// The bytes that processes have written, from `/proc/PID/io`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct WrittenBytes {
    /// What they have passed to `write` and its variants, which includes some output to sockets.
    pub(crate) in_calls: u64,
    /// What they have caused on the disk. Each sync counts whole pages, and a tmpfs counts nothing.
    pub(crate) on_disk: u64,
}

impl WrittenBytes {
    /// Returns the sum over the processes that exist.
    pub(crate) fn of_all(processes: &[u32]) -> Self {
        let mut sum = Self::default();
        for process in processes {
            let io = read_to_string(format!("/proc/{process}/io")).unwrap_or_default();
            sum.in_calls += field(&io, "wchar").parse::<u64>().unwrap_or(0);
            sum.on_disk += field(&io, "write_bytes").parse::<u64>().unwrap_or(0);
        }
        sum
    }

    pub(crate) const fn since(self, before: Self) -> Self {
        Self {
            in_calls: self.in_calls.saturating_sub(before.in_calls),
            on_disk: self.on_disk.saturating_sub(before.on_disk),
        }
    }
}

/// Returns how often the living threads of a process have left a core, or 0 if it does not exist.
pub(crate) fn thread_switches(process: u32) -> u64 {
    let threads =
        std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let switches = threads.map(|thread| {
        let status = read_to_string(thread.path().join("status")).unwrap_or_default();
        let count = |name| field(&status, name).parse::<u64>().unwrap_or(0);
        count("voluntary_ctxt_switches") + count("nonvoluntary_ctxt_switches")
    });
    switches.sum()
}

/// CPU time of the whole machine since its start, in ticks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CpuTicks {
    idle: u64,
    stolen: u64,
    all: u64,
}

impl CpuTicks {
    /// Reads the current values. They are 0 if the system does not show them.
    pub(crate) fn read() -> Self {
        Self::parse(&read_to_string("/proc/stat").unwrap_or_default()).unwrap_or_default()
    }

    /// Returns the share that the hypervisor gave to other machines since `before`, in percent of
    /// all cores.
    pub(crate) fn stolen_pct(&self, before: &Self) -> f64 {
        self.pct(before, self.stolen.saturating_sub(before.stolen))
    }

    /// Returns the share in which nothing ran since `before`, in percent of all cores.
    pub(crate) fn idle_pct(&self, before: &Self) -> f64 {
        self.pct(before, self.idle.saturating_sub(before.idle))
    }

    fn pct(&self, before: &Self, ticks: u64) -> f64 {
        100.0 * ticks as f64 / self.all.saturating_sub(before.all).max(1) as f64
    }

    /// Parses the first line of `/proc/stat`: user, nice, system, idle, iowait, irq, softirq,
    /// steal.
    fn parse(stat: &str) -> Option<Self> {
        let ticks = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace().take(8);
        let ticks: Vec<u64> = ticks.filter_map(|ticks| ticks.parse().ok()).collect();
        Some(Self {
            idle: ticks.get(3)? + ticks.get(4)?,
            stolen: *ticks.get(7)?,
            all: ticks.iter().sum(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_with_an_odd_name_is_read() {
        let stat = "12 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20 0 9 0 777 1000000 2048 18446";
        let usage = Usage::parse(stat).unwrap();
        assert_eq!(usage, Usage { cpu_us: 2_000_000, rss_bytes: 2_048 * 4_096 });
        assert_eq!(Usage::parse("12 (short) S 1"), None);
        assert_eq!(Usage::of(u32::MAX), Usage::default());
    }

    #[test]
    fn time_given_to_other_machines_is_a_share_of_all() {
        let before = CpuTicks::parse("cpu  10 0 10 70 0 0 0 10 5 0\ncpu0 1").unwrap();
        let after = CpuTicks::parse("cpu  20 0 20 130 0 0 0 30 5 0\ncpu0 1").unwrap();
        assert_eq!((after.stolen_pct(&before), after.idle_pct(&before)), (20.0, 60.0));
        assert_eq!(CpuTicks::parse("cpu0 1 2 3 4 5 6 7 8"), None);
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn the_machine_is_detected() {
        let machine = Machine::detect();
        assert!(machine.cores > 0 && machine.memory_mib > 0, "{machine:?}");
        assert!(machine.line().contains("cores of "));
        assert!(Usage::of_this_process().rss_bytes > 0);
        std::thread::sleep(std::time::Duration::from_millis(1));
        assert!(thread_switches(std::process::id()) > 0);
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn written_bytes_are_counted() {
        let before = WrittenBytes::of_all(&[std::process::id()]);
        std::fs::write(tempfile::NamedTempFile::new().unwrap(), [0; 10_000]).unwrap();
        assert!(WrittenBytes::of_all(&[std::process::id()]).since(before).in_calls >= 10_000);
    }

    #[test]
    fn a_field_is_found_by_its_whole_name() {
        let text = "model\t\t: 2\nmodel name\t: AMD: EPYC\nmodel name\t: other\n";
        assert_eq!((field(text, "model name"), field(text, "none")), ("AMD: EPYC", ""));
    }
}
