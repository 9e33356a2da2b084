//! The state of a worker that an old directive or frame must not change.
//!
//! The rows of a frame take effect only in the next poll. The checks of the output cover them.

use bytes::Bytes;
use prost::Message;
use quorate_kafka_client::Reply;
use quorate_stream_processor_core::Input;

use super::state::World;

#[derive(Message)]
struct Envelope {
    #[prost(message, optional, tag = "2")]
    directive: Option<DirectiveHeader>,
}

/// The report that a directive answers, and the version of its coordinator's metadata.
#[derive(Message)]
pub(super) struct DirectiveHeader {
    #[prost(fixed64, tag = "2")]
    incarnation: u64,
    #[prost(uint64, tag = "3")]
    sequence: u64,
    #[prost(uint64, tag = "4")]
    version: u64,
}

impl DirectiveHeader {
    pub fn of(message: &[u8]) -> Option<Self> {
        let envelope = Envelope::decode(message).expect("the message decodes");
        envelope.directive
    }
}

impl World {
    /// Notes a directive that the worker has just taken.
    pub(super) fn note_directive(&mut self, at: usize, directive: &DirectiveHeader) {
        let process = self.process_mut(at);
        if directive.incarnation == process.incarnation
            && directive.version == process.worker.metadata().version
        {
            process.directed_sequence = process.directed_sequence.max(directive.sequence);
        }
    }

    pub(super) fn state_for_replay(&mut self, at: usize, message: &Bytes) -> String {
        // The status depends on the time of the latest input, so one without any effect comes first.
        let unexpected = Reply {
            id: u64::MAX,
            result: Ok(Bytes::new()),
        };
        self.step_worker(at, Input::Kafka(unexpected));
        let process = self.process(at);
        let status = process.worker.status();
        let version = process.worker.metadata().version;
        let state = format!("{version} {:?} {}", status.owned, status.buffered_bytes);
        if let Some(directive) = DirectiveHeader::of(message) {
            // A worker cannot order the directives that answer its latest report.
            if directive.incarnation == process.incarnation
                && directive.sequence >= process.directed_sequence
            {
                return state;
            }
            self.counters.add("directives replayed after newer ones");
        }
        format!(
            "{state} {} {} {:?}",
            status.standby_key_groups, status.is_drained, status.job
        )
    }
}
