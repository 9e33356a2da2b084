//! The protobuf messages between members. Any of them may be lost, repeated or reordered.

use bytes::Bytes;
use prost::Message;

use crate::group_set::GroupSet;
use crate::io::Effect;
use crate::metadata::{Lowering, Merge, Segment};

/// No message is larger.
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Envelope {
    #[prost(oneof = "Body", tags = "1, 2, 3, 4, 5")]
    pub body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Body {
    #[prost(message, tag = "1")]
    Report(Box<Report>),
    #[prost(message, tag = "2")]
    Directive(Directive),
    #[prost(message, tag = "3")]
    Frame(Frame),
    #[prost(message, tag = "4")]
    LookupRequest(LookupRequest),
    #[prost(message, tag = "5")]
    LookupResponse(LookupResponse),
}

impl Body {
    pub fn into_bytes(self) -> Bytes {
        Envelope { body: Some(self) }.encode_to_vec().into()
    }
}

/// A message as text, for the simulator's traces. It may contain users' data.
pub fn describe_message(message: &[u8]) -> String {
    format!(
        "{:?}",
        Envelope::decode(message).map(|envelope| envelope.body)
    )
}

/// A worker's heartbeat. It repeats everything that a new coordinator needs.
#[derive(Clone, PartialEq, Message)]
pub struct Report {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(fixed64, tag = "2")]
    pub(crate) incarnation: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) sequence: u64,
    /// Whether a follower has passed it on to the leader.
    #[prost(bool, tag = "4")]
    pub(crate) is_forwarded: bool,
    /// The cluster and the version of the worker's metadata.
    #[prost(fixed64, tag = "5")]
    pub(crate) cluster_id: u64,
    #[prost(uint64, tag = "6")]
    pub(crate) version: u64,
    #[prost(message, required, tag = "7")]
    pub(crate) progress: Progress,
    /// Its part of the checkpoint in progress, once that is durable.
    #[prost(message, optional, tag = "8")]
    pub(crate) delta: Option<Segment>,
    /// A durable base that is not in the metadata yet.
    #[prost(message, optional, tag = "9")]
    pub(crate) base: Option<Segment>,
    /// The epoch in the name of the base or merged delta that it writes or has written.
    #[prost(uint64, optional, tag = "10")]
    pub(crate) base_epoch: Option<u64>,
    /// The names of the segments of which it found a missing or corrupt copy.
    #[prost(string, repeated, tag = "11")]
    pub(crate) damaged: Vec<String>,
    /// Its key groups that it failed to load.
    #[prost(message, required, tag = "12")]
    pub(crate) unreadable: GroupSet,
    #[prost(message, repeated, tag = "13")]
    pub(crate) problems: Vec<Problem>,
    #[prost(int64, tag = "14")]
    pub(crate) unix_ms: i64,
    #[prost(uint64, tag = "15")]
    pub(crate) lag_records: u64,
    #[prost(uint64, tag = "16")]
    pub(crate) late_records: u64,
    #[prost(uint64, tag = "17")]
    pub(crate) undecodable_records: u64,
    /// The lowest watermark of its partitions, and that partition.
    #[prost(int64, tag = "18")]
    pub(crate) watermark_ms: i64,
    #[prost(string, optional, tag = "19")]
    pub(crate) watermark_held_by: Option<String>,
    /// Whether all its partitions are idle. The watermark is then the highest.
    #[prost(bool, tag = "20")]
    pub(crate) is_idle: bool,
    /// The highest watermark of its partitions, if that is ahead of its clock.
    #[prost(message, optional, tag = "21")]
    pub(crate) future_watermark: Option<FutureWatermark>,
    /// The inputs of stateful nodes that have had rows in this attempt.
    #[prost(message, repeated, tag = "22")]
    pub(crate) lateness: Vec<Lateness>,
    /// A durable merged delta that is not in the metadata yet.
    #[prost(message, optional, tag = "23")]
    pub(crate) merge: Option<Merge>,
    /// In a report that [`crate::Keepalive`] repeats, how long the worker's poll has taken so far.
    #[prost(uint64, tag = "24")]
    pub(crate) busy_ms: u64,
    /// The rows that its sources have emitted, and the records that they have skipped. It is always
    /// set, because a coordinator of release 0.6.0 tells 0 from an absent count.
    #[prost(uint64, optional, tag = "25")]
    pub(crate) input_records: Option<u64>,
    /// The undecodable records that the job has continued without.
    #[prost(uint64, tag = "26")]
    pub(crate) skipped_records: u64,
    /// The highest feature level of its version.
    #[prost(uint32, tag = "30")]
    pub(crate) level: u32,
}

impl Report {
    /// The first byte of a message with a report: field 1 of the envelope, with a length.
    const FIRST_BYTE: u8 = 1 << 3 | 2;

    /// Whether a message has a report, which must not wait behind rows or for the worker.
    pub fn is_in(message: &[u8]) -> bool {
        message.first() == Some(&Self::FIRST_BYTE)
    }

