//! Counter handover. The sender drops a short-window counter and the receiver adds it to its own. A long-window counter is copied
//! instead: the receiver merges it idempotently, and the sender drops it later, if at all.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{Amount, Counters, Entry};
use crate::Micros;
use crate::codec::{Malformed, Reader, put_quota};
use crate::planted::planted;
use crate::ring::{Succession, is_everybodys, outlives_its_owner};
use crate::state::State;

/// A chunk is closed once it exceeds this size.
const PIECE: usize = 1 << 18;
/// Marks a lease record, in the position of a counter's algorithm tag. Leases come last in a chunk: older builds stop there.
const LOAN: u8 = u8::MAX;

/// Encoded chunks, by recipient.
#[derive(Default)]
struct Pieces<'h> {
    full: Vec<(String, Vec<u8>)>,
    open: BTreeMap<&'h str, Vec<u8>>,
}

impl<'h> Pieces<'h> {
    fn put(&mut self, heir: &'h str, write: impl FnOnce(&mut Vec<u8>)) {
        let piece = self.open.entry(heir).or_default();
        write(piece);
        if piece.len() > PIECE {
            self.full.push((heir.to_owned(), std::mem::take(piece)));
        }
    }

    fn all(mut self) -> Vec<(String, Vec<u8>)> {
        let open = self.open.into_iter().filter(|(_, piece)| !piece.is_empty());
        let open = open.map(|(heir, piece)| (heir.to_owned(), piece));
        self.full.extend(open);
        self.full
    }
}

impl Counters {
    /// Counts the leases of outgoing counters as spent, and queues them for handover. Call it before `hand_over`.
    pub fn close(&mut self, succession: &Succession, now: Micros) {
        self.go_on(now);
        self.end_loans_of(|amount| !succession.heirs(amount.key, amount.root).is_empty());
    }

    /// Whether every live counter that was handed to this member found room. One that did not cannot be passed on.
    #[must_use]
    pub fn has_all(&self) -> bool {
        self.unplaced.is_over(self.now)
    }

    /// Encodes the entries in `indexes` that move to other members. Returns recipients and chunks for [`Counters::take_over`].
    pub fn hand_over(
        &mut self,
        places: Range<usize>,
        succession: &Succession,
        now: Micros,
    ) -> Vec<(String, Vec<u8>)> {
        self.go_on(now);
        let (now, mut pieces) = (self.now, Pieces::default());
        let places = places.start..places.end.min(self.entries.len());
        for entry in self.entries.get_mut(places).unwrap_or_default() {
            if entry.root == 0 || entry.fresh_at <= now {
                continue;
            }
            let heirs = succession.heirs(entry.key, entry.root);
            for heir in heirs.iter().copied() {
                if planted!(NothingIsHandedOver) {
                    continue;
                }
                pieces.put(heir, |piece| entry.put(now, piece));
            }
            if !heirs.is_empty() && !is_everybodys(entry.key) && !outlives_its_owner(entry.key) {
                entry.state.release(&mut self.room);
                entry.fresh_at = 0;
            }
        }
        for (number, loan) in std::mem::take(&mut self.loans.leaving) {
            for heir in succession.heirs(loan.key, loan.root) {
                pieces.put(heir, |piece| put_loan(number, &loan, piece));
            }
        }
        pieces.all()
    }

    /// Drops the long-window counters in `places` that [`Counters::hand_over`] sent and this member no longer needs. Those whose
    /// owner is `unreached` stay until the next change of owner.
    pub fn drop_handed_over(
        &mut self,
        places: Range<usize>,
        succession: &Succession,
        unreached: &BTreeSet<String>,
    ) {
        let places = places.start..places.end.min(self.entries.len());
        for entry in self.entries.get_mut(places).unwrap_or_default() {
            if entry.root == 0 || entry.fresh_at <= self.now || !outlives_its_owner(entry.key) {
                continue;
            }
            let heirs = succession.heirs(entry.key, entry.root);
            let was_sent = heirs.iter().any(|heir| !unreached.contains(*heir));
            if was_sent && !succession.keeps_copy(entry.root) {
                entry.state.release(&mut self.room);
                entry.fresh_at = 0;
            }
        }
    }

