//! The RateLimiter's active rules, with hot reload. A rule set is replaced atomically, and only by a newer version once it is in
//! sync with the cluster. Each request uses the snapshot that was current when it arrived.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use anyhow::Context;
use quorate_rate_limiter_core::overrides::OverrideSet;
use quorate_rate_limiter_core::ring::Command;
use quorate_rate_limiter_core::{Rules, Sharing};
use quorate_server_base::watched_file::WatchedFile;
use quorate_wire::rate_limiter::{Backpressure, RuleSet};

use crate::key_inputs::KeyInputs;
use crate::metrics::{Metrics, RuleMetrics};
use crate::policy::{self, OverrideSnapshot, OverrideWriter};
use crate::rules_record::RulesRecord;

/// Holds the current [`RuleSnapshot`] and the rules from the file.
pub struct RuleStore {
    /// The secret with which counter keys are hashed. All members of a cluster share it.
    secret: (u64, u64),
    metrics: Metrics,
    current: RwLock<Arc<RuleSnapshot>>,
    /// The rules in the file, which the Raft group may not have yet.
    from_file: Mutex<RuleSet>,
    /// Whether the snapshot came from the group. Until then it is the file's, which lacks the original limits.
    is_from_group: AtomicBool,
    problem: Mutex<Option<String>>,
    /// Held while the next snapshot is derived from the current one.
    updating: Mutex<()>,
    /// The overrides that this member has yet to store.
    pub writer: OverrideWriter,
}

/// One compiled version of the rules.
pub struct RuleSnapshot {
    /// Increases with every change.
    pub version: u64,
    /// The compiled rules.
    pub rules: Rules,
    /// Whether any rule uses gossip.
    pub has_gossip: bool,
    /// The decision counters of each rule.
    pub metrics: RuleMetrics,
    /// The protected services.
    pub backpressure: Backpressure,
    /// For each rule, the service that its limit scales with.
    pub scale_with: Vec<Option<String>>,
    /// The tenant overrides, which `rules` includes.
    pub overrides: OverrideSnapshot,
    /// What it was compiled from.
    pub record: RulesRecord,
}

/// Reads the rules file at startup. Without a file there are no rules.
pub fn open(file: Option<&Path>) -> anyhow::Result<RuleSet> {
    let Some(file) = file else {
        return Ok(RuleSet::default());
    };
    let text = std::fs::read_to_string(file);
    let set = text
        .map_err(|error| error.to_string())
        .and_then(|text| RuleSet::read(&text));
    set.map_err(anyhow::Error::msg)
        .with_context(|| format!("rules-file: {} has no rules", file.display()))
}

/// Reloads the rules file forever. In a cluster, new rules take effect once the Raft group has stored them.
pub async fn watch(store: Arc<RuleStore>, mut file: WatchedFile, is_standalone: bool) {
    loop {
        let contents = file.next().await;
        match contents.and_then(|text| RuleSet::read(&text)) {
            Ok(set) if is_standalone => store.apply(set),
            Ok(set) => store.stage(set),
            Err(error) => store.set_problem(&format!("{}: {error}", file.path().display())),
        }
    }
}

