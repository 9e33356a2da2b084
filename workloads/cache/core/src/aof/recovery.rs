//! Replays the append-only log at a start, also if it is damaged.

use std::path::Path;

use quorate_store::{DamagedTail, LogError};

use super::batch::{Batch, Checkpoint};
use super::file::{LogFile, LogFileOptions};

/// Passes each batch after a snapshot to `apply`, once and in order.
pub(super) struct Replay<F> {
    /// The end of the latest applied batch, or of the snapshot.
    pub end: Checkpoint,
    apply: F,
    /// Why an intact record could not be applied. That is no damage, and a cut must not drop it.
    refusal: Option<String>,
}

impl<F: FnMut(&[u8]) -> Result<(), String>> Replay<F> {
    pub fn after(snapshot: Checkpoint, apply: F) -> Self {
        Self {
            end: snapshot,
            apply,
            refusal: None,
        }
    }

    /// Returns the end of the record's batch.
    pub fn visit(&mut self, record: &[u8]) -> Result<Checkpoint, String> {
        let Some((batch, frames)) = Batch::decode(record) else {
            return Err(self.refuse("it has an unknown format; use a newer version".into()));
        };
        if batch.index() <= self.end.index() {
            return Ok(batch);
        }
        if batch.index() != (self.end.generation, self.end.sequence + 1) {
            return Err(format!(
                "the writes before batch {} are missing",
                batch.sequence
            ));
        }
        (self.apply)(frames).map_err(|why| self.refuse(why))?;
        self.end = batch;
        Ok(batch)
    }

    fn refuse(&mut self, why: String) -> String {
        self.refusal.insert(why).clone()
    }
}

/// A log whose batches have been replayed as far as they are intact.
pub enum Recovered {
    Intact(LogFile),
    Damaged(DamagedLog),
}

/// A damaged log. Its files are unchanged.
pub struct DamagedLog {
    pub cause: LogError,
    tail: DamagedTail,
    options: LogFileOptions,
    snapshot: Checkpoint,
    end: Checkpoint,
}

impl Recovered {
    /// Like [`LogFile::open`], but damage is no error.
    pub fn open(
        options: LogFileOptions,
        snapshot: Checkpoint,
        replay: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<Self, LogError> {
        let mut replay = Replay::after(snapshot, replay);
        let cause = match LogFile::open_with(options.clone(), &mut replay) {
            Ok(file) => return Ok(Self::Intact(file)),
            Err(error) if error.is_damage() && replay.refusal.is_none() => error,
            Err(error) => return Err(error),
        };
        // Some checks fail before the intact batches of a segment are read.
        let mut accepts = |record: &[u8]| replay.visit(record).is_ok();
        let tail = DamagedTail::find(options.disk.clone(), options.dir.clone(), &mut accepts)?;
        if let Some(why) = replay.refusal {
            return Err(corrupt(&options, why));
        }
        Ok(Self::Damaged(DamagedLog {
            cause,
            tail,
            options,
            snapshot,
            end: replay.end,
        }))
    }
}

impl DamagedLog {
    /// See [`DamagedTail::bytes`].
    pub fn tail_bytes(&self) -> u64 {
        self.tail.bytes()
    }

    /// See [`DamagedTail::checksum`].
    pub fn checksum(&self) -> u32 {
        self.tail.checksum()
    }

