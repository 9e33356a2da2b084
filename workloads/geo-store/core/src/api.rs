//! Client requests and responses, shared by HTTP, gRPC and RESP.

use bytes::Bytes;
use quorate_wire::RefusalCause;

use crate::causal::{Dependencies, Dot};
use crate::pipeline::{Pipeline, Replies};

/// The longest key, field name, set element or idempotency key.
pub const MAX_NAME_BYTES: usize = 4 << 10;
/// The largest register value.
pub const MAX_VALUE_BYTES: usize = 1 << 20;
/// The most bytes of names and values in one request.
pub const MAX_REQUEST_BYTES: usize = 4 << 20;
/// The most bytes of names and values in one response. A longer collection is read in pages.
pub const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// The deepest nesting of maps.
pub const MAX_DEPTH: usize = 8;
/// The keys, elements or fields in a page, if an HTTP or gRPC client gives no limit.
pub const DEFAULT_PAGE_LIMIT: usize = 1000;
/// The refusal of a request that promises one winner, if it could have several.
pub const MULTIPLE_WINNERS: &str = "this request promises one winner, but replicas of a GeoStore could each grant it; \
    use a Cache or a RaftCluster for it, or accept that with spec.allowMultipleWinners: true";

/// The type of a key or map field. If concurrent writes create two types, the one listed last wins.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    strum::Display,
    strum::EnumString,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
pub enum DataType {
    /// A counter that only grows.
    GCounter,
    /// A counter with increments and decrements.
    PnCounter,
    /// A register in which the latest hybrid logical clock timestamp wins.
    LwwRegister,
    /// A register that keeps the highest number.
    MaxRegister,
    /// A register that keeps the lowest number.
    MinRegister,
    /// A JSON object in which the last writer wins per top-level field.
    JsonRegister,
    /// A register that keeps concurrent values as siblings.
    MvRegister,
    /// A set that only grows.
    GSet,
    /// A set in which a removed element cannot be added again.
    #[strum(serialize = "2p-set")]
    TwoPhaseSet,
    /// An observed-remove set: an add wins over a concurrent remove.
    OrSet,
    /// An observed-remove map whose fields have any of these types.
    OrMap,
    /// An observed-remove set whose members have scores. Only Redis commands write it.
    SortedSet,
    /// A cardinality estimate whose registers merge by their maximum. Only Redis commands write it.
    #[strum(serialize = "hyperloglog")]
    HyperLogLog,
    /// An observed-remove list that grows at both ends. Only Redis commands write it.
    List,
}

/// How many replicas, by default in the member's region, must fsync a write before it is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum WriteLevel {
    /// One replica.
    One,
    /// A majority.
    #[default]
    Quorum,
    /// All replicas.
    All,
    /// A majority in each of a majority of the regions, including the member's.
    MajorityRegions,
    /// A majority in every region.
    AllRegions,
}

/// How many replicas, by default in the member's region, a request reads from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub enum ReadLevel {
    /// One replica.
    #[default]
    One,
    /// A majority, with read repair.
    Quorum,
    /// A majority in each of a majority of the regions, including the member's.
    MajorityRegions,
    /// A majority in every region.
    AllRegions,
    /// The replica that runs the partition's Redis commands. Clients cannot name this level.
    #[strum(disabled)]
    First,
}

impl ReadLevel {
    /// Whether it reads from a majority in the member's region.
    #[must_use]
    pub fn needs_quorum(self) -> bool {
        !matches!(self, Self::One | Self::First)
    }
}

/// A client request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// What to do.
    pub command: Command,
    /// The consistency level of its writes.
    pub write: WriteLevel,
    /// The consistency level of its reads.
    pub read: ReadLevel,
    /// The client's session, if it wants session guarantees. A new session has no dependencies.
    pub session: Option<Dependencies>,
    /// The most [`Response::bytes`] that the client's member has memory for. A request whose
    /// response would be larger is undone, and fails with [`Error::NeedsReplyRoom`].
    pub reply_room: Option<usize>,
}

/// The body of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Operations on one key. Each sees the earlier ones. If one fails, none takes effect.
    Key {
        key: Bytes,
        /// The operations, in order.
        steps: Vec<Step>,
    },
    /// Lists keys in hash order, from one partition per request. Its result is [`Outcome::Keys`].
    Scan {
        /// 0, or the cursor of the previous page.
        cursor: u32,
        /// The page ends soon after this many keys.
        limit: usize,
    },
    /// Redis commands, which run on the first replica. Its result is [`Outcome::Redis`].
    Redis(Box<Pipeline>),
}

/// An operation on a key or on a field below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The names of nested map fields; empty for the key itself. A write creates the maps on its path.
    pub path: Vec<Bytes>,
    pub operation: Operation,
}

