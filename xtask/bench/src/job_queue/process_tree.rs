//! The CPU time of processes with all their descendants.

use std::time::Duration;

use anyhow::{Context, Result};

struct Stat {
    pid: i32,
    parent: i32,
    /// User and system time, with that of the children that it has reaped.
    ticks: u64,
}

fn parse_stat(text: &str) -> Option<Stat> {
    let fields: Vec<_> = text.rsplit_once(") ")?.1.split(' ').collect();
    let times = fields.get(11..15)?.iter().map(|it| it.parse::<u64>().ok());
    Some(Stat {
        pid: text.split_once(' ')?.0.parse().ok()?,
        parent: fields[1].parse().ok()?,
        ticks: times.sum::<Option<_>>()?,
    })
}

/// The CPU time of each of these processes' trees.
pub(super) fn cpu(roots: &[i32]) -> Result<Vec<Duration>> {
    let all: Vec<_> = std::fs::read_dir("/proc")?
        .filter_map(|entry| {
            parse_stat(&std::fs::read_to_string(entry.ok()?.path().join("stat")).ok()?)
        })
        .collect();
    let of_tree = |root: &i32| {
        let root = all.iter().find(|it| it.pid == *root);
        let (mut unseen, mut ticks) = (vec![root.context("the member has exited")?], 0);
        while let Some(process) = unseen.pop() {
            ticks += process.ticks;
            unseen.extend(all.iter().filter(|it| it.parent == process.pid));
        }
        Ok(Duration::from_secs_f64(
            ticks as f64 / rustix::param::clock_ticks_per_second() as f64,
        ))
    };
    roots.iter().map(of_tree).collect()
}