    /// Encodes the changed long-window counters in `indexes` for their successors, which `recipient` finds by shard key. The
    /// counters stay here, and applying a chunk twice is harmless. `is_full_sync` includes unchanged counters, for use after
    /// a ring change or a failed send.
    pub fn tell<'h>(
        &mut self,
        places: Range<usize>,
        heir: impl Fn(u64) -> Option<&'h str>,
        is_again: bool,
        now: Micros,
    ) -> Vec<(String, Vec<u8>)> {
        self.go_on(now);
        let (now, mut pieces) = (self.now, Pieces::default());
        let places = places.start..places.end.min(self.entries.len());
        let marked = self.untold.take(places.clone());
        let told = if is_again { places.collect() } else { marked };
        for at in told {
            let entry = &self.entries[at];
            let is_long = outlives_its_owner(entry.key) && entry.root != 0;
            if is_long
                && entry.fresh_at > now
                && let Some(heir) = heir(entry.root)
            {
                pieces.put(heir, |piece| entry.put(now, piece));
            }
        }
        pieces.all()
    }

    /// Merges a chunk from another member.
    ///
    /// # Errors
    /// The chunk is malformed. Counters read before the error are kept.
    pub fn take_over(&mut self, piece: &[u8], now: Micros) -> Result<(), Malformed> {
        self.recall(piece, now, now)
    }

    /// Encodes the live, non-gossip long-window counters in `indexes` for [`Counters::restore`]. They stay here.
    pub fn copy(&mut self, places: Range<usize>, now: Micros) -> Vec<u8> {
        self.go_on(now);
        let (now, mut piece) = (self.now, Vec::new());
        let places = places.start..places.end.min(self.entries.len());
        let entries = self.entries.get(places).unwrap_or_default().iter();
        let long = entries.filter(|entry| outlives_its_owner(entry.key) && entry.root != 0);
        for entry in long.filter(|entry| entry.fresh_at > now) {
            entry.put(now, &mut piece);
        }
        piece
    }

    /// Merges a chunk that was encoded at time `told` on the same clock.
    ///
    /// # Errors
    /// The chunk is malformed. Counters read before the error are kept.
    pub fn recall(&mut self, piece: &[u8], told: Micros, now: Micros) -> Result<(), Malformed> {
        self.go_on(now);
        let (now, mut reader) = (self.now, Reader(piece));
        // A clock that was set back must not extend any window.
        let told = told.min(now);
        while !reader.0.is_empty() {
            let (key, root) = (u128::from_be_bytes(reader.bytes()?), reader.long()?);
            let number = reader.long()?;
            if let Some(rest) = reader.0.strip_prefix(&[LOAN]) {
                reader.0 = rest;
                let (quota, count) = (reader.quota()?, reader.number()?);
                self.inherit_loan(
                    number,
                    Amount {
                        key,
                        root,
                        quota,
                        count,
                    },
                );
                continue;
            }
            let fresh_at = told.saturating_add(number);
            let mut state = State::read(&mut reader, told, &mut self.room)?;
            let fresh_in = fresh_at.saturating_sub(now);
            if fresh_in == 0 {
                state.release(&mut self.room);
                continue;
            }
            if let Some(at) = self.find(key) {
                let entry = &mut self.entries[at];
                if entry.fresh_at <= now {
                    entry.state.release(&mut self.room);
                }
                if outlives_its_owner(key) && !planted!(CopiesAddUp) {
                    entry.state.join(state, fresh_at, now, &mut self.room);
                    entry.fresh_at = entry.fresh_at.max(fresh_at);
                    self.changed(at);
                } else {
                    entry.state.add(state, now, &mut self.room);
                    entry.fresh_at = entry.fresh_at.max(now).saturating_add(fresh_in);
                }
                continue;
            }
            let entry = Entry {
                key,
                root,
                fresh_at,
                state,
            };
            // A replicated counter arrives complete each time. Any other stays incomplete once a part of it overflowed.
            let is_whole = outlives_its_owner(key) || !self.unplaced.has(key, now);
            let placed = match is_whole {
                true => self.put(entry),
                false => Err(entry),
            };
            match placed {
                Ok(at) => self.changed(at),
                Err(mut entry) => {
                    entry.state.release(&mut self.room);
                    if !planted!(ForgetsWithoutRoom) {
                        self.unplaced.add(key, fresh_at);
                    }
                }
            }
        }
        Ok(())
    }
}

fn put_loan(number: u64, loan: &Amount, piece: &mut Vec<u8>) {
    piece.extend(loan.key.to_be_bytes());
    piece.extend(loan.root.to_be_bytes());
    piece.extend(number.to_be_bytes());
    piece.push(LOAN);
    put_quota(piece, &loan.quota);
    piece.extend(loan.count.to_be_bytes());
}