    /// The report in a message, if it has a valid one.
    pub fn from_message(message: &Bytes) -> Option<Box<Self>> {
        if !Self::is_in(message) {
            return None;
        }
        match Envelope::decode(message.clone()).ok()?.body? {
            Body::Report(report) => Some(report),
            _ => None,
        }
    }

    /// The effect that delivers the report to a member, which may be its sender.
    pub(crate) fn send_to(&self, member: String) -> Effect {
        let report = Box::new(self.clone());
        if member == self.name {
            Effect::Report(report)
        } else {
            Effect::Send(member, Body::Report(report).into_bytes())
        }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FutureWatermark {
    #[prost(int64, tag = "1")]
    pub time_ms: i64,
    /// Names the record that set it.
    #[prost(string, tag = "2")]
    pub record: String,
}

/// The recent rows of one input of a stateful node on one worker. Times are Unix milliseconds.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Lateness {
    /// The node's ID.
    #[prost(string, tag = "1")]
    pub node: String,
    #[prost(uint32, tag = "2")]
    pub input: u32,
    /// When the last row arrived that was not late.
    #[prost(int64, optional, tag = "3")]
    pub on_time_ms: Option<i64>,
    /// The number of late rows since then, and when the last of them arrived.
    #[prost(uint64, tag = "4")]
    pub late_rows: u64,
    #[prost(int64, optional, tag = "5")]
    pub late_ms: Option<i64>,
}

/// The part of a [`Report`] whose changes are sent at once.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Progress {
    /// The worker ID, or 0 outside an attempt.
    #[prost(uint64, tag = "1")]
    pub worker_id: u64,
    /// The newest completed checkpoint that it knows.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The key groups whose local state is at that checkpoint.
    #[prost(message, required, tag = "3")]
    pub current: GroupSet,
    /// Whether it has loaded its key groups in this attempt, and their first offsets are fixed.
    #[prost(bool, tag = "4")]
    pub is_restored: bool,
    /// Whether it can process the next barrier at once.
    #[prost(bool, tag = "5")]
    pub is_ready: bool,
    /// Whether all input has ended, and its output is published.
    #[prost(bool, tag = "6")]
    pub is_finished: bool,
    #[prost(bool, tag = "7")]
    pub is_draining: bool,
    /// A checkpoint that should not wait for the interval.
    #[prost(uint64, tag = "8")]
    pub wanted_epoch: u64,
    #[prost(bool, tag = "9")]
    pub wants_rebalance: bool,
    /// Whether it exports a savepoint.
    #[prost(bool, tag = "10")]
    pub pins_files: bool,
    /// Whether the report has a delta, and a base or a merge.
    #[prost(bool, tag = "11")]
    pub has_delta: bool,
    #[prost(bool, tag = "12")]
    pub has_base: bool,
    #[prost(message, optional, tag = "13")]
    pub wanted_lowering: Option<Lowering>,
    /// The key groups that it has loaded once, and that lack only the checkpoints since.
    #[prost(message, required, tag = "14")]
    pub catching_up: GroupSet,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Problem {
    #[prost(string, tag = "1")]
    pub code: String,
    #[prost(string, tag = "2")]
    pub message: String,
    /// Whether the job cannot continue until the user acts.
    #[prost(bool, tag = "3")]
    pub halts: bool,
    /// The member that does not answer, if that is the problem.
    #[prost(string, optional, tag = "4")]
    pub silent_peer: Option<String>,
    /// Whether it is only that a source topic does not exist yet.
    #[prost(bool, tag = "5")]
    pub awaits_topic: bool,
}

/// The coordinator's heartbeat to one worker. Safety depends only on the metadata in it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Directive {
    #[prost(string, tag = "1")]
    pub coordinator: String,
    /// The process and the sequence number of the worker's latest report.
    #[prost(fixed64, tag = "2")]
    pub incarnation: u64,
    #[prost(uint64, tag = "3")]
    pub sequence: u64,
    /// The version of the metadata.
    #[prost(uint64, tag = "4")]
    pub version: u64,
    /// The encoded metadata, if the worker has reported another version.
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub metadata: Option<Bytes>,
    /// The key groups to keep up to date, as a standby or before a move.
    #[prost(message, required, tag = "6")]
    pub follow: GroupSet,
    /// The key groups whose files have too few copies.
    #[prost(message, required, tag = "7")]
    pub repair: GroupSet,
    /// The members that can store its files, best first.
    #[prost(string, repeated, tag = "8")]
    pub holders: Vec<String>,
    #[prost(uint32, tag = "9")]
    pub copies: u32,
    /// Whether a savepoint may need files that the metadata no longer lists.
    #[prost(bool, tag = "10")]
    pub pins_files: bool,
    /// Whether a draining worker has nothing left that it can hand over.
    #[prost(bool, tag = "11")]
    pub may_stop: bool,
    /// The `JobStatus` as JSON.
    #[prost(bytes = "bytes", tag = "12")]
    pub status: Bytes,
    /// The group's feature level. Only workers of release 0.6.0 read it.
    #[prost(uint32, tag = "13")]
    pub level: u32,
}

