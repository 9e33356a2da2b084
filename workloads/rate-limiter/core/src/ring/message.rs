//! The request and response by which a RateLimiter member forwards counter operations to the member that owns the counters. Both
//! hold fixed-size records after a correlation number.
//!
//! A request names the ring version under which the recipient is the owner. A recipient on another version rejects it and
//! returns its own ring, so both move to the newer one before anything is decided.

use super::Ring;
use crate::codec::{Malformed, Reader, index_of, put_quota, put_text};
use crate::{Action, CounterOp, DecisionMode, OnPartition, OpResult, Sharing, Source};

/// The first byte of a request. Notifications use other values.
pub(crate) const KIND: u8 = 0;

/// In wire order.
const ON_PARTITION: [OnPartition; 3] = [OnPartition::Local, OnPartition::Deny, OnPartition::Allow];
/// In wire order.
const ACTIONS: [Action; 3] = [Action::Consume, Action::Refund, Action::ForceConsume];

/// Asks an owner to decide operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecideRequest {
    /// The correlation number, echoed in the response.
    pub number: u64,
    /// The ring version under which the recipient owns the counters.
    pub version: u64,
    /// Whether to consume, reserve, commit or only report.
    pub mode: DecisionMode,
    /// Sorted by `descriptor`. At most 65,535.
    pub ops: Vec<CounterOp>,
}

/// The owner's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecideResponse {
    /// The request's number.
    pub number: u64,
    /// One result per operation, or the responder's ring if it may not decide all of them now.
    pub results: Result<Vec<OpResult>, Ring>,
}

impl DecideRequest {
    /// Encodes the request.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(28 + 53 * self.ops.len());
        out.push(KIND);
        out.extend(self.number.to_be_bytes());
        out.extend(self.version.to_be_bytes());
        let (purpose, request) = match self.mode {
            DecisionMode::Decide => (0, 0),
            DecisionMode::Explain => (1, 0),
            DecisionMode::Reserve(request) => (2, request),
            DecisionMode::Commit(request) => (3, request),
        };
        out.push(purpose);
        out.extend(request.to_be_bytes());
        out.extend((self.ops.len() as u16).to_be_bytes());
        for op in &self.ops {
            out.extend((op.descriptor as u16).to_be_bytes());
            out.extend(op.key.to_be_bytes());
            out.extend(op.shard_key.to_be_bytes());
            out.extend(op.cost.to_be_bytes());
            out.push(index_of(&ACTIONS, &op.action));
            out.push(u8::from(op.is_shadow));
            out.push(index_of(&ON_PARTITION, &op.on_partition));
            put_quota(&mut out, &op.quota);
        }
        out
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// The bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader(bytes);
        reader.one_of(&[KIND])?;
        let (number, version) = (reader.u64()?, reader.u64()?);
        let purpose = match (reader.u8()?, reader.u64()?) {
            (0, 0) => DecisionMode::Decide,
            (1, 0) => DecisionMode::Explain,
            (2, request) => DecisionMode::Reserve(request),
            (3, request) => DecisionMode::Commit(request),
            _ => return Err(Malformed),
        };
        let count = reader.u16()?;
        let ops = reader.read_to_end(count, op)?;
        let is_sorted = ops.is_sorted_by_key(|op| op.descriptor);
        is_sorted
            .then_some(Self {
                number,
                version,
                mode: purpose,
                ops,
            })
            .ok_or(Malformed)
    }
}

fn op(reader: &mut Reader<'_>) -> Result<CounterOp, Malformed> {
    Ok(CounterOp {
        descriptor: reader.u16()?,
        rule: None,
        key: u128::from_be_bytes(reader.bytes()?),
        shard_key: reader.u64()?,
        cost: reader.u32()?,
        action: reader.one_of(&ACTIONS)?,
        is_shadow: reader.one_of(&[false, true])?,
        on_partition: reader.one_of(&ON_PARTITION)?,
        // The sender handles these.
        sharing: Sharing::Owner,
        reserved: 0,
        quota: reader.quota()?,
    })
}

impl DecideResponse {
    /// Encodes the response.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let op_results = self.results.as_deref().unwrap_or_default();
        let mut out = Vec::with_capacity(11 + 38 * op_results.len());
        out.extend(self.number.to_be_bytes());
        out.push(u8::from(self.results.is_ok()));
        if let Err(ring) = &self.results {
            put_ring(&mut out, ring);
            return out;
        }
        out.extend((op_results.len() as u16).to_be_bytes());
        for op_result in op_results {
            out.push(u8::from(op_result.is_within_limit));
            out.push(u8::from(op_result.is_out_of_capacity));
            out.extend(op_result.remaining.to_be_bytes());
            out.extend(op_result.reset_after.to_be_bytes());
            out.extend(op_result.retry_after.unwrap_or(u64::MAX).to_be_bytes());
            out.extend(op_result.delay.to_be_bytes());
            out.extend(match op_result.source {
                Source::InDoubt(rest) => rest.to_be_bytes(),
                _ => [0; 8],
            });
        }
        out
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// The bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader(bytes);
        let number = reader.u64()?;
        let op_results = match reader.one_of(&[false, true])? {
            true => {
                let count = reader.u16()?;
                Ok(reader.read_to_end(count, op_result)?)
            }
            false => Err(ring(reader)?),
        };
        Ok(Self {
            number,
            results: op_results,
        })
    }
}

