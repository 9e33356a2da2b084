//! The membership loop of a non-voter (any member after the first five). It forwards ring reads and proposals to the Raft
//! leader. A read that starts after the request renews the ownership lease like a local one, and also serves as a heartbeat.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use quorate_group::GroupAccess;
use quorate_node::conn::Conn;
use quorate_rate_limiter_core::ring::{Command, Id, Ring};
use quorate_wire::Role;
use quorate_wire::rate_limiter::VOTERS;
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;
use tokio::time::timeout;
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::keeper::{RENEW, RETRY, propose, read};
use super::voters::numbered;
use super::{Peers, codec, lock};
use crate::rulebook::Rulebook;

/// The first byte of a forwarded request, which is JSON. No other message starts with it.
pub(super) const KIND: u8 = b'{';
/// A slower voter is skipped, early enough to try others before the lease expires.
const PATIENCE: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct Petition<Wish = Command> {
    from: Id,
    /// The version of the group's rules that the sender has.
    rules: Option<u64>,
    wishes: Vec<Wish>,
}

impl Petition {
    /// Decodes a request and drops the commands that this build does not know. They are above the group's feature level, so
    /// they must not be proposed; but the newer member that sent them still needs its answer to renew its lease.
    fn decode(frame: &[u8]) -> serde_json::Result<Self> {
        let raw: Petition<serde_json::Value> = serde_json::from_slice(frame)?;
        let wishes = raw.wishes.into_iter();
        Ok(Self {
            from: raw.from,
            rules: raw.rules,
            wishes: wishes
                .filter_map(|wish| serde_json::from_value(wish).ok())
                .collect(),
        })
    }
}

/// The result of a voter's read.
#[derive(Serialize, Deserialize)]
struct Shown {
    ring: Ring,
    /// Present only if their version differs from the sender's.
    rules: Option<(u64, String)>,
    leads: bool,
    /// The group's feature level. Voters of level 1 do not send it.
    #[serde(default)]
    level: u32,
}

/// Runs the loop forever.
pub async fn petition(peers: Arc<Peers>, rulebook: Arc<Rulebook>) {
    let from = peers.id();
    let (pool, number) = numbered(&from.name).unwrap_or_default();
    // The ordinal is a lower bound on the member count, even when the ring cannot be read.
    peers.count_members(number + 1);
    let (mut voter, mut frames, mut last_read) = (0, None, peers.now());
    let (mut agreed, mut wishes) = (None::<(u64, String)>, Vec::new());
    loop {
        let petition = Petition {
            from: from.clone(),
            rules: agreed.as_ref().map(|(version, _)| *version),
            wishes: std::mem::take(&mut wishes),
        };
        let (asked, name) = (peers.now(), format!("{pool}-{voter}"));
        let shown = timeout(PATIENCE, peers.put(&petition, &name, &mut frames)).await;
        let mut is_heard = false;
        if let Ok(Ok(Some(shown))) = shown {
            (is_heard, last_read, agreed) = (shown.leads, asked, shown.rules.or(agreed));
            let rules = agreed.as_ref().map(|(it, text)| (*it, text.as_bytes()));
            wishes.extend(block_in_place(|| rulebook.agree(rules, shown.level)));
            peers.learn(shown.ring.clone(), Some(asked));
            wishes.extend(peers.wants(&shown.ring));
        } else {
            peers.give_up(last_read);
        }
        if !is_heard {
            (voter, frames) = ((voter + 1) % VOTERS, None);
        }
        let rest = match is_heard && wishes.is_empty() {
            true => RENEW,
            false => RETRY,
        };
        let _ = timeout(rest, peers.must_read.notified()).await;
    }
}

impl Peers {
    /// Sends a request to a voter on a dedicated connection, so that no decision waits behind it.
    async fn put(
        &self,
        petition: &Petition,
        voter: &str,
        frames: &mut Option<Framed<Conn, LengthDelimitedCodec>>,
    ) -> io::Result<Option<Shown>> {
        let roads = &self.roads;
        let frames = match frames {
            Some(frames) => frames,
            None => {
                let address = format!("{voter}{}:{}", roads.domain, roads.port);
                let conn = roads.dialler.dial(&address).await;
                let frames = frames.insert(Framed::new(conn.map_err(io::Error::other)?, codec()));
                frames.feed(roads.cluster.as_bytes()).await?;
                frames
            }
        };
        frames.send(&serde_json::to_vec(petition)?[..]).await?;
        let frame = frames.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
        Ok(serde_json::from_slice(&frame)?)
    }

    /// Serves a forwarded request on a voter, and returns the encoded response.
    pub(super) async fn answer_petition(&self, frame: &[u8]) -> io::Result<Bytes> {
        let shown = self.show(Petition::decode(frame)?).await;
        Ok(serde_json::to_vec(&shown)?.into())
    }

    async fn show(&self, petition: Petition) -> Option<Shown> {
        let group = self.group.as_ref()?;
        let leads = group.status().is_some_and(|it| it.role == Role::Leader);
        // Joins and leaves are serialized: counters handed to a member that is also leaving would be lost.
        let mut turn = None;
        for wish in petition.wishes.iter().filter(|_| leads) {
            if !matches!(wish, Command::Rules { .. } | Command::RulesV2 { .. }) {
                turn = self.turn.try_lock().ok().filter(|_| self.is_at_rest());
                if turn.is_none() {
                    continue;
                }
            }
            propose(group, wish).await;
        }
        let asked = self.now();
        let (ring, rules) = read(group).await?;
        self.learn(ring.clone(), Some(asked));
        drop(turn);
        if ring.has(&petition.from) {
            let mut heard = lock(&self.heard);
            heard.retain(|id, _| ring.has(id));
            heard.insert(petition.from, self.now());
        }
        let rules = rules.filter(|(version, _)| Some(*version) != petition.rules);
        let rules = rules.map(|(version, text)| (version, String::from_utf8_lossy(&text).into()));
        let level = group.status().map_or(0, |status| status.level);
        Some(Shown {
            ring,
            rules,
            leads,
            level,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undecodable_command_of_a_non_voter_is_not_proposed() {
        let frame = br#"{"from":{"name":"a-5","incarnation":1},"rules":null,"wishes":[
            {"Drain":{}},
            {"Rules":{"version":1,"text":"","dryRun":true}},
            {"Leave":{"name":"a-5","incarnation":1}}
        ]}"#;
        let petition = Petition::decode(frame).unwrap();
        assert_eq!(petition.wishes, [Command::Leave(petition.from)]);
    }
}
