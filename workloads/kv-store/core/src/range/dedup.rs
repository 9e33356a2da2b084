//! Deduplicates retried writes.
//!
//! A range keeps a response until its origin reports the request as complete, and then rejects the
//! request's ID. A delayed duplicate is therefore detected without a clock.

use bytes::Bytes;

use super::layout::{Result, Space, decode, encode, split_numbered};
use super::request_id::RequestId;
use super::response::{Outcome, Response};
use super::writer::RangeWriter;

/// A range forgets an origin only if this many others have written since, and the origin has been
/// idle for [`ORIGIN_LIFETIME_MS`]. A clock jump alone forgets nothing.
pub(super) const MIN_ORIGINS: usize = 256;
pub(super) const ORIGIN_LIFETIME_MS: u64 = 24 * 3_600_000;

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Origin {
    #[prost(uint64, tag = "1")]
    pub first_incomplete: u64,
    #[prost(message, repeated, tag = "2")]
    pub inline: Vec<Completion>,
    /// No higher sequence number has a row in [`Space::Response`].
    #[prost(uint64, tag = "3")]
    pub last_spilled: u64,
    #[prost(uint64, tag = "4")]
    pub last_write_ms: u64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Completion {
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    #[prost(message, required, tag = "2")]
    pub response: Response,
}

fn response_key(origin: u64, sequence: u64) -> Vec<u8> {
    Space::Response.numbered(origin, &sequence.to_be_bytes())
}

impl RangeWriter<'_, '_, '_> {
    /// Returns the request's earlier response, or else runs it.
    pub fn once(
        &mut self,
        id: RequestId,
        run: impl FnOnce(&mut Self) -> Result<Outcome>,
    ) -> Result<Response> {
        let row = Space::Origin.numbered(id.origin, b"");
        let stored = self.get::<Origin>(&row)?;
        if stored.is_none() {
            self.forget_idle_origins()?;
        }
        let mut origin = stored.unwrap_or_default();
        if id.sequence < origin.first_incomplete {
            return Ok(Outcome::Rejected(()).into());
        }
        if let Some(earlier) = origin.inline.iter().find(|it| it.sequence == id.sequence) {
            return Ok(earlier.response.clone());
        }
        if id.sequence <= origin.last_spilled
            && let Some(response) = self.get(&response_key(id.origin, id.sequence))?
        {
            return Ok(response);
        }
        // Failures are kept too: a duplicate must not succeed after the client has seen one.
        let response: Response = match run(self)? {
            locked @ Outcome::Locked(_) => return Ok(locked.into()),
            outcome => outcome.into(),
        };
        origin.inline.push(Completion {
            sequence: id.sequence,
            response: response.clone(),
        });
        origin.last_write_ms = self.now_ms;
        self.store_origin(id.origin, origin, id.first_incomplete)?;
        Ok(response)
    }

    /// Adds an origin's row from a merged range.
    pub fn merge_origin(&mut self, row: &[u8], value: Bytes) -> Result<()> {
        let other: Origin = decode(value)?;
        let mut origin = self.get::<Origin>(row)?.unwrap_or_default();
        let first_incomplete = origin.first_incomplete.max(other.first_incomplete);
        origin.first_incomplete = origin.first_incomplete.min(other.first_incomplete);
        origin.last_spilled = origin.last_spilled.max(other.last_spilled);
        origin.last_write_ms = origin.last_write_ms.max(other.last_write_ms);
        origin.inline.extend(other.inline);
        origin.inline.sort_by_key(|it| it.sequence);
        origin.inline.dedup_by_key(|it| it.sequence);
        self.store_origin(split_numbered(row).0, origin, first_incomplete)
    }

    fn store_origin(&mut self, id: u64, mut origin: Origin, first_incomplete: u64) -> Result<()> {
        if first_incomplete > origin.first_incomplete {
            if origin.first_incomplete <= origin.last_spilled {
                self.delete_rows(
                    &response_key(id, origin.first_incomplete),
                    &response_key(id, first_incomplete),
                )?;
            }
            origin.first_incomplete = first_incomplete;
            origin.inline.retain(|it| it.sequence >= first_incomplete);
        }
        let excess = origin
            .inline
            .len()
            .saturating_sub(self.limits.max_inline_responses);
        for Completion { sequence, response } in origin.inline.drain(..excess) {
            self.txn.put(&response_key(id, sequence), encode(&response));
            origin.last_spilled = origin.last_spilled.max(sequence);
        }
        self.txn
            .put(&Space::Origin.numbered(id, b""), encode(&origin));
        Ok(())
    }

    fn forget_idle_origins(&mut self) -> Result<()> {
        let mut origins = Vec::new();
        for (row, value) in self.all_rows(Space::Origin)? {
            origins.push((decode::<Origin>(value)?.last_write_ms, row));
        }
        origins.sort();
        for (last_write_ms, row) in origins.into_iter().rev().skip(MIN_ORIGINS) {
            if self.now_ms.saturating_sub(last_write_ms) > ORIGIN_LIFETIME_MS {
                let (id, _) = split_numbered(&row);
                self.txn.delete(&row);
                self.delete_rows(&response_key(id, 0), &response_key(id, u64::MAX))?;
            }
        }
        Ok(())
    }
}
