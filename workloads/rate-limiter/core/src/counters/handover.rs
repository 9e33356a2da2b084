//! Counter handover: moves a RateLimiter member's counters to their new owners when the membership changes.
//!
//! The sender drops a counter with a window of up to an hour, and the receiver adds the usage to its own. A long-window counter
//! (over an hour) is copied instead: the receiver merges it idempotently, and the sender drops it later, if at all.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{Counters, Entry, Usage};
use crate::Micros;
use crate::codec::{Malformed, Reader, put_quota};
use crate::planted::planted;
use crate::ring::{RingChange, is_gossip_key, is_long_window_key, is_replicated_key};
use crate::state::State;

/// A chunk is closed once it exceeds this size.
const CHUNK_BYTES: usize = 1 << 18;
/// Marks a quota lease record, in the position of a counter's algorithm tag. Leases come last in a chunk.
const LEASE_TAG: u8 = u8::MAX;

/// Encoded chunks, by recipient.
#[derive(Default)]
struct Chunks<'h> {
    full: Vec<(String, Vec<u8>)>,
    open: BTreeMap<&'h str, Vec<u8>>,
}

impl<'h> Chunks<'h> {
    fn put(&mut self, recipient: &'h str, write: impl FnOnce(&mut Vec<u8>)) {
        let chunk = self.open.entry(recipient).or_default();
        write(chunk);
        if chunk.len() > CHUNK_BYTES {
            self.full
                .push((recipient.to_owned(), std::mem::take(chunk)));
        }
    }

    fn finish(mut self) -> Vec<(String, Vec<u8>)> {
        let open = self.open.into_iter().filter(|(_, chunk)| !chunk.is_empty());
        let open = open.map(|(recipient, chunk)| (recipient.to_owned(), chunk));
        self.full.extend(open);
        self.full
    }
}

impl Counters {
    /// Counts the quota leases of outgoing counters as spent, and queues them for handover. Call it before `hand_over`.
    pub fn close_leases(&mut self, change: &RingChange, now: Micros) {
        self.advance(now);
        self.end_leases_of(|amount| !change.recipients(amount.key, amount.shard_key).is_empty());
    }

    /// Closes the leases that outgoing entries have inherited since [`Self::close_leases`].
    fn close_late_leases(&mut self, indexes: Range<usize>, change: &RingChange) {
        let entries = self.entries.get(indexes).unwrap_or_default().iter();
        let leased = entries.filter(|entry| self.leases.leased(entry.key) > 0);
        let outgoing =
            leased.filter(|entry| !change.recipients(entry.key, entry.shard_key).is_empty());
        let keys = BTreeSet::from_iter(outgoing.map(|entry| entry.key));
        if !keys.is_empty() {
            self.end_leases_of(|lease| keys.contains(&lease.key));
        }
    }

