//! The sizes of the nodes in which sorted sets and streams are stored.

/// With small nodes, a few elements make the nodes split and merge. Members need not agree on them.
#[derive(Clone, Copy, Debug)]
pub struct NodeSizes {
    /// The most items of a sorted set's leaf, and children of a branch. At least 8.
    pub tree_width: u16,
    /// A larger block of a stream is split, unless it has only one record.
    pub block_bytes: u16,
}

impl NodeSizes {
    #[cfg(test)]
    pub(crate) const SMALL: Self = Self {
        tree_width: 8,
        block_bytes: 256,
    };
}

impl Default for NodeSizes {
    fn default() -> Self {
        Self {
            tree_width: 64,
            block_bytes: 4096,
        }
    }
}
