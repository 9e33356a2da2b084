//! The memory budget of all connections, for incomplete requests and unsent responses.
//!
//! When little is left, responses shrink and large requests wait. A few stalled clients could then block all others, so the
//! stalled connections that hold the most are closed.

use std::cell::Cell;
use std::rc::Rc;

use quorate_commit_log_core::Millis;

/// A connection that holds memory this long without progress is stalled.
const PATIENCE: Millis = 5000;

/// The shared limit and the bytes in use.
pub struct Room {
    most: usize,
    held: Cell<usize>,
}

impl Room {
    pub fn new(most: usize) -> Rc<Self> {
        let held = Cell::new(0);
        Rc::new(Self { most, held })
    }

    pub fn held(&self) -> usize {
        self.held.get()
    }

    pub fn left(&self) -> usize {
        self.most.saturating_sub(self.held())
    }

    /// The stalled connections to close, largest first, so that half of the budget is free.
    pub fn in_the_way<'s, T>(
        &self,
        shares: impl Iterator<Item = (&'s Share, T)>,
        now: Millis,
    ) -> Vec<T> {
        let mut too_much = self.held().saturating_sub(self.most / 2);
        if too_much == 0 {
            return Vec::new();
        }
        let still = shares.filter(|(one, _)| one.bytes() > 0 && one.since.get() + PATIENCE < now);
        let mut still: Vec<_> = still.collect();
        still.sort_by_key(|(share, _)| share.bytes());
        let mut going = Vec::new();
        while too_much > 0
            && let Some((share, whose)) = still.pop()
        {
            too_much = too_much.saturating_sub(share.bytes());
            going.push(whose);
        }
        going
    }
}

/// The part of the budget that one connection holds in one direction.
pub struct Share {
    room: Rc<Room>,
    bytes: Cell<usize>,
    /// When it last made progress.
    since: Cell<Millis>,
}

impl Share {
    pub fn of(room: &Rc<Room>) -> Self {
        Self {
            room: Rc::clone(room),
            bytes: Cell::new(0),
            since: Cell::new(0),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.get()
    }

    pub fn add(&self, bytes: usize, now: Millis) {
        if self.bytes() == 0 {
            self.since.set(now);
        }
        self.bytes.update(|own| own + bytes);
        self.room.held.update(|all| all + bytes);
    }

    /// Releases bytes, which counts as progress.
    pub fn release(&self, bytes: usize, now: Millis) {
        self.since.set(now);
        self.bytes.update(|own| own - bytes);
        self.room.held.update(|all| all - bytes);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.release(self.bytes(), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_those_that_stand_still_the_largest_go_and_no_more_than_must() {
        let room = Room::new(200);
        let shares = [10, 60, 30, 70].map(|bytes| {
            let share = Share::of(&room);
            share.add(bytes, 0);
            share
        });
        let going = |now| room.in_the_way(shares.iter().zip(0..), now);
        assert_eq!((room.left(), going(PATIENCE)), (30, vec![]));
        shares[3].release(1, PATIENCE);
        assert_eq!(going(PATIENCE + 1), [1, 2]);
        shares[3].release(69, PATIENCE);
        assert_eq!(going(PATIENCE + 1), [0; 0]);
        drop(shares);
        assert_eq!(room.held(), 0);
    }
}
