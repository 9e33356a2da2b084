//! One-way messages between RateLimiter members, and their encoding. They may be lost.

use crate::codec::{Malformed, Reader, put_quota, put_text};
use crate::gossip::{GossipMessage, UsageBatch};
use crate::lease::LeaseRequest;
use crate::ring::message::{put_ring, ring};
use crate::ring::{DecideRequest, HandoverComplete, ProcessId, Ring, message};
use crate::{LeaseGrant, Usage};

/// A message from another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Needs a response.
    Request(DecideRequest),
    /// Needs no response.
    Notification(Notification),
}

/// A one-way message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notification {
    /// A quota lease request to a counter's owner, with the sender's name.
    LeaseRequest(String, LeaseRequest),
    /// The owner grants a quota lease.
    LeaseGrant {
        /// The lease's number.
        number: u64,
        /// The counter's key.
        key: u128,
        grant: LeaseGrant,
    },
    /// The sender's recent usage.
    Gossip(GossipMessage),
    /// A chunk of handed-over or replicated counters, for [`crate::Counters::take_over`].
    Handover(Vec<u8>),
    /// The member now decides by this ring version or a later one. The completion notice covers the counters that it sent before.
    RingAck(ProcessId, u64, HandoverComplete),
    /// The sender's ring, for a member that has an older one.
    Ring(Ring),
    /// Releases the reservation with this number.
    Release(u64),
}

const ACQUIRE: u8 = 1;
const RETURN: u8 = 2;
const GRANT: u8 = 3;
const GOSSIP: u8 = 4;
const HANDOVER: u8 = 5;
const RING_ACK: u8 = 6;
const RING: u8 = 7;
const RELEASE: u8 = 8;

impl Message {
    /// Decodes a request or a notification.
    ///
    /// # Errors
    /// The bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        match bytes.first() {
            Some(&message::KIND) => DecideRequest::decode(bytes).map(Self::Request),
            _ => Notification::decode(bytes).map(Self::Notification),
        }
    }
}

impl Notification {
    /// Encodes the notification.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::LeaseRequest(from, request) => put_lease_request(&mut out, from, request),
            Self::LeaseGrant {
                number,
                key,
                grant: lease_grant,
            } => {
                out.push(GRANT);
                out.extend(number.to_be_bytes());
                out.extend(key.to_be_bytes());
                out.extend(lease_grant.count.to_be_bytes());
                out.extend(lease_grant.remaining.to_be_bytes());
                out.extend(lease_grant.reset_after.to_be_bytes());
            }
            Self::Gossip(gossip) => put_gossip(&mut out, gossip),
            Self::Handover(chunk) => {
                out.push(HANDOVER);
                out.extend(chunk);
            }
            Self::RingAck(id, version, completion) => {
                out.push(RING_ACK);
                put_id(&mut out, id);
                out.extend(version.to_be_bytes());
                put_completion(&mut out, completion);
            }
            Self::Ring(ring) => {
                out.push(RING);
                put_ring(&mut out, ring);
            }
            Self::Release(number) => {
                out.push(RELEASE);
                out.extend(number.to_be_bytes());
            }
        }
        out
    }

    fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader(bytes);
        let notification = match reader.u8()? {
            ACQUIRE => {
                let borrow = LeaseRequest::Acquire {
                    number: reader.u64()?,
                    wanted: read_usage(&mut reader)?,
                };
                Self::LeaseRequest(reader.text()?, borrow)
            }
            RETURN => {
                let back = LeaseRequest::Return {
                    number: reader.u64()?,
                    shard_key: reader.u64()?,
                    spent: reader.u32()?,
                };
                Self::LeaseRequest(reader.text()?, back)
            }
            GRANT => Self::LeaseGrant {
                number: reader.u64()?,
                key: u128::from_be_bytes(reader.bytes()?),
                grant: LeaseGrant {
                    count: reader.u32()?,
                    remaining: reader.u32()?,
                    reset_after: reader.u64()?,
                },
            },
            GOSSIP => Self::Gossip(read_gossip(&mut reader)?),
            HANDOVER => return Ok(Self::Handover(reader.0.to_vec())),
            RING_ACK => Self::RingAck(
                id(&mut reader)?,
                reader.u64()?,
                read_completion(&mut reader)?,
            ),
            RING => return ring(reader).map(Self::Ring),
            RELEASE => Self::Release(reader.u64()?),
            _ => return Err(Malformed),
        };
        reader.read_to_end(0, |_| Ok(()))?;
        Ok(notification)
    }
}

fn put_lease_request(out: &mut Vec<u8>, from: &str, request: &LeaseRequest) {
    match request {
        LeaseRequest::Acquire { number, wanted } => {
            out.push(ACQUIRE);
            out.extend(number.to_be_bytes());
            put_usage(out, wanted);
        }
        LeaseRequest::Return {
            number,
            shard_key,
            spent,
        } => {
            out.push(RETURN);
            out.extend(number.to_be_bytes());
            out.extend(shard_key.to_be_bytes());
            out.extend(spent.to_be_bytes());
        }
    }
    put_text(out, from);
}

