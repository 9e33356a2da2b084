//! Checkpoints the RateLimiter's long-window counters to disk, periodically and at shutdown.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_rate_limiter_core::Checkpoint;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::counter_store::CounterStore;
use crate::errors::Operation;
use crate::key_inputs::KeyInputs;
use crate::rule_store::RuleStore;

/// The longest time between checkpoints.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// Writes the counter store to its checkpoint file, and restores it.
pub struct Checkpointer {
    file: Checkpoint,
    store: Arc<CounterStore>,
    /// Set on a standalone member.
    rules: Option<Arc<RuleStore>>,
    /// The inputs that this process has stored. It is locked during a write.
    written: Mutex<Option<KeyInputs>>,
    trigger: Notify,
}

/// Writes checkpoints forever.
pub async fn run(checkpointer: Arc<Checkpointer>) {
    loop {
        let _ = timeout(CHECKPOINT_INTERVAL, checkpointer.trigger.notified()).await;
        checkpointer.save().await;
    }
}

impl Checkpointer {
    /// Creates a checkpointer for a store.
    pub fn new(file: Checkpoint, store: Arc<CounterStore>) -> Self {
        Self {
            file,
            store,
            rules: None,
            written: Mutex::default(),
            trigger: Notify::new(),
        }
    }

    /// Creates the checkpointer of a standalone member.
    pub fn standalone(file: Checkpoint, store: Arc<CounterStore>, rules: Arc<RuleStore>) -> Self {
        Self {
            rules: Some(rules),
            ..Self::new(file, store)
        }
    }

    /// Requests a checkpoint, because the set of counters on this member has changed.
    pub fn request_checkpoint(&self) {
        self.trigger.notify_one();
    }

    /// Writes a checkpoint now.
    pub async fn save(self: &Arc<Self>) {
        let this = Arc::clone(self);
        let written = spawn_blocking(move || this.write()).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Operation::Checkpoint.count_error();
            tracing::warn!(%error, "cannot checkpoint the counters: a restart of all members would lose them");
        }
    }

    fn write(&self) -> io::Result<()> {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(rules) = &self.rules else {
            self.file.write(self.store.snapshots())?;
            return self.file.for_gossip().write(self.store.gossip_snapshots());
        };
        let inputs = rules.key_inputs();
        if written.as_ref() != Some(&inputs) {
            inputs.write(&self.file)?;
            *written = Some(inputs);
        }
        self.file.write(self.store.standalone_snapshots())
    }

    /// Restores the checkpoint from before a restart. Returns whether it has counters that belong to an owner. Blocks.
    pub fn restore(&self) -> bool {
        self.restore_file(&self.file.for_gossip());
        self.restore_file(&self.file)
    }

    fn restore_file(&self, file: &Checkpoint) -> bool {
        let read = file.read(|taken_at, counters| self.store.restore(counters, taken_at));
        read.unwrap_or_else(|error| {
            Operation::Checkpoint.count_error();
            tracing::warn!(%error, "cannot restore the checkpoint: the counters that were not read start from zero");
            true
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_rate_limiter_core::{Action, DecisionMode, Descriptor};
    use quorate_server_base::metrics::Registry;
    use quorate_store::{Disk, MemFs};
    use quorate_wire::rate_limiter::RuleSet;

    use super::*;
    use crate::metrics::Metrics;

    /// Runs a standalone member until it stops, and returns how many of `requests` it allowed.
    fn run_member(disk: &Disk, rule: &str, limit: u32, requests: usize) -> usize {
        let rules = format!(
            r#"{{"version": {limit}, "rules": [{{"name": "a", "limit": {limit}, {rule}}}]}}"#
        );
        let set = RuleSet::read(&rules).unwrap();
        let file = Checkpoint::new(Arc::clone(disk));
        let inputs = KeyInputs::restore(&file, set.clone());
        let metrics = Metrics::new(&Registry::new()).unwrap();
        let rules = Arc::new(RuleStore::with_key_inputs(set, inputs, metrics));
        let store = Arc::new(CounterStore::new(1000));
        let checkpointer = Checkpointer::standalone(file, store, Arc::clone(&rules));
        serve(&checkpointer, &rules, requests)
    }

    /// Restores the checkpoint, decides requests, and writes the next one. Returns how many were allowed.
    fn serve(checkpointer: &Checkpointer, rules: &RuleStore, requests: usize) -> usize {
        checkpointer.restore();
        let store = &checkpointer.store;
        let mut ops = Vec::new();
        let descriptor = Descriptor {
            domain: "",
            entries: &[],
            cost: 1,
            action: Action::Consume,
            limit_override: None,
        };
        rules.snapshot().rules.append_ops(0, &descriptor, &mut ops);
        let decisions = (0..requests).map(|_| store.decide(&ops, DecisionMode::Decide));
        let allowed = decisions.filter(|it| it.is_allowed).count();
        checkpointer.write().unwrap();
        allowed
    }

    #[test]
    fn a_member_of_a_cluster_keeps_its_long_gossip_windows_over_restarts() {
        let set = r#"{"version": 1, "rules": [
            {"name": "a", "limit": 5, "unit": "Day", "sharing": "Gossip"}
        ]}"#;
        let metrics = Metrics::new(&Registry::new()).unwrap();
        let rules = RuleStore::new(RuleSet::read(set).unwrap(), (1, 2), metrics);
        let disk: Disk = Arc::new(MemFs::default());
        let allowed = [3, 9, 9].map(|requests| {
            let file = Checkpoint::new(Arc::clone(&disk));
            let checkpointer = Checkpointer::new(file, Arc::new(CounterStore::new(1000)));
            serve(&checkpointer, &rules, requests)
        });
        assert_eq!(allowed, [3, 2, 0]);
    }

    #[test]
    fn a_standalone_member_keeps_its_long_windows_over_restarts_and_edits() {
        for rule in [
            r#""unit": "Day", "algorithm": "SlidingLog""#,
            r#""unit": "Hour", "algorithm": "SlidingLog""#,
            r#""unit": "Day", "sharing": "Gossip""#,
        ] {
            let disk: Disk = Arc::new(MemFs::default());
            let allowed = [(5, 3), (5, 9), (5, 9)]
                .map(|(limit, requests)| run_member(&disk, rule, limit, requests));
            assert_eq!(allowed, [3, 2, 0], "{rule}");
        }
        let disk: Disk = Arc::new(MemFs::default());
        let rule = r#""unit": "Day", "algorithm": "SlidingLog""#;
        let allowed = [5, 7, 7].map(|limit| run_member(&disk, rule, limit, 9));
        assert_eq!(allowed, [5, 2, 0]);
    }
}
