//! Transfers between accounts whose total never changes.

use fastrand::Rng;

use super::Generator;
use crate::kv::command::{Action, Command};

/// Low enough that some transfers are declined.
const OPENING_BALANCE: i64 = 20;
const MAX_AMOUNT: i64 = 5;

pub(super) struct Bank {
    pub accounts: u64,
}

impl Bank {
    fn read(&self) -> Command {
        Action::ReadAccounts {
            accounts: self.accounts,
        }
        .on("")
    }
}

impl Generator for Bank {
    fn setup(&self) -> Option<Command> {
        Some(
            Action::OpenAccounts {
                accounts: self.accounts,
                balance: OPENING_BALANCE,
            }
            .on(""),
        )
    }

    fn next(&mut self, _: usize, rng: &mut Rng) -> Command {
        if rng.bool() {
            return self.read();
        }
        let from = rng.u64(..self.accounts);
        let to = (from + rng.u64(1..self.accounts)) % self.accounts;
        Action::Transfer {
            from,
            to,
            amount: rng.i64(1..=MAX_AMOUNT),
        }
        .on("")
    }

    fn final_reads(&self) -> Vec<Command> {
        vec![self.read()]
    }
}
