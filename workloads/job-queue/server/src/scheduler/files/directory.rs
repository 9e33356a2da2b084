//! Objects as the files of one folder, on a scheduler's own volume or on a shared one.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use futures::{StreamExt, TryStreamExt};
use quorate_job_queue_core::files::{Object, UploadClass};
use quorate_job_queue_files::chunks::{self, CHUNK_BYTES, Chunks};
use quorate_wire::group_limits::FREE_SPACE_RESERVE_BYTES;
use tempfile::NamedTempFile;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// Bounds the dirty pages, which a sync of the Raft log on the same disk may have to wait for.
const SYNC_BYTES: usize = 8 << 20;
const MAX_HEADROOM_BYTES: u64 = 2 << 30;

/// What else a volume holds.
#[derive(Clone, Copy)]
pub(super) enum Volume {
    WithRaftLog,
    Shared,
}

impl Volume {
    /// The bytes that an upload must leave free on a volume of this size.
    fn min_free(self, total: u64, class: UploadClass) -> u64 {
        let (reserve, headroom) = match self {
            Self::WithRaftLog => (FREE_SPACE_RESERVE_BYTES.default as u64, total / 4),
            Self::Shared => (0, total / 50),
        };
        let headroom = headroom.min(MAX_HEADROOM_BYTES);
        reserve
            + if class == UploadClass::SmallInput {
                headroom / 2
            } else {
                headroom
            }
    }
}

pub(super) struct Directory {
    pub root: PathBuf,
    /// The folder for this scheduler's unfinished writes.
    incoming: PathBuf,
    pub volume: Volume,
    /// The bytes that admitted uploads have yet to write.
    reserved: AtomicU64,
    /// Held while space is freed, so that concurrent uploads do not each evict. It has the time
    /// of the last refusal.
    pub eviction: Mutex<Option<Instant>>,
}

/// Space for one write.
pub(super) struct Reservation<'a> {
    directory: &'a Directory,
    bytes: u64,
}

impl Directory {
    /// Deletes what a crash has left. The first write creates the folders.
    pub async fn open(root: PathBuf, member: &str, volume: Volume) -> Self {
        let incoming = root.join(format!("incoming-{member}"));
        if let Err(error) = ignore_missing(tokio::fs::remove_dir_all(&incoming).await) {
            tracing::warn!(%error, "cannot delete unfinished uploads");
        }
        Self {
            root,
            incoming,
            volume,
            reserved: AtomicU64::new(0),
            eviction: Mutex::default(),
        }
    }

    /// Reserves space, or returns how many bytes are lacking.
    pub async fn reserve(
        &self,
        bytes: u64,
        class: UploadClass,
    ) -> io::Result<Result<Reservation<'_>, u64>> {
        let incoming = self.incoming.clone();
        let stat = spawn_blocking(move || {
            let missing = incoming.ancestors().take_while(|dir| !dir.exists()).count();
            fs::create_dir_all(&incoming)?;
            for parent in incoming.canonicalize()?.ancestors().skip(1).take(missing) {
                File::open(parent)?.sync_all()?;
            }
            io::Result::Ok(rustix::fs::statvfs(&incoming)?)
        })
        .await??;
        let [free, total] =
            [stat.f_bavail, stat.f_blocks].map(|blocks| blocks.saturating_mul(stat.f_frsize));
        let others = self.reserved.fetch_add(bytes, Ordering::Relaxed);
        let reservation = Reservation {
            directory: self,
            bytes,
        };
        let needed = bytes
            .saturating_add(others)
            .saturating_add(self.volume.min_free(total, class));
        Ok(if needed <= free {
            Ok(reservation)
        } else {
            Err(needed - free)
        })
    }

    /// Whether the object is here and durable.
    pub async fn contains(&self, object: &Object) -> io::Result<bool> {
        let (path, root, size) = (
            self.root.join(&object.name),
            self.root.clone(),
            object.blob.size,
        );
        spawn_blocking(move || {
            if !fs::metadata(path).is_ok_and(|file| file.len() == size) {
                return Ok(false);
            }
            // A concurrent write may not have synced its rename yet.
            File::open(root)?.sync_all().map(|()| true)
        })
        .await?
    }

    /// A read from the start verifies the copy. A corrupt one is deleted, so that it is repaired.
    pub async fn read(&self, object: &Object, offset: u64) -> io::Result<Chunks> {
        let path = self.root.join(&object.name);
        let mut file = tokio::fs::File::open(&path).await?.into_std().await;
        if offset > 0 {
            file.seek(SeekFrom::Start(offset))?;
            return Ok(chunks::from_reader(file));
        }
        let mut content = chunks::verified(chunks::from_reader(file), object.blob.clone())
            .inspect_err(move |error| {
                if error.kind() == ErrorKind::InvalidData {
                    let result = fs::remove_file(&path);
                    tracing::warn!(?path, ?result, "deleting a corrupt file");
                }
            });
        // A small file is thus verified while the caller can still turn to another copy.
        let first = content.try_next().await?;
        Ok(futures::stream::iter(first.map(Ok)).chain(content).boxed())
    }

    pub async fn names(&self) -> io::Result<Vec<String>> {
        let root = self.root.clone();
        let list = move || {
            fs::read_dir(root)?
                .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
                .collect()
        };
        ignore_missing(spawn_blocking(list).await?)
    }

    pub async fn delete(&self, names: Vec<String>) -> io::Result<()> {
        let root = self.root.clone();
        spawn_blocking(move || {
            names
                .iter()
                .try_for_each(|name| ignore_missing(fs::remove_file(root.join(name))))
        })
        .await?
    }
}

impl Reservation<'_> {
    /// Writes an object durably. It appears only if the stream ends without an error.
    pub async fn write(mut self, name: &str, mut content: Chunks) -> io::Result<()> {
        let (incoming, root) = (self.directory.incoming.clone(), self.directory.root.clone());
        let mut file = spawn_blocking(move || NamedTempFile::new_in(incoming)).await??;
        let (mut buffer, mut unsynced) = (Vec::new(), 0);
        while let Some(chunk) = content.try_next().await? {
            buffer.extend_from_slice(&chunk);
            if buffer.len() < CHUNK_BYTES {
                continue;
            }
            (file, buffer, unsynced) = spawn_blocking(move || {
                file.write_all(&buffer)?;
                unsynced += buffer.len();
                if unsynced >= SYNC_BYTES {
                    file.as_file().sync_data()?;
                    unsynced = 0;
                }
                io::Result::Ok((file, buffer, unsynced))
            })
            .await??;
            self.release(self.bytes.min(buffer.len() as u64));
            buffer.clear();
        }
        let path = root.join(name);
        spawn_blocking(move || {
            file.write_all(&buffer)?;
            file.as_file().sync_all()?;
            file.persist(path)?;
            File::open(root)?.sync_all()
        })
        .await?
    }

    fn release(&mut self, bytes: u64) {
        self.bytes -= bytes;
        self.directory.reserved.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

pub(super) fn ignore_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}