    /// Whether every live counter that was handed to this member found room. One that did not cannot be passed on.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.overflow.is_expired(self.now)
    }

    /// The keys of the live counters in `indexes`, for simulations.
    pub fn live_keys(&self, indexes: Range<usize>, now: Micros) -> impl Iterator<Item = u128> {
        let entries = self.entries.iter().take(indexes.end).skip(indexes.start);
        let live = entries.filter(move |entry| entry.expires_at > now);
        live.map(|entry| entry.key)
    }

    /// Encodes the entries in `indexes` that move to other members. Returns recipients and chunks for [`Counters::take_over`].
    pub fn hand_over(
        &mut self,
        indexes: Range<usize>,
        change: &RingChange,
        now: Micros,
    ) -> Vec<(String, Vec<u8>)> {
        self.advance(now);
        let (now, mut chunks) = (self.now, Chunks::default());
        let indexes = indexes.start..indexes.end.min(self.entries.len());
        self.close_late_leases(indexes.clone(), change);
        for at in indexes {
            let entry = &mut self.entries[at];
            if entry.shard_key == 0 || entry.expires_at <= now {
                continue;
            }
            let recipients = change.recipients(entry.key, entry.shard_key);
            for recipient in recipients.iter().copied() {
                if planted!(NoHandover) {
                    continue;
                }
                chunks.put(recipient, |chunk| entry.put(now, chunk));
            }
            if recipients.is_empty() || is_gossip_key(entry.key) {
                continue;
            }
            if is_replicated_key(entry.key) {
                self.handed_over.insert(at);
            } else {
                entry.state.release(&mut self.sliding_log_capacity);
                entry.expires_at = 0;
            }
        }
        for (number, lease) in std::mem::take(&mut self.leases.to_hand_over) {
            for recipient in change.recipients(lease.key, lease.shard_key) {
                chunks.put(recipient, |chunk| put_lease(number, &lease, chunk));
            }
        }
        chunks.finish()
    }

    /// Drops the long-window counters in the given index range that [`Counters::hand_over`] sent and this member no longer needs.
    /// Those whose owner has not `confirmed` its chunks stay until the next change of owner. So do those that arrived or
    /// changed after they were scanned, because the owner has not been sent that usage.
    pub fn drop_handed_over(
        &mut self,
        indexes: Range<usize>,
        change: &RingChange,
        confirmed: &BTreeSet<String>,
    ) {
        let indexes = indexes.start..indexes.end.min(self.entries.len());
        for at in indexes {
            let entry = &mut self.entries[at];
            if entry.shard_key == 0 || entry.expires_at <= self.now || !is_replicated_key(entry.key)
            {
                continue;
            }
            let recipients = change.recipients(entry.key, entry.shard_key);
            let mut was_sent = self.handed_over.remove(at) && self.leases.leased(entry.key) == 0;
            if planted!(DropsUnsentCopy) {
                was_sent = true;
            }
            let mut is_confirmed = recipients
                .iter()
                .any(|recipient| confirmed.contains(*recipient));
            if planted!(DropsUnconfirmedCopy) {
                is_confirmed = !recipients.is_empty();
            }
            if was_sent && is_confirmed && !change.keeps_copy(entry.shard_key) {
                entry.state.release(&mut self.sliding_log_capacity);
                entry.expires_at = 0;
            }
        }
    }

    /// Encodes the changed long-window counters in `indexes` for their backup members, which `recipient` finds by shard key. The
    /// counters stay here, and applying a chunk twice is harmless. `is_full_sync` includes unchanged counters, for use after a
    /// ring change or a failed send.
    pub fn replicate<'h>(
        &mut self,
        indexes: Range<usize>,
        recipient: impl Fn(u64) -> Option<&'h str>,
        is_full_sync: bool,
        now: Micros,
    ) -> Vec<(String, Vec<u8>)> {
        self.advance(now);
        let (now, mut chunks) = (self.now, Chunks::default());
        let indexes = indexes.start..indexes.end.min(self.entries.len());
        let marked = self.unreplicated.take(indexes.clone());
        let sent = if is_full_sync {
            indexes.collect()
        } else {
            marked
        };
        for at in sent {
            let entry = &self.entries[at];
            let is_long = is_replicated_key(entry.key) && entry.shard_key != 0;
            if is_long
                && entry.expires_at > now
                && let Some(recipient) = recipient(entry.shard_key)
            {
                chunks.put(recipient, |chunk| entry.put(now, chunk));
            }
        }
        chunks.finish()
    }

    /// Merges a chunk from another member.
    ///
    /// # Errors
    /// The chunk is malformed. Counters read before the error are kept.
    pub fn take_over(&mut self, chunk: &[u8], now: Micros) -> Result<(), Malformed> {
        self.restore(chunk, now, now)
    }

    /// Encodes the live, non-gossip long-window counters in `indexes` for [`Counters::restore`]. They stay here.
    pub fn snapshot(&mut self, indexes: Range<usize>, now: Micros) -> Vec<u8> {
        self.encode(indexes, now, |entry| is_replicated_key(entry.key))
    }

    /// Like [`Self::snapshot`], for the gossip counters with long windows.
    pub fn gossip_snapshot(&mut self, indexes: Range<usize>, now: Micros) -> Vec<u8> {
        self.encode(indexes, now, |entry| {
            is_gossip_key(entry.key) && is_long_window_key(entry.key)
        })
    }

    /// Like [`Self::snapshot`], with every other counter that lasts for over a minute. Restoring those is not idempotent, so it
    /// is for a member that has the only copy.
    pub fn standalone_snapshot(&mut self, indexes: Range<usize>, now: Micros) -> Vec<u8> {
        const MINUTE: Micros = 60_000_000;
        self.encode(indexes, now, |entry| {
            is_replicated_key(entry.key) || entry.expires_at > now + MINUTE
        })
    }

    fn encode(
        &mut self,
        indexes: Range<usize>,
        now: Micros,
        includes: impl Fn(&Entry) -> bool,
    ) -> Vec<u8> {
        self.advance(now);
        let (now, mut chunk) = (self.now, Vec::new());
        let indexes = indexes.start..indexes.end.min(self.entries.len());
        let entries = self.entries.get(indexes).unwrap_or_default().iter();
        let included = entries.filter(|entry| includes(entry) && entry.shard_key != 0);
        for entry in included.filter(|entry| entry.expires_at > now) {
            entry.put(now, &mut chunk);
        }
        chunk
    }

    /// Merges a chunk that was encoded at time `sent` on the same clock.
    ///
    /// # Errors
    /// The chunk is malformed. Counters read before the error are kept.
    pub fn restore(&mut self, chunk: &[u8], sent: Micros, now: Micros) -> Result<(), Malformed> {
        self.advance(now);
        let (now, mut reader) = (self.now, Reader(chunk));
        // A clock that was set back must not extend any window.
        let sent = sent.min(now);
        while !reader.0.is_empty() {
            let (key, shard_key) = (u128::from_be_bytes(reader.bytes()?), reader.u64()?);
            let number = reader.u64()?;
            if let Some(rest) = reader.0.strip_prefix(&[LEASE_TAG]) {
                reader.0 = rest;
                let (quota, count) = (reader.quota()?, reader.u32()?);
                self.inherit_lease(
                    number,
                    Usage {
                        key,
                        shard_key,
                        quota,
                        count,
                    },
                );
                continue;
            }
            let fresh_at = sent.saturating_add(number);
            let mut state = State::read(&mut reader, sent, &mut self.sliding_log_capacity)?;
            let fresh_in = fresh_at.saturating_sub(now);
            if fresh_in == 0 {
                state.release(&mut self.sliding_log_capacity);
                continue;
            }
            if let Some(at) = self.find(key) {
                let entry = &mut self.entries[at];
                if entry.expires_at <= now {
                    entry.state.release(&mut self.sliding_log_capacity);
                }
                // A gossip counter from the checkpoint is an older copy of the one that a peer hands over.
                let mut is_copy = is_long_window_key(key);
                if planted!(ReplicasAddUp) {
                    is_copy = false;
                }
                if is_copy {
                    entry
                        .state
                        .merge(state, fresh_at, now, &mut self.sliding_log_capacity);
                    entry.expires_at = entry.expires_at.max(fresh_at);
                    self.mark_changed(at);
                } else {
                    entry
                        .state
                        .add(state, fresh_at, now, &mut self.sliding_log_capacity);
                    entry.expires_at = entry.expires_at.max(now).saturating_add(fresh_in);
                }
                continue;
            }
            let entry = Entry {
                key,
                shard_key,
                expires_at: fresh_at,
                state,
            };
            // A replicated counter arrives complete each time. Any other stays incomplete once a part of it overflowed.
            let is_whole = is_replicated_key(key) || !self.overflow.may_contain(key, now);
            let placed = match is_whole {
                true => self.insert(entry),
                false => Err(entry),
            };
            match placed {
                Ok(at) => self.mark_changed(at),
                Err(mut entry) => {
                    entry.state.release(&mut self.sliding_log_capacity);
                    if !planted!(OverflowForgotten) {
                        self.overflow.add(key, fresh_at);
                    }
                }
            }
        }
        Ok(())
    }
}

