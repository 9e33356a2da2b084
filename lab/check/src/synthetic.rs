//! Histories with a known verdict, for testing and measuring the checkers.

use quorate_history::{History, Operation, Value, json};

use crate::select::by_key;

/// The shape of a linearizable history of registers.
#[derive(Clone, Copy, Debug)]
pub struct Registers {
    /// The number of operations.
    pub operations: u64,
    /// The number of clients. Each has an operation in flight nearly all the time.
    pub clients: u64,
    /// The number of keys.
    pub keys: usize,
    /// The number of distinct values, or `None` for unique ones.
    pub values: Option<u64>,
    /// Whether a third of the operations are compare-and-set.
    pub has_cas: bool,
    /// The percentage of indeterminate operations. Half of them take effect.
    pub indeterminate_percent: u8,
}

impl Registers {
    /// Applies each operation at a random instant of its interval.
    pub fn generate(&self, seed: u64) -> History {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut clocks = vec![0; self.clients as usize];
        let mut schedule = Vec::new();
        for process in (0..self.clients).cycle().take(self.operations as usize) {
            let invoked = clocks[process as usize] + rng.u64(1..100);
            let returned = invoked + rng.u64(..1000);
            clocks[process as usize] = returned;
            schedule.push((rng.u64(invoked..=returned), process, invoked, returned));
        }
        schedule.sort_unstable();
        // The current and the previous value of each key.
        let mut registers = vec![[None; 2]; self.keys];
        let mut operations = Vec::new();
        for (serial, (_, process, invoked, returned)) in (0..).zip(schedule) {
            let key = rng.usize(..self.keys);
            let current = registers[key][0];
            let (old, new) = match self.values {
                Some(values) => (Some(rng.u64(..values)), rng.u64(..values)),
                None => (registers[key][rng.usize(..2)], serial),
            };
            let (f, value, result, writes) = match rng.u8(..2 + u8::from(self.has_cas)) {
                0 => ("read", Value::Null, json!(current), false),
                1 => ("write", json!(new), Value::Null, true),
                _ => (
                    "cas",
                    json!([old, new]),
                    json!(old == current),
                    old == current,
                ),
            };
            let is_ok = rng.u8(..100) >= self.indeterminate_percent;
            if writes && (is_ok || rng.bool()) {
                registers[key] = [Some(new), current];
            }
            let operation =
                Operation::new(process, f, key.to_string(), value).during(invoked, returned);
            operations.push(if is_ok {
                operation.ok(result)
            } else {
                operation.info("timeout")
            });
        }
        operations.sort_by_key(|operation| operation.invoked);
        operations.into()
    }
}

/// Changes one read to return an overwritten value, which makes a history of unique writes invalid.
/// `None` if no read follows two successive writes.
pub fn make_one_read_stale(history: &History) -> Option<History> {
    let operations = &history.operations;
    let (read, old) = by_key(history).values().find_map(|indices| {
        let last = |f: &str, before: u64| {
            indices.iter().copied().rfind(|&index| {
                let o = &operations[index];
                o.is_ok() && o.f == f && o.returned < before && (o.is_read() || !o.value.is_null())
            })
        };
        let read = last("read", u64::MAX)?;
        let new = last("write", operations[read].invoked)?;
        Some((read, last("write", operations[new].invoked)?))
    })?;
    let mut stale = history.clone();
    stale.operations[read].result = operations[old].value.clone();
    Some(stale)
}
