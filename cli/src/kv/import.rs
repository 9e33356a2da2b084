//! `quorate kv import`: copies etcd's keys at one revision, replays the later revisions, and
//! compares all keys and copies the leases once the writers have stopped.

use std::collections::{BTreeSet, HashSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use futures::{Stream, stream};
use prost::Message;
use quorate_etcd_proto::watch_request::RequestUnion;
use quorate_etcd_proto::{
    Empty, Event, ImportRequest, ImportedLease, KeyValue, LeaseLeasesResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest, RangeResponse,
    WatchCreateRequest, WatchRequest, WatchResponse,
};
use quorate_net_client::http::{Endpoints, request};

use super::args::ImportArgs;
use super::etcd_source::{EtcdSource, Refused, Responses};
use super::output::{emit, progress};
use super::verify;
use crate::cutover_signal;

/// As both ends of a range, it selects all keys.
const ALL_KEYS: Bytes = Bytes::from_static(b"\0");
/// etcd limits a page only by its number of keys, which is adapted to approach this size.
const PAGE_BYTES: usize = 8 << 20;
const MIN_PAGE_KEYS: usize = 16;
const MAX_PAGE_KEYS: usize = 10_000;
const MAX_STEP_BYTES: usize = 1 << 20;
const MAX_STEP_LEASES: usize = 10_000;
/// If more keys change after a comparison, all keys are compared again.
const MAX_UNVERIFIED_KEYS: usize = 1000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long etcd must have had no write after Ctrl-C.
const MIN_IDLE: Duration = Duration::from_secs(1);
/// The time that a lease's holder gets to reconnect, unless the lease's TTL is shorter.
const RECONNECT_SECONDS: i64 = 60;

pub(super) async fn import(target: &Endpoints, args: &ImportArgs) -> Result<()> {
    let started = Instant::now();
    let mut source = EtcdSource::new(args)?;
    let mut import = Import {
        revision: current_revision(&mut source).await?,
        source,
        target,
        id: fastrand::u64(1..),
        sequence: 0,
        lease_ids: HashSet::new(),
        unverified: Unverified::All,
    };
    import.send(ImportRequest::default()).await?;
    let idle = args.copy.idle.map(Duration::from_secs);
    let ended = tokio::select! {
        ended = import.run(idle) => ended,
        Ok(()) = tokio::signal::ctrl_c(), if idle.is_some() => Err(anyhow!("interrupted")),
    };
    let (keys, leases) = ended.context(
        "the import is unfinished, and the cluster refuses writes until you run it again",
    )?;
    let revision = import.revision;
    let latest = current_revision(&mut import.source).await;
    let latest = latest.context("the import finished, but etcd may have later writes")?;
    ensure!(
        latest == revision,
        "the import finished at revision {revision}, but etcd is now at {latest}: \
         `etcdctl watch --prefix '' --rev {}` shows the changes that were not copied",
        revision + 1
    );
    if args.from_user.is_some() {
        crate::warn("users and roles are not copied: create them again with etcdctl");
    }
    progress(&format!(
        "finished after {} s: verified {keys} keys, with {leases} leases; clients can now use the new cluster",
        started.elapsed().as_secs()
    ));
    emit(format!("{revision}\n"))
}

struct Import<'a> {
    source: EtcdSource,
    target: &'a Endpoints,
    id: u64,
    sequence: u64,
    /// The source's revision that the copy reflects.
    revision: i64,
    /// The leases that the target has.
    lease_ids: HashSet<i64>,
    unverified: Unverified,
}

/// The keys that have been sent, but not compared since.
enum Unverified {
    All,
    Keys(BTreeSet<Bytes>),
}

impl Unverified {
    fn add(&mut self, key: &[u8]) {
        match self {
            Self::Keys(keys) if keys.len() < MAX_UNVERIFIED_KEYS => {
                keys.insert(Bytes::copy_from_slice(key));
            }
            _ => *self = Self::All,
        }
    }
}

