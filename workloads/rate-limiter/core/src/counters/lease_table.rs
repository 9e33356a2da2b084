//! The quota leases that an owner has granted, by number, counter and expiry.

use std::collections::VecDeque;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::operation::Usage;
use crate::Micros;
use crate::planted::planted;

/// How long the holder may spend a lease, from the time it requested it.
pub const LEASE_DURATION: Micros = 800_000;
/// When the owner expires a lease. This allows for a clock that runs 5 % faster, and for the return message.
pub const LEASE_EXPIRY: Micros = 1_050_000;
const _: () = assert!(LEASE_EXPIRY > LEASE_DURATION * 105 / 100);
/// Leases at a time. Beyond this the owner decides every request itself.
pub(crate) const MAX_LEASES: usize = 1 << 16;
/// A granted quota lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseGrant {
    /// The leased hits.
    pub count: u32,
    /// The hits that the counter has left besides these.
    pub remaining: u32,
    /// Time until the full quota is available again.
    pub reset_after: Micros,
}

/// All granted quota leases. Clients cannot choose keys or numbers, so a fixed hash seed is safe.
#[derive(Debug, Default)]
pub struct Leases {
    pub by_number: HashMap<u64, Usage, FixedState>,
    pub by_key: HashMap<u128, u32, FixedState>,
    /// Expiry times, earliest first. May include leases that were returned.
    pub expiries: VecDeque<(Micros, u64)>,
    /// Leases queued for handover, with their numbers.
    pub to_hand_over: Vec<(u64, Usage)>,
}

impl Leases {
    /// The leased hits of a counter.
    pub fn leased(&self, key: u128) -> u32 {
        match self.by_key.is_empty() {
            true => 0,
            false => self.by_key.get(&key).copied().unwrap_or(0),
        }
    }

    pub fn add(&mut self, number: u64, mut amount: Usage, now: Micros) {
        let leased = self.by_key.entry(amount.key).or_default();
        // Counts that arrive in a handover are unchecked, and their sum could overflow.
        amount.count = amount.count.min(u32::MAX - *leased);
        *leased += amount.count;
        self.by_number.insert(number, amount);
        if planted!(LeaseEndsEarly) {
            return self.expiries.push_back((now + LEASE_DURATION / 2, number));
        }
        self.expiries.push_back((now + LEASE_EXPIRY, number));
    }

    pub fn remove(&mut self, number: u64) -> Option<Usage> {
        let lease = self.by_number.remove(&number)?;
        if let Some(leased) = self.by_key.get_mut(&lease.key) {
            *leased -= lease.count;
            if *leased == 0 {
                self.by_key.remove(&lease.key);
            }
        }
        Some(lease)
    }
}