/// Ignores poisoning: no holder can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RuleStore {
    /// Creates a store with the initial rules.
    pub fn new(set: RuleSet, secret: (u64, u64), metrics: Metrics) -> Self {
        let rules = set.clone().into();
        Self::with_key_inputs(set, KeyInputs { secret, rules }, metrics)
    }

    /// The same, with the original limits that `inputs` has for these rules.
    pub fn with_key_inputs(set: RuleSet, inputs: KeyInputs, metrics: Metrics) -> Self {
        let KeyInputs { secret, rules } = inputs;
        let snapshot = compile_snapshot(rules, (0, Arc::default()), secret, &metrics);
        Self {
            secret,
            metrics,
            current: RwLock::new(Arc::new(snapshot)),
            from_file: Mutex::new(set),
            is_from_group: AtomicBool::new(false),
            problem: Mutex::default(),
            updating: Mutex::default(),
            writer: OverrideWriter::default(),
        }
    }

    /// The current rules.
    pub fn snapshot(&self) -> Arc<RuleSnapshot> {
        let snapshot = self.current.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&snapshot)
    }

    /// What the current counter keys derive from.
    pub fn key_inputs(&self) -> KeyInputs {
        KeyInputs {
            secret: self.secret,
            rules: self.snapshot().record.clone(),
        }
    }

    /// Standalone mode: activates these rules if they are newer than the current ones.
    pub fn apply(&self, set: RuleSet) {
        self.set_problem("");
        let before = self.snapshot();
        if set.version > before.version {
            self.install(before.record.edited(set));
        }
    }

    fn install(&self, record: RulesRecord) {
        let _updating = lock(&self.updating);
        let before = self.snapshot();
        if record == before.record {
            return;
        }
        let overrides = (
            before.overrides.version,
            Arc::clone(&before.overrides.stored),
        );
        let next = compile_snapshot(record, overrides, self.secret, &self.metrics);
        let is_gone = |name: &&str| next.rules.names().all(|other| other != *name);
        self.metrics.forget(before.rules.names().filter(is_gone));
        tracing::info!(
            version = next.version,
            rules = next.rules.len(),
            "rules updated"
        );
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
    }

    /// Recompiles the rules with `changed` overrides, or else with the current ones.
    fn install_overrides(&self, changed: Option<(u64, Arc<OverrideSet>)>) {
        let _updating = lock(&self.updating);
        let before = self.snapshot();
        let current = || {
            (
                before.overrides.version,
                Arc::clone(&before.overrides.stored),
            )
        };
        let overrides = changed.unwrap_or_else(current);
        let next = compile_snapshot(before.record.clone(), overrides, self.secret, &self.metrics);
        tracing::info!(
            version = next.overrides.version,
            overrides = next.overrides.items.len(),
            "overrides updated"
        );
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
    }

    /// Ends the overrides that have expired. It needs no quorum.
    pub fn expire_overrides(&self) {
        let expiry = self.snapshot().overrides.next_expiry;
        if expiry.is_some_and(|expiry| expiry <= policy::now()) {
            self.install_overrides(None);
        }
    }

    /// Installs the group's overrides. Returns the command for this member's pending changes.
    pub fn sync_overrides(
        &self,
        agreed: Option<(u64, &[u8])>,
        read_started: Duration,
    ) -> Option<Command> {
        if let Some((version, text)) = agreed
            && version != self.snapshot().overrides.version
        {
            match serde_json::from_slice(text) {
                Ok(set) => self.install_overrides(Some((version, Arc::new(set)))),
                Err(error) => {
                    self.set_problem(&format!("the cluster's stored overrides: {error}"));
                    return None;
                }
            }
        }
        self.writer
            .on_read(&self.snapshot().overrides, read_started)
    }

    /// Cluster mode: stores the file's rules, to be proposed to the Raft group.
    pub fn stage(&self, set: RuleSet) {
        self.set_problem("");
        *lock(&self.from_file) = set;
    }

    /// Installs the group's rules. Returns the command to propose if the file has newer ones.
    pub fn sync_with_group(&self, agreed: Option<(u64, &[u8])>) -> Option<Command> {
        if let Some((version, text)) = agreed
            && (version > self.snapshot().version || !self.is_from_group.load(Ordering::Relaxed))
        {
            match RulesRecord::decode(version, text) {
                Ok(record) => {
                    self.set_problem("");
                    self.install(record);
                    self.is_from_group.store(true, Ordering::Relaxed);
                }
                Err(error) => self.set_problem(&format!("the cluster's stored rules: {error}")),
            }
        }
        let given = lock(&self.from_file);
        if agreed.is_some_and(|(version, _)| version >= given.version) {
            return None;
        }
        Some(self.snapshot().record.edited(given.clone()).command())
    }

    /// Why the latest rules could not be loaded, if so.
    pub fn problem(&self) -> Option<String> {
        lock(&self.problem).clone()
    }

    /// Sets the problem and logs it once. An empty `cause` clears it.
    fn set_problem(&self, cause: &str) {
        let problem = (!cause.is_empty()).then(|| {
            format!("new rules cannot be read, so the previous ones stay in effect: {cause}")
        });
        let mut known = lock(&self.problem);
        if *known != problem {
            if let Some(problem) = &problem {
                tracing::warn!("{problem}");
            }
            *known = problem;
        }
    }
}

fn compile_snapshot(
    record: RulesRecord,
    (version, overrides): (u64, Arc<OverrideSet>),
    secret: (u64, u64),
    metrics: &Metrics,
) -> RuleSnapshot {
    let rules = record.compile();
    let has_gossip = rules.iter().any(|rule| rule.sharing == Sharing::Gossip);
    let metrics = metrics.for_rules(&rules);
    let mut rules = Rules::new(rules, secret);
    RuleSnapshot {
        version: record.version,
        has_gossip,
        metrics,
        backpressure: record.backpressure.clone(),
        scale_with: record
            .rules
            .iter()
            .map(|rule| rule.scale_with.clone())
            .collect(),
        overrides: OverrideSnapshot::new(version, overrides, &record.rules, &mut rules),
        rules,
        record,
    }
}