fn put_lease(number: u64, lease: &Usage, chunk: &mut Vec<u8>) {
    chunk.extend(lease.key.to_be_bytes());
    chunk.extend(lease.shard_key.to_be_bytes());
    chunk.extend(number.to_be_bytes());
    chunk.push(LEASE_TAG);
    put_quota(chunk, &lease.quota);
    chunk.extend(lease.count.to_be_bytes());
}

impl Entry {
    fn put(&self, now: Micros, chunk: &mut Vec<u8>) {
        chunk.extend(self.key.to_be_bytes());
        chunk.extend(self.shard_key.to_be_bytes());
        chunk.extend((self.expires_at - now).to_be_bytes());
        self.state.put(now, chunk);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ring::{ProcessId, Ring};
    use crate::test_network::op;
    use crate::{Algorithm, CounterOp, DecisionMode};

    const NOW: Micros = 20_000 * 86_400 * 1_000_000;
    const HOUR: Micros = 3_600_000_000;

    /// A change in which a-1 replaces a-0 as the only member.
    fn ring_change() -> RingChange {
        let ring = |name: &str| Ring {
            version: 1,
            members: [(name.to_owned(), 1)].into(),
        };
        let id = ProcessId {
            name: "a-0".into(),
            incarnation: 1,
        };
        RingChange::new(&id, &ring("a-0"), &ring("a-1"))
    }

    fn algorithms() -> impl Strategy<Value = Algorithm> {
        prop::sample::select(crate::codec::ALGORITHMS.to_vec())
    }

    proptest! {
        /// The new owner decides as the old one would have, on its own clock but with the old owner's window boundaries.
        #[test]
        fn next_owner_continues_from_the_handed_over_state(
            algorithm in algorithms(),
            (limit, seconds) in (1_u32..30, 1_u32..20),
            before in prop::collection::vec((0_u64..3_000_000, 0_u32..4), 0..60),
            after in prop::collection::vec((0_u64..900_000, 0_u32..4), 0..60),
        ) {
            let op = |cost| [op(algorithm, limit, seconds, cost)];
            let (mut first, mut next, mut time) = (Counters::new(99), Counters::new(99), NOW);
            for (wait, cost) in before {
                time += wait;
                first.decide(&op(cost), DecisionMode::Decide, time);
            }
            let mut stays = Counters::new(99);
            for (owner, piece) in first.hand_over(0..9, &ring_change(), time) {
                prop_assert_eq!(owner, "a-1");
                stays.take_over(&piece, time).unwrap();
                prop_assert!(next.take_over(&piece[..piece.len() - 1], time + HOUR).is_err());
                next.take_over(&piece, time + HOUR).unwrap();
            }
            prop_assume!(!next.is_empty());
            let ends = op(0)[0].quota.window.end(time);
            for (wait, cost) in after {
                time += wait;
                if algorithm == Algorithm::FixedWindow && time >= ends {
                    break;
                }
                let said = stays.decide(&op(cost), DecisionMode::Decide, time);
                prop_assert_eq!(said, next.decide(&op(cost), DecisionMode::Decide, time + HOUR));
            }
        }

        #[test]
        fn no_bytes_make_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let mut counters = Counters::new(9);
            let _ = counters.take_over(&bytes, NOW);
            counters.decide(&[op(Algorithm::SlidingLog, 9, 9, 1)], DecisionMode::Decide, NOW);
        }
    }

