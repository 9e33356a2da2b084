//! One-way messages between members, and their encoding. They may be lost.

use super::message::{put_ring, ring};
use super::{Id, Question, Ring, Vouched, message};
use crate::codec::{Malformed, Reader, put_quota, put_text};
use crate::gossip::{News, Told};
use crate::lease::Plea;
use crate::{Amount, Lent};

/// A message from another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Needs a response.
    Question(Question),
    /// Needs no response.
    Notice(Notice),
}

/// A one-way message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A lease request to a counter's owner, with the sender's name.
    Plea(String, Plea),
    /// The owner grants a lease.
    Lent {
        /// The lease's number.
        number: u64,
        /// The counter's key.
        key: u128,
        /// The grant.
        lent: Lent,
    },
    /// The sender's recent usage.
    News(News),
    /// A chunk of handed-over or replicated counters, for [`crate::Counters::take_over`].
    Moved(Vec<u8>),
    /// The process now decides by this ring version or a later one. The receipt covers the counters that it sent before.
    Follows(Id, u64, Vouched),
    /// The sender's ring, for a member that has an older one.
    Ring(Ring),
    /// Releases the reservation with this number.
    Release(u64),
}

const BORROW: u8 = 1;
const RETURN: u8 = 2;
const LENT: u8 = 3;
const NEWS: u8 = 4;
const MOVED: u8 = 5;
const FOLLOWS: u8 = 6;
const RING: u8 = 7;
const RELEASE: u8 = 8;

impl Message {
    /// Decodes a request or a notification.
    ///
    /// # Errors
    /// The bytes are malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        match bytes.first() {
            Some(&message::KIND) => Question::decode(bytes).map(Self::Question),
            _ => Notice::decode(bytes).map(Self::Notice),
        }
    }
}

impl Notice {
    /// Encodes the notification.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::Plea(from, plea) => put_plea(&mut out, from, plea),
            Self::Lent { number, key, lent } => {
                out.push(LENT);
                out.extend(number.to_be_bytes());
                out.extend(key.to_be_bytes());
                out.extend(lent.count.to_be_bytes());
                out.extend(lent.remaining.to_be_bytes());
                out.extend(lent.fresh_in.to_be_bytes());
            }
            Self::News(news) => put_news(&mut out, news),
            Self::Moved(piece) => {
                out.push(MOVED);
                out.extend(piece);
            }
            Self::Follows(id, version, vouched) => {
                out.push(FOLLOWS);
                put_id(&mut out, id);
                out.extend(version.to_be_bytes());
                put_vouched(&mut out, vouched);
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
        let notice = match reader.byte()? {
            BORROW => {
                let borrow = Plea::Borrow {
                    number: reader.long()?,
                    wanted: amount(&mut reader)?,
                };
                Self::Plea(reader.text()?, borrow)
            }
            RETURN => {
                let back = Plea::Return {
                    number: reader.long()?,
                    root: reader.long()?,
                    spent: reader.number()?,
                };
                Self::Plea(reader.text()?, back)
            }
            LENT => Self::Lent {
                number: reader.long()?,
                key: u128::from_be_bytes(reader.bytes()?),
                lent: Lent {
                    count: reader.number()?,
                    remaining: reader.number()?,
                    fresh_in: reader.long()?,
                },
            },
            NEWS => Self::News(news(&mut reader)?),
            MOVED => return Ok(Self::Moved(reader.0.to_vec())),
            FOLLOWS => Self::Follows(id(&mut reader)?, reader.long()?, vouched(&mut reader)?),
            RING => return ring(reader).map(Self::Ring),
            RELEASE => Self::Release(reader.long()?),
            _ => return Err(Malformed),
        };
        reader.all(0, |_| Ok(()))?;
        Ok(notice)
    }
}

fn put_plea(out: &mut Vec<u8>, from: &str, plea: &Plea) {
    match plea {
        Plea::Borrow { number, wanted } => {
            out.push(BORROW);
            out.extend(number.to_be_bytes());
            put_amount(out, wanted);
        }
        Plea::Return {
            number,
            root,
            spent,
        } => {
            out.push(RETURN);
            out.extend(number.to_be_bytes());
            out.extend(root.to_be_bytes());
            out.extend(spent.to_be_bytes());
        }
    }
    put_text(out, from);
}

fn put_news(out: &mut Vec<u8>, news: &News) {
    out.push(NEWS);
    put_id(out, &news.from);
    out.extend(news.number.to_be_bytes());
    out.extend(news.heard.0.to_be_bytes());
    out.extend(news.heard.1.to_be_bytes());
    out.push(u8::from(news.is_whole));
    out.extend((news.told.len() as u32).to_be_bytes());
    for (number, amounts) in &news.told {
        out.extend(number.to_be_bytes());
        out.extend((amounts.len() as u32).to_be_bytes());
        amounts.iter().for_each(|amount| put_amount(out, amount));
    }
}

