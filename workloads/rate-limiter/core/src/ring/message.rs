//! The request and response that forward claims to their owner. Both hold fixed-size records after a correlation number.
//!
//! A request names the ring version under which the recipient is the owner. A recipient on another version rejects it and
//! returns its own ring, so both move to the newer one before anything is decided.

use super::Ring;
use crate::codec::{Malformed, Reader, place, put_quota, put_text};
use crate::{Act, Claim, Finding, OnPartition, Purpose, Sharing, Source};

/// The first byte of a request. Notifications use other values.
pub(super) const KIND: u8 = 0;

/// In wire order.
const ON_PARTITION: [OnPartition; 3] = [OnPartition::Local, OnPartition::Deny, OnPartition::Allow];
/// In wire order. Only rules with `overdraft` send `Charge`, and a group accepts those from feature level 2.
const ACTS: [Act; 3] = [Act::Take, Act::GiveBack, Act::Charge];

/// Asks an owner to decide claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The correlation number, echoed in the response.
    pub number: u64,
    /// The ring version under which the recipient owns the counters.
    pub version: u64,
    /// Whether to consume, reserve, commit or only report.
    pub purpose: Purpose,
    /// Sorted by `descriptor`. At most 65,535.
    pub claims: Vec<Claim>,
}

/// The owner's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The request's number.
    pub number: u64,
    /// One result per claim, or the responder's ring if it may not decide all of them now.
    pub findings: Result<Vec<Finding>, Ring>,
}

impl Question {
    /// Encodes the request.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(28 + 53 * self.claims.len());
        out.push(KIND);
        out.extend(self.number.to_be_bytes());
        out.extend(self.version.to_be_bytes());
        let (purpose, request) = match self.purpose {
            Purpose::Decide => (0, 0),
            Purpose::Explain => (1, 0),
            Purpose::Reserve(request) => (2, request),
            Purpose::Commit(request) => (3, request),
        };
        out.push(purpose);
        out.extend(request.to_be_bytes());
        out.extend((self.claims.len() as u16).to_be_bytes());
        for claim in &self.claims {
            out.extend((claim.ask as u16).to_be_bytes());
            out.extend(claim.key.to_be_bytes());
            out.extend(claim.root.to_be_bytes());
            out.extend(claim.cost.to_be_bytes());
            out.push(place(&ACTS, &claim.act));
            out.push(u8::from(claim.is_shadow));
            out.push(place(&ON_PARTITION, &claim.on_partition));
            put_quota(&mut out, &claim.quota);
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
        let (number, version) = (reader.long()?, reader.long()?);
        let purpose = match (reader.byte()?, reader.long()?) {
            (0, 0) => Purpose::Decide,
            (1, 0) => Purpose::Explain,
            (2, request) => Purpose::Reserve(request),
            (3, request) => Purpose::Commit(request),
            _ => return Err(Malformed),
        };
        let count = reader.short()?;
        let claims = reader.all(count, claim)?;
        let is_sorted = claims.is_sorted_by_key(|claim| claim.ask);
        is_sorted
            .then_some(Self {
                number,
                version,
                purpose,
                claims,
            })
            .ok_or(Malformed)
    }
}

fn claim(reader: &mut Reader<'_>) -> Result<Claim, Malformed> {
    Ok(Claim {
        ask: reader.short()?,
        rule: None,
        key: u128::from_be_bytes(reader.bytes()?),
        root: reader.long()?,
        cost: reader.number()?,
        act: reader.one_of(&ACTS)?,
        is_shadow: reader.one_of(&[false, true])?,
        on_partition: reader.one_of(&ON_PARTITION)?,
        // The sender handles these.
        sharing: Sharing::Owner,
        reserved: 0,
        quota: reader.quota()?,
    })
}

