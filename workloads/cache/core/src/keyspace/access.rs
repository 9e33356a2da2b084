//! Tracks accesses to the Cache's keys, for the eviction policy, `OBJECT FREQ` and `OBJECT IDLETIME`.

use super::{Key, Keyspace};
use crate::Millis;
use crate::memory::EntryAddr;

/// The clock of access times wraps around soon after this.
const MAX_IDLE_TIME: Millis = 24 * 24 * 3_600_000;

impl Keyspace {
    /// Records a read or an overwrite.
    #[inline]
    pub fn touch(&mut self, addr: EntryAddr) {
        self.policy.touch(&mut self.pages, addr);
        self.pages.record_access(addr, self.now);
    }

    /// Records a read of a key, if its value is in memory.
    pub fn touch_key(&mut self, key: &Key<'_>) {
        if let Some(addr) = self.find_in_memory(key) {
            self.touch(addr);
        }
    }

    /// An entry's recent access frequency, if the policy tracks it.
    pub fn frequency(&self, addr: EntryAddr) -> Option<usize> {
        self.policy.frequency(&self.pages, addr)
    }

    /// Raises an entry's frequency as far as the policy counts, if it tracks one.
    pub fn raise_frequency(&mut self, addr: EntryAddr, frequency: usize) {
        for _ in self.frequency(addr).unwrap_or(frequency)..frequency {
            self.touch(addr);
        }
    }

    /// Backdates an entry's last access. Its place in the eviction order stays.
    pub fn set_idle_time(&mut self, addr: EntryAddr, idle: Millis) {
        self.pages
            .record_access(addr, self.now.saturating_sub(idle.min(MAX_IDLE_TIME)));
    }

    /// A lower bound on the time since an entry's last access.
    pub fn idle_time(&mut self, addr: EntryAddr) -> Millis {
        self.pages.idle_time(addr, self.now)
    }
}

#[cfg(test)]
mod tests {
    use crate::Settings;
    use crate::engine::tests::Client;

    const REFUSED: &str = "not tracked. Please note that when switching between policies at runtime LRU and LFU data will take \
                           some time to adjust.";

    fn idle(client: &mut Client, key: &str) -> u64 {
        let reply = client.request(&format!("object idletime {key}"));
        reply[1..].parse().unwrap()
    }

    #[test]
    fn idle_time_grows_until_the_next_use() {
        let mut client = Client::new(Settings::default());
        // One in a chunk, and one that has a page to itself.
        for (key, length) in [("small", 100), ("large", 100_000)] {
            client.send(["set", key, "x".repeat(length).as_str()]);
            let read = format!("strlen {key}");
            let written = format!("append {key} y");
            for (request, length) in [(&read, length), (&written, length + 1), (&read, length + 1)]
            {
                assert_eq!(idle(&mut client, key), 0);
                client.now += 3_600_000;
                let seconds = idle(&mut client, key);
                assert!((3583..=3600).contains(&seconds), "{key}: {seconds}");
                assert_eq!(client.request(request), format!(":{length}"));
            }
        }
    }

    #[test]
    fn object_freq_needs_the_lfu_policy() {
        let mut client = Client::new(Settings::default());
        let uncounted =
            format!("-ERR An LFU maxmemory policy is not selected, access frequency {REFUSED}");
        let untimed = format!("-ERR An LFU maxmemory policy is selected, idle time {REFUSED}");
        client.check(&[
            ("set a 1", "+OK"),
            ("object freq a", &uncounted),
            ("object freq b", "$-1"),
            ("config set maxmemory-policy lfu", "+OK"),
            ("object idletime a", &untimed),
            ("object freq a", ":0"),
            ("get a", "$1 1"),
            ("get a", "$1 1"),
            ("object freq a", ":2"),
        ]);
    }
}
