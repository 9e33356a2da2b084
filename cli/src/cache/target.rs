//! The Cache or GeoStore that is filled: sends pipelines to the primaries of its shards.

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate_kind_clients::credentials::Credentials;
use quorate_resource_client::Access;
use quorate_resp::Request;

use super::connection::{Connection, Reply};
use super::progress::key_name;
use super::retry::transient;
use super::rewrite::wire_bytes;
use super::slots::{SlotMap, slot};
use super::support::{TargetKind, TargetLimits};
use crate::connect::Members;

/// What is in flight at once. It bounds the memory that the import takes in the target.
const MAX_PIPELINE_BYTES: usize = 256 << 10;

/// A request with the key that routes it.
pub(super) struct KeyRequest {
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

pub(super) struct Target {
    pub limits: TargetLimits,
    /// By shard.
    connections: Vec<Connection>,
    cluster: Option<SlotMap>,
    evictions_at_start: u64,
}

impl Target {
    pub async fn connect(
        access: &Access,
        limits: TargetLimits,
        login: Option<&Credentials>,
    ) -> Result<Self> {
        let members = Members::find(access).await.map_err(transient)?;
        let port = if limits.kind == TargetKind::GeoStore {
            "redis"
        } else {
            "client"
        };
        let open = async |host: Option<&str>| {
            Connection::open(members.open(host, port).await.map_err(transient)?, login).await
        };
        let mut connections = vec![open(None).await?];
        let mut cluster = None;
        if limits.kind == TargetKind::CacheCluster {
            let map = SlotMap::read(&mut connections.remove(0), "").await?;
            for (host, _) in &cluster.insert(map).primaries {
                connections.push(open(Some(host)).await?);
            }
        }
        let mut target = Self {
            limits,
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
            let by_shard = try_join_all(self.connections.iter_mut().map(Connection::flush)).await;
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

    /// Runs a command on every shard.
    pub async fn broadcast(&mut self, command: &str) -> Result<Vec<Reply>> {
        let replies = try_join_all(self.connections.iter_mut().map(|it| it.call(command))).await;
        replies.context("the target failed")
    }

    /// The sum of a field of `INFO` over the shards, or 0 if there is no such field.
    pub async fn total(&mut self, field: &str) -> Result<u64> {
        let infos = self.broadcast("INFO").await?;
        Ok(infos.iter().filter_map(|it| it.field(field)).sum())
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
