//! What a kind knows about a pool as the source of a backup.

/// A pool that a backup could come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSource {
    /// Its index among the pools that hold data.
    pub pool: usize,
    /// The ordinals of the members that each write one part, if the kind chooses them.
    pub writers: Option<Vec<i32>>,
    /// Whether it has the data.
    pub state: SourceState,
}

impl BackupSource {
    /// The first pool, for a kind whose ready member backs up all acknowledged writes or fails.
    pub fn first_pool() -> Vec<Self> {
        vec![Self {
            pool: 0,
            writers: None,
            state: SourceState::Current,
        }]
    }
}

/// Whether a pool has the resource's data. The text gives the reason, for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceState {
    /// It has caught up.
    Current,
    /// It may lack some data, so its backup is marked and replaces no good one.
    Suspect(String),
    /// It is not known to hold the data.
    Unusable(String),
}
