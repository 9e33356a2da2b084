//! `quorate kv import`: copies etcd's keys at one revision, replays the later revisions, and copies
//! the leases once the revision stops changing.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use prost::Message;
use quorate_etcd_proto::watch_request::RequestUnion;
use quorate_etcd_proto::{
    Empty, Event, ImportRequest, ImportedLease, LeaseLeasesResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, RangeRequest, RangeResponse, WatchCreateRequest, WatchRequest,
    WatchResponse,
};
use quorate_net_client::http::{Endpoints, request};

use super::args::ImportArgs;
use super::etcd_source::{EtcdSource, Refused, Responses};
use super::output::{emit, progress};

/// As both ends of a range, it selects all keys.
const ALL_KEYS: Bytes = Bytes::from_static(b"\0");
/// etcd limits a page only by its number of keys, which is adapted to approach this size.
const PAGE_BYTES: usize = 8 << 20;
const MIN_PAGE_KEYS: usize = 16;
const MAX_PAGE_KEYS: usize = 10_000;
const MAX_STEP_BYTES: usize = 1 << 20;
const MAX_STEP_LEASES: usize = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time that a lease's holder gets to reconnect, unless the lease's TTL is shorter.
const RECONNECT_SECONDS: i64 = 60;

pub(super) async fn import(target: &Endpoints, args: &ImportArgs) -> Result<()> {
    let mut source = EtcdSource::new(args)?;
    let mut import = Import {
        revision: current_revision(&mut source).await?,
        source,
        target,
        id: fastrand::u64(1..),
        sequence: 0,
        lease_ids: HashSet::new(),
    };
    import.send(ImportRequest::default()).await?;
    import
        .run(Duration::from_secs(args.copy.idle))
        .await
        .context(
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
}

impl Import<'_> {
    async fn run(&mut self, idle: Duration) -> Result<()> {
        let keys = self.copy_keys().await?;
        progress(&format!(
            "copied {keys} keys at revision {}; following etcd until it has had no write for {idle:?}",
            self.revision
        ));
        let leases = self.follow(idle).await?;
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
        progress(&format!(
            "finished with {} leases; clients can now use the new cluster",
            leases.len()
        ));
        Ok(())
    }

    /// Returns the number of keys.
    async fn copy_keys(&mut self) -> Result<usize> {
        let (mut key, mut limit, mut copied) = (ALL_KEYS, MIN_PAGE_KEYS, 0);
        loop {
            let request = RangeRequest {
                key,
                range_end: ALL_KEYS,
                limit: limit.try_into()?,
                revision: self.revision,
                ..RangeRequest::default()
            };
            let page: RangeResponse = self.source.call("KV/Range", &request).await?;
            let Some(last) = page.kvs.last() else {
                return Ok(copied);
            };
            key = [&last.key[..], b"\0"].concat().into();
            limit = (limit * PAGE_BYTES / page.encoded_len())
                .clamp(MIN_PAGE_KEYS, MAX_PAGE_KEYS.min(2 * limit));
            copied += page.kvs.len();
            let puts = page.kvs.into_iter().map(|kv| Event {
                kv: Some(kv),
                ..Event::default()
            });
            self.send_events(puts.collect()).await?;
        }
    }

    /// Replays changes until there is none for `idle`, and returns the leases at that time.
    async fn follow(&mut self, idle: Duration) -> Result<Vec<ImportedLease>> {
        let mut changed = Instant::now();
        loop {
            // Read before the revision, which then proves that no key has a newer lease.
            let leases = if changed.elapsed() >= idle {
                Some(self.read_leases().await?)
            } else {
                None
            };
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
                return Ok(leases);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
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
