//! Reads one database of one member with Redis commands.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_kind_clients::cache::credentials;
use quorate_net_client::redis::{Connection, Frame};
use quorate_operations::status::member_row::MemberRow;
use quorate_resource_client::{Member, MemberStream};

use crate::page::Page;

const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

pub fn is_standalone(page: &Page) -> bool {
    !matches!(
        page.resource()["spec"]["mode"].as_str(),
        Some("Cluster" | "Replicated")
    )
}

/// The responding members that own keys.
pub async fn primaries(page: &Page) -> Vec<Member> {
    let rows = page
        .statuses()
        .await
        .iter()
        .filter(|row| row.is_cache_primary() || row.reachable && is_standalone(page));
    rows.filter_map(MemberRow::member).collect()
}

pub struct KeyInfo {
    pub key: Vec<u8>,
    pub member: String,
    /// As `TYPE` names it.
    pub kind: String,
    pub ttl: Option<Duration>,
    /// `None` if the user's ACL forbids `MEMORY USAGE`.
    pub bytes: Option<u64>,
}

pub struct Keyspace {
    member: String,
    memo_key: String,
    connection: Connection<MemberStream>,
}

impl Keyspace {
    /// Takes the connection of an earlier refresh, or opens one.
    pub async fn open(page: &Page, member: &Member) -> Result<Self> {
        let database = page.params.number::<u8>("db")?.unwrap_or(0);
        let memo_key = format!("keyspace/{}/{database}", member.name);
        if let Some(mut idle) = page
            .recall::<Cell<Option<Self>>>(&memo_key)
            .and_then(|it| it.take())
            && idle.call(&[b"PING"]).await.is_ok()
        {
            return Ok(idle);
        }
        let login = credentials(page.access(), None).await?;
        let mut keyspace = Self {
            member: member.name.clone(),
            memo_key,
            connection: Connection::new(page.open(member, "client").await?),
        };
        if let Some(login) = login {
            let user = login.user.as_deref().unwrap_or("default");
            keyspace
                .call(&[b"AUTH", user.as_bytes(), login.secret.as_bytes()])
                .await?;
        }
        if database != 0 {
            keyspace
                .call(&[b"SELECT", database.to_string().as_bytes()])
                .await?;
        }
        Ok(keyspace)
    }

    /// Keeps the connection for the next refresh. After an error it is dropped instead, because
    /// replies may still be in flight.
    pub fn release(self, page: &Page) {
        let key = self.memo_key.clone();
        page.remember(&key, Cell::new(Some(self)), IDLE_TIMEOUT);
    }

    pub async fn call(&mut self, command: &[&[u8]]) -> Result<Frame<'_>> {
        self.connection.push(command);
        let reply = self.connection.flush_frames().await?[0];
        ensure!(
            reply.kind() != b'-',
            "{} refused {}: {}",
            self.member,
            command[0].escape_ascii(),
            reply.text()
        );
        Ok(reply)
    }

    /// Sends a command of the `SCAN` family. Returns the next cursor and the elements.
    pub async fn scan(&mut self, command: &[&[u8]]) -> Result<(u64, Vec<Vec<u8>>)> {
        let mut parts = self.call(command).await?.items();
        let (cursor, found) = parts
            .next()
            .zip(parts.next())
            .context("a scan returned no cursor")?;
        Ok((cursor.text().parse()?, strings(found)))
    }

    /// Leaves out keys that are gone, belong to another shard, or are outside the user's ACL.
    pub async fn describe(&mut self, keys: Vec<Vec<u8>>) -> Result<Vec<KeyInfo>> {
        for key in &keys {
            self.connection.push(&[b"TYPE", key]);
            self.connection.push(&[b"PTTL", key]);
            self.connection.push(&[b"MEMORY", b"USAGE", key]);
        }
        let replies = self.connection.flush_frames().await?;
        let mut described = Vec::new();
        for (key, [kind, ttl, bytes]) in keys.into_iter().zip(replies.as_chunks::<3>().0) {
            if let Some(error) = [kind, ttl].into_iter().find(|it| it.kind() == b'-') {
                match error.text().split_once(' ') {
                    Some(("MOVED" | "ASK", _)) => continue,
                    Some(("NOPERM", cause)) if cause.contains("keys") => continue,
                    _ => bail!("{} cannot describe a key: {}", self.member, error.text()),
                }
            }
            if kind.text() != "none" {
                described.push(KeyInfo {
                    key,
                    member: self.member.clone(),
                    kind: kind.text().to_owned(),
                    // A key without an expiry has -1.
                    ttl: ttl.text().parse().ok().map(Duration::from_millis),
                    bytes: bytes.text().parse().ok(),
                });
            }
        }
        Ok(described)
    }
}

/// The elements of an array.
pub fn strings(array: Frame<'_>) -> Vec<Vec<u8>> {
    array.items().map(|item| item.content().to_vec()).collect()
}
