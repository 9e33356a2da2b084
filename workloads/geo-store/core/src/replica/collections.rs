//! The operations that only Redis commands use: sorted sets, lists, HyperLogLogs and float increments.
//!
//! | type | a child's name | its entries |
//! |---|---|---|
//! | sorted set | the member | the score as an LWW register, and its increments |
//! | list | a position and a dot | the element as an LWW register |
//! | HyperLogLog | the number of a group of registers | siblings, of which each register's maximum counts |

use std::ops::Range;

use bytes::Bytes;
use quorate_resp::double;
use quorate_store::Read;

use super::codec::put_dot;
use super::collection::Collection;
use super::entry::{Entry, Kind};
use super::rank_tree::{Member, RankTree, damaged};
use super::row::Row;
use super::table::Record;
use super::transaction::{DELTA_BYTES, Transaction};
use super::validate::{check_value, names};
use super::value::{self, wrong_type};
use super::{ReplicaError, float};
use crate::api::DataType;

type Result<T> = std::result::Result<T, ReplicaError>;

/// The registers of a HyperLogLog that share a row.
pub const GROUP_REGISTERS: usize = 64;
/// How many members a command holds at a time.
const BATCH_MEMBERS: usize = 1024;

/// Splits ranks into ranges for [`Collections::members`].
pub fn batches(ranks: Range<usize>) -> impl DoubleEndedIterator<Item = Range<usize>> {
    let end = ranks.end;
    let starts = ranks.step_by(BATCH_MEMBERS);
    starts.map(move |start| start..end.min(start + BATCH_MEMBERS))
}

/// A transaction's key as a Redis collection. Every method fails if the key has another type.
pub trait Collections {
    /// The names of a map's fields, unless they exceed a page.
    fn field_names(&mut self) -> Result<Option<Vec<Bytes>>>;
    /// Increments a string or a map's field, so that it becomes the number `new`.
    fn increment_to(&mut self, path: &[Bytes], new: &str) -> Result<()>;
    /// The number of members of a sorted set or list.
    fn count(&mut self, data_type: DataType) -> Result<usize>;
    /// The number of a sorted set's leading members for whose name and score `is_before` holds.
    fn rank(&mut self, is_before: &dyn Fn(&[u8], f64) -> bool) -> Result<usize>;
    /// The members with these ranks, in order.
    fn members(&mut self, data_type: DataType, ranks: Range<usize>) -> Result<Vec<Member>>;
    /// The ranks of up to `count` members at one end.
    fn end(&mut self, data_type: DataType, count: usize, is_high: bool) -> Result<Range<usize>> {
        let len = self.count(data_type)?;
        Ok(if is_high {
            len.saturating_sub(count)..len
        } else {
            0..count.min(len)
        })
    }
    /// A child's value: see [`child_value`].
    fn child(&mut self, data_type: DataType, name: &[u8]) -> Result<Option<Bytes>>;
    /// Removes a child, and returns whether it existed.
    fn remove_child(&mut self, data_type: DataType, name: &[u8]) -> Result<bool>;
    /// The size of the rows that the transaction has saved.
    fn saved_bytes(&self) -> usize;
    /// Removes the children with the ranks of one of the [`batches`].
    fn remove_ranks(&mut self, data_type: DataType, ranks: Range<usize>) -> Result<()> {
        for (_, name) in self.members(data_type, ranks)? {
            if !self.remove_child(data_type, &name)? {
                return Err(damaged().into());
            }
        }
        Ok(())
    }
    /// Gives a member a score, by an assignment or by an increment.
    fn set_score(&mut self, member: &[u8], score: f64, increments: bool) -> Result<()>;
    /// Adds an element at one end of a list.
    fn push(&mut self, element: &[u8], at_front: bool) -> Result<()>;
    /// Raises a group of a HyperLogLog's registers, and returns whether it has changed.
    fn raise(&mut self, group: u8, registers: [u8; GROUP_REGISTERS]) -> Result<bool>;
}

/// A member's score as text, a list's element, or a group of registers.
pub fn child_value(row: &Row) -> Option<Bytes> {
    if row.has(Kind::MV) {
        let siblings = row.live(Kind::MV).map(|entry| &entry.value[..]);
        return Some(Bytes::copy_from_slice(
            &siblings.fold([0; GROUP_REGISTERS], maximum),
        ));
    }
    if let Some(score) = float::incremented(row) {
        return Some(double::format(score).into());
    }
    value::winner(row, Kind::LWW).map(|entry| entry.value.clone())
}

fn maximum(mut registers: [u8; GROUP_REGISTERS], others: &[u8]) -> [u8; GROUP_REGISTERS] {
    for (register, other) in registers.iter_mut().zip(others) {
        *register = *other.max(register);
    }
    registers
}

