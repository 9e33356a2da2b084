//! The expiry times of a hash's fields.

use std::collections::BTreeSet;

use super::element::{allocation_bytes, growth};
use crate::Millis;

/// Up to this many times are searched linearly. A tree would take most of a small hash's memory.
const MAX_UNORDERED_LEN: usize = 128;
/// The memory of one element of a half-full B-tree.
const ORDER_BYTES: usize = 32;

/// The times by the fields' positions, and for a large hash the positions by time.
#[derive(Clone, Debug, Default)]
pub(super) struct FieldExpiries {
    /// 0 for a field without an expiry. It may be shorter than the hash.
    times: Vec<Millis>,
    /// The number of times that are not 0.
    len: usize,
    /// Has all of those times, or none if they are searched linearly.
    order: BTreeSet<(Millis, u32)>,
}

impl FieldExpiries {
    /// The number of fields with an expiry.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + allocation_bytes(self.times.capacity() * size_of::<Millis>())
            + self.order.len() * ORDER_BYTES
    }

    pub fn get(&self, position: usize) -> Option<Millis> {
        self.times.get(position).copied().filter(|at| *at != 0)
    }

    /// Each time with its position.
    fn iter(&self) -> impl Iterator<Item = (Millis, u32)> {
        self.times.iter().copied().zip(0..).filter(|it| it.0 != 0)
    }

    /// The earliest time, and its field's position.
    pub fn first(&self) -> Option<(Millis, usize)> {
        let (at, position) = self.order.first().copied().or_else(|| self.iter().min())?;
        Some((at, position as usize))
    }

    pub fn count_expired(&self, now: Millis) -> usize {
        if self.order.is_empty() {
            self.iter().filter(|it| it.0 <= now).count()
        } else {
            self.order.range(..=(now, u32::MAX)).count()
        }
    }

    pub fn set(&mut self, position: usize, expires: Option<Millis>) {
        if let Some(old) = self.get(position) {
            self.order.remove(&(old, position as u32));
            self.times[position] = 0;
            self.len -= 1;
        }
        let Some(at @ 1..) = expires else {
            return;
        };
        if position >= self.times.len() {
            let spare = growth(position, self.times.capacity());
            self.times
                .reserve_exact(position - self.times.len() + spare);
            self.times.resize(position + 1, 0);
        }
        self.times[position] = at;
        self.len += 1;
        let is_long = self.times.len() > MAX_UNORDERED_LEN;
        // Changing the only expiry of a large hash must not search all positions.
        if !self.order.is_empty() || is_long && self.len == 1 {
            self.order.insert((at, position as u32));
        } else if is_long {
            self.order = self.iter().collect();
        }
    }

    /// Follows the removal of a field, whose position the `last` field has taken.
    pub fn swap_remove(&mut self, position: usize, last: usize) {
        self.set(position, self.get(last));
        self.set(last, None);
        self.times.truncate(last);
        if self.times.len() < self.times.capacity() / 4 {
            self.times.shrink_to(2 * self.times.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_agrees_with_an_array_below_and_above_the_length_that_is_ordered() {
        let mut random = fastrand::Rng::with_seed(1);
        for len in [3, MAX_UNORDERED_LEN, 3 * MAX_UNORDERED_LEN] {
            let (mut expiries, mut model) = (FieldExpiries::default(), vec![None; len]);
            while !model.is_empty() {
                let position = random.usize(..model.len());
                if random.u8(..4) == 0 {
                    expiries.swap_remove(position, model.len() - 1);
                    model.swap_remove(position);
                } else {
                    model[position] = Some(random.u64(..50)).filter(|at| *at > 10);
                    expiries.set(position, model[position]);
                }
                let times = || (0..model.len()).filter_map(|at| Some((model[at]?, at)));
                assert_eq!(expiries.len(), times().count());
                assert_eq!(expiries.first(), times().min());
                let expired = times().filter(|it| it.0 <= 30).count();
                assert_eq!(expiries.count_expired(30), expired);
                assert!(len > MAX_UNORDERED_LEN || expiries.order.is_empty());
            }
        }
    }
}
