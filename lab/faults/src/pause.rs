//! Pauses and CPU pressure, both by SIGSTOP.
//!
//! Busy threads would slow down the whole machine. So a node under CPU pressure is throttled, as in
//! a container at its CPU limit: in each period it runs only for the share that they would leave it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use quorate_lab_plan::FaultAction;
use rustix::process::Signal;

use crate::injector::{ActiveFault, Effect, listed, on_heal};
use crate::journal::{FaultJournal, JournalEntry};
use crate::signals::{is_stopped, signal};

/// The default period of the kernel's CPU bandwidth control.
const PERIOD: Duration = Duration::from_millis(100);

/// How many faults stop each process.
static STOP_COUNTS: Mutex<BTreeMap<i32, usize>> = Mutex::new(BTreeMap::new());

/// Keeps a process stopped until dropped. Signals fail only if it has exited.
struct Stop(i32);

impl Stop {
    fn new(pid: i32) -> Self {
        let mut counts = STOP_COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry(pid).or_default() += 1;
        let _ = signal(pid, Signal::STOP);
        Self(pid)
    }
}

impl Drop for Stop {
    fn drop(&mut self) {
        let mut counts = STOP_COUNTS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count @ 2..) = counts.remove(&self.0) {
            counts.insert(self.0, count - 1);
        } else {
            let _ = signal(self.0, Signal::CONT);
        }
    }
}

/// Starts a pause or CPU pressure. `running` lists the nodes' names and PIDs. It is called in every
/// period, because a paused member fails its liveness probe and is replaced.
pub(crate) fn inject(
    action: &FaultAction,
    mut journal: FaultJournal,
    running: impl Fn() -> Vec<(String, i32)> + Send + 'static,
) -> Result<Box<dyn ActiveFault>> {
    let (verb, runs_for) = match action {
        FaultAction::CpuPressure { workers } => ("throttled", PERIOD / workers.saturating_add(1)),
        _ => ("stopped", Duration::ZERO),
    };
    let mut journaled = BTreeSet::new();
    let mut stop_all = move || -> Result<Vec<(String, Stop)>> {
        let mut stops = Vec::new();
        for (name, pid) in running() {
            if journaled.insert(pid) {
                journal.add(&[JournalEntry::Stopped(pid)])?;
            }
            stops.push((name, Stop::new(pid)));
        }
        Ok(stops)
    };
    let mut stops = stop_all()?;
    let (active, healed) = mpsc::channel::<()>();
    let thread = std::thread::spawn(move || -> Result<Effect> {
        let heals_within = |time| healed.recv_timeout(time) != Err(RecvTimeoutError::Timeout);
        let mut totals = BTreeMap::<String, Duration>::new();
        loop {
            let started = Instant::now();
            let is_healed = heals_within(PERIOD - runs_for);
            for (name, _) in stops.iter().filter(|(_, stop)| is_stopped(stop.0)) {
                *totals.entry(name.clone()).or_default() += started.elapsed();
            }
            if is_healed || !runs_for.is_zero() {
                stops.clear();
                if heals_within(runs_for) {
                    break;
                }
            }
            stops = stop_all()?;
        }
        let totals = totals
            .iter()
            .map(|(name, time)| format!("{name} for {:.1} s", time.as_secs_f64()));
        Ok(listed(verb, totals))
    });
    let mut pauser = Pauser(Some((active, thread)));
    Ok(on_heal(move || pauser.finish()))
}

/// The thread of a fault, and the channel whose closing ends it.
struct Pauser(Option<(mpsc::Sender<()>, JoinHandle<Result<Effect>>)>);

impl Pauser {
    fn finish(&mut self) -> Result<Effect> {
        let Some((active, thread)) = self.0.take() else {
            return Ok(None);
        };
        drop(active);
        thread
            .join()
            .map_err(|_| anyhow!("the thread that pauses nodes panicked"))?
    }
}

impl Drop for Pauser {
    fn drop(&mut self) {
        let _ = self.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_is_stopped_until_its_last_fault_heals() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        let pid = process.id().cast_signed();
        let faults = [FaultAction::Pause, FaultAction::CpuPressure { workers: 1 }];
        let [pause, pressure] = faults.map(|action| {
            let journal = FaultJournal::create(folder.path()).unwrap();
            inject(&action, journal, move || vec![("a".to_owned(), pid)]).unwrap()
        });
        while !is_stopped(pid) {
            std::thread::yield_now();
        }
        pressure.heal().await.unwrap();
        assert!(is_stopped(pid));
        assert!(
            pause
                .heal()
                .await
                .unwrap()
                .unwrap()
                .starts_with("stopped a for ")
        );
        assert!(!is_stopped(pid));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
