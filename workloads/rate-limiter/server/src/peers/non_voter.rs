//! The membership loop of a non-voter (any member after the first five). It forwards ring reads and proposals to the Raft
//! leader. A read that starts after the request renews the ownership lease like a local one, and also serves as a heartbeat.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_group::GroupAccess;
use quorate_member::peer::PeerStream;
use quorate_rate_limiter_core::ring::{Command, ProcessId, Ring};
use quorate_wire::Role;
use quorate_wire::rate_limiter::VOTERS;
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::membership::{RENEW_INTERVAL, RETRY_INTERVAL, propose, read};
use super::voters::split_ordinal;
use super::{LIMITS, Peers, lock};
use crate::rule_store::RuleStore;

/// The first byte of a forwarded request, which is JSON. No other message starts with it.
pub(super) const KIND: u8 = b'{';
/// A slower voter is skipped, early enough to try others before the lease expires.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct ForwardedRequest<Wish = Command> {
    from: ProcessId,
    /// The version of the group's rules that the sender has.
    rules: Option<u64>,
    #[serde(rename = "wishes")]
    commands: Vec<Wish>,
}

impl ForwardedRequest {
    /// Decodes a request and drops the commands that this build does not know. They are above the group's feature level, so
    /// they must not be proposed; but the newer member that sent them still needs its answer to renew its lease.
    fn decode(frame: &[u8]) -> serde_json::Result<Self> {
        let raw: ForwardedRequest<serde_json::Value> = serde_json::from_slice(frame)?;
        let commands = raw.commands.into_iter();
        Ok(Self {
            from: raw.from,
            rules: raw.rules,
            commands: commands
                .filter_map(|command| serde_json::from_value(command).ok())
                .collect(),
        })
    }
}

/// The result of a voter's read.
#[derive(Serialize, Deserialize)]
struct ForwardedResponse {
    ring: Ring,
    /// Present only if their version differs from the sender's.
    rules: Option<(u64, String)>,
    #[serde(rename = "leads")]
    is_leader: bool,
    /// The group's feature level. Voters of level 1 do not send it.
    #[serde(default)]
    level: u32,
}

/// Runs the loop forever.
pub async fn run_non_voter(peers: Arc<Peers>, rule_store: Arc<RuleStore>) {
    let from = peers.id();
    let (pool, number) = split_ordinal(&from.name).unwrap_or_default();
    // The ordinal is a lower bound on the member count, even when the ring cannot be read.
    peers.count_members(number + 1);
    let (mut voter, mut stream, mut last_read) = (0, None, peers.now());
    let (mut agreed, mut commands) = (None::<(u64, String)>, Vec::new());
    loop {
        let request = ForwardedRequest {
            from: from.clone(),
            rules: agreed.as_ref().map(|(version, _)| *version),
            commands: std::mem::take(&mut commands),
        };
        let (read_started, name) = (peers.now(), format!("{pool}-{voter}"));
        let response = timeout(REQUEST_TIMEOUT, peers.forward(&request, &name, &mut stream)).await;
        let mut has_response = false;
        if let Ok(Ok(Some(response))) = response {
            (has_response, last_read, agreed) =
                (response.is_leader, read_started, response.rules.or(agreed));
            let rules = agreed.as_ref().map(|(it, text)| (*it, text.as_bytes()));
            commands.extend(block_in_place(|| {
                rule_store.sync_with_group(rules, response.level)
            }));
            peers.on_ring(response.ring.clone(), Some(read_started));
            commands.extend(peers.own_command(&response.ring));
        } else {
            peers.check_leave_timeout(last_read);
        }
        if !has_response {
            (voter, stream) = ((voter + 1) % VOTERS, None);
        }
        let rest = match has_response && commands.is_empty() {
            true => RENEW_INTERVAL,
            false => RETRY_INTERVAL,
        };
        let _ = timeout(rest, peers.must_read.notified()).await;
    }
}

impl Peers {
    /// Sends a request to a voter on a dedicated connection, so that no decision waits behind it.
    async fn forward(
        &self,
        request: &ForwardedRequest,
        voter: &str,
        stream: &mut Option<PeerStream>,
    ) -> io::Result<Option<ForwardedResponse>> {
        let stream = match stream {
            Some(stream) => stream,
            None => stream.insert(self.config.connect(voter, LIMITS).await?),
        };
        stream.send(&serde_json::to_vec(request)?).await?;
        Ok(serde_json::from_slice(&stream.recv().await?)?)
    }

    /// Serves a forwarded request on a voter, and returns the encoded response.
    pub(super) async fn serve_forwarded(&self, frame: &[u8]) -> io::Result<Bytes> {
        let response = self
            .handle_forwarded(ForwardedRequest::decode(frame)?)
            .await;
        Ok(serde_json::to_vec(&response)?.into())
    }

    async fn handle_forwarded(&self, request: ForwardedRequest) -> Option<ForwardedResponse> {
        let group = self.group.as_ref()?;
        let is_leader = group.status().is_some_and(|it| it.role == Role::Leader);
        // Joins and leaves are serialized: counters handed to a member that is also leaving would be lost.
        let mut turn = None;
        for command in request.commands.iter().filter(|_| is_leader) {
            if !matches!(command, Command::Rules { .. } | Command::RulesV2 { .. }) {
                turn = self
                    .ring_change_lock
                    .try_lock()
                    .ok()
                    .filter(|_| self.is_stable());
                if turn.is_none() {
                    continue;
                }
            }
            propose(group, command).await;
        }
        let read_started = self.now();
        let (ring, rules) = read(group).await?;
        self.on_ring(ring.clone(), Some(read_started));
        drop(turn);
        if ring.has(&request.from) {
            let mut last_contact = lock(&self.last_contact);
            last_contact.retain(|id, _| ring.has(id));
            last_contact.insert(request.from, self.now());
        }
        let rules = rules.filter(|(version, _)| Some(*version) != request.rules);
        let rules = rules.map(|(version, text)| (version, String::from_utf8_lossy(&text).into()));
        let level = group.status().map_or(0, |status| status.level);
        Some(ForwardedResponse {
            ring,
            rules,
            is_leader,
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
        let request = ForwardedRequest::decode(frame).unwrap();
        assert_eq!(request.commands, [Command::Leave(request.from)]);
    }
}
