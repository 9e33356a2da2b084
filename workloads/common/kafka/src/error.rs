//! Kafka's error codes, as far as they are used here.

use std::fmt;

use crate::reader::{Malformed, Reader};
use crate::value::Value;
use crate::version::Version;
use crate::writer::Writer;

/// What became of a request, or of a part of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorCode(pub i16);

macro_rules! codes {
    ($($(#[$about:meta])* $name:ident = $code:literal;)*) => {
        impl ErrorCode {
            $($(#[$about])* pub const $name: Self = Self($code);)*
        }

        impl fmt::Display for ErrorCode {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match *self {
                    $(Self::$name => f.write_str(stringify!($name)),)*
                    Self(other) => write!(f, "error {other} of Kafka's protocol"),
                }
            }
        }
    };
}

codes! {
    /// All is well.
    NONE = 0;
    /// The log has no such offset.
    OFFSET_OUT_OF_RANGE = 1;
    /// A batch does not fit its checksum.
    CORRUPT_MESSAGE = 2;
    /// There is no such partition here.
    UNKNOWN_TOPIC_OR_PARTITION = 3;
    /// Nobody leads the partition.
    LEADER_NOT_AVAILABLE = 5;
    /// Another broker leads the partition.
    NOT_LEADER_OR_FOLLOWER = 6;
    /// It took longer than the client allows.
    REQUEST_TIMED_OUT = 7;
    /// The batch is larger than the topic allows.
    MESSAGE_TOO_LARGE = 10;
    /// What goes with an offset is too long.
    OFFSET_METADATA_TOO_LARGE = 12;
    /// What the group has said is being read.
    COORDINATOR_LOAD_IN_PROGRESS = 14;
    /// The group cannot be served now.
    COORDINATOR_NOT_AVAILABLE = 15;
    /// Another broker serves the group.
    NOT_COORDINATOR = 16;
    /// The topic's name is none.
    INVALID_TOPIC = 17;
    /// Too few replicas are in sync to acknowledge anything.
    NOT_ENOUGH_REPLICAS = 19;
    /// `acks` is none of -1, 0 and 1.
    INVALID_REQUIRED_ACKS = 21;
    /// The group has begun anew since.
    ILLEGAL_GENERATION = 22;
    /// The member speaks no protocol that the others do.
    INCONSISTENT_GROUP_PROTOCOL = 23;
    /// The group's name is none.
    INVALID_GROUP_ID = 24;
    /// The group has no such member.
    UNKNOWN_MEMBER_ID = 25;
    /// The session's length is not allowed.
    INVALID_SESSION_TIMEOUT = 26;
    /// The group is about to begin anew.
    REBALANCE_IN_PROGRESS = 27;
    /// There is no room for more offsets.
    INVALID_COMMIT_OFFSET_SIZE = 28;
    /// A record's timestamp is outside the range that the topic allows.
    INVALID_TIMESTAMP = 32;
    /// The version is not spoken here.
    UNSUPPORTED_VERSION = 35;
    /// The topic is there.
    TOPIC_ALREADY_EXISTS = 36;
    /// The number of partitions is none.
    INVALID_PARTITIONS = 37;
    /// There are not that many brokers.
    INVALID_REPLICATION_FACTOR = 38;
    /// The replicas that were asked for cannot be.
    INVALID_REPLICA_ASSIGNMENT = 39;
    /// A setting is none, or has no such value.
    INVALID_CONFIG = 40;
    /// The request makes no sense.
    INVALID_REQUEST = 42;
    /// Batches of the producer are missing before this one.
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45;
    /// The topic is not made for that.
    POLICY_VIOLATION = 44;
    /// A newer producer has taken the place of this one.
    INVALID_PRODUCER_EPOCH = 47;
    /// The disk failed, or what it holds is damaged.
    KAFKA_STORAGE_ERROR = 56;
    /// The group has members.
    NON_EMPTY_GROUP = 68;
    /// There is no such group.
    GROUP_ID_NOT_FOUND = 69;
    /// There is no such fetch session.
    FETCH_SESSION_ID_NOT_FOUND = 70;
    /// The client knows an older leader.
    FENCED_LEADER_EPOCH = 74;
    /// The client knows a newer leader.
    UNKNOWN_LEADER_EPOCH = 75;
    /// The member shall come again by the name that it is given.
    MEMBER_ID_REQUIRED = 79;
    /// Who keeps the partition first is away, or lacks records.
    PREFERRED_LEADER_NOT_AVAILABLE = 80;
    /// There is no room for more members.
    GROUP_MAX_SIZE_REACHED = 81;
    /// Another has taken the place of this static member.
    FENCED_INSTANCE_ID = 82;
    /// No replica of the partition is alive.
    ELIGIBLE_LEADERS_NOT_AVAILABLE = 83;
    /// It is as it should be.
    ELECTION_NOT_NEEDED = 84;
    /// Members of the group read the topic.
    GROUP_SUBSCRIBED_TO_TOPIC = 86;
    /// A record must not be as it is.
    INVALID_RECORD = 87;
    /// No topic has this id.
    UNKNOWN_TOPIC_ID = 100;
}

impl Value for ErrorCode {
    fn read(reader: &mut Reader, version: Version) -> Result<Self, Malformed> {
        Ok(Self(i16::read(reader, version)?))
    }

    fn write(&self, writer: &mut Writer, version: Version) {
        self.0.write(writer, version);
    }
}