/// An operation. A write creates its target if that is absent, and fails if the target has another type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reads the value. Returns [`Outcome::Value`].
    Get {
        /// The expected type. It also selects the loser of a type conflict.
        data_type: Option<DataType>,
        /// Continues a set or map after this element or field: the `next` of the previous page.
        after: Option<Bytes>,
        /// The most elements or fields to return.
        limit: usize,
    },
    /// Reads type and expiry. Returns [`Outcome::Description`].
    Describe,
    /// Counts the elements of a set or the fields of a map, in linear time. Returns [`Outcome::Count`].
    Count(DataType),
    /// Tests set membership. Returns [`Outcome::Flags`].
    Contains(Vec<Bytes>),
    /// Fails the request with [`Error::PreconditionFailed`] unless the target's existence is as given. The check is local.
    Require {
        /// Whether the target must exist.
        exists: bool,
    },
    /// Adds to a counter. A PN-counter increment also applies to an LWW register that holds an integer. Returns
    /// [`Outcome::Counter`].
    Increment {
        /// The counter's type. `None` accepts either, and creates a PN-counter.
        data_type: Option<DataType>,
        /// The amount.
        by: i64,
        /// A retry with the same key is not applied again.
        idempotency_key: Option<Bytes>,
    },
    /// Adds elements to a set. Returns the number of new ones as [`Outcome::Count`].
    Add {
        /// The set's type. `None` accepts any, and creates an OR-set.
        data_type: Option<DataType>,
        elements: Vec<Bytes>,
    },
    /// Removes the observed elements from a set. Returns their number as [`Outcome::Count`].
    Remove(Vec<Bytes>),
    /// Writes a register. The value of a max or min register is a decimal number. Returns [`Outcome::Done`].
    Set {
        /// The register's type. `None` accepts any, and creates an LWW register.
        data_type: Option<DataType>,
        /// The value. For a JSON register it is an object whose fields are written; `null` removes a field.
        value: Bytes,
        /// For an MV register, the siblings that this value replaces, from an earlier read. `None` replaces none.
        context: Option<Context>,
        /// For an LWW or JSON register, the timestamp in Unix milliseconds, in place of the member's clock.
        timestamp_ms: Option<u64>,
    },
    /// Removes all observed updates of the target, including its expiry. Returns [`Outcome::Count`]: 1 if it existed, else 0.
    Delete,
    /// Sets a key's expiry time in Unix milliseconds, or removes it. Returns [`Outcome::Count`]: 1 if it took effect, else 0.
    Expire(Option<u64>),
}

impl Request {
    /// Whether the request may change data.
    #[must_use]
    pub fn is_write(&self) -> bool {
        self.command.is_write()
    }

    /// The operations of a [`Command::Key`].
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.command.operations()
    }
}

impl Command {
    /// Whether it may change data.
    #[must_use]
    pub fn is_write(&self) -> bool {
        use Operation::{Add, Delete, Expire, Increment, Remove, Set};
        if let Self::Redis(pipeline) = self {
            return pipeline.writes > 0;
        }
        self.operations().any(|it| {
            matches!(
                it,
                Increment { .. } | Add { .. } | Remove(_) | Set { .. } | Delete | Expire(_)
            )
        })
    }

    /// Whether it is a write that has no effect on a replica that lacks earlier writes, or that has a later one.
    ///
    /// Such a write first compares its rows with as many replicas as it writes to. A later request can overtake it meanwhile.
    #[must_use]
    pub fn reads_before_writing(&self) -> bool {
        use Operation::{Add, Delete, Expire, Increment, Remove, Set};
        let has = |matches: fn(&Operation) -> bool| self.operations().any(matches);
        let only_removes = has(|it| matches!(it, Delete | Remove(_) | Expire(_)))
            && !has(|it| matches!(it, Set { .. } | Add { .. } | Increment { .. }));
        only_removes
            || self.has_idempotency_key()
            || has(|it| matches!(it, Set { timestamp_ms, .. } if timestamp_ms.is_some()))
    }

    /// Whether it replaces or removes the updates that its replica has. It too compares its rows first, so that it observes
    /// what its region has acknowledged, but no later request overtakes it.
    #[must_use]
    pub fn overwrites(&self) -> bool {
        use Operation::{Delete, Expire, Remove, Set};
        self.operations()
            .any(|it| matches!(it, Set { .. } | Delete | Remove(_) | Expire(_)))
    }

    /// Whether one of its increments has an idempotency key.
    #[must_use]
    pub fn has_idempotency_key(&self) -> bool {
        use Operation::Increment;
        self.operations()
            .any(|it| matches!(it, Increment { idempotency_key, .. } if idempotency_key.is_some()))
    }

    pub(crate) fn operations(&self) -> impl Iterator<Item = &Operation> {
        let steps = match self {
            Self::Key { steps, .. } => steps.as_slice(),
            Self::Scan { .. } | Self::Redis(_) => &[],
        };
        steps.iter().map(|step| &step.operation)
    }
}

/// The siblings of an MV register that a read returned: the dot of each, and its index among its actor's siblings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Context(pub Vec<(Dot, u16)>);

/// The response to a successful request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// One outcome per step.
    pub outcomes: Vec<Outcome>,
    /// The session for the client's next request, if this one had a session.
    pub session: Option<Dependencies>,
}

