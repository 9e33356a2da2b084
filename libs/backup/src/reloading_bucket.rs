//! A bucket whose credentials are in a directory, and may be rotated.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use quorate_wire::S3Bucket;
use tokio::sync::Mutex;

use crate::bucket::Bucket;
use crate::s3::S3Credentials;

const CREDENTIALS_TTL: Duration = Duration::from_secs(30);

/// Provides a [`Bucket`] with recent credentials.
pub struct ReloadingBucket {
    location: S3Bucket,
    prefix: String,
    credentials_dir: PathBuf,
    client: Mutex<Option<(Instant, Bucket)>>,
}

impl ReloadingBucket {
    /// The credentials are first read by [`Self::current`].
    pub fn new(location: S3Bucket, prefix: String, credentials_dir: PathBuf) -> Self {
        Self {
            location,
            prefix,
            credentials_dir,
            client: Mutex::default(),
        }
    }

    /// The client. Requires a multi-threaded runtime.
    pub async fn current(&self) -> io::Result<Bucket> {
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
}
