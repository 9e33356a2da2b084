//! The RateLimiter's checkpoint file. It stores the counters with windows over an hour, so that a restart of all members loses
//! only the last few seconds of their usage.
//!
//! ```text
//! 0   magic and format
//! 12  chunks, each: SipHash of what follows the length (8 bytes), length of the counters (4 bytes),
//!     snapshot time (8 bytes), counters as `Counters::snapshot` writes them
//! ```

use std::hash::Hasher;
use std::io;
use std::path::Path;

use quorate_store::Disk;
use siphasher::sip::SipHasher13;

use crate::Micros;
use crate::codec::{Malformed, Reader};

const FILE: &str = "counters";
/// Release 0.6.0 must not load these counters after a rollback, because it would add them to the copy that a peer hands over.
const GOSSIP_FILE: &str = "gossip-counters";
const TEMP_FILE: &str = "counters.tmp";
const KEYS_FILE: &str = "counter-keys";
const KEYS_TEMP_FILE: &str = "counter-keys.tmp";
const HEADER: [u8; 12] = *b"QUORATEC\0\0\0\x01";

/// The checkpoint file on a disk.
#[derive(Clone)]
pub struct Checkpoint {
    disk: Disk,
    name: &'static str,
}

fn checksum(chunk: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(chunk);
    hasher.finish()
}

impl Checkpoint {
    /// Uses the checkpoint file on `disk`.
    #[must_use]
    pub fn new(disk: Disk) -> Self {
        Self { disk, name: FILE }
    }

    /// The file beside this one for [`crate::Counters::gossip_snapshot`]. The two must not be written at the same time.
    #[must_use]
    pub fn for_gossip(&self) -> Self {
        Self {
            name: GOSSIP_FILE,
            ..self.clone()
        }
    }

    /// Atomically replaces the file with these chunks, each with its snapshot time. Blocks.
    ///
    /// # Errors
    /// The disk fails. The previous checkpoint stays intact.
    pub fn write(&self, chunks: impl Iterator<Item = (Micros, Vec<u8>)>) -> io::Result<()> {
        let (path, next) = (Path::new(self.name), Path::new(TEMP_FILE));
        self.disk.remove(next)?;
        let mut file = self.disk.create(next)?;
        file.write_at(0, &HEADER)?;
        let mut end = HEADER.len() as u64;
        for (taken_at, counters) in chunks.filter(|(_, counters)| !counters.is_empty()) {
            let chunk = [&taken_at.to_be_bytes()[..], &counters].concat();
            let length = (counters.len() as u32).to_be_bytes();
            let chunk = [&checksum(&chunk).to_be_bytes()[..], &length, &chunk].concat();
            file.write_at(end, &chunk)?;
            end += chunk.len() as u64;
        }
        if end == HEADER.len() as u64 {
            self.disk.remove(next)?;
            self.disk.remove(path)?;
        } else {
            file.sync()?;
            self.disk.rename(next, path)?;
        }
        self.disk.sync_dir(Path::new(""))
    }

    /// Identifies the counters whose keys are hashed with this secret, without revealing it.
    #[must_use]
    pub fn data_id((first, second): (u64, u64)) -> String {
        format!(
            "{:016x}",
            SipHasher13::new_with_keys(first, second).finish()
        )
    }

    /// Atomically replaces the second file, in which a standalone member keeps what its counters' keys derive from. Blocks.
    ///
    /// # Errors
    /// The disk fails. The previous file stays intact.
    pub fn write_key_inputs(&self, content: &[u8]) -> io::Result<()> {
        let next = Path::new(KEYS_TEMP_FILE);
        self.disk.remove(next)?;
        let mut file = self.disk.create(next)?;
        file.write_at(0, content)?;
        file.sync()?;
        self.disk.rename(next, Path::new(KEYS_FILE))?;
        self.disk.sync_dir(Path::new(""))
    }