impl Response {
    /// The approximate memory of its values and Redis replies.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.outcomes.iter().map(Outcome::bytes).sum()
    }
}

/// The result of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Success without a value.
    Done,
    /// A number of elements, fields or keys.
    Count(u64),
    /// A counter's new value.
    Counter(i128),
    /// Whether each element is in the set.
    Flags(Vec<bool>),
    /// The target's description, if it exists.
    Description(Option<Description>),
    /// The target, if it exists.
    Value(Option<Item>),
    /// A page of a scan.
    Keys {
        /// The keys and their types.
        keys: Vec<(Bytes, DataType)>,
        /// The next cursor; 0 at the end.
        cursor: u32,
    },
    /// The replies to Redis commands.
    Redis(Replies),
}

impl Outcome {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Redis(replies) => replies.output.len(),
            Self::Value(Some(item)) => item.bytes(),
            Self::Keys { keys, .. } => keys.iter().map(|(key, _)| name_bytes(key)).sum(),
            _ => 0,
        }
    }
}

impl Item {
    fn bytes(&self) -> usize {
        let field_bytes = |(name, item): &(Bytes, Self)| name_bytes(name) + item.bytes();
        size_of::<Self>()
            + match &self.value {
                Value::Counter(_) => 0,
                Value::Register(value) => value.len(),
                Value::Siblings(values, _) | Value::Set(values) => {
                    values.iter().map(name_bytes).sum()
                }
                Value::Map(fields) => fields.iter().map(field_bytes).sum(),
            }
    }
}

fn name_bytes(name: &Bytes) -> usize {
    size_of::<Bytes>() + name.len()
}

/// What a key or field is. An OR-set or map without elements does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Description {
    /// Its type.
    pub data_type: DataType,
    /// The other types that concurrent writes created. A read that names one returns its value.
    pub conflicting_types: Vec<DataType>,
    /// When the key expires, in Unix milliseconds.
    pub expires_at_ms: Option<u64>,
}

/// A key or field with its value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Item {
    /// Its type and expiry.
    pub description: Description,
    pub value: Value,
    /// Where the next page of a set or map begins, if this one is incomplete.
    pub next: Option<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    /// A counter. Merged counters can exceed 64 bits.
    Counter(i128),
    /// An LWW, max, min or JSON register.
    Register(Bytes),
    /// An MV register.
    Siblings(Vec<Bytes>, Context),
    /// A set's elements, in byte order.
    Set(Vec<Bytes>),
    /// A map's fields, in byte order. Also a sorted set's scores, a list's elements by position,
    /// and a HyperLogLog's groups of registers.
    Map(Vec<(Bytes, Item)>),
}

/// Why a request failed. Only after [`Error::Timeout`] may a write have taken effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The operation does not fit the target's type.
    #[error("{0}")]
    WrongType(String),
    /// The increment would take the counter out of the signed 64-bit range.
    #[error("the increment would overflow a signed 64-bit integer")]
    Overflow,
    /// The register that was incremented does not hold an integer.
    #[error("the value is not an integer")]
    NotAnInteger,
    /// A size limit is exceeded.
    #[error("{0}")]
    TooLarge(String),
    /// The request is malformed, or has a far-future timestamp or a forged token.
    #[error("{0}")]
    Invalid(String),
    /// An [`Operation::Require`] did not hold.
    #[error("the precondition does not hold")]
    PreconditionFailed,
    /// The replica did not receive the session's earlier updates in time.
    #[error(
        "this region has not yet received updates that the session has seen; retry, or continue without the session token"
    )]
    SessionTimeout,
    /// Too few replicas are reachable, or the member is overloaded or out of disk space.
    #[error("{0}")]
    Unavailable(String),
    /// The member has not received its first copy of the key's partition.
    #[error(
        "this member is still copying its data from other replicas; retry, or use another region"
    )]
    Loading,
    /// The response would have this size, which exceeds [`Request::reply_room`]. The listener
    /// reserves that much, and repeats the request.
    #[error("the reply of {0} bytes does not fit the memory that is reserved for it; retry")]
    NeedsReplyRoom(usize),
    /// Too few replicas acknowledged in time. The write may still take effect.
    #[error("{0}")]
    Timeout(String),
}

impl Error {
    /// Classifies the error for the member's count of refusals.
    pub fn cause(&self) -> RefusalCause {
        match self {
            Self::WrongType(_)
            | Self::Overflow
            | Self::NotAnInteger
            | Self::TooLarge(_)
            | Self::Invalid(_)
            | Self::PreconditionFailed => RefusalCause::Invalid,
            // The client chose to wait for another region. A lost region is a problem of its own.
            Self::SessionTimeout => RefusalCause::Invalid,
            Self::Unavailable(_) | Self::Loading | Self::Timeout(_) => RefusalCause::Unavailable,
            Self::NeedsReplyRoom(_) => RefusalCause::Overloaded,
        }
    }
}
