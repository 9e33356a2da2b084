//! Counts the error codes of Kafka responses as refusals.

use quorate_commit_log_core::ErrorCode;
use quorate_server_base::refusals::{self, Cause};

/// Counts the responses that had this error.
pub fn record(error: ErrorCode, count: u64) {
    if let Some(cause) = cause(error) {
        refusals::record_many(cause, count, format_args!("Kafka clients get {error}"));
    }
}

/// Counts a topic that was not created or extended, because the brokers are full.
pub fn record_partition_limit(reason: &str) {
    refusals::record(Cause::Overloaded, reason);
}

/// Counts a connection that was closed to free buffer memory.
pub fn record_eviction() {
    refusals::record(
        Cause::MemoryFull,
        "Kafka connections are closed, because they stall while they hold buffer memory that \
         other clients need; look for slow clients, or raise the memory request",
    );
}

/// `None` for a redirect, a missing topic, or a regular step of a protocol.
fn cause(error: ErrorCode) -> Option<Cause> {
    use ErrorCode as E;
    Some(match error {
        E::NONE
        | E::NOT_LEADER_OR_FOLLOWER
        | E::NOT_COORDINATOR
        | E::NOT_CONTROLLER
        | E::REBALANCE_IN_PROGRESS
        | E::MEMBER_ID_REQUIRED
        | E::CONCURRENT_TRANSACTIONS
        | E::UNSTABLE_OFFSET_COMMIT
        | E::FENCED_LEADER_EPOCH
        | E::UNKNOWN_LEADER_EPOCH
        | E::FETCH_SESSION_ID_NOT_FOUND
        | E::ELECTION_NOT_NEEDED
        | E::OPERATION_NOT_ATTEMPTED
        | E::UNKNOWN_TOPIC_OR_PARTITION
        | E::UNKNOWN_TOPIC_ID => return None,
        E::LEADER_NOT_AVAILABLE
        | E::REQUEST_TIMED_OUT
        | E::COORDINATOR_LOAD_IN_PROGRESS
        | E::COORDINATOR_NOT_AVAILABLE
        | E::NOT_ENOUGH_REPLICAS
        | E::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        | E::OFFSET_NOT_AVAILABLE => Cause::Unavailable,
        E::KAFKA_STORAGE_ERROR => Cause::StorageFailed,
        E::INVALID_COMMIT_OFFSET_SIZE | E::GROUP_MAX_SIZE_REACHED => Cause::MemoryFull,
        E::TOPIC_AUTHORIZATION_FAILED
        | E::GROUP_AUTHORIZATION_FAILED
        | E::CLUSTER_AUTHORIZATION_FAILED
        | E::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        | E::SASL_AUTHENTICATION_FAILED => Cause::Denied,
        E::OFFSET_OUT_OF_RANGE
        | E::CORRUPT_MESSAGE
        | E::MESSAGE_TOO_LARGE
        | E::OFFSET_METADATA_TOO_LARGE
        | E::INVALID_TOPIC
        | E::INVALID_REQUIRED_ACKS
        | E::ILLEGAL_GENERATION
        | E::INCONSISTENT_GROUP_PROTOCOL
        | E::INVALID_GROUP_ID
        | E::UNKNOWN_MEMBER_ID
        | E::INVALID_SESSION_TIMEOUT
        | E::INVALID_TIMESTAMP
        | E::UNSUPPORTED_SASL_MECHANISM
        | E::ILLEGAL_SASL_STATE
        | E::UNSUPPORTED_VERSION
        | E::TOPIC_ALREADY_EXISTS
        | E::INVALID_PARTITIONS
        | E::INVALID_REPLICATION_FACTOR
        | E::INVALID_REPLICA_ASSIGNMENT
        | E::INVALID_CONFIG
        | E::INVALID_REQUEST
        | E::POLICY_VIOLATION
        | E::OUT_OF_ORDER_SEQUENCE_NUMBER
        | E::INVALID_PRODUCER_EPOCH
        | E::INVALID_TXN_STATE
        | E::INVALID_PRODUCER_ID_MAPPING
        | E::INVALID_TRANSACTION_TIMEOUT
        | E::TRANSACTION_COORDINATOR_FENCED
        | E::SECURITY_DISABLED
        | E::LOG_DIR_NOT_FOUND
        | E::NON_EMPTY_GROUP
        | E::GROUP_ID_NOT_FOUND
        | E::PREFERRED_LEADER_NOT_AVAILABLE
        | E::FENCED_INSTANCE_ID
        | E::ELIGIBLE_LEADERS_NOT_AVAILABLE
        | E::NO_REASSIGNMENT_IN_PROGRESS
        | E::GROUP_SUBSCRIBED_TO_TOPIC
        | E::INVALID_RECORD
        | E::PRODUCER_FENCED
        | E::RESOURCE_NOT_FOUND
        | E::DUPLICATE_RESOURCE
        | E::UNACCEPTABLE_CREDENTIAL
        | E::TRANSACTIONAL_ID_NOT_FOUND
        | E::FENCED_MEMBER_EPOCH
        | E::UNRELEASED_INSTANCE_ID
        | E::UNSUPPORTED_ASSIGNOR
        | E::STALE_MEMBER_EPOCH
        | E::INVALID_REGULAR_EXPRESSION => Cause::Invalid,
        _ => Cause::Internal,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The compiler cannot check this, because the codes are numbers.
    #[test]
    fn the_match_is_exhaustive() {
        for error in ErrorCode::ALL {
            assert_ne!(cause(*error), Some(Cause::Internal), "{error}");
        }
    }
}
