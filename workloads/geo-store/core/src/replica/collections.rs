//! The operations that only Redis commands use: sorted sets, lists, HyperLogLogs and float increments.
//!
//! | type | a child's name | its entries |
//! |---|---|---|
//! | sorted set | the member | the score as an LWW register, and its increments |
//! | list | a position and a dot | the element as an LWW register |
//! | HyperLogLog | the number of a group of registers | siblings, of which each register's maximum counts |

use std::ops::Range;
use std::sync::LazyLock;

use bytes::Bytes;
use quorate_resp::double;
use quorate_store::Read;

use super::codec::put_dot;
use super::entry::{Entry, Kind};
use super::rank_index::{self, RankIndex};
use super::row::Row;
use super::table::Record;
use super::transaction::{DELTA_BYTES, Transaction};
use super::validate::{check_value, names};
use super::value::{self, wrong_type};
use super::{ReplicaError, float, keys};
use crate::api::{DataType, Error};

type Result<T> = std::result::Result<T, ReplicaError>;

/// The registers of a HyperLogLog that share a row.
pub const GROUP_REGISTERS: usize = 64;
/// Larger numbers are assigned instead of incremented, so that no sum of increments overflows.
const MAX_INCREMENTED: f64 = 1e290;

/// A transaction's key as a Redis collection. Every method fails if the key has another type.
pub trait Collections {
    /// The names of a map's fields, unless they exceed a page.
    fn field_names(&mut self) -> Result<Option<Vec<Bytes>>>;
    /// Increments a string or a map's field, so that it becomes `new`.
    fn increment_to(&mut self, path: &[Bytes], new: f64) -> Result<()>;
    /// The order of a sorted set or list.
    fn index(&mut self, data_type: DataType) -> Result<&RankIndex>;
    /// A child's value: see [`child_value`].
    fn child(&mut self, data_type: DataType, name: &[u8]) -> Result<Option<Bytes>>;
    /// Removes a child, and returns whether it existed.
    fn remove_child(&mut self, data_type: DataType, name: &[u8]) -> Result<bool>;
    /// The names of the children with these ranks.
    fn names(&mut self, data_type: DataType, ranks: Range<usize>) -> Result<Vec<Box<[u8]>>> {
        Ok(self
            .index(data_type)?
            .members(ranks)
            .map(|(_, name)| name.clone())
            .collect())
    }
    /// Removes the children with these ranks.
    fn remove_ranks(&mut self, data_type: DataType, ranks: Range<usize>) -> Result<()> {
        self.names(data_type, ranks)?
            .iter()
            .try_for_each(|name| self.remove_child(data_type, name).map(drop))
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

    fn increment_to(&mut self, path: &[Bytes], new: f64) -> Result<()> {
        self.check_redis_types()?;
        let mut target = self.prepare(path)?;
        match self.existing_type(&mut target, DataType::LwwRegister)? {
            None | Some(DataType::LwwRegister | DataType::PnCounter) => {}
            Some(other) => return Err(wrong_type(other, DataType::LwwRegister).into()),
        }
        self.increment_row(&mut target.record.row, new);
        self.write_target(&mut target)
    }

    fn index(&mut self, data_type: DataType) -> Result<&RankIndex> {
        static EMPTY: LazyLock<RankIndex> = LazyLock::new(RankIndex::default);
        let Some(head) = self.collection(data_type)? else {
            return Ok(&EMPTY);
        };
        let (marker, mask) = (Kind::Value(data_type), &head.row.mask);
        let prefix = keys::children_range(&head.key, marker).start;
        if self.table.ranks.get(&prefix, mask).is_none() {
            let (mut index, max_bytes) = (RankIndex::default(), self.table.ranks.max_bytes);
            self.reader()
                .children(&head, marker, None, &mut |_, child| {
                    if let Some(score) = rank_index::score(marker.code(), &child.row) {
                        index.insert(&keys::child_name(&child.key, head.key.len()), score);
                    }
                    Ok(index.bytes <= max_bytes)
                })?;
            if index.bytes > max_bytes {
                let message = format!(
                    "ordering this {data_type} takes more than {max_bytes} bytes; raise cacheSize, of which it may use a quarter"
                );
                return Err(Error::TooLarge(message).into());
            }
            self.table.ranks.insert(prefix.clone(), mask.clone(), index);
        }
        Ok(self
            .table
            .ranks
            .get(&prefix, mask)
            .expect("a new index is not evicted"))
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
        self.save(&mut child);
        self.seal_at(DELTA_BYTES);
        Ok(true)
    }

    fn set_score(&mut self, member: &[u8], score: f64, increments: bool) -> Result<()> {
        self.update_child(DataType::SortedSet, member, &|this, row| {
            if increments {
                this.increment_row(row, score);
            } else {
                this.assign(row, double::format(score).into());
            }
        })
    }

    fn push(&mut self, element: &[u8], at_front: bool) -> Result<()> {
        check_value(element)?;
        let index = self.index(DataType::List)?;
        let (rank, step) = if at_front {
            (0, -1)
        } else {
            (index.len().saturating_sub(1), 1)
        };
        let end = index
            .members(rank..rank + 1)
            .find_map(|(_, name)| name.first_chunk().copied());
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
        self.check_redis_types()?;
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

    fn increment_row(&mut self, row: &mut Row, new: f64) {
        match float::number(row).filter(|old| old.abs().max(new.abs()) < MAX_INCREMENTED) {
            Some(old) => row.increment(self.own_entry(Kind::FloatCounter), |total| {
                float::advance(total, old, new)
            }),
            None => self.assign(row, double::format(new).into()),
        }
    }

    fn check_redis_types(&self) -> Result<()> {
        if self.allows_redis_types {
            return Ok(());
        }
        let message = "this data type is available once every member of every region is upgraded, and has been reached once";
        Err(Error::Unavailable(message.into()).into())
    }
}
