//! Opens the data directory: an identity file that ties the volume to one store and region, and the RocksDB store.

use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use quorate_geo_store_core::node::TICK_INTERVAL;
use quorate_geo_store_core::write_back::{Limits, POSITIONS, WriteBackStore};
use quorate_rocks::{BlockCache, CachedStore, RocksOptions, RocksStore, StoreSpace};
use quorate_store::{Disk, RealFs, atomic_file};
use serde::{Deserialize, Serialize};

use crate::memory::MemorySizes;
use crate::sampled_store::SampledStore;
use crate::settings::MemberSettings;

/// The version of the directory's layout. The store has its own version for its rows.
const FORMAT_VERSION: u32 = 1;
const IDENTITY: &str = "identity";
/// The folder of the store.
pub const STATE: &str = "state";
/// The size of a memtable. Up to three exist at a time.
const WRITE_BUFFER_BYTES: usize = 16 << 20;
/// How long the redo log must be idle before it is emptied.
const WRITE_BACK_AFTER: Duration = Duration::from_secs(30);
/// Overrides of the shared RocksDB options.
const TUNING: &str = concat!(
    // Level 0 is short-lived, and much of it is the redo log.
    "compression_per_level=kNoCompression:kLZ4Compression;",
    // Fewer index and filter partitions, which a read finds with fewer cache misses.
    "block_based_table_factory={metadata_block_size=16384}",
);
/// The table files that RocksDB keeps open.
pub const MAX_OPEN_TABLES: usize = 256;
/// The advice for a volume that cannot be used.
pub const REPLACE_VOLUME: &str =
    "give this member an empty volume, which it refills from the other replicas";

/// The opened data directory.
pub struct DataDir {
    /// Its file system.
    pub disk: Disk,
    /// A random number, drawn when the directory was first opened.
    pub incarnation: u64,
    /// The replica's store.
    pub store: WriteBackStore,
    /// The read cache below it. It starts at its smallest size.
    pub read_cache: CachedStore,
    pub block_cache: BlockCache,
    /// The store's files.
    pub space: StoreSpace,
}

/// The content of the identity file. It omits the member's name, because a copy of a replica is a valid replica.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    store_id: String,
    region: String,
    incarnation: u64,
}

/// Opens or creates the member's data directory. Blocks. Scans add to `scanned_bytes`.
pub fn open(settings: &MemberSettings, scanned_bytes: Arc<AtomicU64>) -> anyhow::Result<DataDir> {
    open_at(settings, STATE, scanned_bytes)
}

/// Like [`open`], with the store in another folder of the data directory.
pub fn open_at(
    settings: &MemberSettings,
    folder: &str,
    scanned_bytes: Arc<AtomicU64>,
) -> anyhow::Result<DataDir> {
    let dir = &settings.data_dir;
    let disk = RealFs::open(dir).context("give a folder that this user may write to")?;
    let disk: Disk = Arc::new(disk);
    let incarnation = open_identity(&disk, settings.store_id(), &settings.region)?;
    let sizes = MemorySizes::of(settings);
    let options = RocksOptions {
        block_cache_bytes: usize::try_from(sizes.block_cache_bytes(0, 0))?,
        max_open_files: MAX_OPEN_TABLES as i32,
        write_buffer_bytes: WRITE_BUFFER_BYTES,
        write_ahead_log: true,
    };
    let limits = Limits {
        cache_bytes: usize::try_from(sizes.write_back_bytes())?,
        positions: POSITIONS,
        log_bytes: 32 << 20,
        record_bytes: 256 << 10,
        min_batch_writes: 16,
        idle_ticks: WRITE_BACK_AFTER.div_duration_f64(TICK_INTERVAL) as u32,
    };
    let store = RocksStore::open_tuned(&dir.join(folder), &options, TUNING)?;
    // RocksDB does not sync the parent of the directory that it creates.
    disk.sync_dir(Path::new(""))?;
    let space = store.space();
    let block_cache = store.block_cache();
    let read_cache = CachedStore::new(SampledStore::new(store, scanned_bytes), 0);
    Ok(DataDir {
        disk,
        incarnation,
        space,
        store: WriteBackStore::open(read_cache.clone(), limits)?,
        read_cache,
        block_cache,
    })
}

/// Checks the identity file, or writes it on an empty volume. Returns the incarnation.
fn open_identity(disk: &Disk, store_id: &str, region: &str) -> anyhow::Result<u64> {
    let path = Path::new(IDENTITY);
    let found = atomic_file::read(&**disk, path).map_err(|error| match error {
        atomic_file::AtomicFileError::Corrupt { .. } => {
            anyhow::anyhow!("{error}; {REPLACE_VOLUME}")
        }
        _ => error.into(),
    })?;
    let Some((version, content)) = found else {
        let is_empty = disk.list(Path::new(STATE))?.is_empty();
        ensure!(
            is_empty,
            "it holds data but no `{IDENTITY}` file; {REPLACE_VOLUME}"
        );
        let identity = Identity {
            store_id: store_id.into(),
            region: region.into(),
            incarnation: os_random()?,
        };
        atomic_file::write(
            &**disk,
            path,
            FORMAT_VERSION,
            &serde_json::to_vec(&identity)?,
        )?;
        return Ok(identity.incarnation);
    };
    ensure!(
        version == FORMAT_VERSION,
        "it has format {version}, and this build knows only {FORMAT_VERSION}; keep the volume and run the newer version"
    );
    let found: Identity = serde_json::from_slice(&content)
        .with_context(|| format!("it is not the volume of a GeoStore; {REPLACE_VOLUME}"))?;
    if found.store_id != store_id || found.region != region {
        bail!(
            "it holds region {} of store {}, but this member is in region {region} of store {store_id}; correct --region and \
             --store-id, or use an empty volume",
            found.region,
            found.store_id
        );
    }
    Ok(found.incarnation)
}

/// A number from the kernel's generator. A seed from the clock could repeat after a restart, and with it the actor's dots.
pub fn os_random() -> anyhow::Result<u64> {
    let mut bytes = [0; 8];
    let read = std::fs::File::open("/dev/urandom").and_then(|mut it| it.read_exact(&mut bytes));
    read.context("cannot read /dev/urandom")?;
    Ok(u64::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_volume_is_opened() {
        let dir = tempfile::tempdir().unwrap();
        let disk: Disk = Arc::new(RealFs::open(dir.path()).unwrap());
        let error = |store, region| open_identity(&disk, store, region).unwrap_err().to_string();
        let incarnation = open_identity(&disk, "s1", "eu").unwrap();
        assert!(error("s2", "eu").contains("holds region eu of store s1"));
        assert!(error("s1", "us").contains("this member is in region us"));
        assert_eq!(open_identity(&disk, "s1", "eu").unwrap(), incarnation);

        atomic_file::write(&*disk, Path::new(IDENTITY), FORMAT_VERSION + 1, b"").unwrap();
        assert!(error("s1", "eu").contains("run the newer version"));
        std::fs::write(dir.path().join(IDENTITY), "garbage").unwrap();
        assert!(error("s1", "eu").contains("damaged"));
        std::fs::remove_file(dir.path().join(IDENTITY)).unwrap();
        std::fs::create_dir_all(dir.path().join("state/CURRENT")).unwrap();
        assert!(error("s1", "eu").contains("no `identity` file"));
    }
}
