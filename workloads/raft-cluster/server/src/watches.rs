//! Connects the core's watch hub to the tasks that serve watches on both APIs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_multi_raft::GroupAccess;
use quorate_raft_cluster_core::watch::{Delivery, StreamId, WatchHub, WatchId};
use quorate_raft_cluster_core::{Change, Compacted, Header, Interval, View};
use quorate_server_base::client_memory::{self, Reservation, Use};
use quorate_store::StateError;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
use tokio::task::spawn_blocking;

use crate::GROUP;
use crate::mutex::lock;
use crate::reply_memory;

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
    /// The memory that was awaited for the next page.
    reserved: Reservation,
}

/// A watcher's next changes, possibly none. Encode and drop them without waiting.
#[derive(Default)]
pub struct Page {
    pub changes: Vec<Change>,
    /// The memory for their encoding.
    pub reservation: Reservation,
    /// Bounds the pages in memory that were read from the history.
    _permit: Option<SemaphorePermit<'static>>,
}

/// What a subscription has to report.
pub enum Update {
    Changes(WatchId, Page),
    /// The next page needs so many bytes. Send all earlier output, and call [`Subscription::reserve`].
    NeedsMemory(usize),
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
            reserved: Reservation::default(),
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

    /// Waits for the memory of the next page.
    pub async fn reserve(&mut self, bytes: usize) {
        self.reserved = client_memory::global().reserve(Use::Reply, bytes).await;
    }

    /// The next update. It waits only for the disk. `size` is the memory that a watcher's changes
    /// take when they are encoded. Changes that do not fit are dropped and read again later, so a
    /// waiting watcher holds nothing.
    pub async fn next(
        &mut self,
        group: &impl GroupAccess,
        size: impl Fn(WatchId, &[Change]) -> usize,
    ) -> Result<Update, StateError> {
        let mut reservation = std::mem::take(&mut self.reserved);
        let (id, delivery) = {
            let hub = &lock(&self.watches.state).hub;
            match hub.next(self.id) {
                None => return Ok(Update::Synced(hub.revision())),
                Some(next) => next,
            }
        };
        let (changes, reached, permit) = match delivery {
            Delivery::Changes(changes, reached) => (changes, reached, None),
            Delivery::Backfill { range, after } => {
                let permit = BACKFILL_PERMITS.acquire().await.ok();
                let Some(view) = group.view()? else {
                    drop((permit, reservation));
                    tokio::time::sleep(INSTALL_POLL_INTERVAL).await;
                    return Ok(Update::Changes(id, Page::default()));
                };
                let read = spawn_blocking(move || {
                    let view = View::new(&*view, GROUP);
                    (view.changes(after, &|key| range.contains(key)), permit)
                });
                let (read, permit) = read.await.expect("reading the history does not panic");
                match read? {
                    Ok((changes, reached)) => (changes, reached, permit),
                    Err(compacted) => {
                        self.remove(id);
                        return Ok(Update::Compacted(id, compacted));
                    }
                }
            }
        };
        // A page that has grown since it was measured overdraws, or it might never get its turn.
        if reservation.bytes() == 0 {
            let bytes = size(id, &changes);
            let Ok(reserved) = reply_memory::try_reserve(bytes) else {
                return Ok(Update::NeedsMemory(bytes));
            };
            reservation = reserved;
        }
        lock(&self.watches.state).hub.advance(self.id, id, reached);
        let page = Page {
            changes,
            reservation,
            _permit: permit,
        };
        Ok(Update::Changes(id, page))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = lock(&self.watches.state);
        state.hub.close(self.id);
        state.wakers.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;
    use crate::fake_group::FakeGroup;

    #[tokio::test]
    async fn changes_that_do_not_fit_are_delivered_later() {
        const BYTES: usize = 1 << 20;
        let (watches, group) = (Arc::new(Watches::new(BYTES)), FakeGroup::replying(vec![]));
        let mut subscription = watches.subscribe();
        assert!(subscription.add(0, Interval::key(b"a"), 0));
        let changes = vec![Change {
            revision: 1,
            key: "a".into(),
            stored: None,
            previous: None,
        }];
        lock(&watches.state).hub.publish(changes.clone(), 1, BYTES);

        let memory = client_memory::global();
        let others = memory.charge(Use::Reply, memory.available(Use::Reply));
        let update = subscription.next(&group, |_, _| BYTES).await.unwrap();
        assert!(matches!(update, Update::NeedsMemory(BYTES)));
        {
            let mut reserved = pin!(subscription.reserve(BYTES));
            assert!(futures::poll!(&mut reserved).is_pending());
            drop(others);
            reserved.await;
        }
        let update = subscription.next(&group, |_, _| BYTES).await.unwrap();
        assert!(matches!(update, Update::Changes(0, page)
            if page.changes == changes && page.reservation.bytes() == BYTES));
        let update = subscription.next(&group, |_, _| BYTES).await.unwrap();
        assert!(matches!(update, Update::Synced(1)));
    }
}
