//! The `volatile-*` policies, which evict only keys with an expiry.

use super::Policy;
use crate::memory::{EntryAddr, EvictionMeta, Pages};
use crate::planted::planted;

/// Marks an entry that the inner policy does not know. No inner policy uses this queue number.
const EXEMPT: EvictionMeta = EvictionMeta { queue: 3, count: 0 };

/// Shows a policy only the entries that have an expiry. That policy must not need the hashes of keys.
#[derive(Debug)]
pub(super) struct Volatile<P>(pub P);

fn is_exempt(pages: &Pages, addr: EntryAddr) -> bool {
    pages.eviction_meta(addr) == EXEMPT
}

impl<P: Policy> Policy for Volatile<P> {
    fn insert(&mut self, pages: &mut Pages, addr: EntryAddr, _: u64) {
        pages.set_eviction_meta(addr, EXEMPT);
        self.on_expiry_changed(pages, addr);
    }

    fn on_expiry_changed(&mut self, pages: &mut Pages, addr: EntryAddr) {
        let mut expires = pages.entry(addr).expires().is_some();
        if planted!(VolatileEvictsAnyKey) {
            expires = true;
        }
        if expires && is_exempt(pages, addr) {
            pages.set_eviction_meta(addr, EvictionMeta { queue: 0, count: 0 });
            self.0.insert(pages, addr, 0);
        } else if !expires && !is_exempt(pages, addr) {
            self.0.remove(pages, addr);
            pages.set_eviction_meta(addr, EXEMPT);
        }
    }

    fn touch(&mut self, pages: &mut Pages, addr: EntryAddr) {
        // An overwrite may set or clear the expiry.
        self.on_expiry_changed(pages, addr);
        if !is_exempt(pages, addr) {
            self.0.touch(pages, addr);
        }
    }

    fn remove(&mut self, pages: &mut Pages, addr: EntryAddr) {
        if !is_exempt(pages, addr) {
            self.0.remove(pages, addr);
        }
    }

    fn evict(
        &mut self,
        pages: &mut Pages,
        hash: &dyn Fn(&Pages, EntryAddr) -> u64,
    ) -> Option<EntryAddr> {
        self.0.evict(pages, hash)
    }

    fn moved(&mut self, pages: &mut Pages, from: EntryAddr, to: EntryAddr) {
        if !is_exempt(pages, to) {
            self.0.moved(pages, from, to);
        }
    }

    fn frequency(&self, pages: &Pages, addr: EntryAddr) -> Option<usize> {
        let frequency = self.0.frequency(pages, addr)?;
        Some(if is_exempt(pages, addr) { 0 } else { frequency })
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}