    /// The content from [`Self::write_key_inputs`], if there is any. Blocks.
    ///
    /// # Errors
    /// The disk fails.
    pub fn read_key_inputs(&self) -> io::Result<Option<Vec<u8>>> {
        match self.disk.open(Path::new(KEYS_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
            Ok(file) => file.read_vec(0, file.len()? as usize).map(Some),
        }
    }

    /// Passes each stored chunk and its snapshot time to `take`. Returns whether there was any. Blocks.
    ///
    /// # Errors
    /// The file is unreadable or corrupt. The chunks passed before the error are valid.
    pub fn read(
        &self,
        mut take: impl FnMut(Micros, &[u8]) -> Result<(), Malformed>,
    ) -> io::Result<bool> {
        let damaged = |_: Malformed| {
            let message = format!("the file `{}` is damaged", self.name);
            io::Error::new(io::ErrorKind::InvalidData, message)
        };
        let file = match self.disk.open(Path::new(self.name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            file => file?,
        };
        let (length, mut at) = (file.len()?, 0);
        let mut next = |count: u64| {
            let is_there = count <= length - at;
            let mut bytes = vec![0; if is_there { count as usize } else { 0 }];
            let read = file.read_at(at, &mut bytes)?;
            at += read as u64;
            match is_there && read == bytes.len() {
                true => Ok((bytes, at == length)),
                false => Err(damaged(Malformed)),
            }
        };
        let (head, mut is_end) = next(HEADER.len() as u64)?;
        if head != HEADER {
            return Err(damaged(Malformed));
        }
        let is_there = !is_end;
        while !is_end {
            let (head, _) = next(12)?;
            let mut head = Reader(&head);
            let (sum, length) = (head.u64(), head.u32());
            let length = length.map_err(damaged)?;
            let (chunk, ends) = next(8 + u64::from(length))?;
            if sum != Ok(checksum(&chunk)) {
                return Err(damaged(Malformed));
            }
            let mut counters = Reader(&chunk);
            let taken_at = counters.u64().map_err(damaged)?;
            take(taken_at, counters.0).map_err(damaged)?;
            is_end = ends;
        }
        Ok(is_there)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::{FileSystem, MemFs};

    use super::*;

    type Pieces = Vec<(Micros, Vec<u8>)>;

    fn read(disk: &Arc<MemFs>) -> (io::Result<bool>, Pieces) {
        let disk: Disk = Arc::clone(disk) as Disk;
        let mut chunks = Pieces::new();
        let read = Checkpoint::new(disk).read(|taken_at, counters| {
            chunks.push((taken_at, counters.to_vec()));
            Ok(())
        });
        (read, chunks)
    }

    #[test]
    fn reads_the_last_write_and_detects_corruption() {
        let disk = Arc::new(MemFs::default());
        let checkpoint = Checkpoint::new(Arc::clone(&disk) as Disk);
        assert!(!read(&disk).0.unwrap());
        checkpoint.write([(1, vec![7; 9])].into_iter()).unwrap();
        let chunks = vec![(2, vec![1, 2, 3]), (u64::MAX, vec![4])];
        let empty = [(9, vec![])].into_iter();
        checkpoint.write(empty.chain(chunks.clone())).unwrap();
        let (is_there, found) = read(&disk);
        assert_eq!((is_there.unwrap(), found), (true, chunks.clone()));
        let file = Path::new(FILE);
        for at in 0..disk.size(file).unwrap() {
            assert!(disk.flip(file, at, 3));
            let (error, found) = read(&disk);
            assert!(error.is_err() && chunks.starts_with(&found), "{at}");
            assert!(disk.flip(file, at, 3));
        }
        checkpoint.write([(1, vec![])].into_iter()).unwrap();
        assert!(
            !read(&disk).0.unwrap(),
            "an empty checkpoint removes the file"
        );
    }

    #[test]
    fn a_removed_checkpoint_stays_removed_after_a_crash() {
        for seed in 0..16 {
            let disk = Arc::new(MemFs::default());
            let checkpoint = Checkpoint::new(Arc::clone(&disk) as Disk);
            checkpoint.write([(1, vec![7])].into_iter()).unwrap();
            checkpoint.write(std::iter::empty()).unwrap();
            disk.crash(&mut fastrand::Rng::with_seed(seed));
            assert!(!read(&disk).0.unwrap(), "{seed}");
        }
    }
}
