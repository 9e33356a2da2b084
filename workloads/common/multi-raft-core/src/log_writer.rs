//! Writes the write-ahead log (WAL) that all Raft groups share. Owned by the runtime's writer thread or by the simulator.

use std::collections::BTreeMap;

use quorate_raft::{LogStart, Vote, WriteId};
use quorate_store::{LogError, SegmentLog};

use crate::io::{Durable, Input};
use crate::record::Record;
use crate::types::GroupId;

/// The vote and log start of every group. Each new segment begins with it, so that older segments can be deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint(BTreeMap<GroupId, GroupCheckpoint>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct GroupCheckpoint {
    vote: Vote,
    start: Option<LogStart>,
}

impl Checkpoint {
    /// Updates the checkpoint with an appended record.
    pub(crate) fn note(&mut self, record: &Record) {
        let mark = self.0.entry(record.group()).or_default();
        match record {
            Record::Vote { vote, .. } => mark.vote = *vote,
            // The suffix was already dropped when the checkpoint is written. Replay must not drop it again.
            Record::Start { start, .. } => {
                mark.start = Some(LogStart {
                    drop_suffix: false,
                    ..*start
                })
            }
            Record::Entries { .. } => {}
        }
    }

    fn encode(&self) -> Vec<Vec<u8>> {
        let records = self.0.iter().flat_map(|(group, mark)| {
            let vote = Record::Vote {
                group: *group,
                vote: mark.vote,
            };
            let start = mark.start.map(|start| Record::Start {
                group: *group,
                start,
            });
            [Some(vote), start].into_iter().flatten()
        });
        records.map(|record| record.encode()).collect()
    }
}

/// Executes [`crate::Effect::Log`] and [`crate::Effect::DropSegments`].
#[derive(Debug)]
pub struct LogWriter {
    log: SegmentLog,
    checkpoint: Checkpoint,
    waiting: Vec<(WriteId, u64)>,
}

impl LogWriter {
    pub(crate) fn new(log: SegmentLog, marks: Checkpoint) -> Self {
        Self {
            log,
            checkpoint: marks,
            waiting: Vec::new(),
        }
    }

    /// Appends the records of one [`crate::Effect::Log`] with one write; not durable before [`LogWriter::sync`].
    /// After an error the process must end (see [`LogError`]).
    pub fn append(&mut self, id: WriteId, records: &[Record]) -> Result<(), LogError> {
        let encoded: Vec<Vec<u8>> = records.iter().map(Record::encode).collect();
        let slices: Vec<&[u8]> = encoded.iter().map(Vec::as_slice).collect();
        let segment = self.log.append(&slices, &mut || self.checkpoint.encode())?;
        for record in records {
            self.checkpoint.note(record);
        }
        self.waiting.push((id, segment));
        Ok(())
    }

    /// Makes all appends durable with one fsync and returns the input for the groups; `None` if nothing was appended.
    pub fn sync(&mut self) -> Result<Option<Input>, LogError> {
        if self.waiting.is_empty() {
            return Ok(None);
        }
        self.log.sync()?;
        Ok(Some(Input::Written(Durable {
            writes: std::mem::take(&mut self.waiting),
        })))
    }

    /// Removes all segments below this one.
    pub fn drop_below(&mut self, segment: u64) -> Result<(), LogError> {
        self.log.drop_below(segment)
    }

    /// Bytes in the log.
    pub fn bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// The log itself, for metrics.
    pub fn log(&self) -> &SegmentLog {
        &self.log
    }

    /// Closes the WAL cleanly, so that the next start can distinguish corruption from a torn tail.
    pub fn close(self) -> Result<(), LogError> {
        self.log.close()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::{LogOptions, MemFs};

    use super::*;

    #[test]
    fn one_sync_covers_all_appends_and_new_segment_starts_with_checkpoint() {
        let disk: quorate_store::Disk = Arc::new(MemFs::default());
        let options = LogOptions { segment_bytes: 400 };
        let (log, _) =
            SegmentLog::open(disk.clone(), "log", options.clone(), &mut |_, _| Ok(())).unwrap();
        let mut writer = LogWriter::new(log, Checkpoint::default());
        assert_eq!(writer.sync().unwrap().map(|_| ()), None);
        let vote = |term| Record::Vote {
            group: 3,
            vote: Vote {
                term,
                voted_for: None,
            },
        };
        let start = LogStart {
            index: 9,
            term: 2,
            drop_suffix: true,
        };
        writer
            .append(1, &[Record::Start { group: 3, start }, vote(4)])
            .unwrap();
        writer.append(2, &[vote(5)]).unwrap();
        let Some(Input::Written(durable)) = writer.sync().unwrap() else {
            panic!("nothing was written")
        };
        assert_eq!(durable.writes, [(1, 1), (2, 1)]);
        let mut id = 2;
        while writer.log.segment() == 1 {
            id += 1;
            writer.append(id, &[vote(id)]).unwrap();
        }
        writer.drop_below(2).unwrap();
        drop(writer);
        let mut found = Vec::new();
        SegmentLog::open(disk, "log", options, &mut |_, bytes| {
            found.push(Record::decode(bytes).unwrap());
            Ok(())
        })
        .unwrap();
        let start = Record::Start {
            group: 3,
            start: LogStart {
                drop_suffix: false,
                ..start
            },
        };
        assert_eq!(found, [vote(id - 1), start, vote(id)]);
    }
}
