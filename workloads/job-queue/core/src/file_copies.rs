//! Compares the objects in a store with the leader's rows, and decides whether a scheduler may leave.
//!
//! The store is listed before the leader is asked. A row precedes its object and its name is never
//! reused, so a listed object without a row is garbage, whatever the clocks say.

use std::collections::{BTreeMap, BTreeSet};

use crate::planted::planted;

/// How a store differs from the leader's rows.
#[derive(Debug)]
pub struct Difference {
    /// The objects without a row.
    pub garbage: Vec<String>,
    /// Sizes by name. An unfinished upload has none.
    pub missing: BTreeMap<String, Option<u64>>,
}

/// A comparison that takes the leader's rows page by page.
#[derive(Debug)]
pub struct Comparison {
    /// Sorted.
    names: Vec<String>,
    has_row: Vec<bool>,
    missing: BTreeMap<String, Option<u64>>,
}

impl Comparison {
    /// Begins with the store's listing.
    pub fn new(mut names: Vec<String>) -> Self {
        // A listing may repeat a name while the folder changes.
        names.sort_unstable();
        names.dedup();
        Self {
            has_row: vec![false; names.len()],
            names,
            missing: BTreeMap::new(),
        }
    }

    /// Adds a page of [`crate::files::FileReply::Objects`].
    pub fn add_page(&mut self, objects: Vec<(String, Option<u64>)>) {
        for (name, size) in objects {
            if planted!(SweepsUnfinishedUpload) && size.is_none() {
                continue;
            }
            match self.names.binary_search(&name) {
                Ok(index) => self.has_row[index] = true,
                Err(_) => _ = self.missing.insert(name, size),
            }
        }
    }

    /// Ends the comparison, after the last page.
    pub fn finish(mut self) -> Difference {
        let mut has_row = self.has_row.into_iter();
        self.names.retain(|_| has_row.next() == Some(false));
        Difference {
            garbage: self.names,
            missing: self.missing,
        }
    }
}

/// What a leaving scheduler has said about its files.
#[derive(Debug)]
pub enum Listing {
    /// The names of its objects.
    Answered(Vec<String>),
    /// It may only be slow, and may have any file.
    Silent,
}

impl Listing {
    /// How many of the `missing` files may be lost with the scheduler.
    pub fn at_risk(&self, missing: &BTreeSet<String>) -> usize {
        match self {
            Self::Answered(names) => names.iter().filter(|it| missing.contains(*it)).count(),
            Self::Silent if planted!(SilentSchedulerHasNoFiles) => 0,
            Self::Silent => missing.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_scheduler_may_have_every_file_that_the_leader_lacks() {
        let missing = ["a", "b"].map(String::from).into();
        let answered = |names: [&str; 2]| Listing::Answered(names.map(String::from).into());
        assert_eq!(Listing::Silent.at_risk(&missing), 2);
        assert_eq!(answered(["b", "c"]).at_risk(&missing), 1);
        assert_eq!(answered(["c", "d"]).at_risk(&missing), 0);
        // A scheduler that has failed remains replaceable.
        assert_eq!(Listing::Silent.at_risk(&BTreeSet::new()), 0);
    }
}
