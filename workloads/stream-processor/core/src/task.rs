//! The blocking work that a worker hands to other threads.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use quorate_store::{StateError, StateStore};

use crate::checkpoint::files::{self, Placement, ReadProgress, Reader};
use crate::checkpoint::merge;
use crate::checkpoint::store::CheckpointStore;
use crate::group_set::GroupSet;
use crate::metadata::{Merge, Metadata, Segment};
use crate::state::delta::Delta;
use crate::state::load::{self, Unreadable};
use crate::state::overlay;
use crate::state::snapshot::write_base;

/// Work on the local store or on checkpoint files.
pub struct Task {
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) work: Work,
    pub(crate) batch_writes: usize,
}

pub(crate) enum Work {
    WriteDelta {
        empty: Segment,
        deltas: Vec<Arc<Delta>>,
        placement: Placement,
    },
    WriteBase {
        empty: Segment,
        order: Vec<usize>,
        placement: Placement,
    },
    MergeDeltas {
        empty: Merge,
        placement: Placement,
        preferred_holders: Vec<String>,
    },
    /// Applies the worker's own part of the last checkpoint from memory.
    Apply {
        groups: GroupSet,
        records: Vec<Bytes>,
    },
    Load {
        groups: GroupSet,
        preferred_holders: Vec<String>,
        progress: Arc<ReadProgress>,
    },
    Discard(GroupSet),
    /// Deletes the files that were garbage at `earlier`, and finds missing files of `holder`.
    Cleanup {
        holder: Option<String>,
        earlier: Option<Arc<Metadata>>,
    },
    /// Frees memory, which would delay rows on the worker's thread.
    Free(Vec<Arc<Delta>>),
}

/// The result of a [`Task`].
pub struct TaskResult(pub(crate) Result<Outcome, StateError>);

pub(crate) enum Outcome {
    Delta {
        name: String,
        result: Result<(Segment, Bytes), String>,
    },
    Base(Result<Segment, String>),
    Merged {
        result: Result<Merge, String>,
        damaged: Vec<String>,
    },
    /// The local copies of `groups` have changed.
    Updated {
        groups: GroupSet,
        failures: Vec<Unreadable>,
        damaged: Vec<String>,
    },
    /// An error means that the files could not be listed.
    Cleaned(io::Result<Cleanup>),
    Freed,
}

impl Task {
    /// Does the work. Blocks.
    pub fn run(self, store: &dyn StateStore, checkpoints: &dyn CheckpointStore) -> TaskResult {
        TaskResult(self.outcome(store, checkpoints))
    }

    fn outcome(
        self,
        store: &dyn StateStore,
        checkpoints: &dyn CheckpointStore,
    ) -> Result<Outcome, StateError> {
        let Self {
            metadata,
            work,
            batch_writes,
        } = self;
        let updated = |groups| Outcome::Updated {
            groups,
            failures: Vec::new(),
            damaged: Vec::new(),
        };
        Ok(match work {
            Work::WriteDelta {
                empty,
                deltas,
                placement,
            } => {
                let records = overlay::encode(&deltas);
                let written = placement.write(&empty, &mut |delta| {
                    records
                        .chunks(placement.file_bytes)
                        .try_for_each(|chunk| files::append(checkpoints, delta, chunk))
                });
                Outcome::Delta {
                    name: empty.name,
                    result: written.map(|delta| (delta, records)),
                }
            }
            Work::WriteBase {
                empty,
                order,
                placement,
            } => {
                // A crash would otherwise leave the local copy older than the base, and the next
                // process would load all of it again.
                store.flush()?;
                let view = store.view()?;
                Outcome::Base(write_base(
                    &view,
                    checkpoints,
                    &placement,
                    &empty,
                    &metadata,
                    &order,
                )?)
            }
            Work::MergeDeltas {
                empty,
                placement,
                preferred_holders,
            } => {
                let mut reader = Reader::new(checkpoints, preferred_holders);
                Outcome::Merged {
                    result: merge::write(checkpoints, &mut reader, &placement, empty),
                    damaged: reader.damaged,
                }
            }
            Work::Apply { groups, records } => {
                for records in records {
                    load::apply(store, groups, records, batch_writes)?;
                }
                load::mark(
                    store,
                    metadata.cluster_id,
                    groups,
                    metadata.checkpoint.epoch,
                )?;
                updated(groups)
            }
            Work::Load {
                groups,
                preferred_holders,
                progress,
            } => {
                let mut reader = Reader::new(checkpoints, preferred_holders);
                reader.progress = progress;
                let failures = load::load(store, &mut reader, &metadata, groups, batch_writes)?;
                if reader.progress.whole_groups.load(Relaxed) > 0 {
                    // Likewise: after a crash, only the newer deltas are loaded again.
                    store.flush()?;
                }
                Outcome::Updated {
                    groups,
                    failures,
                    damaged: reader.damaged,
                }
            }
            Work::Discard(groups) => {
                load::discard(store, groups)?;
                updated(groups)
            }
            Work::Cleanup { holder, earlier } => {
                load::purge_dropped_slots(store, &metadata)?;
                Outcome::Cleaned(holder.map_or(Ok(Cleanup::default()), |holder| {
                    clean(checkpoints, &holder, &metadata, earlier.as_deref())
                }))
            }
            Work::Free(deltas) => {
                drop(deltas);
                Outcome::Freed
            }
        })
    }
}

/// What a cleanup of the checkpoint files has found.
#[derive(Debug, Default)]
pub(crate) struct Cleanup {
    /// The names of the segments with missing files.
    pub incomplete: Vec<String>,
    /// The error at which the deletion of old files stopped.
    pub delete_error: Option<io::Error>,
}

fn clean(
    checkpoints: &dyn CheckpointStore,
    holder: &String,
    metadata: &Metadata,
    earlier: Option<&Metadata>,
) -> io::Result<Cleanup> {
    let files = BTreeSet::from_iter(checkpoints.list()?);
    // A store that refuses deletions must not keep missing files from being found and repaired.
    let delete_error = earlier
        .iter()
        .flat_map(|earlier| earlier.garbage(&files))
        .find_map(|file| checkpoints.delete(file).err());
    let held = metadata
        .segments
        .iter()
        .filter(|segment| segment.holders.contains(holder));
    let incomplete =
        held.filter(|it| (0..it.files).any(|file| !files.contains(&it.file_name(file))));
    Ok(Cleanup {
        incomplete: incomplete.map(|segment| segment.name.clone()).collect(),
        delete_error,
    })
}
