//! The result of a command that changes CommitLog's cluster metadata: success or a Kafka error.

use std::ops::Range;

use quorate_kafka::ErrorCode;

use super::PRODUCER_ID_BLOCK_SIZE;

/// The `number` that tells the brokers' limit from other causes of `INVALID_PARTITIONS`.
const AT_PARTITION_LIMIT: i64 = 1;

quorate_kafka::message! {
    /// The result of a command.
    struct Outcome {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The first allocated producer id, the partition's new revision, or the cause of an error.
        number: i64,
    }
}

impl Outcome {
    /// The block that an `AllocateProducerIds` got.
    pub fn producer_ids(&self) -> Option<Range<i64>> {
        (self.error == ErrorCode::NONE).then(|| self.number..self.number + PRODUCER_ID_BLOCK_SIZE)
    }

    /// Whether it is the result of [`refuse_at_partition_limit`].
    pub fn is_partition_limit(&self) -> bool {
        self.error == ErrorCode::INVALID_PARTITIONS && self.number == AT_PARTITION_LIMIT
    }

    /// Whether a command for one partition gave it a new revision.
    pub fn has_changed_partition(&self) -> bool {
        self.error == ErrorCode::NONE && self.number > 0
    }
}

/// A no-op: the command is already applied or stale.
pub const NO_CHANGE: Result<i64, Outcome> = Err(Outcome {
    error: ErrorCode::NONE,
    message: None,
    number: 0,
});

/// A command that is rejected with a reason.
pub fn refuse(error: ErrorCode, reason: String) -> Result<i64, Outcome> {
    Err(Outcome {
        error,
        message: Some(reason),
        number: 0,
    })
}

/// The brokers have no room for the new partitions.
pub fn refuse_at_partition_limit(max: i32) -> Result<i64, Outcome> {
    let advice = "raise spec.limits.partitionsPerBroker, add brokers or delete topics";
    Err(Outcome {
        error: ErrorCode::INVALID_PARTITIONS,
        message: Some(format!(
            "a broker can host at most {max} partitions: {advice}"
        )),
        number: AT_PARTITION_LIMIT,
    })
}
