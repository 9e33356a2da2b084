//! Records which keys have changed, for keyspace notifications, client tracking and blocked clients.

use super::Key;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Created,
    Written,
    Deleted,
    ExpirySet,
    Persisted,
    Expired,
    Evicted,
    Missed,
}

#[derive(Debug)]
pub(crate) struct KeyEvent {
    pub database: u8,
    pub key: Vec<u8>,
    pub cause: Cause,
    /// See [`Events::name`].
    pub name: Option<&'static str>,
}

/// The events since the engine last took them.
#[derive(Debug, Default)]
pub(crate) struct Events {
    /// Nothing is recorded unless a client depends on it.
    pub is_enabled: bool,
    /// The notification for the following writes, if it is not the command's usual one.
    pub name: Option<&'static str>,
    pub recorded: Vec<KeyEvent>,
    /// Whether a database or whole slots were emptied.
    pub was_flushed: bool,
}

impl Events {
    #[inline]
    pub fn record(&mut self, key: &Key<'_>, cause: Cause) {
        if self.is_enabled {
            self.push(key, cause);
        }
    }

    /// A command that changes many elements of one key causes one event.
    fn push(&mut self, key: &Key<'_>, cause: Cause) {
        let is_same = |last: &KeyEvent| {
            (last.cause, last.name, last.database) == (cause, self.name, key.database)
                && last.key == key.name
        };
        if !self.recorded.last().is_some_and(is_same) {
            self.recorded.push(KeyEvent {
                database: key.database,
                key: key.name.to_vec(),
                cause,
                name: self.name,
            });
        }
    }
}
