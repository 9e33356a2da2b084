//! The limits that decide the results of a range's commands.

/// The largest range that can be merged into its neighbour: its rows must fit in one command.
pub const MAX_MERGE_BYTES: u64 = 8 << 20;

/// Servers always use the defaults, because replicas with different limits would diverge. The
/// simulator lowers them, so that a few requests reach them.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Responses in the origin's own row, where they cost no further write or deletion.
    pub max_inline_responses: usize,
    /// See [`MAX_MERGE_BYTES`].
    pub max_merge_bytes: u64,
}

impl Limits {
    pub const DEFAULT: Self = Self {
        max_inline_responses: 32,
        max_merge_bytes: MAX_MERGE_BYTES,
    };
}
