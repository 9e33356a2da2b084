//! The Cache or GeoStore that is filled: sends pipelines to the primaries of its shards.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate_cache_formats::file::KeyValue;
use quorate_net_client::redis::{Reply, ServerError};
use quorate_resp::Request;

use crate::comparison::Comparison;
use crate::destination::{Destination, Members};
use crate::progress::{Progress, Reporter, key_name};
use crate::rdb_file::RdbFile;
use crate::retry::transient;
use crate::rewrite::{command, rewrite, wire_bytes};
use crate::session::{Login, Session};
use crate::slots::{SlotMap, slot};
use crate::source_reads::time_in;
use crate::stale_keys::Key;
use crate::support::{TargetKind, TargetLimits, Unsupported};
use crate::{geo_store_reads, replication, source_reads};

/// The whole reply of a Cache of 0.6.0 while another client exports. It has no code of its own.
const RELEASED_EXPORT_BUSY: &str = "ERR Another client is exporting this member";
/// What is in flight at once. It bounds the memory that the import takes in the target.
const MAX_PIPELINE_BYTES: usize = 256 << 10;
const EXPORT_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A request with the key that routes it.
pub(crate) struct KeyRequest {
    pub database: u64,
    pub key: Vec<u8>,
    pub request: Request,
}

impl KeyRequest {
    /// For a request whose first argument is its key.
    pub fn new(database: u64, request: Request) -> Self {
        Self {
            database,
            key: request.args()[1].to_vec(),
            request,
        }
    }
}

/// Opens authenticated connections to the members.
struct Dialer {
    members: Box<dyn Members>,
    port: &'static str,
    login: Option<Login>,
}

impl Dialer {
    async fn open(&self, host: Option<&str>) -> Result<Session> {
        let stream = self.members.dial(host, self.port).await;
        Session::open(stream.map_err(transient)?, self.login.as_ref()).await
    }
}

pub(crate) struct Target {
    pub limits: TargetLimits,
    pub reporter: Reporter,
    dialer: Dialer,
    /// By shard.
    connections: Vec<Session>,
    cluster: Option<SlotMap>,
    evictions_at_start: u64,
}

impl Target {
    pub async fn connect(destination: &Destination, reporter: Reporter) -> Result<Self> {
        let target = Self::open_shards(destination, reporter).await;
        target.context("cannot connect to the target")
    }

    async fn open_shards(destination: &Destination, reporter: Reporter) -> Result<Self> {
        let limits = destination.limits;
        let dialer = Dialer {
            members: destination.discovery.members().await.map_err(transient)?,
            port: if limits.kind == TargetKind::GeoStore {
                "redis"
            } else {
                "client"
            },
            login: destination.login.clone(),
        };
        let mut connections = vec![dialer.open(None).await?];
        let mut cluster = None;
        if limits.kind == TargetKind::CacheCluster {
            let map = SlotMap::read(&mut connections.remove(0), "").await?;
            for (host, _) in &cluster.insert(map).primaries {
                connections.push(dialer.open(Some(host)).await?);
            }
        }
        let mut target = Self {
            limits,
            reporter,
            dialer,
            connections,
            cluster,
            evictions_at_start: 0,
        };
        target.evictions_at_start = target.total("evicted_keys").await?;
        Ok(target)
    }

    /// Fails if the target has made room by dropping keys.
    pub async fn check_evictions(&mut self) -> Result<()> {
        let evicted = self
            .total("evicted_keys")
            .await?
            .saturating_sub(self.evictions_at_start);
        ensure!(
            evicted == 0,
            "the target has evicted {evicted} keys: raise spec.memory"
        );
        Ok(())
    }

    /// Returns the replies in order. The requests of one shard run in order too.
    pub async fn send(&mut self, requests: &[KeyRequest]) -> Result<Vec<Reply>> {
        let mut replies = Vec::new();
        while replies.len() < requests.len() {
            let mut shards = Vec::new();
            let mut size = 0;
            for it in &requests[replies.len()..] {
                let shard = self
                    .cluster
                    .as_ref()
                    .map_or(0, |map| map.shards[slot(&it.key)]);
                self.connections[shard].push(it.database, &it.request);
                shards.push(shard);
                size += wire_bytes(&it.request);
                if size >= MAX_PIPELINE_BYTES {
                    break;
                }
            }
            let by_shard = try_join_all(self.connections.iter_mut().map(Session::flush)).await;
            let by_shard = by_shard.context("the target failed")?;
            let mut by_shard = Vec::from_iter(by_shard.into_iter().map(Vec::into_iter));
            replies.extend(
                shards
                    .iter()
                    .map(|it| by_shard[*it].next().expect("it was queued")),
            );
        }
        Ok(replies)
    }

    /// Sends requests that must all succeed.
    pub async fn write(&mut self, requests: &[KeyRequest]) -> Result<()> {
        for (reply, it) in self.send(requests).await?.into_iter().zip(requests) {
            reply.checked().with_context(|| {
                format!("the target refused {}", key_name(it.database, &it.key))
            })?;
        }
        Ok(())
    }

