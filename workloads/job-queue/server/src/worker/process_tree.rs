//! The descendants of this process, as `/proc` lists them.
//!
//! The caller is a subreaper, so a process stays its descendant through `setsid` and a double fork.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::Path;

use rustix::process::{
    Pid, Signal, WaitOptions, WaitStatus, getpgid, getpgrp, getpid, kill_process,
    kill_process_group, wait,
};

/// A snapshot, with each parent before its children.
pub(super) struct ProcessTree(Vec<Pid>);

impl ProcessTree {
    pub fn read() -> Self {
        Self::read_except(|_| false)
    }

    /// Leaves out the selected processes and their descendants.
    pub fn read_except(is_excluded: impl Fn(&Pid) -> bool) -> Self {
        let mut table =
            (!Path::new("/proc/thread-self/children").exists()).then(children_by_parent);
        let (mut found, mut unvisited) = (Vec::new(), vec![getpid()]);
        while let Some(parent) = unvisited.pop() {
            let mut children = match &mut table {
                Some(table) => table.remove(&parent).unwrap_or_default(),
                None => children(parent),
            };
            children.retain(|child| !is_excluded(child));
            found.extend(&children);
            unvisited.extend(children);
        }
        Self(found)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Signals whole process groups, which also reaches children that are newer than the snapshot.
    pub fn signal(&self, signal: Signal) {
        let (own, mut signalled) = (getpgrp(), HashSet::new());
        for pid in &self.0 {
            match getpgid(Some(*pid)) {
                // To kill(2), group 1 means every process.
                Ok(group) if group == own || group.is_init() => _ = kill_process(*pid, signal),
                Ok(group) if signalled.insert(group) => _ = kill_process_group(group, signal),
                _ => {}
            }
        }
    }

    /// Whether the processes hold more memory than this, apart from the page cache.
    pub fn exceeds_memory(&self, limit: u64) -> bool {
        // RSS is cheap to read, but counts a shared page once for each process.
        self.sum_bytes("status", ["RssAnon:", "RssShmem:"]) > limit
            && self.sum_bytes("smaps_rollup", ["Pss_Anon:", "Pss_Shmem:"]) > limit
    }

    fn sum_bytes(&self, file: &str, fields: [&str; 2]) -> u64 {
        let kibibytes = |line: &str| {
            let value = fields.iter().find_map(|field| line.strip_prefix(field))?;
            value.split_whitespace().next()?.parse::<u64>().ok()
        };
        let files = self.0.iter().map(|pid| read(*pid, file));
        files
            .map(|text| text.lines().filter_map(kibibytes).sum::<u64>() << 10)
            .sum()
    }
}

/// Reaps the children that have exited. Returns whether any child is left.
pub(super) fn reap(mut on_exit: impl FnMut(Pid, WaitStatus)) -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => on_exit(pid, status),
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

pub(super) fn parse_pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok().filter(|pid| *pid > 0)?)
}

/// Empty if the process has exited.
fn read(pid: Pid, file: &str) -> String {
    let bytes = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn list_pids(dir: String) -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| parse_pid(entry.file_name().to_str()?))
}

fn children(parent: Pid) -> Vec<Pid> {
    let mut children = Vec::new();
    for thread in list_pids(format!("/proc/{parent}/task")) {
        let listed = read(parent, &format!("task/{thread}/children"));
        children.extend(listed.split_whitespace().filter_map(parse_pid));
    }
    children
}

/// Scans all processes, for kernels without `CONFIG_PROC_CHILDREN`.
fn children_by_parent() -> HashMap<Pid, Vec<Pid>> {
    let mut table = HashMap::<_, Vec<_>>::new();
    for pid in list_pids("/proc".into()) {
        let stat = read(pid, "stat");
        let after_name = stat.rsplit(')').next().unwrap_or_default();
        if let Some(parent) = after_name.split_whitespace().nth(1).and_then(parse_pid) {
            table.entry(parent).or_default().push(pid);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scan_finds_this_process_below_its_parent() {
        let parent = rustix::process::getppid().unwrap();
        assert!(children_by_parent()[&parent].contains(&getpid()));
    }
}
