//! Objects in an S3 bucket, with credentials that may be rotated.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_backup::{Bucket, S3Credentials};
use quorate_job_queue_core::files::Object;
use quorate_job_queue_files::chunks::Chunks;
use quorate_wire::S3Bucket;
use tokio::sync::{Mutex, Semaphore};

const CREDENTIALS_TTL: Duration = Duration::from_secs(30);
/// The memory for the parts of all uploads. Further uploads wait.
const MAX_BUFFERED_BYTES: usize = 64 << 20;
/// A smaller upload does not wait behind large ones. Its connection buffers as much anyway.
const SMALL_UPLOAD_BYTES: usize = 1 << 20;

pub(super) struct S3Store {
    location: S3Bucket,
    prefix: String,
    credentials_dir: PathBuf,
    client: Mutex<Option<(Instant, Bucket)>>,
    buffers: Semaphore,
}

impl S3Store {
    pub fn new(location: S3Bucket, prefix: String, credentials_dir: PathBuf) -> Self {
        Self {
            location,
            prefix,
            credentials_dir,
            client: Mutex::default(),
            buffers: Semaphore::new(MAX_BUFFERED_BYTES),
        }
    }

    pub async fn bucket(&self) -> io::Result<Bucket> {
        let mut client = self.client.lock().await;
        if let Some((created, bucket)) = &*client
            && created.elapsed() < CREDENTIALS_TTL
        {
            return Ok(bucket.clone());
        }
        let bucket = tokio::task::block_in_place(|| {
            let read = |name: &str| std::fs::read_to_string(self.credentials_dir.join(name)).ok();
            let credentials = S3Credentials::read(read, read("ca.crt"))?.or_environment_proxy();
            Bucket::new(&self.location, &self.prefix, credentials)
        });
        Ok(client
            .insert((Instant::now(), bucket.map_err(io::Error::other)?))
            .1
            .clone())
    }

    pub async fn write(&self, object: &Object, content: Chunks) -> io::Result<()> {
        let bytes = Bucket::part_bytes(object.blob.size).min(MAX_BUFFERED_BYTES);
        let _permit = if bytes > SMALL_UPLOAD_BYTES {
            Some(self.buffers.acquire_many(bytes as u32).await)
        } else {
            None
        };
        self.bucket()
            .await?
            .put(&object.name, object.blob.size, content)
            .await
    }

    pub async fn read(&self, object: &Object, offset: u64) -> io::Result<Chunks> {
        self.bucket().await?.get(&object.name, offset).await
    }
}
