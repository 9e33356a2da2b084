//! A list of overlapping faults that background tasks watch.

use std::ops::Deref;
use std::sync::Arc;

use tokio::sync::watch;

/// The active rules.
pub(crate) type Rules<T> = watch::Sender<Vec<Arc<T>>>;

/// Keeps a rule active until dropped.
pub(crate) struct RuleGuard<T> {
    rules: Rules<T>,
    rule: Arc<T>,
}

impl<T> RuleGuard<T> {
    pub fn add(rules: &Rules<T>, rule: T) -> Self {
        let (rules, rule) = (rules.clone(), Arc::new(rule));
        rules.send_modify(|rules| rules.push(Arc::clone(&rule)));
        Self { rules, rule }
    }
}

impl<T> Deref for RuleGuard<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.rule
    }
}

impl<T> Drop for RuleGuard<T> {
    fn drop(&mut self) {
        self.rules
            .send_modify(|rules| rules.retain(|rule| !Arc::ptr_eq(rule, &self.rule)));
    }
}
