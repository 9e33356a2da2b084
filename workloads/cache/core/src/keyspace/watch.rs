//! Redis's `WATCH`: records a key's version, and checks at `EXEC` that it is unchanged.

use super::Keyspace;
use super::versions::Version;

/// A watched key with its version at the time of WATCH.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    database: u8,
    key: Vec<u8>,
    version: Version,
}

impl Keyspace {
    /// Starts to watch a key.
    pub fn watch(&mut self, database: u8, name: &[u8]) -> Watch {
        let key = self.key(database, name);
        // Delete an already expired key now, so that its deletion does not count as a change.
        self.lookup_metadata(&key);
        Watch {
            database,
            key: name.to_vec(),
            version: self.versions.watch(key.identity()),
        }
    }

    /// Whether a watched key is unchanged. Expiry counts as a change.
    pub fn is_same(&mut self, watch: &Watch) -> bool {
        let key = self.key(watch.database, &watch.key);
        self.lookup_metadata(&key);
        self.versions.is_same(watch.version)
    }
}
