//! A memory cgroup for one process, which limits it as the kubelet limits a container.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rustix::io::Errno;

const CGROUP_V1: &str = "/sys/fs/cgroup/memory";
const CGROUP_V2: &str = "/sys/fs/cgroup";

/// The cgroup is removed on drop, if its process has ended.
pub struct MemoryCgroup {
    folder: PathBuf,
    /// The file that counts OOM kills.
    events: &'static str,
}

impl MemoryCgroup {
    /// Moves a process into a new cgroup. The ID 0 leaves the cgroup empty.
    pub fn create(pid: i32, bytes: u64) -> Result<Self> {
        let (root, limit, events) = if Path::new(CGROUP_V1).is_dir() {
            (CGROUP_V1, "memory.limit_in_bytes", "memory.oom_control")
        } else {
            (CGROUP_V2, "memory.max", "memory.events")
        };
        let folder = Path::new(root).join(format!("quorate-test-{pid}"));
        fs::create_dir_all(&folder).context("cannot create a cgroup; run this as root")?;
        let cgroup = Self { folder, events };
        fs::write(cgroup.folder.join(limit), bytes.to_string())
            .context("cannot set a memory limit")?;
        if pid != 0
            && let Err(error) = fs::write(cgroup.folder.join("cgroup.procs"), pid.to_string())
            && Errno::from_io_error(&error) != Some(Errno::SRCH)
        {
            return Err(error).context("cannot move a process into its cgroup");
        }
        Ok(cgroup)
    }

    /// How many processes the kernel has killed at the limit.
    pub fn oom_kills(&self) -> Result<u64> {
        let events = fs::read_to_string(self.folder.join(self.events))?;
        let kills = events.lines().find_map(|it| it.strip_prefix("oom_kill "));
        Ok(kills.context("the kernel counts no OOM kills")?.parse()?)
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        // This fails while a process is left in it. An empty cgroup that stays behind is harmless.
        let _ = fs::remove_dir(&self.folder);
    }
}
