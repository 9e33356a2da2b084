//! A replica on an in-memory store, with short forms of running requests, replicating and restarting.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_store::StateStore;

pub use super::counting_store::CountingStore;
pub use super::requests::*;
use crate::api::{Command, Context, DataType, Error, Item, Operation, Outcome, Value};
use crate::causal::{Actor, Dependencies, Partition, VersionVector};
use crate::replica::{
    Delta, Executed, KeyRange, Layout, Maintenance, Replica, ReplicaConfig, ReplicaError,
};

/// One partition of four leaves.
pub const LAYOUT: Layout = Layout {
    partition_bits: 0,
    leaf_bits: 2,
};
pub const START_MS: u64 = 1_800_000_000_000;
pub const MAX_OFFSET_MS: u64 = 60_000;
pub const IDEMPOTENCY_WINDOW_MS: u64 = 10_000;

pub fn config(actor: Actor, layout: Layout) -> ReplicaConfig {
    ReplicaConfig {
        actor,
        layout,
        max_clock_offset_ms: MAX_OFFSET_MS,
        idempotency_window_ms: IDEMPOTENCY_WINDOW_MS,
        // Every run is cached, so that the property tests cover the cache.
        min_tombstone_run: 1,
        chunk_rows: 1024,
        max_deleted_bytes: crate::replica::MAX_DELETED_BYTES,
        max_reset_bytes: crate::replica::MAX_DELETED_BYTES,
        max_masks: 16,
        max_unindexed_rows: 128,
        change_log_bytes: 64 << 10,
    }
}

/// A replica with its store and its wall clock. Writes stay in the replica's buffer until [`Member::flush`].
pub struct Member {
    pub replica: Replica<CountingStore>,
    pub store: CountingStore,
    pub now_ms: u64,
}

pub fn members<const N: usize>() -> [Member; N] {
    std::array::from_fn(|_| Member::new(LAYOUT))
}

impl Member {
    pub fn new(layout: Layout) -> Self {
        static NEXT_ACTOR: AtomicU64 = AtomicU64::new(1);
        Self::open(
            CountingStore::default(),
            config(NEXT_ACTOR.fetch_add(1, Relaxed) << 32, layout),
        )
    }

    pub fn open(store: CountingStore, config: ReplicaConfig) -> Self {
        Self {
            replica: Replica::open(store.clone(), config).unwrap(),
            store,
            now_ms: START_MS,
        }
    }

    pub fn actor(&self) -> Actor {
        self.replica.config.actor
    }

    /// Writes the buffered writes to the store, and returns their number.
    pub fn flush(&mut self) -> usize {
        let batch = self.replica.take_batch();
        let count = batch.writes.len();
        self.store.map.write(batch).unwrap();
        count
    }

    pub fn backup(&mut self) -> CountingStore {
        self.flush();
        self.store.copy()
    }

    /// Restarts on another store, with a new actor.
    pub fn restore(&mut self, store: CountingStore) {
        let config = ReplicaConfig {
            actor: self.actor() + 1,
            ..self.replica.config
        };
        *self = Self {
            now_ms: self.now_ms,
            ..Self::open(store, config)
        };
    }

    pub fn restart(&mut self) {
        self.flush();
        self.restore(self.store.clone());
    }

    pub fn execute(
        &mut self,
        command: &Command,
        session: Option<&Dependencies>,
    ) -> Result<Executed, Error> {
        match self
            .replica
            .execute(command, session, &|_, _| false, self.now_ms)
        {
            Ok(executed) => Ok(executed),
            Err(ReplicaError::Request(error)) => Err(error),
            Err(other) => panic!("{other}"),
        }
    }

    /// Runs one operation. A target is a key and its path, separated by slashes.
    pub fn try_run(&mut self, target: &str, operation: Operation) -> Result<Executed, Error> {
        self.execute(&command(target, [operation]), None)
    }

    pub fn run(&mut self, target: &str, operation: Operation) -> Outcome {
        self.try_run(target, operation).unwrap().outcomes.remove(0)
    }

