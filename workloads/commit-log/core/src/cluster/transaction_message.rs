//! The messages between transaction coordinators and partition leaders. Brokers send them only once transactions are enabled.

use quorate_kafka::{ErrorCode, Marker};

quorate_kafka::message! {
    /// A partition in one leader epoch.
    #[derive(PartialOrd, Ord)]
    struct PartitionEpoch {
        /// The topic name.
        topic: String,
        /// The partition index.
        index: i32,
        /// The leader epoch.
        leader_epoch: i32,
    }

    /// Asks whether partitions belong to a producer's ongoing transaction.
    struct VerifyTransaction {
        /// The request number, echoed in the response.
        number: i64,
        /// The transactional id.
        transaction: String,
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// Whether missing partitions are added.
        adds: bool,
        /// The partitions.
        partitions: Vec<PartitionEpoch>,
    }

    /// The coordinator's verdict.
    struct TransactionVerified {
        /// The request number.
        number: i64,
        /// The leader epoch of the coordinator's partition.
        coordinator_epoch: i32,
        /// The error code.
        error: ErrorCode,
    }

    /// Ends a transaction in the partitions of one leader.
    struct WriteMarkers {
        /// The transactional id.
        transaction: String,
        /// Identifies the transaction: the offset after its decision in the coordinator's log.
        decision: i64,
        /// The marker.
        marker: Marker,
        /// The partitions.
        partitions: Vec<PartitionEpoch>,
    }

    /// Reports that a marker is committed in one partition.
    struct MarkersWritten {
        /// The transactional id.
        transaction: String,
        /// See [`WriteMarkers::decision`].
        decision: i64,
        /// The partition.
        partition: PartitionEpoch,
    }
}
