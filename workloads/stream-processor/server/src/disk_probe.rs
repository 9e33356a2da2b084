//! Detects a stalled disk. Raft does that sooner, but only on members of the metadata group.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use quorate_server_base::health::Heartbeat;

const INTERVAL: Duration = Duration::from_secs(2);
/// Far above the fsync time of a busy disk, because a failover restarts the job.
const STALLED_AFTER: Duration = Duration::from_secs(20);

pub struct DiskProbe(Heartbeat);

impl DiskProbe {
    /// Syncs a small file in `data_dir` periodically, until the process ends.
    pub fn start(data_dir: &Path) -> io::Result<Self> {
        let (path, heartbeat) = (data_dir.join("disk-probe"), Heartbeat::default());
        let probe = Self(heartbeat.clone());
        std::thread::Builder::new()
            .name("disk-probe".into())
            .spawn(move || {
                loop {
                    // An error is not a stall. Checkpoints report a full or broken disk with its cause.
                    let _ = File::create(&path).and_then(|file| {
                        file.write_all_at(&[0], 0)?;
                        file.sync_data()
                    });
                    heartbeat.touch();
                    std::thread::sleep(INTERVAL);
                }
            })?;
        Ok(probe)
    }

    pub fn is_stalled(&self) -> bool {
        self.0.age() > STALLED_AFTER
    }
}
