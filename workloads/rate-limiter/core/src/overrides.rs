//! Tenant overrides: limits that an administrator sets at run time, stored in the Raft group.
//!
//! A change is a compare-and-swap on the version of the whole set, so a delayed or duplicated
//! proposal has no effect. A member repeats it until a linearizable read shows the result.

use serde::{Deserialize, Serialize};

/// The most overrides in a cluster.
pub const MAX_OVERRIDES: usize = 10_000;
/// Their largest encoded size. Escaped, they must fit one frame to a non-voter, with the rules.
pub const MAX_OVERRIDE_BYTES: usize = 1_500_000;

/// One tenant's limit under one rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Override {
    /// The rule's name.
    pub rule: String,
    /// The rule's first `by` key when the override was set.
    pub key: String,
    /// The value of that key.
    pub tenant: String,
    /// Hits per window of the rule.
    pub limit: u32,
    /// The bucket's size. Defaults to the limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<u32>,
    /// In seconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<i64>,
}

impl Override {
    /// Whether it has expired at `now`, in seconds since the Unix epoch.
    #[must_use]
    pub fn is_expired(&self, now: i64) -> bool {
        self.expires_at.is_some_and(|expiry| expiry <= now)
    }

    fn id(&self) -> (&str, &str) {
        (&self.rule, &self.tenant)
    }

    fn encoded_len(&self) -> usize {
        serde_json::to_vec(self).expect("an override is JSON").len() + 1
    }
}

/// A write to an [`OverrideSet`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Change {
    /// Adds or replaces an override.
    Put(Override),
    /// Removes an override, if it exists.
    Delete {
        /// The rule's name.
        rule: String,
        tenant: String,
    },
}

impl Change {
    /// The rule and the tenant.
    #[must_use]
    pub fn id(&self) -> (&str, &str) {
        match self {
            Self::Put(item) => item.id(),
            Self::Delete { rule, tenant } => (rule, tenant),
        }
    }
}

/// All overrides, sorted by rule and tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverrideSet(Vec<Override>);

impl OverrideSet {
    /// The overrides that have not expired.
    pub fn live(&self, now: i64) -> impl Iterator<Item = &Override> {
        self.0.iter().filter(move |item| !item.is_expired(now))
    }

    /// Whether the set shows the result of this change.
    #[must_use]
    pub fn reflects(&self, change: &Change) -> bool {
        match change {
            Change::Put(item) => self.find(change).is_ok_and(|at| self.0[at] == *item),
            Change::Delete { .. } => self.find(change).is_err(),
        }
    }

    /// Returns a function that says, for each change of a batch in turn, whether it fits the limits.
    pub fn capacity_check(&self, now: i64) -> impl FnMut(&Change) -> bool {
        let mut count = self.live(now).count();
        let mut bytes: usize = self.live(now).map(Override::encoded_len).sum();
        move |change| {
            let Change::Put(item) = change else {
                return true;
            };
            if self
                .find(change)
                .is_ok_and(|at| !self.0[at].is_expired(now))
            {
                return true;
            }
            (count, bytes) = (count + 1, bytes + item.encoded_len());
            count <= MAX_OVERRIDES && bytes <= MAX_OVERRIDE_BYTES
        }
    }

    /// Removes the expired overrides, and then applies the changes.
    pub fn apply(&mut self, changes: Vec<Change>, now: i64) {
        self.0.retain(|item| !item.is_expired(now));
        for change in changes {
            match (self.find(&change), change) {
                (Ok(at), Change::Put(item)) => self.0[at] = item,
                (Err(at), Change::Put(item)) => self.0.insert(at, item),
                (Ok(at), Change::Delete { .. }) => drop(self.0.remove(at)),
                (Err(_), Change::Delete { .. }) => {}
            }
        }
    }

    fn find(&self, change: &Change) -> Result<usize, usize> {
        self.0.binary_search_by(|item| item.id().cmp(&change.id()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(tenant: usize, expires_at: Option<i64>) -> Change {
        Change::Put(Override {
            rule: "a".into(),
            key: "tenant".into(),
            tenant: format!("{tenant:036}"),
            limit: 1_000_000,
            burst: None,
            expires_at,
        })
    }

    #[test]
    fn a_full_set_accepts_replacements_and_reuses_expired_entries() {
        let mut set = OverrideSet::default();
        let mut changes: Vec<_> = (1..MAX_OVERRIDES).map(|it| put(it, None)).collect();
        changes.push(put(0, Some(10)));
        assert!(changes.iter().all(set.capacity_check(0)));
        set.apply(changes, 0);
        let batch = [put(1, Some(99)), put(20_000, None), put(0, None)];
        assert_eq!(
            batch.each_ref().map(set.capacity_check(9)),
            [true, false, true]
        );
        assert_eq!(
            batch.each_ref().map(set.capacity_check(10)),
            [true, true, false]
        );
        set.apply(batch[..2].to_vec(), 10);
        assert_eq!(batch.map(|it| set.reflects(&it)), [true, true, false]);
        assert_eq!(set.live(0).count(), MAX_OVERRIDES);
    }
}