/// A packet of the channel between two workers.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Frame {
    /// Worker IDs.
    #[prost(uint64, tag = "1")]
    pub from: u64,
    #[prost(uint64, tag = "2")]
    pub to: u64,
    /// The fragment's number, from 1.
    #[prost(uint64, tag = "3")]
    pub sequence: u64,
    #[prost(message, optional, tag = "4")]
    pub fragment: Option<Fragment>,
    /// The sender has all fragments up to this one.
    #[prost(uint64, tag = "5")]
    pub received: u64,
    /// It has processed those up to this one, which returns their credit.
    #[prost(uint64, tag = "6")]
    pub consumed: u64,
    /// Asks whether the fragments up to this one have arrived.
    #[prost(uint64, tag = "7")]
    pub probe: u64,
    /// The probe that this frame answers.
    #[prost(uint64, tag = "8")]
    pub probed: u64,
}

/// A slice of an encoded [`Batch`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Fragment {
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
    #[prost(bool, tag = "3")]
    pub is_last: bool,
}

/// What one worker sends to another. The fields take effect in order.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Batch {
    /// The last delta of the key groups that move to the receiver.
    #[prost(message, optional, tag = "1")]
    pub handoff: Option<Handoff>,
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<Rows>,
    #[prost(message, repeated, tag = "3")]
    pub output: Vec<OutputChunk>,
    #[prost(message, repeated, tag = "7")]
    pub results: Vec<Results>,
    /// The sender's watermark of each node, or nothing if none has changed.
    #[prost(message, repeated, tag = "4")]
    pub watermarks: Vec<Watermark>,
    /// In this epoch, no more rows follow for the stages up to this one.
    #[prost(uint32, tag = "5")]
    pub barrier: u32,
    /// Whether the sender asks all sources, timers and paused work to stop.
    #[prost(bool, tag = "6")]
    pub is_congested: bool,
    /// Whether rows wait behind paused work at the sender, which stops only the sources.
    #[prost(bool, tag = "8")]
    pub has_backlog: bool,
    /// Absent if it has not changed in this epoch.
    #[prost(message, optional, tag = "9")]
    pub progress: Option<MergePosition>,
}

/// A worker's position in the time order of the merged sources.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct MergePosition {
    /// The time before which its whole backlog is decoded.
    #[prost(sint64, tag = "1")]
    pub decoded_ms: i64,
    /// Whether it decodes no more in this epoch.
    #[prost(bool, tag = "2")]
    pub is_final: bool,
    /// For each stage, the earliest time of the rows that this or an earlier stage will still emit.
    #[prost(sint64, repeated, tag = "3")]
    pub next_ms: Vec<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Handoff {
    #[prost(message, required, tag = "1")]
    pub groups: GroupSet,
    #[prost(bytes = "bytes", tag = "2")]
    pub records: Bytes,
}

/// Changes for one input of a stateful node.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Rows {
    #[prost(uint32, tag = "1")]
    pub node: u32,
    #[prost(uint32, tag = "2")]
    pub input: u32,
    /// Each change follows one byte with its key group.
    #[prost(bytes = "vec", tag = "3")]
    pub changes: Vec<u8>,
    /// The time of each change, if the node merges its input.
    #[prost(sint64, repeated, tag = "4")]
    pub times_ms: Vec<i64>,
}

/// Output of a stateful node, for the worker that merges it in time order.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Results {
    #[prost(uint32, tag = "1")]
    pub node: u32,
    #[prost(sint64, tag = "2")]
    pub time_ms: i64,
    #[prost(bytes = "vec", tag = "3")]
    pub changes: Vec<u8>,
}

/// Encoded records for a sink shard.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct OutputChunk {
    #[prost(uint32, tag = "1")]
    pub group: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub records: Bytes,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Watermark {
    #[prost(sint64, tag = "1")]
    pub time_ms: i64,
    /// An idle stream does not hold back the streams that it is merged with.
    #[prost(bool, tag = "2")]
    pub is_idle: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LookupRequest {
    #[prost(string, tag = "1")]
    pub from: String,
    #[prost(fixed64, tag = "2")]
    pub id: u64,
    /// The node.
    #[prost(fixed64, tag = "3")]
    pub fingerprint: u64,
    /// An encoded row.
    #[prost(bytes = "vec", tag = "4")]
    pub key: Vec<u8>,
    #[prost(uint32, tag = "5")]
    pub limit: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LookupResponse {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// Encoded rows, or nothing if they exceed the size of a message.
    #[prost(bytes = "vec", optional, tag = "2")]
    pub rows: Option<Vec<u8>>,
}