    pub fn error(&mut self, target: &str, operation: Operation) -> Error {
        self.try_run(target, operation).unwrap_err()
    }

    /// Runs an operation that has exactly one delta.
    pub fn write(&mut self, target: &str, operation: Operation) -> Delta {
        let [delta] = self
            .try_run(target, operation)
            .unwrap()
            .deltas
            .try_into()
            .unwrap();
        delta
    }

    pub fn item(&mut self, target: &str, data_type: Option<DataType>) -> Option<Item> {
        match self.run(target, get(data_type)) {
            Outcome::Value(item) => item,
            other => panic!("{other:?}"),
        }
    }

    /// The target's value as text, or `absent`.
    pub fn show(&mut self, target: &str) -> String {
        self.item(target, None)
            .map_or("absent".to_owned(), |item| show(&item.value))
    }

    pub fn context(&mut self, target: &str) -> Context {
        match self.item(target, None).map(|item| item.value) {
            Some(Value::Siblings(_, context)) => context,
            _ => Context::default(),
        }
    }

    pub fn apply<'a>(&mut self, deltas: impl IntoIterator<Item = &'a Delta>) {
        for delta in deltas {
            self.replica.apply(delta, self.now_ms).unwrap();
        }
    }

    /// Merges a range of a peer's rows in pages.
    pub fn pull_range(
        &mut self,
        peer: &mut Self,
        partition: Partition,
        range: KeyRange,
        page_bytes: usize,
    ) {
        let mut ranges = vec![range];
        while !ranges.is_empty() {
            let page;
            (page, ranges) = peer
                .replica
                .read_page(partition, &ranges, page_bytes)
                .unwrap();
            self.replica
                .merge_page(
                    partition,
                    &page,
                    peer.replica.version(partition),
                    self.now_ms,
                )
                .unwrap();
        }
    }

    /// Runs anti-entropy: merges the peer's differing leaves in small pages, and adopts its version vector.
    pub fn pull(&mut self, peer: &mut Self) {
        for partition in 0..self.replica.config.layout.partitions() {
            let leaves: Vec<_> = self
                .replica
                .tree(partition)
                .diff(peer.replica.tree(partition).leaves())
                .collect();
            for leaf in leaves {
                self.pull_range(
                    peer,
                    partition,
                    self.replica.leaf_range(partition, leaf as u16),
                    100,
                );
            }
            self.replica
                .adopt(partition, peer.replica.version(partition));
        }
    }

    /// One call of maintenance in partition 0. With `running_actors` this is the replica that folds and expires.
    pub fn maintain(
        &mut self,
        frontier: &VersionVector,
        running_actors: Option<&[Actor]>,
        max_rows: usize,
    ) -> Vec<Delta> {
        let maintenance = Maintenance {
            frontier,
            is_stable: &|partition, dot| partition == 0 && frontier.covers(dot),
            running_actors,
            deletes_expired: running_actors.is_some(),
            confirmed_ms: self.now_ms,
        };
        self.replica
            .maintain(0, maintenance, max_rows, self.now_ms)
            .unwrap()
    }

    pub fn version(&self) -> VersionVector {
        self.replica.version(0).clone()
    }

    /// Prunes as if all its updates were stable.
    pub fn prune(&mut self) {
        assert_eq!(
            self.maintain(&self.version(), None, usize::MAX),
            Vec::<Delta>::new()
        );
    }

    /// Runs all maintenance as if all its updates were stable and it were the only running member.
    pub fn clean(&mut self) -> Vec<Delta> {
        self.maintain(&self.version(), Some(&[self.actor()]), usize::MAX)
    }

    pub fn root(&self) -> u64 {
        self.replica.tree(0).root()
    }
}

/// Anti-entropy in both directions.
pub fn sync(a: &mut Member, b: &mut Member) {
    a.pull(b);
    b.pull(a);
    assert_eq!(a.root(), b.root());
}

/// Syncs two members, and returns the value on which they agree.
pub fn synced(a: &mut Member, b: &mut Member, target: &str) -> String {
    sync(a, b);
    assert_eq!(a.item(target, None), b.item(target, None));
    a.show(target)
}
