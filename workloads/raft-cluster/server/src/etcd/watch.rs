//! The Watch service. A stream produces output only when its client takes some, so a slow client
//! holds one chunk, and falls back to the stored history. Events are reserved before they are encoded.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, poll, stream};
use prost::Message;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::watch_create_request::FilterType;
use quorate_etcd_proto::watch_request::RequestUnion;
use quorate_etcd_proto::{EtcdError, WatchCreateRequest, WatchRequest, WatchResponse};
use quorate_raft_cluster_core::watch::WatchId;
use quorate_raft_cluster_core::{Change, Compacted, Header, Interval};
use quorate_server_base::client_memory::Reservation;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tonic::Code;

use super::call::{Call, Chunks, Response};
use super::encoding::{CHUNK_BYTES, events_len, put_watch_response};
use super::error::{Error, Result};
use crate::access::Rights;
use crate::reply_memory::{self, UNCOUNTED_BYTES};
use crate::watches::{MAX_WATCHERS, Page, Subscription, Update};

/// The ID in a response that belongs to no watcher, or to all.
const NO_WATCH: WatchId = -1;
/// The size of a fragment, unless one event is larger.
const FRAGMENT_BYTES: usize = 1 << 20;
/// After this many requests or deliveries, the other side gets its turn.
const MAX_STEPS: usize = 256;

struct WatchStream {
    call: Call,
    requests: Chunks,
    subscription: Subscription,
    watchers: BTreeMap<WatchId, Watcher>,
    next_id: WatchId,
    ticks: tokio::time::Interval,
    progress: PendingProgress,
    /// See [`super::horizon`].
    horizon: Receiver<u64>,
    /// The revision of the users and roles by which the watchers are authorized.
    auth_revision: u64,
    out: Vec<u8>,
    /// The memory of `out`.
    reservation: Reservation,
}

/// The reasons to report progress. They wait until all watchers are synced, because a client that
/// resumed from a report that had overtaken an event would miss that event.
#[derive(Default)]
struct PendingProgress {
    /// The client asked for one report about the whole stream.
    is_requested: bool,
    /// The interval has passed, for idle watchers with `progress_notify`.
    is_due: bool,
    /// For any watcher that is behind the horizon.
    has_horizon_moved: bool,
}

struct Watcher {
    request: WatchCreateRequest,
    /// Its first revision, or the last that it was sent. Its client would resume from here, and no
    /// lower revision may be reported as its progress.
    position: u64,
    /// The compacted revision at its creation. As in etcd, that revision has no previous pairs, even
    /// if the feed still does.
    compacted: u64,
    /// Whether it got events since the last tick.
    had_events: bool,
}

pub async fn watch(call: Call, requests: Chunks) -> Result<Response> {
    let period = Duration::from_millis(call.server.settings.etcd_progress_notify_interval_ms);
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let watch = Box::new(WatchStream {
        // The watchers outlive the client's half of the stream.
        requests: requests.chain(stream::pending()).boxed(),
        subscription: call.server.replica.watches.subscribe(),
        watchers: BTreeMap::new(),
        next_id: 0,
        ticks,
        progress: PendingProgress::default(),
        horizon: call.server.replica.watches.horizon(),
        auth_revision: 0,
        out: Vec::new(),
        reservation: Reservation::default(),
        call,
    });
    let chunks = stream::try_unfold(watch, async |mut watch| {
        Ok(Some((watch.next_chunk().await?, watch)))
    });
    Ok(Response::Stream(chunks.boxed()))
}

impl WatchStream {
    async fn next_chunk(&mut self) -> Result<Bytes> {
        loop {
            for _ in 0..MAX_STEPS {
                match poll!(self.requests.next()) {
                    std::task::Poll::Ready(Some(request)) => self.handle(&request?)?,
                    _ => break,
                }
            }
            let is_synced = self.deliver().await?;
            if !self.out.is_empty() {
                let mut out = std::mem::take(&mut self.out);
                if out.len() > UNCOUNTED_BYTES {
                    out.shrink_to_fit();
                }
                let reservation = std::mem::take(&mut self.reservation);
                return Ok(reply_memory::attach(out, reservation));
            }
            if !is_synced {
                tokio::task::yield_now().await;
                continue;
            }
            tokio::select! {
                biased;
                _ = self.ticks.tick() => self.progress.is_due = true,
                Ok(()) = self.horizon.changed() => self.progress.has_horizon_moved = true,
                () = self.subscription.changed() => {}
                Some(request) = self.requests.next() => self.handle(&request?)?,
            }
        }
    }

