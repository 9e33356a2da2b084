//! Objects in a bucket, with credentials that may be rotated.

use std::io;
use std::path::PathBuf;

use quorate_backup::{Bucket, ReloadingBucket};
use quorate_job_queue_core::files::Object;
use quorate_job_queue_files::chunks::Chunks;
use quorate_wire::BackupLocation;

pub(super) struct BucketStore {
    bucket: ReloadingBucket,
}

impl BucketStore {
    pub fn new(location: BackupLocation, credentials_dir: Option<PathBuf>) -> Self {
        Self {
            bucket: ReloadingBucket::new(location, credentials_dir),
        }
    }

    pub async fn bucket(&self) -> io::Result<Bucket> {
        self.bucket.current().await
    }

    pub async fn write(&self, object: &Object, content: Chunks) -> io::Result<()> {
        self.bucket()
            .await?
            .put(&object.name, object.blob.size, content)
            .await
    }

    pub async fn read(&self, object: &Object, offset: u64) -> io::Result<Chunks> {
        self.bucket().await?.get(&object.name, offset).await
    }
}
