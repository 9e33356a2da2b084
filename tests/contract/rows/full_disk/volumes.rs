//! A small file system for each member, and a foreign file that fills it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;

use crate::contract::Resource;

pub const MIB: u64 = 1 << 20;
const FILLER: &str = "filler";
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);

/// The mount points, in the order of the members.
pub struct Volumes(Vec<PathBuf>);

impl Volumes {
    /// Moves each member to a tmpfs of the smallest valid `storage.size`.
    pub fn mount(resource: Resource<'_>) -> Result<Self> {
        let state = resource.host.api.state_dir().context("no state folder")?;
        let members = resource.members()?;
        let mut volumes = Self(Vec::new());
        while_killed(resource, members.len(), || {
            for member in &members {
                let path =
                    state.volume(resource.host.namespace(), &format!("data-{}", member.name));
                let old = path.with_extension("old");
                fs::rename(&path, &old)?;
                fs::create_dir(&path)?;
                run("mount", "-t tmpfs -o size=512m tmpfs", &[&path])?;
                volumes.0.push(path.clone());
                run("cp", "-aT --sparse=never", &[&old, &path])?;
                fs::remove_dir_all(old)?;
            }
            Ok(())
        })?;
        Ok(volumes)
    }

    pub fn free(&self) -> Result<Vec<u64>> {
        self.0.iter().map(|path| free(path)).collect()
    }

    pub fn fill(&self, left_bytes: u64) -> Result<()> {
        self.0.iter().try_for_each(|path| fill(path, left_bytes))
    }

    /// Leaves the first member neither a free byte nor a ballast.
    pub fn exhaust_first(&self) -> Result<()> {
        let first = &self.0[0];
        // With more space, a running member would allocate the ballast again.
        fill(first, 40 * MIB)?;
        run("rm", "-f", &[&first.join("ballast")])?;
        // Unlike a single `fill`, this also takes what the member releases meanwhile.
        while free(first)? > 0 {
            fill(first, 0)?;
        }
        Ok(())
    }

    pub fn remove_first_filler(&self) -> Result<()> {
        Ok(fs::remove_file(self.0[0].join(FILLER))?)
    }

    pub fn remove_filler(&self) -> Result<()> {
        Ok(self
            .0
            .iter()
            .try_for_each(|path| fs::remove_file(path.join(FILLER)))?)
    }
}

impl Drop for Volumes {
    fn drop(&mut self) {
        for path in &self.0 {
            if let Err(error) = run("umount", "--lazy", &[path]) {
                println!("{error:#}");
            }
        }
    }
}

/// Runs `action` while the first `count` members are down, and waits for their new processes.
pub fn while_killed(
    resource: Resource<'_>,
    count: usize,
    action: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let up = resource.host.up.as_ref().context("no local host")?;
    let members = resource.members()?;
    let mut processes = up.members()?;
    processes.retain(|process| members[..count].iter().any(|it| it.name == process.name));
    ensure!(processes.len() == count, "a member is not running");
    up.while_killed(&processes, RESTART_TIMEOUT, action)
}

fn free(path: &Path) -> Result<u64> {
    let stat = statvfs(path)?;
    Ok(stat.f_bavail * stat.f_frsize)
}

fn fill(path: &Path, left_bytes: u64) -> Result<()> {
    let file = File::options()
        .create(true)
        .append(true)
        .open(path.join(FILLER))?;
    let mut bytes = u64::MAX;
    loop {
        // A retry must not take the space of a ballast that the failed attempt has released.
        bytes = bytes.min(free(path)?.saturating_sub(left_bytes));
        if bytes == 0 {
            return Ok(());
        }
        match fallocate(
            &file,
            FallocateFlags::empty(),
            file.metadata()?.len(),
            bytes,
        ) {
            // The member has written meanwhile.
            Err(Errno::NOSPC) => {}
            result => return Ok(result?),
        }
    }
}

fn run(program: &str, options: &str, paths: &[&Path]) -> Result<()> {
    let status = Command::new(program)
        .args(options.split(' '))
        .args(paths)
        .status()?;
    ensure!(status.success(), "{program} {options} {paths:?}: {status}");
    Ok(())
}
