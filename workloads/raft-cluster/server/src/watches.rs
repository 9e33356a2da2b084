//! Connects the core's watch hub to the tasks that serve watches on both APIs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_multi_raft::GroupAccess;
use quorate_raft_cluster_core::watch::{Delivery, StreamId, WatchHub, WatchId};
use quorate_raft_cluster_core::{Change, Compacted, Header, Interval, View};
use quorate_store::StateError;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::spawn_blocking;

use crate::GROUP;
use crate::mutex::lock;

/// The limit on a member's watchers.
pub const MAX_WATCHERS: usize = 500_000;
/// The feed of recent changes gets this fraction of its memory while the history can serve older ones.
const FEED_DIVISOR: usize = 4;
/// The feed's size until the member gets its first watcher.
const UNUSED_FEED_BYTES: usize = 64 << 10;
/// How often a watcher checks whether a snapshot install has ended.
const INSTALL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Limits concurrent reads of the stored history.
static BACKFILL_PERMITS: Semaphore = Semaphore::const_new(2);

/// The watchers of a member.
pub struct Watches {
    max_feed_bytes: usize,
    state: Mutex<State>,
    /// A watch that resumes before this revision is compacted, or soon will be.
    horizon: watch::Sender<u64>,
}

#[derive(Default)]
struct State {
    hub: WatchHub,
    wakers: BTreeMap<StreamId, Arc<Notify>>,
    last_stream: StreamId,
}

/// A stream of watchers. Dropping it removes them.
pub struct Subscription {
    watches: Arc<Watches>,
    id: StreamId,
    waker: Arc<Notify>,
}

/// What a subscription has to report.
pub enum Update {
    /// A watcher's next changes, possibly none.
    Changes(WatchId, Vec<Change>),
    /// A watcher needs history that is gone, and was removed.
    Compacted(WatchId, Compacted),
    /// All watchers have everything up to this revision.
    Synced(u64),
}

impl Watches {
    pub fn new(max_feed_bytes: usize) -> Self {
        Self {
            max_feed_bytes,
            state: Mutex::default(),
            horizon: watch::Sender::default(),
        }
    }

    /// Publishes the changes of a written batch.
    pub fn publish(&self, changes: Vec<Change>, header: &Header) {
        let mut state = lock(&self.state);
        let is_all_stored = state.hub.feed_start() + 1 >= header.history_start;
        let feed_bytes = if header.history_bytes == 0 {
            self.max_feed_bytes
        } else if state.last_stream == 0 && is_all_stored {
            UNUSED_FEED_BYTES
        } else {
            self.max_feed_bytes / FEED_DIVISOR
        };
        let woken = state.hub.publish(changes, header.revision, feed_bytes);
        let wakers: Vec<_> = woken.iter().map(|id| state.wakers[id].clone()).collect();
        drop(state);
        wakers.iter().for_each(|waker| waker.notify_one());
        // A client's compaction, or a full disk, gives no advance notice.
        self.raise_horizon(header.history_start);
    }

    /// Moves the horizon forward, if `revision` is beyond it.
    pub fn raise_horizon(&self, revision: u64) {
        self.horizon.send_if_modified(|horizon| {
            let is_raised = revision > *horizon;
            *horizon = revision.max(*horizon);
            is_raised
        });
    }

    /// Follows the horizon.
    pub fn horizon(&self) -> watch::Receiver<u64> {
        self.horizon.subscribe()
    }

    /// Opens a stream without watchers.
    pub fn subscribe(self: &Arc<Self>) -> Subscription {
        let mut state = lock(&self.state);
        state.last_stream += 1;
        let id = state.last_stream;
        Subscription {
            watches: self.clone(),
            id,
            waker: state.wakers.entry(id).or_default().clone(),
        }
    }

    /// The number of watchers.
    pub fn count(&self) -> usize {
        lock(&self.state).hub.watchers()
    }

    /// The revision after which a new watcher can get every change. The feed also serves those
    /// from before the stored history, unless an etcd client may have compacted them on purpose.
    pub fn compacted(&self, header: &Header) -> u64 {
        if header.is_initialized() {
            header.history_start - 1
        } else {
            lock(&self.state)
                .hub
                .feed_start()
                .min(header.history_start - 1)
        }
    }
}

impl Subscription {
    /// Adds a watcher of the changes after a revision. False at [`MAX_WATCHERS`].
    #[must_use]
    pub fn add(&self, id: WatchId, range: Interval, after: u64) -> bool {
        let hub = &mut lock(&self.watches.state).hub;
        let has_room = hub.watchers() < MAX_WATCHERS;
        if has_room {
            hub.add(self.id, id, range, after);
        }
        has_room
    }

    pub fn remove(&self, id: WatchId) {
        lock(&self.watches.state).hub.remove(self.id, id);
    }

    /// Waits for a change after [`Update::Synced`]. It may return early.
    pub async fn changed(&self) {
        self.waker.notified().await;
    }

    /// The next update. It waits only for the disk.
    pub async fn next(&self, group: &impl GroupAccess) -> Result<Update, StateError> {
        let (id, range, after) = {
            let hub = &mut lock(&self.watches.state).hub;
            match hub.next(self.id) {
                None => return Ok(Update::Synced(hub.revision())),
                Some((id, Delivery::Changes(changes))) => return Ok(Update::Changes(id, changes)),
                Some((id, Delivery::Backfill { range, after })) => (id, range, after),
            }
        };
        let permit = BACKFILL_PERMITS.acquire().await;
        let Some(view) = group.view()? else {
            drop(permit);
            tokio::time::sleep(INSTALL_POLL_INTERVAL).await;
            return Ok(Update::Changes(id, Vec::new()));
        };
        let read = spawn_blocking(move || {
            let _permit = permit;
            View::new(&*view, GROUP).changes(after, &|key| range.contains(key))
        });
        Ok(
            match read.await.expect("reading the history does not panic")? {
                Ok((changes, reached)) => {
                    lock(&self.watches.state).hub.advance(self.id, id, reached);
                    Update::Changes(id, changes)
                }
                Err(compacted) => {
                    self.remove(id);
                    Update::Compacted(id, compacted)
                }
            },
        )
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = lock(&self.watches.state);
        state.hub.close(self.id);
        state.wakers.remove(&self.id);
    }
}
