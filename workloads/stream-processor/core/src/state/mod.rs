//! Keyed state. The local store holds only completed checkpoints, and an overlay in memory holds
//! the changes since. Rolling back is therefore dropping the overlay.

pub mod keys;
pub mod load;
pub mod overlay;
pub mod snapshot;
