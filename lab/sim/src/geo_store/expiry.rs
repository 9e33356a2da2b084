//! Checks expiry under concurrent updates, on sets that are used like login sessions.
//!
//! Each set is created with one element and an expiry. One request then renews or shortens the
//! expiry, while clients in all regions keep writing. After convergence a renewed set must have its
//! first element, and a shortened one must not.

use bytes::Bytes;
use fastrand::Rng;
use quorate_geo_store_core::api::{Command, Item, Operation, Outcome, Value};
use quorate_geo_store_core::causal::VersionVector;

use super::keys::{get, key_name, step, text};

const FIRST: &str = "first";
/// A time to live that outlasts the run.
const LONG_TTL_MS: u64 = 86_400_000;
/// Clients use the latest this many sets.
const ACTIVE_SETS: usize = 3;

/// The request that changes a set's expiry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Unsent,
    Sent,
    /// It took effect on a replica that had the first element.
    Applied,
    /// The same, but a wrong clock had already passed the expiry, so the set may have been deleted.
    AppliedLate,
}

struct ExpiringSet {
    name: Bytes,
    is_renewed: bool,
    /// The expiry with which it was created.
    first_expiry_ms: u64,
    change: Change,
    /// The updates of each partition when the change was acknowledged.
    changed_at: Option<Vec<VersionVector>>,
    is_exempt: bool,
}

/// The sets of one run.
#[derive(Default)]
pub struct ExpiringSets(Vec<ExpiringSet>);

impl ExpiringSets {
    /// Draws the next request.
    pub fn draw(&mut self, now_ms: u64, rng: &mut Rng) -> Command {
        let short_ms = rng.u64(100..600);
        let expiry_ms = |is_long: bool| now_ms + if is_long { LONG_TTL_MS } else { short_ms };
        let expire = |is_long| Operation::Expire(Some(expiry_ms(is_long)));
        let add = |element| Operation::Add {
            data_type: None,
            elements: vec![text(element)],
        };
        let count = self.0.len();
        if count == 0 || rng.u8(..5) == 0 {
            let (name, is_renewed) = (key_name("expiring", count), rng.u8(..3) > 0);
            self.0.push(ExpiringSet {
                name,
                is_renewed,
                first_expiry_ms: expiry_ms(!is_renewed),
                change: Change::Unsent,
                changed_at: None,
                is_exempt: false,
            });
            return self.0[count].command(vec![add(FIRST), expire(!is_renewed)]);
        }
        let set = &mut self.0[rng.usize(count.saturating_sub(ACTIVE_SETS)..count)];
        let operations = if set.change == Change::Unsent {
            set.change = Change::Sent;
            vec![get().operation, expire(set.is_renewed)]
        } else if rng.u8(..4) == 0 {
            vec![Operation::Remove(vec![text("absent")])]
        } else if set.is_renewed {
            vec![add("later")]
        } else {
            // A write that has observed no expiry at all may cancel one.
            vec![Operation::Require { exists: true }, add("later")]
        };
        set.command(operations)
    }

    /// Notes a successful request, whichever key it has. Returns whether it changed an expiry.
    pub fn record(
        &mut self,
        command: &Command,
        outcomes: &[Outcome],
        max_skewed_ms: Option<u64>,
        versions: impl FnOnce() -> Vec<VersionVector>,
    ) -> bool {
        if let (Command::Key { key, .. }, [Outcome::Value(item), Outcome::Count(1)]) =
            (command, outcomes)
            && has_first(item.as_ref())
            && let Some(set) = self.0.iter_mut().find(|set| set.name == key)
        {
            set.change = if max_skewed_ms.is_some_and(|it| it >= set.first_expiry_ms) {
                Change::AppliedLate
            } else {
                Change::Applied
            };
            set.changed_at = Some(versions());
            return true;
        }
        false
    }

    /// Gives up on the existing sets whose change has not reached every replica.
    pub fn exempt_unstable(&mut self, is_stable: impl Fn(&[VersionVector]) -> bool) {
        for set in &mut self.0 {
            set.is_exempt |= !set.changed_at.as_deref().is_some_and(&is_stable);
        }
    }

    /// The sets with a known outcome, and whether each must keep its first element.
    pub fn expected(&self) -> Vec<(Bytes, bool)> {
        let applied = self
            .0
            .iter()
            .filter(|set| set.change == Change::Applied && !set.is_exempt);
        applied
            .map(|set| (set.name.clone(), set.is_renewed))
            .collect()
    }
}

impl ExpiringSet {
    fn command(&self, operations: Vec<Operation>) -> Command {
        Command::Key {
            key: self.name.clone(),
            steps: operations.into_iter().map(|it| step(&[], it)).collect(),
        }
    }
}

/// Whether a set has the element with which it was created.
pub fn has_first(item: Option<&Item>) -> bool {
    item.is_some_and(|it| matches!(&it.value, Value::Set(all) if all.contains(&text(FIRST))))
}
