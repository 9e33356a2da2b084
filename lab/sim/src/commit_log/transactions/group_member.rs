//! The consumers for which transactional producers commit offsets (KIP-447).

/// A consumer's identity in one generation, like Java's `ConsumerGroupMetadata`.
#[derive(Clone, Debug)]
pub struct GroupMember {
    pub group: &'static str,
    pub id: String,
    pub instance: Option<String>,
    pub generation: i32,
}

/// The identities that the consumers have passed to the producers.
#[derive(Default)]
pub struct GroupMembers {
    /// The last one that the coordinator has confirmed. A rebalance may fence it at any time.
    pub latest: Option<GroupMember>,
    /// One whose partitions have been assigned again.
    pub fenced: Option<GroupMember>,
}
