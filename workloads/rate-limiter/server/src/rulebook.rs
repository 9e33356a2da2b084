//! The active rules, with hot reload. A rule set is replaced atomically, and only by a newer version once it is in sync with
//! the cluster. Each request uses the snapshot that was current when it arrived.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use anyhow::Context;
use quorate_node::live_file::LiveFile;
use quorate_rate_limiter_core::ring::{Command, RULES_V2_LEVEL};
use quorate_rate_limiter_core::{Rules, Sharing};
use quorate_wire::rate_limiter::RuleSet;

use crate::metrics::{Metrics, Tally};
use crate::rules_record::RulesRecord;

/// Holds the current [`RuleSnapshot`] and the rules from the file.
pub struct Rulebook {
    /// The hash key for counter keys. All members of a cluster share it.
    secret: (u64, u64),
    metrics: Metrics,
    page: RwLock<Arc<Page>>,
    /// The rules in the file, which the Raft group may not have yet.
    given: Mutex<RuleSet>,
    /// Whether the snapshot came from the group. Until then it is the file's, which lacks the original limits.
    is_from_group: AtomicBool,
    problem: Mutex<Option<String>>,
}

/// One compiled version of the rules.
pub struct Page {
    /// Increases with every change.
    pub version: u64,
    /// The compiled rules.
    pub rules: Rules,
    /// Whether any rule uses gossip.
    pub has_gossip: bool,
    /// The decision counters of each rule.
    pub tally: Tally,
    /// What it was compiled from.
    record: RulesRecord,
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
pub async fn watch(book: Arc<Rulebook>, mut file: LiveFile, is_alone: bool) {
    loop {
        let said = file.next().await;
        match said.and_then(|text| RuleSet::read(&text)) {
            Ok(set) if is_alone => book.adopt(set),
            Ok(set) => book.give(set),
            Err(error) => book.complain(&format!("{}: {error}", file.path().display())),
        }
    }
}

/// Ignores poisoning: no holder can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Rulebook {
    /// Creates a store with the initial rules.
    pub fn new(set: RuleSet, secret: (u64, u64), metrics: Metrics) -> Self {
        let page = page(set.clone().into(), secret, &metrics);
        Self {
            secret,
            metrics,
            page: RwLock::new(Arc::new(page)),
            given: Mutex::new(set),
            is_from_group: AtomicBool::new(false),
            problem: Mutex::default(),
        }
    }

    /// The current rules.
    pub fn page(&self) -> Arc<Page> {
        let page = self.page.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&page)
    }

    /// Standalone mode: activates these rules if they are newer than the current ones.
    pub fn adopt(&self, set: RuleSet) {
        self.complain("");
        let before = self.page();
        if set.version > before.version {
            self.install(before.record.edited(set));
        }
    }

    fn install(&self, record: RulesRecord) {
        let before = self.page();
        if record == before.record {
            return;
        }
        let next = page(record, self.secret, &self.metrics);
        let is_gone = |name: &&str| next.rules.names().all(|other| other != *name);
        self.metrics.forget(before.rules.names().filter(is_gone));
        tracing::info!(
            version = next.version,
            rules = next.rules.len(),
            "rules updated"
        );
        *self.page.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
    }

    /// Cluster mode: stores the file's rules, to be proposed to the Raft group.
    pub fn give(&self, set: RuleSet) {
        self.complain("");
        *lock(&self.given) = set;
    }

    /// Installs the group's rules. Returns the command to propose if the file has newer ones that the group's feature `level`
    /// permits.
    pub fn agree(&self, agreed: Option<(u64, &[u8])>, level: u32) -> Option<Command> {
        if let Some((version, text)) = agreed
            && (version > self.page().version || !self.is_from_group.load(Ordering::Relaxed))
        {
            match RulesRecord::decode(version, text) {
                Ok(record) => {
                    self.complain("");
                    self.install(record);
                    self.is_from_group.store(true, Ordering::Relaxed);
                }
                Err(error) => self.complain(&format!("the cluster's stored rules: {error}")),
            }
        }
        let given = lock(&self.given);
        if agreed.is_some_and(|(version, _)| version >= given.version) {
            return None;
        }
        let current = &self.page().record;
        // `level` may lag behind the stored record.
        if level >= RULES_V2_LEVEL || agreed.is_some() && current.is_v2() {
            return Some(current.edited(given.clone()).command());
        }
        // Older members may still run. They derive keys from the current limit, and cannot record an overdraft.
        let record = RulesRecord::from(given.clone());
        (!record.is_v2()).then(|| record.command())
    }

    /// Why the latest rules could not be loaded, if so.
    pub fn problem(&self) -> Option<String> {
        lock(&self.problem).clone()
    }

    /// Sets the problem and logs it once. An empty `fault` clears it.
    fn complain(&self, fault: &str) {
        let problem = (!fault.is_empty()).then(|| {
            format!("new rules cannot be read, so the previous ones stay in effect: {fault}")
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

fn page(record: RulesRecord, secret: (u64, u64), metrics: &Metrics) -> Page {
    let rules = record.compile();
    Page {
        version: record.version,
        has_gossip: rules.iter().any(|rule| rule.sharing == Sharing::Gossip),
        tally: metrics.tally(&rules),
        rules: Rules::new(rules, secret),
        record,
    }
}
