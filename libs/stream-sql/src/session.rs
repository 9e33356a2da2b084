//! What belongs to a whole script: its time zone, and the list of its settings without effect.
//!
//! Each script is compiled on a thread of its own. Any cast can depend on the zone, so it is kept
//! there instead of being a parameter of the whole type checker.

use std::cell::RefCell;
use std::collections::BTreeSet;

use crate::error::Position;
use crate::time::Zone;

thread_local! {
    static TIME_ZONE: RefCell<Option<Zone>> = const { RefCell::new(None) };
    static IGNORED: RefCell<BTreeSet<(Position, String)>> = const { RefCell::new(BTreeSet::new()) };
}

/// `table.local-time-zone`, unless it is UTC.
pub(crate) fn time_zone() -> Option<Zone> {
    TIME_ZONE.with_borrow(Clone::clone)
}

pub(crate) fn set_time_zone(zone: Option<Zone>) {
    TIME_ZONE.set(zone);
}

/// Records something that is accepted and has no effect.
pub(crate) fn ignore(position: Position, what: String) {
    IGNORED.with_borrow_mut(|ignored| ignored.insert((position, what)));
}

pub(crate) fn ignored() -> Vec<(Position, String)> {
    IGNORED.with_borrow(|ignored| ignored.iter().cloned().collect())
}