impl Import<'_> {
    /// Returns the numbers of keys and of leases.
    async fn run(&mut self, idle: Option<Duration>) -> Result<(usize, usize)> {
        let keys = self.copy_keys().await?;
        let until = match idle {
            Some(idle) => format!(" until it has had no write for {idle:?}"),
            None => {
                cutover_signal::has_arrived()?;
                "; stop its writers, and then press Ctrl-C to finish".into()
            }
        };
        progress(&format!(
            "copied {keys} keys at revision {}; following etcd{until}",
            self.revision
        ));
        let (keys, leases) = self.follow(idle).await?;
        for leases in leases.chunks(MAX_STEP_LEASES) {
            self.send(ImportRequest {
                leases: leases.to_vec(),
                ..ImportRequest::default()
            })
            .await?;
        }
        self.send(ImportRequest {
            finish_revision: self.revision,
            ..ImportRequest::default()
        })
        .await?;
        Ok((keys, leases.len()))
    }

    /// Returns the number of keys.
    async fn copy_keys(&mut self) -> Result<usize> {
        let mut cursor = Cursor::new(self.revision);
        let mut copied = 0;
        while let Some(page) = cursor.next_page(&mut self.source).await? {
            copied += page.len();
            let puts = page.into_iter().map(|kv| Event {
                kv: Some(kv),
                ..Event::default()
            });
            self.send_events(puts.collect()).await?;
        }
        Ok(copied)
    }

    /// Replays changes until there is none for `idle`, or after Ctrl-C, and all keys have been compared.
    /// Returns the number of keys in the last full comparison, and the leases.
    ///
    /// The comparison precedes the last step, because until then the target has no writers and no
    /// lease expires in it.
    async fn follow(&mut self, idle: Option<Duration>) -> Result<(usize, Vec<ImportedLease>)> {
        let mut changed = Instant::now();
        let mut verified = 0;
        loop {
            let mut leases = None;
            let may_finish = idle.is_some() || cutover_signal::has_arrived()?;
            if may_finish && changed.elapsed() >= idle.unwrap_or(MIN_IDLE) {
                verified = self.verify().await?.unwrap_or(verified);
                // Read before the revision, which then proves that no key has a newer lease.
                leases = Some(self.read_leases().await?);
            }
            let latest = current_revision(&mut self.source).await?;
            ensure!(
                latest >= self.revision,
                "etcd's revision went back from {} to {latest}",
                self.revision
            );
            if latest > self.revision {
                self.replay_to(latest).await?;
                changed = Instant::now();
            } else if let Some(leases) = leases {
                return Ok((verified, leases));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Compares the unverified keys, and returns their number if those were all keys.
    async fn verify(&mut self) -> Result<Option<usize>> {
        let revision = self.revision;
        let mut verified = None;
        let mut different = 0;
        match std::mem::replace(&mut self.unverified, Unverified::Keys(BTreeSet::new())) {
            Unverified::All => {
                progress(&format!("comparing all keys at revision {revision}"));
                let source = Cursor::new(revision).entries(&mut self.source);
                let tally =
                    verify::compare(source, verify::all_keys(self.target), progress).await?;
                verified = Some(tally.equal);
                different = tally.different;
            }
            // Leases keep expiring in etcd, so repeating a long comparison might never end.
            Unverified::Keys(keys) => {
                for key in keys {
                    let copy = verify::get(self.target, &key).await?;
                    let request = RangeRequest {
                        key,
                        revision,
                        ..RangeRequest::default()
                    };
                    let original: RangeResponse = self.source.call("KV/Range", &request).await?;
                    let source = stream::iter(original.kvs.into_iter().map(Ok));
                    let target = stream::iter(copy.map(Ok));
                    different += verify::compare(source, target, progress).await?.different;
                }
            }
        }
        ensure!(
            different == 0,
            "at revision {revision}, the target differs from the source in {different} {}, named above",
            if different == 1 { "key" } else { "keys" }
        );
        Ok(verified)
    }

    async fn replay_to(&mut self, latest: i64) -> Result<()> {
        let (mut watch, mut failures) = (None, 0);
        while self.revision < latest {
            match self.next_events(&mut watch).await {
                Ok(events) => {
                    for kv in events.iter().filter_map(|event| event.kv.as_ref()) {
                        // Every revision has an event. Some etcd releases drop one at a compaction.
                        let next = self.revision + 1;
                        ensure!(
                            (self.revision..=next).contains(&kv.mod_revision),
                            "etcd's watch skipped revision {next}"
                        );
                        self.revision = kv.mod_revision;
                        self.unverified.add(&kv.key);
                    }
                    self.send_events(events).await?;
                }
                Err(error) => self.source.fail_over(error, &mut failures).await?,
            }
        }
        Ok(())
    }

    /// The events of the next whole revisions. An error closes the watch.
    async fn next_events(&mut self, watch: &mut Option<Responses>) -> Result<Vec<Event>> {
        let start_revision = self.revision + 1;
        let mut responses = match watch.take() {
            Some(responses) => responses,
            None => {
                let create = WatchCreateRequest {
                    key: ALL_KEYS,
                    range_end: ALL_KEYS,
                    start_revision,
                    ..WatchCreateRequest::default()
                };
                let request = WatchRequest {
                    request_union: Some(RequestUnion::CreateRequest(create)),
                };
                self.source
                    .open("Watch/Watch", request.encode_to_vec())
                    .await?
            }
        };
        let response = WatchResponse::decode(responses.next().await?)?;
        if response.compact_revision > 0 {
            bail!(Refused(format!(
                "revision {start_revision} was compacted before it was copied"
            )));
        }
        ensure!(
            !response.canceled,
            "the watch was canceled: {}",
            response.cancel_reason
        );
        *watch = Some(responses);
        Ok(response.events)
    }

    async fn read_leases(&mut self) -> Result<Vec<ImportedLease>> {
        let list: LeaseLeasesResponse = self.source.call("Lease/LeaseLeases", &Empty {}).await?;
        // The list is a stale read, so it may lack the lease of a copied key.
        let mut ids = self.lease_ids.clone();
        ids.extend(list.leases.iter().map(|lease| lease.id));
        let mut leases = Vec::new();
        for id in ids {
            let request = LeaseTimeToLiveRequest { id, keys: false };
            let LeaseTimeToLiveResponse {
                ttl, granted_ttl, ..
            } = self.source.call("Lease/LeaseTimeToLive", &request).await?;
            if granted_ttl > 0 {
                let remaining_ttl = ttl.max(RECONNECT_SECONDS).min(granted_ttl);
                leases.push(ImportedLease {
                    id,
                    granted_ttl,
                    remaining_ttl,
                });
            }
        }
        Ok(leases)
    }

    async fn send_events(&mut self, events: Vec<Event>) -> Result<()> {
        let mut events = events.into_iter().peekable();
        while events.peek().is_some() {
            let (mut step, mut bytes) = (ImportRequest::default(), 0);
            while let Some(event) =
                events.next_if(|it| bytes == 0 || bytes + it.encoded_len() <= MAX_STEP_BYTES)
            {
                bytes += event.encoded_len();
                let id = event.kv.as_ref().context("an event has no key")?.lease;
                // The lease gets its TTL at the end, if it still exists.
                if id != 0 && self.lease_ids.insert(id) {
                    step.leases.push(ImportedLease {
                        id,
                        ..ImportedLease::default()
                    });
                }
                step.events.push(event);
            }
            self.send(step).await?;
        }
        Ok(())
    }

    async fn send(&mut self, step: ImportRequest) -> Result<()> {
        let step = ImportRequest {
            id: self.id,
            sequence: self.sequence,
            ..step
        };
        let headers = [("content-type", "application/x-protobuf")];
        let request = request("POST", "/kv:import", &headers, step.encode_to_vec())?;
        self.target.send(request, true, None).await?;
        self.sequence += 1;
        Ok(())
    }
}

/// Reads all of etcd's keys at one revision, in order.
struct Cursor {
    revision: i64,
    key: Bytes,
    limit: usize,
}

impl Cursor {
    fn new(revision: i64) -> Self {
        Self {
            revision,
            key: ALL_KEYS,
            limit: MIN_PAGE_KEYS,
        }
    }

    async fn next_page(&mut self, source: &mut EtcdSource) -> Result<Option<Vec<KeyValue>>> {
        let request = RangeRequest {
            key: self.key.clone(),
            range_end: ALL_KEYS,
            limit: self.limit.try_into()?,
            revision: self.revision,
            ..RangeRequest::default()
        };
        let page: RangeResponse = source.call("KV/Range", &request).await?;
        let Some(last) = page.kvs.last() else {
            return Ok(None);
        };
        self.key = [&last.key[..], b"\0"].concat().into();
        self.limit = (self.limit * PAGE_BYTES / page.encoded_len())
            .clamp(MIN_PAGE_KEYS, MAX_PAGE_KEYS.min(2 * self.limit));
        Ok(Some(page.kvs))
    }

    fn entries(self, source: &mut EtcdSource) -> impl Stream<Item = Result<KeyValue>> {
        let pages = stream::try_unfold((self, source), |(mut cursor, source)| async move {
            let page = cursor.next_page(source).await?;
            Ok(page.map(|page| (page, (cursor, source))))
        });
        verify::entries(pages)
    }
}

/// From a linearizable read.
async fn current_revision(source: &mut EtcdSource) -> Result<i64> {
    let request = RangeRequest {
        key: ALL_KEYS,
        count_only: true,
        ..RangeRequest::default()
    };
    let response: RangeResponse = source.call("KV/Range", &request).await?;
    Ok(response.header.context("etcd sent no revision")?.revision)
}