impl Answer {
    /// Encodes the response.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let findings = self.findings.as_deref().unwrap_or_default();
        let mut out = Vec::with_capacity(11 + 38 * findings.len());
        out.extend(self.number.to_be_bytes());
        out.push(u8::from(self.findings.is_ok()));
        if let Err(ring) = &self.findings {
            put_ring(&mut out, ring);
            return out;
        }
        out.extend((findings.len() as u16).to_be_bytes());
        for finding in findings {
            out.push(u8::from(finding.fits));
            out.push(u8::from(finding.is_crowded_out));
            out.extend(finding.remaining.to_be_bytes());
            out.extend(finding.fresh_in.to_be_bytes());
            out.extend(finding.wait.unwrap_or(u64::MAX).to_be_bytes());
            out.extend(finding.delay.to_be_bytes());
            out.extend(match finding.source {
                Source::Doubt(rest) => rest.to_be_bytes(),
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
        let number = reader.long()?;
        let findings = match reader.one_of(&[false, true])? {
            true => {
                let count = reader.short()?;
                Ok(reader.all(count, finding)?)
            }
            false => Err(ring(reader)?),
        };
        Ok(Self { number, findings })
    }
}

/// Encodes a ring.
pub(super) fn put_ring(out: &mut Vec<u8>, ring: &Ring) {
    out.extend(ring.version.to_be_bytes());
    out.extend((ring.members.len() as u16).to_be_bytes());
    for (name, incarnation) in &ring.members {
        put_text(out, name);
        out.extend(incarnation.to_be_bytes());
    }
}

/// Decodes a ring, which must end the message.
pub(super) fn ring(mut reader: Reader<'_>) -> Result<Ring, Malformed> {
    let (version, count) = (reader.long()?, reader.short()?);
    let members = reader.all(count, |reader| Ok((reader.text()?, reader.long()?)))?;
    Ok(Ring {
        version,
        members: members.into_iter().collect(),
    })
}

fn finding(reader: &mut Reader<'_>) -> Result<Finding, Malformed> {
    Ok(Finding {
        fits: reader.one_of(&[false, true])?,
        is_crowded_out: reader.one_of(&[false, true])?,
        remaining: reader.number()?,
        fresh_in: reader.long()?,
        wait: Some(reader.long()?).filter(|wait| *wait != u64::MAX),
        delay: reader.long()?,
        source: match reader.long()? {
            0 => Source::Counter,
            rest => Source::Doubt(rest),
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

    fn claims() -> impl Strategy<Value = Vec<Claim>> {
        let one = (
            (
                any::<u128>(),
                any::<u64>(),
                any::<u32>(),
                0..ACTS.len(),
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
        let one = one.prop_map(|((key, root, cost, act, is_shadow), quota)| Claim {
            ask: 0,
            rule: None,
            key,
            root,
            cost,
            act: ACTS[act],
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
        });
        let numbered = |mut claims: Vec<Claim>| {
            claims
                .iter_mut()
                .enumerate()
                .for_each(|(at, claim)| claim.ask = at / 2);
            claims
        };
        prop::collection::vec(one, 0..9).prop_map(numbered)
    }

    proptest! {
        #[test]
        fn what_is_sent_is_what_comes(number in any::<u64>(), claims in claims()) {
            let findings = claims.iter().map(|claim| Finding {
                fits: claim.is_shadow,
                is_crowded_out: !claim.is_shadow,
                remaining: claim.cost,
                fresh_in: claim.root,
                wait: claim.is_shadow.then_some(claim.root >> 1),
                delay: 7,
                source: [Source::Counter, Source::Doubt(9)][claim.ask % 2],
            });
            let findings = Some(findings.collect()).filter(|_| number % 2 == 0);
            let findings = findings.ok_or_else(|| Ring {
                version: number,
                members: (0..number % 4).map(|it| (format!("a-{it}"), number ^ it)).collect(),
            });
            let answer = Answer { number, findings };
            prop_assert_eq!(Answer::decode(&answer.encode()), Ok(answer));
            let purpose = [
                Purpose::Decide,
                Purpose::Explain,
                Purpose::Reserve(number),
                Purpose::Commit(!number),
            ][number as usize % 4];
            let question = Question { number, version: !number, purpose, claims };
            let bytes = question.encode();
            for end in 0..bytes.len() {
                prop_assert_eq!(Question::decode(&bytes[..end]), Err(Malformed));
            }
            prop_assert_eq!(Question::decode(&bytes), Ok(question));
        }

        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = (Question::decode(&bytes), Answer::decode(&bytes));
        }
    }
}