impl<S: Read> Collections for Transaction<'_, S> {
    fn field_names(&mut self) -> Result<Option<Vec<Bytes>>> {
        match self.collection(DataType::OrMap)? {
            Some(head) => Ok(self.reader().field_names(&head)?),
            None => Ok(Some(Vec::new())),
        }
    }

    fn increment_to(&mut self, path: &[Bytes], new: &str) -> Result<()> {
        let mut target = self.prepare(path)?;
        match self.existing_type(&mut target, DataType::LwwRegister)? {
            None | Some(DataType::LwwRegister | DataType::PnCounter) => {}
            Some(other) => return Err(wrong_type(other, DataType::LwwRegister).into()),
        }
        let row = &mut target.record.row;
        match float::difference_to_text(row, new) {
            Some(by) => self.increment_row(row, by),
            None => self.assign(row, Bytes::copy_from_slice(new.as_bytes())),
        }
        // The difference is rounded too. Its error would be all that is left of a result of 0.
        if row.has(Kind::FloatCounter)
            && let Some(error) = float::difference_to_text(row, new)
        {
            self.increment_row(row, error);
        }
        self.write_target(&mut target)
    }

    fn count(&mut self, data_type: DataType) -> Result<usize> {
        Ok(self.order(data_type)?.count()?)
    }

    fn rank(&mut self, is_before: &dyn Fn(&[u8], f64) -> bool) -> Result<usize> {
        let tree = self.order(DataType::SortedSet)?;
        Ok(tree.rank(&self.table.buffer, is_before)?)
    }

    fn members(&mut self, data_type: DataType, ranks: Range<usize>) -> Result<Vec<Member>> {
        let tree = self.order(data_type)?;
        Ok(tree.members(&self.table.buffer, ranks)?)
    }

    fn child(&mut self, data_type: DataType, name: &[u8]) -> Result<Option<Bytes>> {
        Ok(self
            .live_child(data_type, name)?
            .and_then(|it| child_value(&it.row)))
    }

    fn remove_child(&mut self, data_type: DataType, name: &[u8]) -> Result<bool> {
        let Some(mut child) = self.live_child(data_type, name)? else {
            return Ok(false);
        };
        child.row.remove(self.dot, |_| true);
        self.save(&mut child)?;
        self.seal_at(DELTA_BYTES);
        Ok(true)
    }

    fn saved_bytes(&self) -> usize {
        self.saved_bytes
    }

    fn set_score(&mut self, member: &[u8], score: f64, increments: bool) -> Result<()> {
        self.update_child(DataType::SortedSet, member, &|this, row| match increments
            .then(|| float::difference_to_score(row, score))
            .flatten()
        {
            Some(by) => this.increment_row(row, by),
            None => this.assign(row, double::format(score).into()),
        })
    }

    fn push(&mut self, element: &[u8], at_front: bool) -> Result<()> {
        check_value(element)?;
        let tree = self.order(DataType::List)?;
        let (rank, step) = if at_front {
            (0, -1)
        } else {
            (tree.count()?.saturating_sub(1), 1)
        };
        let end = tree.members(&self.table.buffer, rank..rank + 1)?.pop();
        let end = end.and_then(|(_, name)| name.first_chunk().copied());
        let position = end.map_or(1 << 63, |it| {
            u64::from_be_bytes(it).saturating_add_signed(step)
        });
        let mut name = position.to_be_bytes().to_vec();
        put_dot(&mut name, self.dot);
        self.update_child(DataType::List, &name, &|this, row| {
            this.assign(row, Bytes::copy_from_slice(element))
        })
    }

    fn raise(&mut self, group: u8, registers: [u8; GROUP_REGISTERS]) -> Result<bool> {
        let old = self.child(DataType::HyperLogLog, &[group])?;
        let new = maximum(registers, old.as_deref().unwrap_or_default());
        if old.is_some_and(|old| old == new[..]) {
            return Ok(false);
        }
        self.update_child(DataType::HyperLogLog, &[group], &|this, row| {
            row.replace(Entry {
                value: Bytes::copy_from_slice(&new),
                ..this.own_entry(Kind::MV)
            });
        })?;
        Ok(true)
    }
}

impl<S: Read> Transaction<'_, S> {
    /// The head row of a collection, which may be empty.
    fn collection(&mut self, data_type: DataType) -> Result<Option<Record>> {
        let Some(head) = self.find(&[])? else {
            return Ok(None);
        };
        match self.reader().types_assuming(&head, data_type)?.winner() {
            Some(other) if other != data_type => Err(wrong_type(other, data_type).into()),
            found => Ok(found.map(|_| head)),
        }
    }

    fn order(&mut self, data_type: DataType) -> Result<RankTree> {
        let Some(head) = self.collection(data_type)? else {
            return Ok(RankTree::default());
        };
        let collection = Collection {
            head: &head.key,
            data_type,
        };
        self.table.order(collection, &head.row.mask)
    }

    fn live_child(&mut self, data_type: DataType, name: &[u8]) -> Result<Option<Record>> {
        let Some(head) = self.collection(data_type)? else {
            return Ok(None);
        };
        let child = self.reader().child(&head, Kind::Value(data_type), name)?;
        Ok(Some(child).filter(|it| it.row.all_live().next().is_some()))
    }

    fn update_child(
        &mut self,
        data_type: DataType,
        name: &[u8],
        update: &dyn Fn(&mut Self, &mut Row),
    ) -> Result<()> {
        names([name])?;
        let (mut target, marker) = (self.prepare(&[])?, Kind::Value(data_type));
        if let Some(other) = self
            .existing_type(&mut target, data_type)?
            .filter(|it| *it != data_type)
        {
            return Err(wrong_type(other, data_type).into());
        }
        let mut child = self.reader().child(&target.record, marker, name)?;
        update(self, &mut child.row);
        self.write_child(&mut target, marker, &mut child)
    }

    fn increment_row(&self, row: &mut Row, by: float::Sum) {
        row.increment(self.own_entry(Kind::FloatCounter), |total| {
            float::advance(total, by)
        });
    }
}