    fn handle(&mut self, request: &[u8]) -> Result<()> {
        match WatchRequest::decode(request)?.request_union {
            Some(RequestUnion::CreateRequest(request)) => self.create(request)?,
            Some(RequestUnion::CancelRequest(request)) => {
                self.cancel(request.watch_id, WatchResponse::default())?
            }
            Some(RequestUnion::ProgressRequest(_)) => self.progress.is_requested = true,
            None => {}
        }
        Ok(())
    }

    fn create(&mut self, request: WatchCreateRequest) -> Result<()> {
        let header = self.call.server.snapshot()?.header;
        let is_compacted = (1..header.history_start as i64).contains(&request.start_revision);
        let mut response = WatchResponse {
            created: true,
            ..self.response(NO_WATCH, header.revision)
        };
        match self.add(request, &header) {
            Ok(id) => response.watch_id = id,
            Err(reason) => (response.canceled, response.cancel_reason) = (true, reason),
        }
        put_watch_response(&mut self.out, &response, &[]);
        if is_compacted {
            self.cancel(response.watch_id, compacted(header.history_start))?;
        }
        Ok(())
    }

    /// Adds a watcher, or returns the reason in etcd's words.
    fn add(&mut self, mut request: WatchCreateRequest, header: &Header) -> Result<WatchId, String> {
        if request.key.is_empty() {
            request.key = Bytes::from_static(&[0]);
        }
        let (after, position) = match u64::try_from(request.start_revision) {
            Ok(0) => (header.revision, header.revision),
            Ok(start) => (start - 1, start),
            Err(_) => return Err(EtcdError::Compacted.text().into()),
        };
        authorize(&self.call.rights(), &request)?;
        let range = Interval::new(&request.key, &request.range_end);
        if !range.contains(&request.key) {
            return Err("mvcc: watcher range is empty".into());
        }
        let limit = self.call.server.settings.max_key_bytes;
        if request.key.len() > limit || request.range_end.len() > limit + 1 {
            return Err(format!(
                "quorate: the key is longer than {limit} bytes; raise spec.limits.maxKeyBytes"
            ));
        }
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..)
                .find(|id| !self.watchers.contains_key(id))
                .expect("an ID is free");
            self.next_id = id + 1;
        } else if id == NO_WATCH || self.watchers.contains_key(&id) {
            return Err("mvcc: duplicate watch ID provided on the WatchStream".into());
        }
        if !self.subscription.add(id, range, after) {
            return Err(format!(
                "quorate: this member has {MAX_WATCHERS} watchers; use another"
            ));
        }
        self.watchers.insert(
            id,
            Watcher {
                request,
                position,
                compacted: header.compacted,
                had_events: false,
            },
        );
        Ok(id)
    }

    /// Cancels the watchers whose permission was revoked.
    fn reauthorize(&mut self) -> Result<()> {
        let revision = self.call.server.replica.auth().revision;
        if std::mem::replace(&mut self.auth_revision, revision) == revision
            || self.watchers.is_empty()
        {
            return Ok(());
        }
        let rights = self.call.continued_rights();
        if matches!(
            rights,
            Err(EtcdError::UserEmpty | EtcdError::InvalidAuthToken)
        ) {
            // A client with a password could not log in before `AuthEnable`. A cancellation would
            // be final, but after this error it logs in and resumes its watches.
            let why = "authentication was enabled; log in and resume the watch";
            return Err(Error::other(Code::Unavailable, why));
        }
        let refused = self
            .watchers
            .iter()
            .filter_map(|(id, it)| Some((*id, authorize(&rights, &it.request).err()?)));
        for (id, cancel_reason) in refused.collect::<Vec<_>>() {
            self.cancel(
                id,
                WatchResponse {
                    cancel_reason,
                    ..WatchResponse::default()
                },
            )?;
        }
        Ok(())
    }

    fn cancel(&mut self, watch_id: WatchId, cause: WatchResponse) -> Result<()> {
        if self.watchers.remove(&watch_id).is_some() {
            self.subscription.remove(watch_id);
            let header = self.call.server.current_header()?;
            put_watch_response(
                &mut self.out,
                &WatchResponse {
                    header,
                    watch_id,
                    canceled: true,
                    ..cause
                },
                &[],
            );
        }
        Ok(())
    }

    /// Adds about one chunk to the output. True if nothing is left.
    async fn deliver(&mut self) -> Result<bool> {
        for _ in 0..MAX_STEPS {
            let watchers = &self.watchers;
            let size = |id, changes: &[Change]| {
                let watcher = watchers.get(&id);
                events_len(changes, watcher.is_some_and(|it| it.request.prev_kv))
            };
            let update = self.subscription.next(&self.call.server.group, size).await;
            self.reauthorize()?;
            match update.map_err(|error| self.call.server.failed(error))? {
                Update::Changes(id, page) => self.send_events(id, page),
                // Output that is held back during the wait could be what others wait for.
                Update::NeedsMemory(_) if !self.out.is_empty() => break,
                Update::NeedsMemory(bytes) => self.subscription.reserve(bytes).await,
                Update::Compacted(id, Compacted(last)) => self.cancel(id, compacted(last + 1))?,
                Update::Synced(revision) => {
                    self.report_progress(revision);
                    return Ok(true);
                }
            }
            if self.out.len() >= CHUNK_BYTES || self.reservation.bytes() > 0 {
                break;
            }
        }
        Ok(false)
    }

    fn send_events(&mut self, id: WatchId, mut page: Page) {
        let Some(Watcher {
            request,
            position,
            had_events,
            compacted,
        }) = self.watchers.get_mut(&id)
        else {
            return;
        };
        let changes = &mut page.changes;
        changes.retain_mut(|change| {
            change
                .previous
                .take_if(|_| !request.prev_kv || change.revision <= *compacted);
            let filter = if change.stored.is_some() {
                FilterType::Noput
            } else {
                FilterType::Nodelete
            };
            !request.filters.contains(&filter.into())
        });
        let Some(last) = changes.last() else { return };
        self.reservation = std::mem::take(&mut page.reservation);
        *had_events = true;
        *position = last.revision;
        let max_bytes = if request.fragment {
            FRAGMENT_BYTES
        } else {
            usize::MAX
        };
        let (mut response, mut rest) = (self.response(id, last.revision), &changes[..]);
        self.out.reserve(events_len(rest, true));
        while !rest.is_empty() {
            let mut bytes = 0;
            let fitting = rest.iter().take_while(|change| {
                bytes += change.size();
                bytes <= max_bytes
            });
            let fragment;
            (fragment, rest) = rest.split_at(fitting.count().max(1));
            response.fragment = !rest.is_empty();
            put_watch_response(&mut self.out, &response, fragment);
        }
    }

    fn report_progress(&mut self, revision: u64) {
        let mut ids = Vec::new();
        let pending = std::mem::take(&mut self.progress);
        // A watcher may start at a future revision, and must not be told a lower one.
        if pending.is_requested
            && !self.watchers.is_empty()
            && self.watchers.values().all(|it| it.position <= revision)
        {
            ids.push(NO_WATCH);
        }
        if pending.has_horizon_moved || pending.is_due {
            let horizon = revision.min(*self.horizon.borrow());
            for (id, watcher) in &mut self.watchers {
                let is_idle = pending.is_due && !watcher.had_events;
                if pending.is_due {
                    watcher.had_events = false;
                }
                let is_wanted =
                    is_idle && watcher.request.progress_notify && watcher.position <= revision;
                if is_wanted || watcher.position < horizon {
                    assert!(watcher.position <= revision, "progress never goes back");
                    watcher.position = revision;
                    ids.push(*id);
                }
            }
        }
        for id in ids {
            let response = self.response(id, revision);
            put_watch_response(&mut self.out, &response, &[]);
        }
    }

    fn response(&self, watch_id: WatchId, revision: u64) -> WatchResponse {
        WatchResponse {
            header: self.call.server.header(revision),
            watch_id,
            ..WatchResponse::default()
        }
    }
}

/// The reason has the form by which clients recognize that they need a new token.
fn authorize(
    rights: &Result<Rights, EtcdError>,
    request: &WatchCreateRequest,
) -> Result<(), String> {
    let checked = match rights {
        Ok(rights) => rights.check(Type::Read, &request.key, &request.range_end),
        Err(error) => Err(*error),
    };
    checked.map_err(|error| {
        format!(
            "rpc error: code = {:?} desc = {error}",
            Code::from(error.code())
        )
    })
}

/// The cause for a watcher that needs revisions before `first`.
fn compacted(first: u64) -> WatchResponse {
    WatchResponse {
        compact_revision: first as i64,
        ..WatchResponse::default()
    }
}
