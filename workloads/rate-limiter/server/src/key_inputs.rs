//! What a standalone member's counter keys derive from. It is stored with the checkpoint, whose keys would otherwise match
//! no request after a restart. A cluster has its ID and its Raft group for this.

use std::io;

use quorate_rate_limiter_core::Checkpoint;
use quorate_wire::rate_limiter::RuleSet;
use serde::{Deserialize, Serialize};

use crate::errors::Operation;
use crate::rules_record::RulesRecord;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyInputs {
    /// The secret with which keys are hashed.
    pub secret: (u64, u64),
    pub rules: RulesRecord,
}

impl KeyInputs {
    /// Inputs with a new secret.
    pub fn new(rules: RuleSet) -> Self {
        Self {
            secret: (fastrand::u64(..), fastrand::u64(..)),
            rules: rules.into(),
        }
    }

    /// The stored inputs, continued with today's rules. Blocks.
    pub fn restore(file: &Checkpoint, rules: RuleSet) -> Self {
        let stored = Self::read(file).unwrap_or_else(|error| {
            Operation::Checkpoint.count_error();
            tracing::warn!(%error, "cannot read the keys of the checkpoint: the counters start from zero");
            None
        });
        match stored {
            Some(stored) => Self {
                secret: stored.secret,
                rules: stored.rules.edited(rules),
            },
            None => Self::new(rules),
        }
    }

    fn read(file: &Checkpoint) -> io::Result<Option<Self>> {
        let content = file.read_key_inputs()?;
        Ok(content.map(|it| serde_json::from_slice(&it)).transpose()?)
    }

    /// Blocks.
    pub fn write(&self, file: &Checkpoint) -> io::Result<()> {
        file.write_key_inputs(&serde_json::to_vec(self)?)
    }
}
