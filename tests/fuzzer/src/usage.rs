//! The CPU time and the peak memory of this process, from Linux's `/proc`.

use std::time::Duration;

/// The unit of the times in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

#[derive(Clone, Copy)]
pub(crate) struct Usage {
    pub cpu: Duration,
    /// The most resident memory since the previous sample.
    pub peak_bytes: usize,
    pub resident_bytes: usize,
}

impl Usage {
    pub fn sample() -> Self {
        let read = |path| std::fs::read_to_string(path).expect("Linux has this file");
        let stat = read("/proc/self/stat");
        let (_, fields) = stat.rsplit_once(')').expect("the name is in parentheses");
        let user_and_system = fields.split_whitespace().skip(11).take(2);
        let ticks: u32 = user_and_system.flat_map(str::parse::<u32>).sum();
        let status = read("/proc/self/status");
        let bytes = |name| {
            let mut words = status.split_whitespace().skip_while(|word| *word != name);
            let kibibytes = words.nth(1).and_then(|word| word.parse::<usize>().ok());
            kibibytes.expect("the status has this size") << 10
        };
        std::fs::write("/proc/self/clear_refs", "5").expect("a process can reset its peak");
        Self {
            cpu: CLOCK_TICK * ticks,
            peak_bytes: bytes("VmHWM:"),
            resident_bytes: bytes("VmRSS:"),
        }
    }
}
