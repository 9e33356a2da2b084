//! The rules that the member goes by now. They change while it runs: all of them at once, and only for later ones. A request is
//! decided on by those that held when it came.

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

/// See the module.
pub struct Rulebook {
    /// Members that keep limits together have one.
    secret: (u64, u64),
    metrics: Metrics,
    page: RwLock<Arc<Page>>,
    /// What the file says, which the others may not have yet.
    given: Mutex<RuleSet>,
    /// Whether the page came from the group. Until then it is the file's, which lacks the original limits.
    is_from_group: AtomicBool,
    problem: Mutex<Option<String>>,
}

/// The rules of one version.
pub struct Page {
    /// Later ones have a higher one.
    pub version: u64,
    /// All of them.
    pub rules: Rules,
    /// Whether members tell each other what they let through.
    pub has_gossip: bool,
    /// What they decided.
    pub tally: Tally,
    /// What it was compiled from.
    record: RulesRecord,
}

/// Reads the file when the member starts; without one there are no rules.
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

/// Heeds what the file says, for ever. Where `is_alone` is false its rules hold when the members have agreed on them.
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

/// Nothing that holds one can panic halfway through a change.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Rulebook {
    /// Begins with these.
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

    /// Those that hold now.
    pub fn page(&self) -> Arc<Page> {
        let page = self.page.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&page)
    }

    /// From now on these hold, unless later ones do.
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
            "other rules hold"
        );
        *self.page.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(next);
    }

    /// The members are to agree on these.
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
                Err(error) => self.complain(&format!("those of the other members: {error}")),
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

    /// Why the member goes by earlier rules than it should.
    pub fn problem(&self) -> Option<String> {
        lock(&self.problem).clone()
    }

    /// Of nothing, where all is well.
    fn complain(&self, fault: &str) {
        let problem = (!fault.is_empty()).then(|| {
            format!("new rules cannot be read, and the earlier ones go on to hold: {fault}")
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