impl Entry {
    fn put(&self, now: Micros, piece: &mut Vec<u8>) {
        piece.extend(self.key.to_be_bytes());
        piece.extend(self.root.to_be_bytes());
        piece.extend((self.fresh_at - now).to_be_bytes());
        self.state.put(now, piece);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::network::claim;
    use crate::ring::{Id, Ring};
    use crate::{Algorithm, Claim, Purpose};

    const NOW: Micros = 20_000 * 86_400 * 1_000_000;
    const HOUR: Micros = 3_600_000_000;

    /// A change in which a-1 replaces a-0 as the only member.
    fn succession() -> Succession {
        let ring = |name: &str| Ring {
            version: 1,
            members: [(name.to_owned(), 1)].into(),
        };
        let id = Id {
            name: "a-0".into(),
            incarnation: 1,
        };
        Succession::new(&id, &ring("a-0"), &ring("a-1"))
    }

    fn algorithms() -> impl Strategy<Value = Algorithm> {
        prop::sample::select(crate::codec::ALGORITHMS.to_vec())
    }

    proptest! {
        /// The new owner decides as the old one would have, on its own clock but with the old owner's window boundaries.
        #[test]
        fn the_next_owner_continues_where_the_last_one_was(
            algorithm in algorithms(),
            (limit, seconds) in (1_u32..30, 1_u32..20),
            before in prop::collection::vec((0_u64..3_000_000, 0_u32..4), 0..60),
            after in prop::collection::vec((0_u64..900_000, 0_u32..4), 0..60),
        ) {
            let claim = |cost| [claim(algorithm, limit, seconds, cost)];
            let (mut first, mut next, mut time) = (Counters::new(99), Counters::new(99), NOW);
            for (wait, cost) in before {
                time += wait;
                first.decide(&claim(cost), Purpose::Decide, time);
            }
            let mut stays = Counters::new(99);
            for (heir, piece) in first.hand_over(0..9, &succession(), time) {
                prop_assert_eq!(heir, "a-1");
                stays.take_over(&piece, time).unwrap();
                prop_assert!(next.take_over(&piece[..piece.len() - 1], time + HOUR).is_err());
                next.take_over(&piece, time + HOUR).unwrap();
            }
            prop_assume!(!next.is_empty());
            let ends = claim(0)[0].quota.window.end(time);
            for (wait, cost) in after {
                time += wait;
                if algorithm == Algorithm::FixedWindow && time >= ends {
                    break;
                }
                let said = stays.decide(&claim(cost), Purpose::Decide, time);
                prop_assert_eq!(said, next.decide(&claim(cost), Purpose::Decide, time + HOUR));
            }
        }

        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let mut counters = Counters::new(9);
            let _ = counters.take_over(&bytes, NOW);
            counters.decide(&[claim(Algorithm::SlidingLog, 9, 9, 1)], Purpose::Decide, NOW);
        }
    }

    #[test]
    fn what_counts_for_long_is_the_same_after_a_while_without_anybody() {
        const DAY: u32 = 86_400;
        for algorithm in crate::codec::ALGORITHMS {
            let claim = |key: u128, cost| {
                let claim = claim(algorithm, 10, DAY, cost);
                [Claim { key, ..claim }]
            };
            let (mut first, mut next) = (Counters::new(9), Counters::new(9));
            for key in [2, 4, 6] {
                first.decide(&claim(key, 10), Purpose::Decide, NOW);
            }
            let kept = first.copy(0..9, NOW);
            next.recall(&kept, NOW, NOW + HOUR).unwrap();
            assert_eq!(next.len(), 2, "one of the keys is of a short window");
            for later in [HOUR, 2 * HOUR, 25 * HOUR, 50 * HOUR] {
                let ask = |counters: &mut Counters| {
                    counters.decide(&claim(2, 1), Purpose::Explain, NOW + later)
                };
                assert_eq!(ask(&mut next), ask(&mut first), "{algorithm:?}");
            }
            let mut late = Counters::new(9);
            late.recall(&kept, NOW, NOW + 50 * HOUR).unwrap();
            assert!(late.is_empty() && late.room.is_empty());
        }
    }

    fn ring(version: u64, members: &[(&str, u64)]) -> Ring {
        let members = members.iter().map(|(name, it)| ((*name).to_owned(), *it));
        Ring {
            version,
            members: members.collect(),
        }
    }

    /// A daily limit that is used up on the returned counters.
    fn used_up(root: u64) -> (Counters, [Claim; 1]) {
        let claim = claim(Algorithm::SlidingLog, 10, 86_400, 10);
        let claims = [Claim {
            key: 2,
            root,
            ..claim
        }];
        let mut counters = Counters::new(9);
        assert!(counters.decide(&claims, Purpose::Decide, NOW).is_allowed);
        (counters, claims)
    }

    #[test]
    fn a_member_that_leaves_still_checkpoints_its_long_window_counters() {
        let (mut leaver, claims) = used_up(7);
        assert_eq!(leaver.hand_over(0..9, &succession(), NOW).len(), 1);
        leaver.drop_handed_over(0..9, &succession(), &BTreeSet::new());
        let mut restarted = Counters::new(9);
        restarted.recall(&leaver.copy(0..9, NOW), NOW, NOW).unwrap();
        assert!(!restarted.decide(&claims, Purpose::Explain, NOW).is_allowed);
    }

