//! The segments of a checkpoint, and the rules for adding and deleting them.

use std::collections::BTreeSet;

use super::Metadata;
use crate::group_set::GroupSet;
use crate::planted::planted;

/// The state of some key groups (a base), or their changes in one or more epochs (a delta).
#[derive(Clone, PartialEq, prost::Message)]
pub struct Segment {
    /// `CLUSTER-ATTEMPT-EPOCH-WRITER`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The checkpoint, or the last one of a merged delta. A base may also contain changes of later completed ones.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// Whether it replaces all earlier state of its key groups.
    #[prost(bool, tag = "3")]
    pub is_base: bool,
    /// The key groups that still need it.
    #[prost(message, required, tag = "4")]
    pub groups: GroupSet,
    /// Number of files, which may be zero.
    #[prost(uint32, tag = "5")]
    pub files: u32,
    /// The size of its records.
    #[prost(uint64, tag = "6")]
    pub bytes: u64,
    /// The members that store its files. The empty name is the shared store.
    #[prost(string, repeated, tag = "7")]
    pub holders: Vec<String>,
}

/// A delta that replaces several. It has the last change of each of their keys.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Merge {
    #[prost(message, required, tag = "1")]
    pub delta: Segment,
    /// The deltas that it replaces, oldest first, each with the key groups for which it does.
    #[prost(message, repeated, tag = "2")]
    pub inputs: Vec<Segment>,
}

impl Segment {
    pub(crate) fn new(cluster_id: u64, attempt: u64, epoch: u64, writer: &str) -> Self {
        Self {
            name: format!("{cluster_id:016x}-{attempt}-{epoch}-{writer}"),
            epoch,
            ..Self::default()
        }
    }

    /// Whether all its holders are among `members`.
    pub(crate) fn is_held_by(&self, members: &[String]) -> bool {
        self.holders.iter().all(|holder| members.contains(holder))
    }

    /// The name of one of its files.
    pub fn file_name(&self, file: u32) -> String {
        format!("{}-{file}", self.name)
    }
}

impl Metadata {
    /// Whether the named segment or file can no longer be added. `None` if it is not this cluster's.
    fn is_fenced(&self, name: &str) -> Option<bool> {
        let mut fields = name.split('-');
        let mut number = |radix| u64::from_str_radix(fields.next()?, radix).ok();
        let (cluster_id, attempt, epoch) = (number(16)?, number(10)?, number(10)?);
        (cluster_id == self.cluster_id).then_some(attempt < self.attempt || epoch < self.min_epoch)
    }

    /// The files that neither this nor any later version of the metadata refers to.
    pub(crate) fn garbage<'a>(&self, files: &'a BTreeSet<String>) -> Vec<&'a String> {
        let mut referenced: BTreeSet<&str> = self.segments.iter().map(|it| &*it.name).collect();
        if planted!(CleanupIgnoresReferences) {
            referenced.clear();
        }
        let is_referenced = |file: &str| {
            file.rsplit_once('-')
                .is_some_and(|(segment, _)| referenced.contains(segment))
        };
        files
            .iter()
            .filter(|file| self.is_fenced(file) == Some(true) && !is_referenced(file))
            .collect()
    }

    /// Whether `base` is new, and may replace the older segments of its key groups.
    pub(crate) fn accepts_base(&self, base: &Segment) -> bool {
        let supersedes = |other: &Segment| {
            other.name == base.name
                || other.is_base && other.epoch > base.epoch && other.groups.intersects(base.groups)
        };
        self.is_fenced(&base.name) == Some(false)
            && base.epoch <= self.checkpoint.epoch
            && !self.segments.iter().any(supersedes)
    }

    pub(crate) fn add_base(&mut self, base: Segment) {
        let older = self
            .segments
            .partition_point(|segment| segment.epoch <= base.epoch);
        for segment in &mut self.segments[..older] {
            segment.groups -= base.groups;
        }
        self.segments.insert(older, base);
        self.segments.retain(|segment| !segment.groups.is_empty());
    }

    /// Whether no base and no other merge has replaced any part of the inputs.
    pub(crate) fn accepts_merge(&self, merge: &Merge) -> bool {
        let is_listed = |input: &Segment| {
            let mut segments = self.segments.iter();
            segments.any(|it| it.name == input.name && (input.groups - it.groups).is_empty())
        };
        self.is_fenced(&merge.delta.name) == Some(false) && merge.inputs.iter().all(is_listed)
    }

    pub(crate) fn add_merge(&mut self, Merge { delta, inputs }: Merge) {
        for segment in &mut self.segments {
            if let Some(input) = inputs.iter().find(|input| input.name == segment.name) {
                segment.groups -= input.groups;
            }
        }
        self.segments.retain(|segment| !segment.groups.is_empty());
        let older = self
            .segments
            .partition_point(|segment| segment.epoch <= delta.epoch);
        self.segments.insert(older, delta);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_must_be_of_this_attempt_and_of_a_completed_checkpoint() {
        let mut metadata = Metadata {
            cluster_id: 7,
            attempt: 2,
            min_epoch: 4,
            ..Metadata::default()
        };
        metadata.checkpoint.epoch = 5;
        for (cluster_id, attempt, epoch, is_accepted) in [
            (7, 2, 4, true),
            (7, 2, 5, true),
            (7, 2, 3, false),
            (7, 2, 6, false),
            (7, 1, 5, false),
            (8, 2, 5, false),
        ] {
            let base = Segment::new(cluster_id, attempt, epoch, "w");
            assert_eq!(metadata.accepts_base(&base), is_accepted, "{}", base.name);
        }
    }
}
