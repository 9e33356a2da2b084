//! The isolation levels, by the dependency cycles that they forbid.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    /// No cycle of `ww` and `wr` edges (Adya's PL-2).
    ReadCommitted,
    /// Every cycle has two adjacent `rw` edges (Cerone and Gotsman, 2016).
    Snapshot,
    /// No cycle.
    Serializable,
    /// No cycle, even with the edges of real-time order.
    StrictSerializable,
}
