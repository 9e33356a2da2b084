//! `SWAPDB`. Each entry names its database, so the time is linear in the keys of the two.

use super::{Key, Keyspace};

impl Keyspace {
    pub fn swap_databases(&mut self, first: u8, second: u8) {
        if first == second {
            return;
        }
        // The keys that wait for this are named by their old databases.
        self.repack();
        self.export_before_flush();
        self.undo.record(|log| log.swap(first, second));
        for (from, to) in [(first, second), (second, first)] {
            for addr in self.index.addrs_in(from) {
                self.progress.step();
                if self.versions.size() > 0 {
                    let entry = self.pages.entry(addr);
                    let key = self.index.hashing.key(from, entry.key());
                    self.versions.changed(key.identity());
                    if !entry.is_expired(self.now) {
                        self.versions.changed(
                            Key {
                                database: to,
                                ..key
                            }
                            .identity(),
                        );
                    }
                }
                self.pages.set_database(addr, to);
            }
        }
        self.index.swap(first, second);
        self.expiring.swap(first.into(), second.into());
        self.collections.field_timers.swap_databases(first, second);
        self.leases.clear();
        self.large_hashes.clear();
        self.events.was_flushed = true;
        self.has_written = true;
        self.journal.swap(first, second);
    }
}