    /// Moves everything after the replayed batches to the folder `aside`, and opens the log.
    pub fn cut(self, aside: &Path) -> Result<LogFile, LogError> {
        self.tail.cut(aside)?;
        let file = LogFile::open(self.options.clone(), self.snapshot, |_| Ok(()))?;
        if file.end() != self.end {
            return Err(corrupt(
                &self.options,
                "it has changed since it was replayed".into(),
            ));
        }
        Ok(file)
    }
}

fn corrupt(options: &LogFileOptions, why: String) -> LogError {
    LogError::Corrupt {
        file: options.dir.display().to_string(),
        offset: 0,
        why,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use quorate_store::{FileSystem, MemFs};

    use super::*;
    use crate::aof::{AppendFsync, LogBuffer};

    const BATCHES: u8 = 40;

    fn options(disk: &MemFs) -> LogFileOptions {
        LogFileOptions {
            disk: Arc::new(disk.clone()),
            dir: "log".into(),
            fsync: AppendFsync::Always,
            segment_bytes: 1024,
        }
    }

    fn append(file: &mut LogFile, number: u8) {
        let mut buffer = LogBuffer::after(file.end());
        buffer.append(&[number; 50]);
        file.append(&buffer.take(), Duration::ZERO).unwrap();
    }

    /// A log of batches that are numbered from 1, and the paths of its segments.
    fn written() -> (MemFs, Vec<std::path::PathBuf>) {
        let disk = MemFs::default();
        let mut file = LogFile::open(options(&disk), Checkpoint::default(), |_| Ok(())).unwrap();
        (1..=BATCHES).for_each(|number| append(&mut file, number));
        let names = disk.list("log".as_ref()).unwrap();
        let segments = names.iter().filter(|name| name.ends_with(".log"));
        let segments = segments.map(|name| Path::new("log").join(name)).collect();
        (disk, segments)
    }

    fn replay(disk: &MemFs) -> (Recovered, Vec<u8>) {
        let mut numbers = Vec::new();
        let recovered = Recovered::open(options(disk), Checkpoint::default(), |frames| {
            numbers.push(frames[0]);
            Ok(())
        });
        (recovered.unwrap(), numbers)
    }

    /// Cuts the log, checks that it takes writes again, and returns the number of batches that were kept.
    fn cut(disk: &MemFs) -> u8 {
        let (Recovered::Damaged(log), mut numbers) = replay(disk) else {
            panic!("the damage was not noticed")
        };
        let kept = numbers.len() as u8;
        assert_eq!(numbers, Vec::from_iter(1..=kept));
        assert!(
            matches!(replay(disk).0, Recovered::Damaged(again) if again.checksum() == log.checksum())
        );
        let tail_bytes = log.tail_bytes();
        let mut file = log.cut("aside".as_ref()).unwrap();
        assert!(disk.size("aside".as_ref()).unwrap() >= tail_bytes);
        append(&mut file, 99);
        numbers.push(99);
        disk.crash(&mut fastrand::Rng::with_seed(1));
        assert!(matches!(replay(disk), (Recovered::Intact(_), found) if found == numbers));
        kept
    }

    #[test]
    fn a_cut_keeps_exactly_the_batches_before_the_damage() {
        for (number, truncates) in (1..=BATCHES).flat_map(|it| [(it, false), (it, true)]) {
            let (disk, segments) = written();
            for path in &segments {
                let mut file = disk.open(path).unwrap();
                let bytes = file.read_vec(0, 1024).unwrap();
                match bytes.windows(50).position(|it| it == [number; 50]) {
                    Some(at) if truncates => file.set_len(at as u64 + 43).unwrap(),
                    Some(at) => file.write_at(at as u64 + 9, &[0xff]).unwrap(),
                    None => {}
                }
            }
            assert_eq!(cut(&disk), number - 1);
        }
    }

    #[test]
    fn a_log_is_cut_at_a_missing_segment_or_a_broken_header() {
        for is_missing in [false, true] {
            let mut kept = Vec::new();
            for index in 0..written().1.len() {
                let (disk, segments) = written();
                if is_missing {
                    disk.remove(&segments[index]).unwrap();
                } else {
                    disk.open(&segments[index])
                        .unwrap()
                        .write_at(20, &[7])
                        .unwrap();
                }
                kept.push(cut(&disk));
            }
            assert!(
                kept.len() > 2 && kept[0] == 0 && kept.is_sorted_by(|a, b| a < b),
                "{kept:?}"
            );
        }
    }

    #[test]
    fn a_batch_that_cannot_be_applied_is_no_damage() {
        let refuse = |_: &[u8]| Err("its keys do not fit".to_owned());
        let opened = Recovered::open(options(&written().0), Checkpoint::default(), refuse);
        assert!(opened.is_err_and(|error| error.to_string().contains("do not fit")));
    }

    #[test]
    fn a_compaction_deletes_a_bounded_number_of_segments_per_step() {
        let (disk, segments) = written();
        let mut file = LogFile::open(options(&disk), Checkpoint::default(), |_| Ok(())).unwrap();
        for left in (1..segments.len()).rev() {
            assert_eq!(file.compact_step(file.end(), 1).unwrap(), left > 1);
            assert_eq!(
                segments.iter().filter(|it| disk.open(it).is_ok()).count(),
                left
            );
        }
    }
}
