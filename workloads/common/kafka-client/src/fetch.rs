//! Fetch requests, and the batches in their responses.

use bytes::Bytes;
use quorate_kafka::apis::*;
use quorate_kafka::{AbortedFilter, Batch, BatchError, BatchHeader, READ_COMMITTED};

use crate::client::{Client, Partition, by_topic};
use crate::error::{Error, Result, check, check_partition};

const MAX_FETCH_BYTES: i32 = 8 << 20;

/// The settings of a fetch.
#[derive(Clone, Copy)]
pub struct FetchOptions {
    /// How long a leader without new records waits.
    pub wait_ms: i32,
    /// The size limit of each partition. The response's first batch may exceed it.
    pub partition_bytes: i32,
    /// The isolation level.
    pub isolation: i8,
}

impl Default for FetchOptions {
    fn default() -> Self {
        Self {
            wait_ms: 0,
            partition_bytes: MAX_FETCH_BYTES,
            isolation: READ_COMMITTED,
        }
    }
}

/// One partition's part of a response.
pub struct Fetched {
    /// The complete batches. Markers and aborted batches are empty, and keep their offsets.
    pub batches: Vec<FetchedBatch>,
    /// The end of what the isolation level can read.
    pub end: i64,
    /// The high watermark, which includes open transactions.
    pub high_watermark: i64,
}

/// A batch whose checksum has been verified.
pub struct FetchedBatch {
    pub(crate) header: BatchHeader,
    pub(crate) bytes: Bytes,
}

impl FetchedBatch {
    /// The batch. It may begin before the requested offset.
    pub fn batch(&self) -> Batch<'_> {
        Batch {
            header: self.header,
            bytes: &self.bytes,
        }
    }

    /// The offset after it.
    pub fn next_offset(&self) -> i64 {
        self.header.last_offset() + 1
    }
}

impl Client {
    /// Fetches from these offsets of partitions that one broker leads.
    pub async fn fetch(
        &self,
        leader: i32,
        offsets: &[(Partition, i64)],
        options: FetchOptions,
    ) -> Result<Vec<(Partition, Result<Fetched>)>> {
        let response = self.request(leader, 12, &request(offsets, options)).await?;
        check(response.error, "a fetch from", "a broker")?;
        let mut found = Vec::new();
        for topic in response.topics {
            for partition in topic.partitions {
                let id = (topic.name.clone(), partition.index);
                found.push((id, split(&topic.name, partition, options.isolation)));
            }
        }
        Ok(found)
    }
}

fn request(offsets: &[(Partition, i64)], options: FetchOptions) -> FetchRequest {
    let partitions = offsets.iter().map(|&((ref topic, index), offset)| {
        let max_bytes = options.partition_bytes;
        (
            topic.as_str(),
            FetchPartition {
                index,
                offset,
                max_bytes,
                ..FetchPartition::default()
            },
        )
    });
    FetchRequest {
        max_wait_ms: options.wait_ms,
        min_bytes: 1,
        max_bytes: MAX_FETCH_BYTES,
        isolation: options.isolation,
        topics: by_topic(partitions)
            .map(|(name, partitions)| FetchTopic {
                name,
                id: 0,
                partitions,
            })
            .collect(),
        ..FetchRequest::default()
    }
}

fn split(topic: &str, found: FetchedPartition, isolation: i8) -> Result<Fetched> {
    check_partition(found.error, topic, found.index)?;
    let mut aborted = AbortedFilter::new(found.aborted.unwrap_or_default());
    let (mut rest, mut batches) = (found.records.unwrap_or_default(), Vec::new());
    loop {
        let (mut header, is_visible) = match Batch::parse(&rest) {
            Ok(batch) => (batch.header, aborted.is_visible(&batch)),
            // The size limit may cut the last batch.
            Err(BatchError::Truncated { .. }) => break,
            // The next fetch starts at the corrupt batch, and reports it.
            Err(_) if !batches.is_empty() => break,
            Err(error) => {
                return Err(Error::Fatal(format!(
                    "partition {} of {topic}: {error}",
                    found.index
                )));
            }
        };
        let mut bytes = rest.split_to(header.length);
        if !is_visible {
            bytes = header.empty_batch().into();
            header = BatchHeader::read(&bytes).expect("a copy of a valid header");
        }
        batches.push(FetchedBatch { header, bytes });
    }
    let high_watermark = found.high_watermark;
    let end = if isolation == READ_COMMITTED {
        found.last_stable
    } else {
        high_watermark
    };
    Ok(Fetched {
        batches,
        end,
        high_watermark,
    })
}

#[cfg(test)]
mod tests {
    use quorate_kafka::{NewRecord, ProducerStamp, build_batch};

    use super::*;

    fn next_offsets(records: Vec<u8>) -> Result<Vec<i64>> {
        let found = FetchedPartition {
            records: Some(records.into()),
            ..FetchedPartition::default()
        };
        let batches = split("t", found, READ_COMMITTED)?.batches;
        Ok(batches.iter().map(FetchedBatch::next_offset).collect())
    }

    #[test]
    fn the_position_passes_a_compacted_tail() {
        let batch = build_batch(&[NewRecord::default()], ProducerStamp::NONE);
        let gap = Batch::parse(&batch).unwrap().header.spanning_to(9);
        assert_eq!(next_offsets(gap.empty_batch()), Ok(vec![10]));
    }

    #[test]
    fn a_truncated_batch_is_left_out_and_a_corrupt_one_is_reported() {
        let mut batch = build_batch(&[NewRecord::default()], ProducerStamp::NONE);
        for end in 0..batch.len() {
            assert_eq!(next_offsets([&batch, &batch[..end]].concat()), Ok(vec![1]));
        }
        *batch.last_mut().unwrap() ^= 1;
        assert!(
            next_offsets(batch)
                .unwrap_err()
                .to_string()
                .contains("checksum")
        );
    }
}
