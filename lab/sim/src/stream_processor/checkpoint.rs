//! Reads the state in a checkpoint's files, without the code that the workers load it with.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use prost::encoding::decode_varint;
use quorate_stream_processor_core::metadata::Segment;
use quorate_stream_processor_core::state_keys::CONNECTOR_SLOT;
use quorate_stream_processor_core::{MemoryCheckpoints, Metadata};

#[derive(Message)]
struct SourceSnapshot {
    #[prost(message, repeated, tag = "1")]
    topics: Vec<TopicSnapshot>,
}

#[derive(Message)]
struct TopicSnapshot {
    #[prost(string, tag = "2")]
    topic: String,
    #[prost(message, repeated, tag = "4")]
    partitions: Vec<PartitionSnapshot>,
}

#[derive(Message)]
pub struct PartitionSnapshot {
    #[prost(int32, tag = "1")]
    pub index: i32,
    #[prost(int64, tag = "2")]
    pub next: i64,
    #[prost(sint64, tag = "4")]
    pub watermark: i64,
}

/// The entries of all key groups. A key starts with its key group and its slot.
#[derive(Default, PartialEq)]
pub struct CheckpointState(pub BTreeMap<Bytes, Bytes>);

fn slot_of(key: &[u8]) -> u32 {
    u32::from_be_bytes([key[1], key[2], key[3], key[4]])
}

/// Whether a key belongs to the current script. The others are deleted at any time.
pub fn is_in_use(key: &[u8], metadata: &Metadata) -> bool {
    let slot = slot_of(key);
    slot == CONNECTOR_SLOT || metadata.slots.values().any(|it| *it == slot)
}

impl CheckpointState {
    pub fn load(metadata: &Metadata, files: &MemoryCheckpoints) -> Self {
        let mut state = Self::default();
        for segment in &metadata.segments {
            state.apply(segment, files);
        }
        state.0.retain(|key, _| is_in_use(key, metadata));
        state
    }

    pub fn apply(&mut self, segment: &Segment, files: &MemoryCheckpoints) {
        let files = files.files();
        let mut records = Vec::new();
        for file in 0..segment.files {
            let content = files
                .get(&segment.file_name(file))
                .expect("a checkpoint's files were written");
            // Between the format version and the checksum.
            records.extend_from_slice(&content[1..content.len() - 4]);
        }
        let mut records = Bytes::from(records);
        while !records.is_empty() {
            let [key, value] =
                [(); 2].map(|()| decode_varint(&mut records).expect("a length") as usize);
            let key = records.split_to(key);
            let value = value.checked_sub(1).map(|length| records.split_to(length));
            if segment.groups.contains(key[0].into()) {
                match value {
                    Some(value) => self.0.insert(key, value),
                    None => self.0.remove(&key),
                };
            }
        }
    }

    /// The position of each source partition, with its topic.
    pub fn sources(&self) -> Vec<(String, PartitionSnapshot)> {
        // The pages of all key groups, since concatenated messages decode as one.
        let mut pages = Vec::new();
        for (key, page) in &self.0 {
            if slot_of(key) == CONNECTOR_SLOT && key[5] == 0 {
                pages.extend_from_slice(page);
            }
        }
        let snapshot = SourceSnapshot::decode(&pages[..]).expect("the sources' snapshots decode");
        let mut sources = Vec::new();
        for TopicSnapshot { topic, partitions } in snapshot.topics {
            sources.extend(partitions.into_iter().map(|it| (topic.clone(), it)));
        }
        sources
    }
}
