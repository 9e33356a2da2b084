//! Clients take a lock, write under its fencing token and release it. Some outstay their lease.

use std::collections::HashMap;

use fastrand::Rng;
use serde_json::Value;

use super::Generator;
use crate::kv::command::{Action, Command};

/// One in this many holders keeps writing until it is fenced off, like a client after a long pause.
const OUTSTAY_EVERY: u64 = 4;

pub(super) struct Lock {
    locks: u64,
    acquired: u64,
    /// By process.
    holders: HashMap<usize, Holder>,
}

struct Holder {
    lock: String,
    token: u64,
    writes_left: u32,
}

impl Lock {
    pub fn new(locks: u64) -> Self {
        Self {
            locks,
            acquired: 0,
            holders: HashMap::new(),
        }
    }
}

impl Generator for Lock {
    fn next(&mut self, process: usize, rng: &mut Rng) -> Command {
        let Some(mut holder) = self.holders.remove(&process) else {
            return Action::Acquire.on(rng.u64(..self.locks));
        };
        if holder.writes_left == 0 {
            return Action::Release(holder.token).on(holder.lock);
        }
        holder.writes_left -= 1;
        let write = Action::FencedWrite(holder.token).on(&holder.lock);
        self.holders.insert(process, holder);
        write
    }

    fn completed(&mut self, process: usize, command: &Command, result: &Value) {
        if let (Action::Acquire, Some(token)) = (&command.action, result.as_u64()) {
            self.acquired += 1;
            // The limit frees a client that has no rival.
            let writes_left = if self.acquired.is_multiple_of(OUTSTAY_EVERY) {
                200
            } else {
                1
            };
            self.holders.insert(
                process,
                Holder {
                    lock: command.key.clone(),
                    token,
                    writes_left,
                },
            );
        } else if *result == Value::Bool(false) {
            self.holders.remove(&process);
        }
    }

    fn final_reads(&self) -> Vec<Command> {
        Vec::new()
    }
}