fn news(reader: &mut Reader<'_>) -> Result<News, Malformed> {
    let from = id(reader)?;
    let (number, heard) = (reader.long()?, (reader.long()?, reader.long()?));
    let is_whole = reader.one_of(&[false, true])?;
    let told = (0..reader.number()?).map(|_| told(reader));
    Ok(News {
        from,
        number,
        heard,
        is_whole,
        told: told.collect::<Result<_, _>>()?,
    })
}

fn told(reader: &mut Reader<'_>) -> Result<Told, Malformed> {
    let number = reader.long()?;
    let amounts = (0..reader.number()?).map(|_| amount(reader));
    Ok((number, amounts.collect::<Result<_, _>>()?))
}

fn put_amount(out: &mut Vec<u8>, amount: &Amount) {
    out.extend(amount.key.to_be_bytes());
    out.extend(amount.root.to_be_bytes());
    put_quota(out, &amount.quota);
    out.extend(amount.count.to_be_bytes());
}

fn amount(reader: &mut Reader<'_>) -> Result<Amount, Malformed> {
    Ok(Amount {
        key: u128::from_be_bytes(reader.bytes()?),
        root: reader.long()?,
        quota: reader.quota()?,
        count: reader.number()?,
    })
}

fn put_vouched(out: &mut Vec<u8>, vouched: &Vouched) {
    out.extend(vouched.everybodys.unwrap_or(u64::MAX).to_be_bytes());
    out.extend((vouched.slots.len() as u16).to_be_bytes());
    for (slot, rest) in &vouched.slots {
        out.extend(slot.to_be_bytes());
        out.extend(rest.to_be_bytes());
    }
}

fn vouched(reader: &mut Reader<'_>) -> Result<Vouched, Malformed> {
    let everybodys = Some(reader.long()?).filter(|rest| *rest != u64::MAX);
    let slots = (0..reader.short()?).map(|_| Ok((reader.short()? as u16, reader.long()?)));
    let slots = slots.collect::<Result<_, _>>()?;
    Ok(Vouched { slots, everybodys })
}

fn put_id(out: &mut Vec<u8>, id: &Id) {
    put_text(out, &id.name);
    out.extend(id.incarnation.to_be_bytes());
}

fn id(reader: &mut Reader<'_>) -> Result<Id, Malformed> {
    Ok(Id {
        name: reader.text()?,
        incarnation: reader.long()?,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{Algorithm, Quota, Unit};

    fn notices(number: u64, key: u128, count: u32) -> [Notice; 7] {
        let quota = Quota::new(Algorithm::SlidingLog, count, Unit::Hour);
        let (root, name) = (number.rotate_left(9), "a-0".to_owned());
        let amount = Amount {
            key,
            root,
            quota,
            count,
        };
        let borrow = Plea::Borrow {
            number,
            wanted: amount,
        };
        let back = Plea::Return {
            number,
            root,
            spent: count,
        };
        let lent = Lent {
            count,
            remaining: count / 2,
            fresh_in: root,
        };
        let from = Id {
            name: name.clone(),
            incarnation: root,
        };
        let vouched = Vouched {
            slots: vec![(count as u16, root), (7, 0)],
            everybodys: count.is_multiple_of(2).then_some(count.into()),
        };
        [
            Notice::Plea(name.clone(), borrow),
            Notice::Plea(name, back),
            Notice::Lent { number, key, lent },
            Notice::Follows(from.clone(), number, vouched),
            Notice::Ring(Ring {
                version: number,
                members: [(from.name.clone(), root), ("a-1".to_owned(), number)].into(),
            }),
            Notice::Release(number),
            Notice::News(News {
                from,
                number,
                heard: (root, number / 2),
                told: vec![(1, vec![amount; 3]), (2, vec![]), (3, vec![amount])],
                is_whole: count > 9,
            }),
        ]
    }

    proptest! {
        #[test]
        fn what_is_told_is_what_comes(
            number in any::<u64>(), key in any::<u128>(), count in any::<u32>(),
        ) {
            for notice in notices(number, key, count) {
                let bytes = notice.encode();
                for end in 0..bytes.len() {
                    prop_assert_eq!(Message::decode(&bytes[..end]), Err(Malformed));
                }
                prop_assert_eq!(Message::decode(&bytes), Ok(Message::Notice(notice)));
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