fn put_gossip(out: &mut Vec<u8>, gossip: &GossipMessage) {
    out.push(GOSSIP);
    put_id(out, &gossip.from);
    out.extend(gossip.sequence.to_be_bytes());
    out.extend(gossip.ack.0.to_be_bytes());
    out.extend(gossip.ack.1.to_be_bytes());
    out.push(u8::from(gossip.is_complete));
    out.extend((gossip.batches.len() as u32).to_be_bytes());
    for (number, amounts) in &gossip.batches {
        out.extend(number.to_be_bytes());
        out.extend((amounts.len() as u32).to_be_bytes());
        amounts.iter().for_each(|amount| put_usage(out, amount));
    }
}

fn read_gossip(reader: &mut Reader<'_>) -> Result<GossipMessage, Malformed> {
    let from = id(reader)?;
    let (number, acked) = (reader.u64()?, (reader.u64()?, reader.u64()?));
    let is_whole = reader.one_of(&[false, true])?;
    let decoded_batches = (0..reader.u32()?).map(|_| read_batch(reader));
    Ok(GossipMessage {
        from,
        sequence: number,
        ack: acked,
        is_complete: is_whole,
        batches: decoded_batches.collect::<Result<_, _>>()?,
    })
}

fn read_batch(reader: &mut Reader<'_>) -> Result<UsageBatch, Malformed> {
    let number = reader.u64()?;
    let amounts = (0..reader.u32()?).map(|_| read_usage(reader));
    Ok((number, amounts.collect::<Result<_, _>>()?))
}

fn put_usage(out: &mut Vec<u8>, amount: &Usage) {
    out.extend(amount.key.to_be_bytes());
    out.extend(amount.shard_key.to_be_bytes());
    put_quota(out, &amount.quota);
    out.extend(amount.count.to_be_bytes());
}

fn read_usage(reader: &mut Reader<'_>) -> Result<Usage, Malformed> {
    Ok(Usage {
        key: u128::from_be_bytes(reader.bytes()?),
        shard_key: reader.u64()?,
        quota: reader.quota()?,
        count: reader.u32()?,
    })
}

fn put_completion(out: &mut Vec<u8>, completion: &HandoverComplete) {
    out.extend(completion.gossip.unwrap_or(u64::MAX).to_be_bytes());
    out.extend((completion.slots.len() as u16).to_be_bytes());
    for (slot, rest) in &completion.slots {
        out.extend(slot.to_be_bytes());
        out.extend(rest.to_be_bytes());
    }
}

fn read_completion(reader: &mut Reader<'_>) -> Result<HandoverComplete, Malformed> {
    let gossip_remainder = Some(reader.u64()?).filter(|rest| *rest != u64::MAX);
    let slots = (0..reader.u16()?).map(|_| Ok((reader.u16()? as u16, reader.u64()?)));
    let slots = slots.collect::<Result<_, _>>()?;
    Ok(HandoverComplete {
        slots,
        gossip: gossip_remainder,
    })
}

fn put_id(out: &mut Vec<u8>, id: &ProcessId) {
    put_text(out, &id.name);
    out.extend(id.incarnation.to_be_bytes());
}

fn id(reader: &mut Reader<'_>) -> Result<ProcessId, Malformed> {
    Ok(ProcessId {
        name: reader.text()?,
        incarnation: reader.u64()?,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{Algorithm, Quota, Unit};

    fn notifications(number: u64, key: u128, count: u32) -> [Notification; 7] {
        let quota = Quota::new(Algorithm::SlidingLog, count, Unit::Hour);
        let (shard_key, name) = (number.rotate_left(9), "a-0".to_owned());
        let amount = Usage {
            key,
            shard_key,
            quota,
            count,
        };
        let borrow = LeaseRequest::Acquire {
            number,
            wanted: amount,
        };
        let back = LeaseRequest::Return {
            number,
            shard_key,
            spent: count,
        };
        let lease_grant = LeaseGrant {
            count,
            remaining: count / 2,
            reset_after: shard_key,
        };
        let from = ProcessId {
            name: name.clone(),
            incarnation: shard_key,
        };
        let completion = HandoverComplete {
            slots: vec![(count as u16, shard_key), (7, 0)],
            gossip: count.is_multiple_of(2).then_some(count.into()),
        };
        [
            Notification::LeaseRequest(name.clone(), borrow),
            Notification::LeaseRequest(name, back),
            Notification::LeaseGrant {
                number,
                key,
                grant: lease_grant,
            },
            Notification::RingAck(from.clone(), number, completion),
            Notification::Ring(Ring {
                version: number,
                members: [(from.name.clone(), shard_key), ("a-1".to_owned(), number)].into(),
            }),
            Notification::Release(number),
            Notification::Gossip(GossipMessage {
                from,
                sequence: number,
                ack: (shard_key, number / 2),
                batches: vec![(1, vec![amount; 3]), (2, vec![]), (3, vec![amount])],
                is_complete: count > 9,
            }),
        ]
    }

    proptest! {
        #[test]
        fn notifications_round_trip(
            number in any::<u64>(), key in any::<u128>(), count in any::<u32>(),
        ) {
            for notice in notifications(number, key, count) {
                let bytes = notice.encode();
                for end in 0..bytes.len() {
                    prop_assert_eq!(Message::decode(&bytes[..end]), Err(Malformed));
                }
                prop_assert_eq!(Message::decode(&bytes), Ok(Message::Notification(notice)));
            }
        }

        #[test]
        fn no_bytes_make_it_panic(
            kind in 0_u8..10, bytes in prop::collection::vec(any::<u8>(), 0..300),
        ) {
            let _ = Message::decode(&[&[kind], &bytes[..]].concat());
        }
    }
}
