//! Merges deltas into one, with one file of each in memory.
//!
//! The records of a delta are sorted by key. Deletions are kept, because the base may have the key.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytes::{Bytes, BytesMut};

use super::files::{self, Placement, PutError, ReadError, Reader};
use super::records;
use super::store::CheckpointStore;
use crate::metadata::{Merge, Segment};
use crate::planted::planted;
use crate::state::keys;

/// The records of one input that are in its key groups.
struct Input<'a> {
    segment: &'a Segment,
    next_file: u32,
    rest: Bytes,
    /// The value of the record whose key was returned last.
    value: Option<Bytes>,
}

impl Input<'_> {
    fn next_key(&mut self, reader: &mut Reader<'_>) -> Result<Option<Bytes>, ReadError> {
        loop {
            while let Some((key, value)) = records::decode(&mut self.rest) {
                if self.segment.groups.contains(keys::group_of(&key)) {
                    self.value = value;
                    return Ok(Some(key));
                }
            }
            if self.next_file == self.segment.files {
                if self.rest.is_empty() {
                    return Ok(None);
                }
                return Err(ReadError::malformed(self.segment, "ends inside a record"));
            }
            let file = reader.read(self.segment, self.next_file)?;
            let mut joined = BytesMut::with_capacity(self.rest.len() + file.len());
            joined.extend_from_slice(&self.rest);
            joined.extend_from_slice(&file);
            self.rest = joined.freeze();
            self.next_file += 1;
        }
    }
}

/// Calls `visit` with the last change of each key, in key order, until it returns false.
fn scan(
    segments: &[Segment],
    reader: &mut Reader<'_>,
    mut visit: impl FnMut(&[u8], Option<&[u8]>) -> bool,
) -> Result<(), ReadError> {
    let (mut inputs, mut heads) = (Vec::new(), BinaryHeap::new());
    for (index, segment) in segments.iter().enumerate() {
        let mut input = Input {
            segment,
            next_file: 0,
            rest: Bytes::new(),
            value: None,
        };
        heads.extend(input.next_key(reader)?.map(|key| (Reverse(key), index)));
        inputs.push(input);
    }
    let mut previous = Bytes::new();
    // Among equal keys, that of the newest input comes first.
    while let Some((Reverse(key), index)) = heads.pop() {
        let input = &mut inputs[index];
        if key < previous {
            reader.damaged.push(input.segment.name.clone());
            return Err(ReadError::malformed(input.segment, "is not sorted"));
        }
        if key > previous && !visit(&key, input.value.as_deref()) {
            break;
        }
        previous = key;
        heads.extend(input.next_key(reader)?.map(|key| (Reverse(key), index)));
    }
    Ok(())
}

/// Writes the files of `merge.delta`, which has none yet.
pub fn write(
    checkpoints: &dyn CheckpointStore,
    reader: &mut Reader<'_>,
    placement: &Placement,
    merge: Merge,
) -> Result<Merge, String> {
    let mut scanned = Ok(());
    let delta = placement.write(&merge.delta, &mut |delta| {
        let mut buffer = Vec::new();
        let mut appended: Result<(), PutError> = Ok(());
        scanned = scan(&merge.inputs, reader, |key, value| {
            if planted!(MergeDropsDeletions) && value.is_none() {
                return true;
            }
            records::encode(key, value, &mut buffer);
            appended = placement.append_full(checkpoints, delta, &mut buffer);
            appended.is_ok()
        });
        appended?;
        if buffer.is_empty() || scanned.is_err() {
            return Ok(());
        }
        files::append(checkpoints, delta, &buffer)
    })?;
    scanned.map_err(|error| error.message)?;
    Ok(Merge { delta, ..merge })
}