    /// Gives keys these values. It deletes those without one, and those that it cannot hold.
    pub async fn replace(
        &mut self,
        entries: impl Iterator<Item = (Key, Option<KeyValue>)>,
        unsupported: &mut Unsupported,
    ) -> Result<()> {
        let mut requests = Vec::new();
        for ((database, key), mut entry) in entries {
            if let Some(reason) = entry.as_ref().and_then(|it| self.limits.objection(it)) {
                unsupported.add_key(&reason, database, &key)?;
                entry = None;
            }
            if self.limits.admits_key(database, &key) {
                let commands =
                    entry.map_or_else(|| vec![command("DEL", &key, &[])], |it| rewrite(&it));
                requests.extend(commands.into_iter().map(|it| KeyRequest::new(database, it)));
            }
        }
        self.write(&requests).await
    }

    /// Runs a command on every shard.
    pub async fn broadcast(&mut self, command: &str) -> Result<Vec<Reply>> {
        let replies = try_join_all(self.connections.iter_mut().map(|it| it.call(command))).await;
        replies.context("the target failed")
    }

    /// Sends a request to every shard. The replies may be errors.
    pub async fn broadcast_request(&mut self, request: &Request) -> Result<Vec<Reply>> {
        let replies = try_join_all(self.connections.iter_mut().map(|it| it.request(request))).await;
        replies.context("the target failed")
    }

    /// The sum of a field of `INFO` over the shards, or 0 if there is no such field.
    pub async fn total(&mut self, field: &str) -> Result<u64> {
        let infos = self.broadcast("INFO").await?;
        Ok(infos.iter().filter_map(|it| it.field(field)).sum())
    }

    /// The latest clock of the shards, in Unix milliseconds.
    pub async fn time(&mut self) -> Result<u64> {
        let times = self.broadcast("TIME").await?;
        times
            .iter()
            .try_fold(0, |latest, it| Ok(time_in(it)?.max(latest)))
    }

    /// Runs the commands of a comparison that a load does not need. The target should be empty.
    pub async fn check_permissions(&mut self) -> Result<()> {
        if self.limits.kind != TargetKind::GeoStore && self.export(0).await?.is_none() {
            self.scan(0, |_| Ok(())).await?;
        }
        self.time().await.map(drop)
    }

    pub fn start_comparison(&self, may_skip: bool) -> Result<Comparison> {
        Comparison::start(self.limits, may_skip, self.reporter)
    }

    /// Adds all keys to a comparison. A Cache is exported, because reading each key would move all
    /// values through its tier, and could evict some.
    pub async fn read_all(&mut self, comparison: &Comparison) -> Result<()> {
        if self.limits.kind == TargetKind::GeoStore {
            let on_key = |entry: &_| comparison.add_target(entry);
            let databases = self.limits.databases();
            let read = geo_store_reads::read_all(&mut self.connections[0], databases, on_key);
            return read.await.context("the target failed");
        }
        try_join_all((0..self.connections.len()).map(
            async |shard| match self.export(shard).await? {
                Some(rdb) => comparison.add_file(rdb, Comparison::add_target).await,
                None => self.scan(shard, |it| comparison.add_target(it)).await,
            },
        ))
        .await?;
        // A slot that moved meanwhile may be in no export.
        if let Some(initial) = &self.cluster
            && SlotMap::read(&mut self.connections[0], "").await?.shards != initial.shards
        {
            return Err(transient("slots of the target have moved"));
        }
        Ok(())
    }

    async fn open(&self, shard: usize) -> Result<Session> {
        let host = self.cluster.as_ref().map(|map| &*map.primaries[shard].0);
        self.dialer.open(host).await
    }

    /// Returns `None` if the user may not run `SYNC`, which is in `@admin`.
    async fn export(&self, shard: usize) -> Result<Option<RdbFile>> {
        let mut progress = Progress::new(self.reporter);
        loop {
            match replication::export(self.open(shard).await?, self.reporter).await {
                Err(error) if ServerError::of(&error).is_some_and(is_export_busy) => {
                    progress.update(|| "waiting for another client's export of the target".into());
                    tokio::time::sleep(EXPORT_RETRY_INTERVAL).await;
                }
                Err(error) if ServerError::of(&error).is_some_and(|it| it.code() == "NOPERM") => {
                    return Ok(None);
                }
                file => {
                    return Ok(Some(RdbFile {
                        name: "the target's export".into(),
                        file: file.context("the export of the target failed")?,
                    }));
                }
            }
        }
    }

    async fn scan(&self, shard: usize, on_key: impl FnMut(&KeyValue) -> Result<()>) -> Result<()> {
        let read = source_reads::read_all(&mut self.open(shard).await?, on_key).await;
        read.context("cannot read the target for the comparison")
    }

    pub async fn is_empty(&mut self) -> Result<bool> {
        for connection in &mut self.connections {
            for database in 0..self.limits.databases() {
                connection.push(database, &Request::of(["DBSIZE"]));
            }
            for reply in connection.flush().await? {
                if reply.checked()?.number::<u64>()? > 0 {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

/// Whether `SYNC` was refused only because another client's export is running.
fn is_export_busy(error: &ServerError) -> bool {
    error.code() == "TRYAGAIN" || error.to_string() == RELEASED_EXPORT_BUSY
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_export_is_recognized_by_its_code_or_the_reply_of_release_0_6() {
        for (reply, expected) in [
            ("TRYAGAIN any words", true),
            ("ERR Another client is exporting this member", true),
            ("ERR unknown command 'SYNC'", false),
        ] {
            let error = Reply::Error(reply.into()).checked().unwrap_err();
            assert_eq!(ServerError::of(&error).map(is_export_busy), Some(expected));
        }
    }
}
