//! Keyed state. The local store holds only completed checkpoints, and an overlay in memory holds
//! the changes since. Rolling back is therefore dropping the overlay.

pub(crate) mod delta;
pub mod keys;
pub mod load;
pub mod overlay;
mod range_cache;
pub mod snapshot;
pub(crate) mod write_back;
