//! Additions to and removals from G-sets, 2P-sets and OR-sets. Each element has its own row.

use bytes::Bytes;
use quorate_store::Read;

use super::ReplicaError;
use super::entry::Kind;
use super::transaction::{DELTA_BYTES, Transaction};
use super::tree::Target;
use super::value::{is_member, is_set, wrong_type};
use crate::api::DataType;

impl<S: Read> Transaction<'_, S> {
    /// Adds elements, and returns the number of new ones. A member is added again, so that it wins over a concurrent remove.
    pub fn add(
        &mut self,
        mut target: Target,
        wanted: Option<DataType>,
        elements: &[Bytes],
    ) -> Result<u64, ReplicaError> {
        let default = wanted.unwrap_or(DataType::OrSet);
        let found = self.existing_type(&mut target, default)?.unwrap_or(default);
        match wanted {
            Some(wanted) if wanted != found => return Err(wrong_type(found, wanted).into()),
            _ if !is_set(found) => return Err(wrong_type(found, "a set").into()),
            _ => {}
        }
        let (marker, mut count) = (Kind::Value(found), 0);
        for name in elements {
            let mut element = self.reader().child(&target.record, marker, name)?;
            if !element.row.has(Kind::TwoPhaseRemoval) {
                count += u64::from(!is_member(&element.row));
                element.row.replace(self.own_entry(Kind::Element));
                self.write_child(&mut target, marker, &mut element)?;
            }
        }
        Ok(count)
    }

    /// Removes the elements that are members, and returns their number.
    pub fn remove(&mut self, mut target: Target, elements: &[Bytes]) -> Result<u64, ReplicaError> {
        let Some(data_type) = self.reader().set_type(&target.record)? else {
            return Ok(0);
        };
        if data_type == DataType::GSet {
            return Err(wrong_type(data_type, "a set that allows removals").into());
        }
        let (marker, mut count) = (Kind::Value(data_type), 0);
        for name in elements {
            let mut element = self.reader().child(&target.record, marker, name)?;
            if !is_member(&element.row) {
                continue;
            }
            count += 1;
            element.row.remove(self.dot, |_| true);
            if data_type == DataType::TwoPhaseSet {
                element.row.put(self.own_entry(Kind::TwoPhaseRemoval));
                self.write_child(&mut target, marker, &mut element)?;
            } else {
                self.save(&mut element)?;
                self.check_removed_bytes()?;
                self.seal_at(DELTA_BYTES);
            }
        }
        Ok(count)
    }
}