    #[test]
    fn a_restored_counter_is_kept_until_its_owner_is_reachable() {
        let stale = ring(4, &[("a-0", 2), ("a-1", 2), ("a-2", 1)]);
        let current = ring(5, &[("a-0", 2), ("a-1", 2), ("a-2", 2)]);
        let root = (1..).find(|root| stale.next_after("a-2", *root) == Some("a-1"));
        let (mut holder, claims) = used_up(root.unwrap());
        let id = stale.id("a-0").unwrap();

        let returning = Succession::returning(&id, &stale);
        holder.hand_over(0..9, &returning, NOW);
        holder.drop_handed_over(0..9, &returning, &["a-2".to_owned()].into());

        let (replaced, mut owner) = (Succession::new(&id, &stale, &current), Counters::new(9));
        for (heir, piece) in holder.hand_over(0..9, &replaced, NOW) {
            assert_eq!(heir, "a-2");
            owner.take_over(&piece, NOW).unwrap();
        }
        assert!(!owner.decide(&claims, Purpose::Explain, NOW).is_allowed);
        holder.drop_handed_over(0..9, &replaced, &BTreeSet::new());
        assert!(
            holder.copy(0..9, NOW).is_empty(),
            "neither owner nor backup"
        );
    }

    /// A counter handed to a full table is refused until its usage has expired, even if room appears earlier.
    #[test]
    fn who_has_no_room_for_what_comes_begins_no_second_budget() {
        for algorithm in crate::codec::ALGORITHMS {
            let full = |key, seconds| {
                let claim = claim(algorithm, 10, seconds, 10);
                [Claim { key, ..claim }]
            };
            let (moved, own) = (full(8, 60), full(12, 1));
            let (mut first, mut next) = (Counters::new(9), Counters::new(1));
            first.decide(&moved, Purpose::Decide, NOW);
            next.decide(&own, Purpose::Decide, NOW);
            for (_, piece) in first.hand_over(0..9, &succession(), NOW) {
                next.take_over(&piece, NOW).unwrap();
            }
            let mut ask = |claims: &[Claim], seconds: Micros| {
                let later = NOW + seconds * 1_000_000;
                let said = next.decide(claims, Purpose::Explain, later);
                (said.is_allowed, said.findings[0].is_crowded_out)
            };
            assert_eq!(ask(&moved, 0), (false, true), "{algorithm:?}");
            // There is room now.
            assert_eq!(ask(&own, 3), (true, false), "{algorithm:?}");
            assert_eq!(ask(&moved, 59), (false, true), "{algorithm:?}");
            assert_eq!(ask(&moved, 120), (true, false), "{algorithm:?}");
        }
    }

    #[test]
    fn a_loan_that_is_spent_after_the_hand_over_counts_for_a_window_from_then() {
        let claim = [claim(Algorithm::SlidingLog, 100, 1, 1)];
        let Claim {
            key, root, quota, ..
        } = claim[0];
        for (returned, left) in [(None, 92), (Some(3), 97)] {
            let (mut first, mut next) = (Counters::new(9), Counters::new(9));
            first
                .lend(
                    7,
                    &Amount {
                        key,
                        root,
                        quota,
                        count: 8,
                    },
                    3,
                    NOW,
                )
                .unwrap();
            first.close(&succession(), NOW);
            for (_, piece) in first.hand_over(0..9, &succession(), NOW) {
                next.take_over(&piece, NOW).unwrap();
            }
            if let Some(spent) = returned {
                next.returned(7, spent, NOW + crate::LOAN);
            }
            let mut left_after =
                |micros| next.decide(&claim, Purpose::Explain, NOW + micros).findings[0].remaining;
            assert_eq!(left_after(1_020_000), left);
            assert_eq!(left_after(1_700_000), left);
            assert_eq!(left_after(3_000_000), 100);
        }
    }

    #[test]
    fn what_is_handed_over_is_there_once_and_added_to_what_is_there() {
        let claim = |cost| [claim(Algorithm::SlidingLog, 10, 60, cost)];
        let (mut first, mut next) = (Counters::new(9), Counters::new(9));
        first.decide(&claim(3), Purpose::Decide, NOW);
        next.decide(&claim(4), Purpose::Decide, NOW);
        for (_, piece) in first.hand_over(0..9, &succession(), NOW) {
            next.take_over(&piece, NOW).unwrap();
        }
        assert!(first.hand_over(0..9, &succession(), NOW).is_empty());
        let left = next.decide(&claim(1), Purpose::Explain, NOW);
        assert_eq!(left.findings[0].remaining, 3);
    }
}
