//! CommitLog's inter-broker protocol: heartbeats, controller requests and replica fetches. Any message may be lost, so senders
//! retry.
//!
//! Followers do not use Kafka's Fetch. It reports the fetched offset but not the flushed one, carries the diverging epoch only in
//! tagged fields of recent versions, and uses the client port.

use std::sync::Arc;

use bytes::Bytes;
use quorate_kafka::DecodeError;
use quorate_kafka::apis::Quorum;

use super::state::{ClusterMetadata, Command, Outcome};
use super::transaction_message::{
    MarkersWritten, TransactionVerified, VerifyTransaction, WriteMarkers,
};
use super::wire::{choice, decode, encode};

quorate_kafka::message! {
    /// A message with its sender.
    struct Envelope {
        /// The sender's broker id.
        from: i32,
        /// The session of the sender's process.
        session: i64,
        /// A per-process sequence number. Reordered and duplicate messages are dropped.
        number: i64,
        /// The payload.
        message: Message = Message::Heartbeat(BrokerHeartbeat::default()),
    }

    /// A broker's heartbeat to the controller.
    struct BrokerHeartbeat {
        /// The metadata version that the broker has.
        version: i64,
    }

    /// A request to the controller.
    struct ControllerRequest {
        /// The request number, echoed in the response; 0 if no response is wanted.
        number: i64,
        /// The commands to apply.
        commands: Vec<Command>,
    }

    /// The controller's response.
    struct ControllerResponse {
        /// The request number.
        number: i64,
        /// One outcome per command.
        outcomes: Vec<Outcome>,
    }

    /// A Kafka request on behalf of the HTTP API.
    struct RelayRequest {
        /// The request number, echoed in the response.
        number: i64,
        /// The authenticated user.
        user: Option<String>,
        /// Whether the broker itself asks.
        is_broker: bool,
        /// The request.
        frame: Bytes,
    }

    /// The response to a relayed request.
    struct RelayResponse {
        /// The session of the process that asked.
        session: i64,
        /// The request number.
        number: i64,
        /// The response.
        frame: Bytes,
    }

    /// Where clients of the external listener reach a broker.
    struct ExternalAddress {
        /// The advertised host.
        host: String,
        /// The advertised port.
        port: i32,
    }

    /// Names the active controller.
    struct ControllerHint {
        /// The broker that hosts it, or -1 if unknown.
        broker: i32,
    }

    /// A follower's fetch request and progress report.
    struct ReplicaFetch {
        /// The request number, echoed when the leader has data; 0 for a progress report only.
        request: i64,
        /// The partitions whose position has changed since the last message.
        positions: Vec<ReplicaPosition>,
    }

    /// A follower's position in one partition.
    struct ReplicaPosition {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The leader epoch that it follows.
        epoch: i32,
        /// The partition state revision that it knows.
        revision: i64,
        /// Its log start offset.
        start: i64,
        /// Its log end offset.
        end: i64,
        /// The leader epoch of its last record, or -1 if it never had one.
        last_epoch: i32,
        /// Records below this offset are durable.
        flushed: i64,
        /// The high watermark that it knows.
        high_watermark: i64,
        /// Its tombstone horizon: tombstones below this offset may have been removed.
        tombstone_horizon: i64 [3..],
    }

    /// The leader's response to a replica fetch.
    struct ReplicaFetchResponse {
        /// The request number; 0 if a new leader is announcing itself.
        request: i64,
        /// The data per partition.
        partitions: Vec<PartitionData>,
    }

    /// The replication data for one partition.
    struct PartitionData {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The leader's epoch.
        epoch: i32,
        /// The leader's log start offset.
        start: i64,
        /// The high watermark. The next leader can serve reads up to it before it has established its own.
        high_watermark: i64,
        /// What the follower must do.
        action: ReplicaAction = ReplicaAction::Append(Bytes::new()),
        /// The leader's tombstone horizon.
        tombstone_horizon: i64 [3..],
    }

    /// The last epoch that leader and follower have in common, according to the leader.
    struct DivergingEpoch {
        /// The epoch.
        epoch: i32,
        /// Its end offset in the leader's log.
        end: i64,
    }
}

choice! {
    /// An inter-broker message.
    enum Message {
        /// Broker to controller: a heartbeat.
        1 Heartbeat(BrokerHeartbeat),
        /// Broker to controller: commands.
        2 Request(ControllerRequest),
        /// Controller to broker: outcomes.
        3 Response(ControllerResponse),
        /// Any controller to broker: which controller is active.
        4 ControllerHint(ControllerHint),
        /// Controller to broker: the full metadata.
        5 Metadata(Arc<ClusterMetadata>),
        /// Follower to leader.
        6 ReplicaFetch(ReplicaFetch),
        /// Leader to follower.
        7 ReplicaFetchResponse(ReplicaFetchResponse),
        /// Leader to transaction coordinator.
        8 VerifyTransaction(VerifyTransaction),
        /// Transaction coordinator to leader.
        9 TransactionVerified(TransactionVerified),
        /// Transaction coordinator to leader.
        10 WriteMarkers(WriteMarkers),
        /// Leader to transaction coordinator.
        11 MarkersWritten(MarkersWritten),
        /// The metadata group's leader to all brokers.
        12 Quorum(Quorum),
        /// Broker to broker.
        13 RelayRequest(RelayRequest),
        /// Its response.
        14 RelayResponse(RelayResponse),
        /// A broker with an external listener to all others.
        15 ExternalAddress(ExternalAddress),
    }
}

choice! {
    /// A follower's next replication action.
    enum ReplicaAction {
        /// Append these batches.
        1 Append(Bytes),
        /// The logs diverge: truncate to the end of the common epoch.
        2 Truncate(DivergingEpoch),
        /// Discard the whole log and restart at this offset, the leader's log start offset.
        3 TruncateFully(i64),
    }
}

impl Message {
    /// Whether the message is addressed to the controller instead of the broker.
    pub fn is_for_controller(&self) -> bool {
        matches!(self, Self::Heartbeat(_) | Self::Request(_))
    }
}

impl Envelope {
    /// Encodes the envelope.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes an envelope.
    ///
    /// # Errors
    /// The bytes are malformed.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        decode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(kind in 0..16u8, bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let beat = Envelope::default().encode();
            // The message's type tag and the heartbeat's version are the last 9 bytes.
            let head = &beat[..beat.len() - 9];
            let _ = Envelope::decode([head, &[kind], &bytes].concat().into());
        }
    }
}
