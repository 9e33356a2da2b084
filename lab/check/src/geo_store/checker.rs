//! Decides which values each read of a CRDT history must include, and which it must not.
//!
//! A client cannot always tell what a delete observed, so the checker works with two bounds. A delete must remove the values that
//! it is guaranteed to see. It may remove any value whose write began before the delete ended. If the delete read the key in the
//! same request, both bounds are what it read.

use std::collections::BTreeMap;

use super::causality::{Past, pasts};
use super::history::{Anomaly, Guarantee, Operation, Tag, Tags, Update};
use crate::budget::{Exhausted, Meter};

/// Tags, each with the earlier operation that a read must reflect, and the reason.
type Reasons = BTreeMap<Tag, (usize, Guarantee)>;

/// What a read must and must not return.
#[derive(Default)]
struct Expected {
    /// Written values. Each is present unless something can have removed it.
    written: Reasons,
    removed: Reasons,
}

/// A history, indexed for checking. A check takes quadratic time in the number of operations per key.
pub struct Checker<'a> {
    history: &'a [Operation],
    /// The operations of each key, by start time.
    by_key: BTreeMap<u64, Vec<usize>>,
    /// The write of each key and tag.
    writers: BTreeMap<(u64, Tag), usize>,
    pasts: Vec<Past>,
    /// For each operation, the values that are certainly removed once it has taken effect.
    removed: Vec<Tags>,
}

impl<'a> Checker<'a> {
    /// Indexes a history. Panics if a tag is written twice to one key.
    #[must_use]
    pub fn new(history: &'a [Operation]) -> Self {
        Self::within(history, &Meter::unlimited()).expect("there is no limit")
    }

    pub(super) fn within(history: &'a [Operation], meter: &Meter) -> Result<Self, Exhausted> {
        let mut order: Vec<_> = (0..history.len()).collect();
        order.sort_by_key(|index| history[*index].start);
        let (mut by_key, mut writers) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
        for &index in &order {
            let Operation { key, update, .. } = &history[index];
            by_key.entry(*key).or_default().push(index);
            if let Some((_, tag)) = update.as_ref().and_then(Update::written) {
                let is_unique = writers.insert((*key, tag), index).is_none();
                assert!(is_unique, "tag {tag} is written twice to key {key}");
            }
        }
        let mut checker = Self {
            history,
            by_key,
            pasts: pasts(history, &writers, meter)?,
            writers,
            removed: vec![Tags::new(); history.len()],
        };
        for index in order {
            checker.removed[index] = checker.removed_by(index);
            meter.retain::<Tag>(checker.removed[index].len())?;
        }
        Ok(checker)
    }

    /// Checks every read against the session guarantees and its quorum.
    ///
    /// # Errors
    /// The first anomaly.
    pub fn check_reads(&self) -> Result<(), Anomaly> {
        (0..self.history.len()).try_for_each(|index| self.check_read(index))
    }

    pub(super) fn check_read(&self, index: usize) -> Result<(), Anomaly> {
        let operation = &self.history[index];
        if let Some(value) = &operation.read {
            self.compare(operation.key, Some(index), value, &self.expected_by(index))?;
        }
        Ok(())
    }

    /// Checks the values of a key on its replicas after they have converged: all are equal, no acknowledged or observed update is
    /// lost, and nothing removed is back.
    ///
    /// # Errors
    /// The first anomaly.
    pub fn check_convergence(&self, key: u64, values: &[Tags]) -> Result<(), Anomaly> {
        let first = values.first().expect("a key has at least one replica");
        if let Some(other) = values.iter().find(|value| *value != first) {
            let values = [first.clone(), other.clone()];
            return Err(Anomaly::Diverged { key, values });
        }
        let expected = self.expected(key, |earlier| earlier.end().map(|_| Guarantee::Convergence));
        self.compare(key, None, first, &expected)
    }

    fn operations(&self, key: u64) -> impl Iterator<Item = (usize, &'a Operation)> {
        let indexes = self.by_key.get(&key).into_iter().flatten();
        indexes.map(|index| (*index, &self.history[*index]))
    }

    /// The index of a value's write, the operation and its update.
    fn writer(&self, key: u64, tag: Tag) -> Option<(usize, &'a Operation, &'a Update)> {
        let index = *self.writers.get(&(key, tag))?;
        Some((
            index,
            &self.history[index],
            self.history[index].update.as_ref()?,
        ))
    }

    fn expected_by(&self, index: usize) -> Expected {
        let operation = &self.history[index];
        self.expected(operation.key, |earlier| {
            if self.pasts[index].includes(earlier) && !operation.is_exempt_from_session {
                return Some(
                    match (
                        earlier.session == operation.session,
                        earlier.update.is_some(),
                    ) {
                        (true, true) => Guarantee::ReadYourWrites,
                        (true, false) => Guarantee::MonotonicReads,
                        (false, true) => Guarantee::MonotonicWrites,
                        (false, false) => Guarantee::WritesFollowReads,
                    },
                );
            }
            let intersects =
                operation.read_quorum.is_some() && operation.read_quorum == earlier.write_quorum;
            (intersects && earlier.succeeded_before(operation.start)).then_some(Guarantee::Quorum)
        })
    }