/// Encodes a ring.
pub(crate) fn put_ring(out: &mut Vec<u8>, ring: &Ring) {
    out.extend(ring.version.to_be_bytes());
    out.extend((ring.members.len() as u16).to_be_bytes());
    for (name, incarnation) in &ring.members {
        put_text(out, name);
        out.extend(incarnation.to_be_bytes());
    }
}

/// Decodes a ring, which must end the message.
pub(crate) fn ring(mut reader: Reader<'_>) -> Result<Ring, Malformed> {
    let (version, count) = (reader.u64()?, reader.u16()?);
    let members = reader.read_to_end(count, |reader| Ok((reader.text()?, reader.u64()?)))?;
    Ok(Ring {
        version,
        members: members.into_iter().collect(),
    })
}

fn op_result(reader: &mut Reader<'_>) -> Result<OpResult, Malformed> {
    Ok(OpResult {
        is_within_limit: reader.one_of(&[false, true])?,
        is_out_of_capacity: reader.one_of(&[false, true])?,
        remaining: reader.u32()?,
        reset_after: reader.u64()?,
        retry_after: Some(reader.u64()?).filter(|wait| *wait != u64::MAX),
        delay: reader.u64()?,
        source: match reader.u64()? {
            0 => Source::Counter,
            rest => Source::InDoubt(rest),
        },
    })
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use proptest::prelude::*;

    use super::*;
    use crate::codec::{ALGORITHMS, UNITS};
    use crate::{Quota, Window};

    fn ops() -> impl Strategy<Value = Vec<CounterOp>> {
        let one = (
            (
                any::<u128>(),
                any::<u64>(),
                any::<u32>(),
                0..ACTIONS.len(),
                any::<bool>(),
            ),
            (
                0..5_usize,
                any::<u32>(),
                any::<u32>(),
                1..u32::MAX,
                0..7_usize,
            ),
        );
        let one = one.prop_map(
            |((key, shard_key, cost, act, is_shadow), quota)| CounterOp {
                descriptor: 0,
                rule: None,
                key,
                shard_key,
                cost,
                action: ACTIONS[act],
                is_shadow,
                sharing: Sharing::Owner,
                reserved: 0,
                on_partition: ON_PARTITION[cost as usize % 3],
                quota: Quota {
                    algorithm: ALGORITHMS[quota.0],
                    limit: quota.1,
                    burst: quota.2,
                    window: Window {
                        count: NonZeroU32::new(quota.3).unwrap(),
                        unit: UNITS[quota.4],
                    },
                },
            },
        );
        let numbered = |mut ops: Vec<CounterOp>| {
            ops.iter_mut()
                .enumerate()
                .for_each(|(at, op)| op.descriptor = at / 2);
            ops
        };
        prop::collection::vec(one, 0..9).prop_map(numbered)
    }

    proptest! {
        #[test]
        fn request_and_response_round_trip(number in any::<u64>(), ops in ops()) {
            let op_results = ops.iter().map(|op| OpResult {
                is_within_limit: op.is_shadow,
                is_out_of_capacity: !op.is_shadow,
                remaining: op.cost,
                reset_after: op.shard_key,
                retry_after: op.is_shadow.then_some(op.shard_key >> 1),
                delay: 7,
                source: [Source::Counter, Source::InDoubt(9)][op.descriptor % 2],
            });
            let op_results = (number % 2 == 0).then(|| op_results.collect());
            let op_results = op_results.ok_or_else(|| Ring {
                version: number,
                members: (0..number % 4).map(|it| (format!("a-{it}"), number ^ it)).collect(),
            });
            let answer = DecideResponse { number, results: op_results };
            prop_assert_eq!(DecideResponse::decode(&answer.encode()), Ok(answer));
            let purpose = [
                DecisionMode::Decide,
                DecisionMode::Explain,
                DecisionMode::Reserve(number),
                DecisionMode::Commit(!number),
            ][number as usize % 4];
            let question = DecideRequest { number, version: !number, mode: purpose, ops };
            let bytes = question.encode();
            for end in 0..bytes.len() {
                prop_assert_eq!(DecideRequest::decode(&bytes[..end]), Err(Malformed));
            }
            prop_assert_eq!(DecideRequest::decode(&bytes), Ok(question));
        }

        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = (DecideRequest::decode(&bytes), DecideResponse::decode(&bytes));
        }
    }
}
