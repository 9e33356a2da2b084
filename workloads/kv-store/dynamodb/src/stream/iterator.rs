//! Sequence numbers and shard iterators. Both are valid on every member.

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_kv_store_core::changelog::Position;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::layout;
use crate::table::stream::Shard;

const ITERATOR_TTL_MS: u64 = 15 * 60_000;

/// It is unique in the stream, and higher in a child than in its parent.
pub fn sequence_number(shard: Shard, position: Position) -> String {
    format!("{}{position:020}", sequence_prefix(shard))
}

/// The inverse of [`sequence_number`].
pub fn position(shard: Shard, sequence_number: &str) -> Result<Position> {
    let digits = sequence_number
        .trim_start_matches('0')
        .strip_prefix(&sequence_prefix(shard));
    let position = digits
        .filter(|it| it.len() == 20)
        .and_then(|it| it.parse().ok());
    position.ok_or_else(|| {
        Error::validation(format!(
            "Invalid SequenceNumber: {sequence_number} is not of this shard"
        ))
    })
}

/// The fixed width lets clients compare sequence numbers as strings too.
fn sequence_prefix(shard: Shard) -> String {
    format!("1{:04}", shard.0)
}

#[derive(Serialize, Deserialize)]
pub struct ShardIterator {
    pub arn: String,
    pub shard_id: String,
    /// `None` at the trim horizon.
    pub after: Option<Position>,
    pub issued_at_ms: u64,
}

impl ShardIterator {
    pub fn encode(&self) -> String {
        BASE64_STANDARD.encode(layout::encode_record(self))
    }

    pub fn decode(text: &str, now_ms: u64) -> Result<Self> {
        let bytes = BASE64_STANDARD.decode(text).ok();
        let iterator: Self = bytes
            .and_then(|bytes| layout::decode_record(&bytes).ok())
            .ok_or_else(|| Error::validation("Invalid ShardIterator"))?;
        if now_ms.saturating_sub(iterator.issued_at_ms) > ITERATOR_TTL_MS {
            return Err(Error::new(
                "ExpiredIteratorException",
                "The iterator is older than 15 minutes; call GetShardIterator again",
            ));
        }
        Ok(iterator)
    }
}