    /// What follows for a read from the operations for which `guarantee` gives a reason.
    fn expected(&self, key: u64, guarantee: impl Fn(&Operation) -> Option<Guarantee>) -> Expected {
        let mut expected = Expected::default();
        for (index, earlier) in self.operations(key) {
            let Some(guarantee) = guarantee(earlier) else {
                continue;
            };
            let reason = |tag: &Tag| (*tag, (index, guarantee));
            let own = earlier
                .update
                .as_ref()
                .and_then(Update::written)
                .map(|(_, tag)| tag);
            let read = earlier.read.iter().flatten();
            if guarantee == Guarantee::Quorum {
                // The quorum has the update itself, but not necessarily what the update's replica knew.
                expected.written.extend(own.iter().map(reason));
                let removed = read.filter(|tag| self.removed[index].contains(tag));
                expected.removed.extend(removed.map(reason));
                continue;
            }
            expected
                .written
                .extend(own.iter().chain(read.clone()).map(reason));
            let writers = read.filter_map(|tag| self.writer(key, *tag));
            for remover in writers.map(|(writer, ..)| writer).chain([index]) {
                let removed = self.removed[remover].iter();
                let is_replaced = |tag: &&Tag| self.targets(&self.history[remover], **tag);
                expected.removed.extend(
                    removed
                        .filter(|tag| remover == index || is_replaced(tag))
                        .map(reason),
                );
            }
        }
        let is_kept = |tag: &Tag| {
            self.writer(key, *tag)
                .is_some_and(|(_, it, _)| !it.may_be_lost)
        };
        expected.written.retain(|tag, _| is_kept(tag));
        expected
    }

    fn removed_by(&self, index: usize) -> Tags {
        let operation = &self.history[index];
        let key = operation.key;
        let mut seen: Tags = self.expected_by(index).written.into_keys().collect();
        seen.extend(operation.read.iter().flatten());
        // A register's value may be absent only because a concurrent one hides it.
        let is_found_removed = |tag: Tag| {
            let is_absent = operation
                .read
                .as_ref()
                .is_some_and(|read| !read.contains(&tag));
            is_absent
                && self
                    .writer(key, tag)
                    .is_some_and(|(.., update)| !update.has_single_winner())
        };
        let may_return = |tag: Tag| {
            let writer = self.writer(key, tag);
            let may_repeat = |it: &Operation| match (&it.update, writer) {
                (
                    Some(Update::Maximize(field, lower)),
                    Some((_, write, Update::Maximize(other, _))),
                ) => {
                    field == other
                        && *lower < tag
                        && !seen.contains(lower)
                        && !it.succeeded_before(write.start)
                }
                _ => false,
            };
            let is_revocable = |it: &Operation| {
                it.update == Some(Update::Expire) || it.may_be_lost && self.targets(it, tag)
            };
            self.operations(key)
                .any(|(_, it)| is_revocable(it) || may_repeat(it))
        };
        let is_removed = |tag: &Tag| self.targets(operation, *tag) || is_found_removed(*tag);
        let removed = seen.iter().copied().filter(is_removed);
        removed.filter(|tag| !may_return(*tag)).collect()
    }

    fn targets(&self, operation: &Operation, tag: Tag) -> bool {
        let written = self
            .writer(operation.key, tag)
            .and_then(|(.., update)| update.written());
        let both = operation.update.as_ref().zip(written);
        both.is_some_and(|(update, (field, _))| update.targets(field, tag))
    }

    fn compare(
        &self,
        key: u64,
        read: Option<usize>,
        value: &Tags,
        expected: &Expected,
    ) -> Result<(), Anomaly> {
        let end = read
            .and_then(|read| self.history[read].end())
            .unwrap_or(u64::MAX);
        for &tag in value {
            if !self
                .writer(key, tag)
                .is_some_and(|(_, it, _)| it.may_apply_by(end))
            {
                return Err(Anomaly::Unwritten { key, read, tag });
            }
            if let Some(&(earlier, guarantee)) = expected.removed.get(&tag) {
                return Err(Anomaly::Resurrected {
                    key,
                    read,
                    tag,
                    earlier,
                    guarantee,
                });
            }
        }
        for (&tag, &(earlier, guarantee)) in &expected.written {
            let mut candidates = self.operations(key).filter(|(_, it)| it.may_apply_by(end));
            if !value.contains(&tag)
                && !candidates.any(|(_, it)| self.explains_absence(it, tag, value))
            {
                return Err(Anomaly::Missing {
                    key,
                    read,
                    tag,
                    earlier,
                    guarantee,
                });
            }
        }
        Ok(())
    }

    /// Whether `operation` can be the reason why `value` lacks `tag`.
    fn explains_absence(&self, operation: &Operation, tag: Tag, value: &Tags) -> bool {
        let (Some(update), Some((_, write, written))) =
            (&operation.update, self.writer(operation.key, tag))
        else {
            return false;
        };
        match (update, written) {
            (Update::Expire, _) => true,
            (Update::Assign(field, winner), Update::Assign(other, _)) => {
                field == other && value.contains(winner)
            }
            (Update::Maximize(field, winner), Update::Maximize(other, _)) => {
                field == other && *winner > tag && value.contains(winner)
            }
            (Update::Replace(_, _, context), _) => context.contains(&tag),
            (Update::Remove(_) | Update::Delete(_), _) => {
                let may_observe = match &operation.read {
                    Some(read) if !written.has_single_winner() => read.contains(&tag),
                    _ => !operation.succeeded_before(write.start),
                };
                may_observe && self.targets(operation, tag)
            }
            _ => false,
        }
    }
}
