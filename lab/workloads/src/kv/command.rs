//! The operations of the key-value workloads, independent of any protocol.

use std::time::Duration;

use serde_json::{Value, json};

use crate::request::Request;

/// How long a lock is held before another client may take it.
pub(crate) const LEASE: Duration = Duration::from_millis(300);

/// An action on a key. The key is empty if the action names several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Command {
    pub key: String,
    pub action: Action,
}

/// What a command does. Unless stated, its result is `null`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Returns the register's value, or `null`.
    Read,
    Write(u64),
    Delete,
    /// Returns whether the register held `old`.
    Cas {
        old: u64,
        new: u64,
    },
    /// Like `Read`, without a leader.
    EventualRead(Replicas),
    EventualWrite(u64, Replicas),
    /// Returns the sum, which starts at 0.
    ReadCounter,
    Increment(i64),
    /// Returns the elements.
    ReadSet,
    Add(u64),
    Remove(u64),
    Enqueue(u64),
    /// Returns the removed element, or `null`.
    Dequeue,
    /// Returns the elements that are left.
    Drain,
    /// Creates the accounts `0..accounts`, unless they exist.
    OpenAccounts {
        accounts: u64,
        balance: i64,
    },
    /// Returns whether the balance covered the amount.
    Transfer {
        from: u64,
        to: u64,
        amount: i64,
    },
    /// Returns the balances by account.
    ReadAccounts {
        accounts: u64,
    },
    /// Returns the steps with the lists that they read.
    Txn(Vec<Step>),
    /// Returns a fencing token, or `false` if the lock is held.
    Acquire,
    /// Returns whether the token still held the lock.
    Release(u64),
    /// Writes only if the token still holds the lock, and returns whether it did.
    FencedWrite(u64),
}

/// How many replicas answer an eventual request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replicas {
    One,
    Majority,
}

/// A step of a list-append transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub key: u64,
    /// `None` for a read.
    pub append: Option<u64>,
}

impl Step {
    /// Jepsen's notation. An append ignores `list`.
    pub fn to_json(self, list: Value) -> Value {
        match self.append {
            Some(element) => json!(["append", self.key, element]),
            None => json!(["r", self.key, list]),
        }
    }
}

impl Action {
    pub fn on(self, key: impl ToString) -> Command {
        Command {
            key: key.to_string(),
            action: self,
        }
    }

    /// Whether the option `reads` applies to it.
    pub fn is_read(&self) -> bool {
        match self {
            Self::Read | Self::ReadCounter | Self::ReadSet | Self::ReadAccounts { .. } => true,
            Self::Txn(steps) => steps.iter().all(|step| step.append.is_none()),
            _ => false,
        }
    }
}

impl Command {
    /// The command as the checkers know it.
    pub fn request(&self) -> Request {
        use Action::*;
        let (f, value) = match &self.action {
            Read | ReadCounter | ReadSet | ReadAccounts { .. } => ("read", Value::Null),
            Write(value) | FencedWrite(value) => ("write", json!(value)),
            EventualRead(Replicas::One) => ("eventual-read", Value::Null),
            EventualRead(Replicas::Majority) => ("quorum-read", Value::Null),
            EventualWrite(value, Replicas::One) => ("eventual-write", json!(value)),
            EventualWrite(value, Replicas::Majority) => ("quorum-write", json!(value)),
            Delete => ("delete", Value::Null),
            Cas { old, new } => ("cas", json!([old, new])),
            Increment(amount) => ("add", json!(amount)),
            Add(element) => ("add", json!(element)),
            Remove(element) => ("remove", json!(element)),
            Enqueue(element) => ("enqueue", json!(element)),
            Dequeue => ("dequeue", Value::Null),
            Drain => ("drain", Value::Null),
            OpenAccounts { accounts, balance } => (
                "init",
                (0..*accounts)
                    .map(|account| (account.to_string(), *balance))
                    .collect(),
            ),
            Transfer { from, to, amount } => (
                "transfer",
                json!({ "from": from.to_string(), "to": to.to_string(), "amount": amount }),
            ),
            Txn(steps) => (
                "txn",
                steps.iter().map(|step| step.to_json(Value::Null)).collect(),
            ),
            Acquire => ("acquire", Value::Null),
            Release(token) => ("release", json!(token)),
        };
        Request::new(f, Some(self.key.clone()), value)
    }
}

/// A stored value. Clients write only JSON, so anything else is kept as text for the checker.
pub(crate) fn decode(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into())
}
