//! Applies a primary's replicated changes to the keyspace.

use super::space::{LONGEST, Space};
use crate::change::{Change, Damaged};
use crate::memory::Layout;
use crate::slot::Slots;

use super::index::{DATABASES, Key};

impl Space {
    /// Applies one replicated change.
    pub fn take_over(&mut self, change: Change<'_>) -> Result<(), Damaged> {
        let kept = match change {
            Change::Put {
                database,
                key,
                kind,
                expires,
                value,
            } => {
                let key = self.known(database, key)?;
                let layout = Layout {
                    kind,
                    database,
                    key: key.name.len(),
                    value: value.len(),
                    expires,
                };
                self.put(&key, layout, |to| to.copy_from_slice(value))
                    .map(drop)
            }
            Change::Delete { database, key } => {
                let key = self.known(database, key)?;
                if let Some(place) = self.index.find(&self.pages, &key) {
                    self.delete(place);
                }
                Ok(())
            }
            Change::Expire {
                database,
                key,
                expires,
            } => {
                let key = self.known(database, key)?;
                match self.index.find(&self.pages, &key) {
                    Some(place) => self.expire(&key, place, expires),
                    None => Ok(()),
                }
            }
            Change::Splice {
                database,
                key,
                offset,
                removed,
                bytes,
            } => {
                let key = self.known(database, key)?;
                if offset > LONGEST || removed > LONGEST || bytes.len() > LONGEST {
                    return Err(Damaged);
                }
                match self.index.find(&self.pages, &key) {
                    Some(place) => self
                        .splice(&key, place, offset..offset + removed, bytes)
                        .map(drop),
                    None => Ok(()),
                }
            }
            Change::Flush { database } if database < DATABASES => {
                self.clear(database);
                Ok(())
            }
            Change::Flush { .. } => return Err(Damaged),
            Change::Drop { slots } => {
                self.drop_slots(&slots);
                Ok(())
            }
        };
        // A replica that cannot store an entry has diverged from its primary.
        kept.map_err(|_| Damaged)
    }

    fn known<'a>(&self, database: u8, name: &'a [u8]) -> Result<Key<'a>, Damaged> {
        match database < DATABASES {
            true => Ok(self.key(database, name)),
            false => Err(Damaged),
        }
    }

    /// Deletes everything in these slots.
    pub fn drop_slots(&mut self, slots: &Slots) {
        self.journal.drop_slots(slots);
        let was_on = self.journal.pause();
        if self.has_keys_outside(slots) {
            slots.iter().for_each(|slot| self.clear_slot(0, slot));
        } else if self.len(0) > 0 {
            // Frees whole pages instead of visiting each key.
            self.clear(0);
        }
        self.journal.resume(was_on);
    }
}