    #[test]
    fn long_window_counters_survive_snapshot_and_restore() {
        const DAY: u32 = 86_400;
        for algorithm in crate::codec::ALGORITHMS {
            let op = |key: u128, cost| {
                let op = op(algorithm, 10, DAY, cost);
                [CounterOp { key, ..op }]
            };
            let (mut first, mut next) = (Counters::new(9), Counters::new(9));
            for key in [2, 4, 6] {
                first.decide(&op(key, 10), DecisionMode::Decide, NOW);
            }
            let kept = first.snapshot(0..9, NOW);
            next.restore(&kept, NOW, NOW + HOUR).unwrap();
            assert_eq!(next.len(), 2, "one of the keys is of a short window");
            for later in [HOUR, 2 * HOUR, 25 * HOUR, 50 * HOUR] {
                let decide = |counters: &mut Counters| {
                    counters.decide(&op(2, 1), DecisionMode::Explain, NOW + later)
                };
                assert_eq!(decide(&mut next), decide(&mut first), "{algorithm:?}");
            }
            let mut late = Counters::new(9);
            late.restore(&kept, NOW, NOW + 50 * HOUR).unwrap();
            assert!(late.is_empty() && late.sliding_log_capacity.is_empty());
        }
    }

    #[test]
    fn a_restored_gossip_counter_is_not_added_to_the_copy_of_a_peer() {
        for algorithm in crate::codec::ALGORITHMS {
            let ops = |cost| {
                let op = op(algorithm, 10, 86_400, cost);
                [CounterOp { key: 3, ..op }]
            };
            let (mut peer, mut restarted) = (Counters::new(9), Counters::new(9));
            for cost in [3, 4] {
                peer.decide(&ops(cost), DecisionMode::Decide, NOW);
                let copy = peer.gossip_snapshot(0..9, NOW);
                restarted.take_over(&copy, NOW).unwrap();
            }
            let decide = |it: &mut Counters| it.decide(&ops(1), DecisionMode::Explain, NOW);
            assert_eq!(decide(&mut restarted), decide(&mut peer), "{algorithm:?}");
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
    fn used_up(shard_key: u64) -> (Counters, [CounterOp; 1]) {
        let op = op(Algorithm::SlidingLog, 10, 86_400, 10);
        let ops = [CounterOp {
            key: 2,
            shard_key,
            ..op
        }];
        let mut counters = Counters::new(9);
        assert!(counters.decide(&ops, DecisionMode::Decide, NOW).is_allowed);
        (counters, ops)
    }

    #[test]
    fn a_member_that_leaves_still_checkpoints_its_long_window_counters() {
        let (mut old_owner, ops) = used_up(7);
        assert_eq!(old_owner.hand_over(0..9, &ring_change(), NOW).len(), 1);
        old_owner.drop_handed_over(0..9, &ring_change(), &["a-1".to_owned()].into());
        let mut restarted = Counters::new(9);
        restarted
            .restore(&old_owner.snapshot(0..9, NOW), NOW, NOW)
            .unwrap();
        assert!(
            !restarted
                .decide(&ops, DecisionMode::Explain, NOW)
                .is_allowed
        );
    }

    #[test]
    fn in_every_change_among_five_members_a_copy_is_dropped_only_once_its_new_owner_confirms() {
        const NAMES: [&str; 5] = ["a-0", "a-1", "a-2", "a-3", "a-4"];
        let subset = |bits: u32| {
            (0..5)
                .filter(move |at| bits >> at & 1 == 1)
                .map(|at| NAMES[at])
        };
        let ring_of =
            |version, bits| ring(version, &Vec::from_iter(subset(bits).map(|it| (it, 1))));
        let id = ring_of(1, 1).id("a-0").unwrap();
        // This member is the first, second and last choice for these keys.
        let all = ring_of(1, 31);
        let has_rank: [&dyn Fn(u64) -> bool; 3] = [
            &|key| all.owner(key) == Some("a-0"),
            &|key| all.backup(all.owner(key).unwrap(), key) == Some("a-0"),
            &|key| (1..5).all(|at| ring_of(1, 1 | 1 << at).owner(key) != Some("a-0")),
        ];
        let mut drops = 0;
        for shard_key in has_rank.map(|has_rank| (1..).find(|key| has_rank(*key)).unwrap()) {
            for (before, after) in (0..32).flat_map(|before| (1..32).map(move |it| (before, it))) {
                let (before, after) = (ring_of(1, before), ring_of(2, after));
                let change = RingChange::new(&id, &before, &after);
                let owner = after.owner(shard_key).unwrap();
                let is_spare = after.has(&id)
                    && owner != "a-0"
                    && after.backup(owner, shard_key) != Some("a-0");
                for has_confirmed in [false, true] {
                    let confirmed = NAMES.iter().filter(|it| has_confirmed || **it != owner);
                    let confirmed = confirmed.map(|it| (*it).to_owned()).collect();
                    let (mut holder, _) = used_up(shard_key);
                    let chunks = holder.hand_over(0..9, &change, NOW);
                    let was_sent = chunks.iter().any(|(to, _)| to == owner);
                    holder.drop_handed_over(0..9, &change, &confirmed);
                    let is_dropped = holder.snapshot(0..9, NOW).is_empty();
                    let may_drop = is_spare && was_sent && has_confirmed;
                    assert_eq!(is_dropped, may_drop, "{change:?} {confirmed:?}");
                    drops += u32::from(is_dropped);
                }
            }
        }
        assert!(drops > 0);
    }

    #[test]
    fn a_restored_counter_is_kept_until_its_owner_is_reachable() {
        let stale = ring(4, &[("a-0", 2), ("a-1", 2), ("a-2", 1)]);
        let current = ring(5, &[("a-0", 2), ("a-1", 2), ("a-2", 2)]);
        let shard_key = (1..).find(|shard_key| stale.backup("a-2", *shard_key) == Some("a-1"));
        let (mut holder, ops) = used_up(shard_key.unwrap());
        let id = stale.id("a-0").unwrap();

        let returning = RingChange::after_restart(&id, &stale);
        holder.hand_over(0..9, &returning, NOW);
        holder.drop_handed_over(0..9, &returning, &BTreeSet::new());

        let (replaced, mut owner) = (RingChange::new(&id, &stale, &current), Counters::new(9));
        for (recipient, chunk) in holder.hand_over(0..9, &replaced, NOW) {
            assert_eq!(recipient, "a-2");
            owner.take_over(&chunk, NOW).unwrap();
        }
        assert!(!owner.decide(&ops, DecisionMode::Explain, NOW).is_allowed);
        holder.drop_handed_over(0..9, &replaced, &["a-2".to_owned()].into());
        assert!(
            holder.snapshot(0..9, NOW).is_empty(),
            "neither owner nor backup"
        );
    }

    #[test]
    fn a_copy_that_arrives_after_the_scan_is_not_dropped() {
        let before = ring(4, &[("a-0", 1), ("a-1", 1)]);
        let after = ring(6, &[("a-0", 1), ("a-1", 1), ("a-2", 1), ("a-3", 1)]);
        let change = RingChange::new(&before.id("a-0").unwrap(), &before, &after);
        let is_spare =
            |key: &u64| !change.keeps_copy(*key) && change.recipients(2, *key) == ["a-2"];
        let (mut sender, _) = used_up((1..).find(is_spare).unwrap());
        let copy = sender.snapshot(0..9, NOW);
        for (arrives_before, arrives_after) in [(true, false), (false, true), (true, true)] {
            let mut holder = Counters::new(9);
            if arrives_before {
                holder.take_over(&copy, NOW).unwrap();
            }
            holder.hand_over(0..9, &change, NOW);
            if arrives_after {
                holder.take_over(&copy, NOW).unwrap();
            }
            holder.drop_handed_over(0..9, &change, &["a-2".to_owned()].into());
            assert_eq!(!holder.snapshot(0..9, NOW).is_empty(), arrives_after);
        }
    }

    /// A counter handed to a full table is refused until its usage has expired, even if room appears earlier.
    #[test]
    fn overflowed_counter_is_refused_until_it_expires() {
        for algorithm in crate::codec::ALGORITHMS {
            let full = |key, seconds| {
                let op = op(algorithm, 10, seconds, 10);
                [CounterOp { key, ..op }]
            };
            let (moved, own) = (full(8, 60), full(12, 1));
            let (mut first, mut next) = (Counters::new(9), Counters::new(1));
            first.decide(&moved, DecisionMode::Decide, NOW);
            next.decide(&own, DecisionMode::Decide, NOW);
            for (_, chunk) in first.hand_over(0..9, &ring_change(), NOW) {
                next.take_over(&chunk, NOW).unwrap();
            }
            let mut decide = |ops: &[CounterOp], seconds: Micros| {
                let later = NOW + seconds * 1_000_000;
                let decision = next.decide(ops, DecisionMode::Explain, later);
                (decision.is_allowed, decision.results[0].is_out_of_capacity)
            };
            assert_eq!(decide(&moved, 0), (false, true), "{algorithm:?}");
            // There is room now.
            assert_eq!(decide(&own, 3), (true, false), "{algorithm:?}");
            assert_eq!(decide(&moved, 59), (false, true), "{algorithm:?}");
            assert_eq!(decide(&moved, 120), (true, false), "{algorithm:?}");
        }
    }

    #[test]
    fn lease_spent_after_handover_counts_for_a_full_window() {
        let op = [op(Algorithm::SlidingLog, 100, 1, 1)];
        let CounterOp {
            key,
            shard_key,
            quota,
            ..
        } = op[0];
        for (returned, left) in [(None, 92), (Some(3), 97)] {
            let (mut first, mut next) = (Counters::new(9), Counters::new(9));
            first
                .grant_lease(
                    7,
                    &Usage {
                        key,
                        shard_key,
                        quota,
                        count: 8,
                    },
                    3,
                    NOW,
                )
                .unwrap();
            first.close_leases(&ring_change(), NOW);
            for (_, chunk) in first.hand_over(0..9, &ring_change(), NOW) {
                next.take_over(&chunk, NOW).unwrap();
            }
            if let Some(spent) = returned {
                next.return_lease(7, spent, NOW + crate::LEASE_DURATION);
            }
            let mut left_after = |micros| {
                next.decide(&op, DecisionMode::Explain, NOW + micros)
                    .results[0]
                    .remaining
            };
            assert_eq!(left_after(1_020_000), left);
            assert_eq!(left_after(1_700_000), left);
            assert_eq!(left_after(3_000_000), 100);
        }
    }

    #[test]
    fn a_lease_that_arrives_during_the_scan_moves_with_its_counter() {
        let op = op(Algorithm::SlidingLog, 100, 1, 1);
        let lease = Usage {
            key: op.key,
            shard_key: op.shard_key,
            quota: op.quota,
            count: 8,
        };
        let (mut holder, mut next) = (Counters::new(9), Counters::new(9));
        holder.close_leases(&ring_change(), NOW);
        holder.inherit_lease(7, lease);
        for (_, chunk) in holder.hand_over(0..9, &ring_change(), NOW) {
            next.take_over(&chunk, NOW).unwrap();
        }
        assert_eq!((holder.lent(7), next.lent(7)), (None, Some(8)));
    }

    #[test]
    fn handover_moves_usage_and_adds_it_up() {
        let op = |cost| [op(Algorithm::SlidingLog, 10, 60, cost)];
        let (mut first, mut next) = (Counters::new(9), Counters::new(9));
        first.decide(&op(3), DecisionMode::Decide, NOW);
        next.decide(&op(4), DecisionMode::Decide, NOW);
        for (_, chunk) in first.hand_over(0..9, &ring_change(), NOW) {
            next.take_over(&chunk, NOW).unwrap();
        }
        assert!(first.hand_over(0..9, &ring_change(), NOW).is_empty());
        let left = next.decide(&op(1), DecisionMode::Explain, NOW);
        assert_eq!(left.results[0].remaining, 3);
    }
}
