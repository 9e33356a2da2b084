//! Keeps an import from trusting a source that has lost keys or lacks writes, in both modes.
//!
//! A server that restarts comes back empty, or with an old snapshot. The target may then have the
//! only copy, so nothing in it is deleted or replaced until the source is known to continue the
//! history that was copied. A replica that is cut off from its primary looks idle, so it must pass
//! on something new before it counts as complete.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_net_client::redis::Reply;

use crate::retry::transient;
use crate::session::Session;
use crate::source_safety::is_primary;

pub(crate) const BECAME_EMPTY: &str =
    "the source has become empty, so the target keeps the keys that it has";
pub(crate) const AWAITS_PING: &str = "the source is a replica: waiting for a ping of its primary";

/// The servers of the source's shards, as they were last seen.
#[derive(Default)]
pub(crate) struct History(Vec<Server>);

impl History {
    /// Fails unless these servers have the data of all those that were seen last. A restart breaks
    /// a connection, so the result holds for everything that is read through them.
    pub async fn check(&mut self, shards: &mut [Session]) -> Result<()> {
        let mut servers = Vec::new();
        for shard in shards {
            servers.push(Server::of(&shard.call("INFO").await?, Instant::now()));
        }
        let is_continued = |old| servers.iter().any(|new| new.continues(old));
        ensure!(
            self.0.iter().all(is_continued),
            "the source has restarted or was replaced, and may have lost keys, so the target keeps the keys that it has"
        );
        self.0 = servers;
        Ok(())
    }
}

/// What `INFO` says about the origin of a server's data. Some managed services omit fields.
struct Server {
    run_id: Option<String>,
    is_primary: bool,
    replication_id: Option<String>,
    /// The ID before the last promotion or restart.
    previous_replication_id: Option<String>,
    uptime: Duration,
    seen_at: Instant,
}

impl Server {
    fn of(info: &Reply, seen_at: Instant) -> Self {
        let text = |name| info.text_field(name).map(str::to_owned);
        Self {
            run_id: text("run_id"),
            is_primary: !is_replica(info),
            replication_id: text("master_replid"),
            previous_replication_id: text("master_replid2"),
            uptime: Duration::from_secs(info.field("uptime_in_seconds").unwrap_or(0)),
            seen_at,
        }
    }

    fn continues(&self, old: &Self) -> bool {
        // A primary changes its replication ID when it creates or frees its backlog.
        let is_same_primary = self.run_id == old.run_id && self.is_primary && old.is_primary;
        // A server that restarts from an old snapshot also has that snapshot's ID as its previous one.
        // The uptime is rounded to seconds.
        let has_kept_running = self.run_id == old.run_id
            || self.uptime > self.seen_at.duration_since(old.seen_at) + Duration::from_secs(1);
        let is_old_id = |id: &Option<String>| id.is_some() && *id == old.replication_id;
        is_same_primary
            || is_old_id(&self.replication_id)
            || is_old_id(&self.previous_replication_id) && has_kept_running
    }
}

/// Here and below, `info` includes the reply to `INFO replication`.
pub(crate) fn is_replica(info: &Reply) -> bool {
    info.text_field("role").is_some() && !is_primary(info)
}

/// Fails if the server is a replica that knows that it has lost its primary.
pub(crate) fn ensure_linked(info: &Reply) -> Result<()> {
    if is_replica(info) && info.text_field("master_link_status") != Some("up") {
        return Err(transient(
            "the source is a replica that has lost its primary, so it may lack writes",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(fields: &str) -> Reply {
        Reply::Scalar(fields.replace(' ', "\r\n").into())
    }

    #[test]
    fn only_the_same_data_continues_a_history() {
        let server = |fields: &str, seen_at| {
            let [run, role, id, previous, uptime] = Vec::from_iter(fields.split(' '))[..] else {
                panic!("{fields}");
            };
            let fields = format!(
                "run_id:{run} role:{role} master_replid:{id} master_replid2:{previous} uptime_in_seconds:{uptime}"
            );
            Server::of(&info(&fields), seen_at)
        };
        let then = Instant::now();
        for (case, old, new, expected) in [
            ("a new backlog", "a master x 0 5", "a master y 0 65", true),
            (
                "an empty restart",
                "a master x 0 5",
                "b master y 0 9",
                false,
            ),
            (
                "a restart from a snapshot",
                "a master x 0 5",
                "b master y x 9",
                false,
            ),
            ("a failover", "a master x 0 5", "b master y x 65", true),
            ("another server", "a master x 0 5", "b master y 0 65", false),
            (
                "a replica's restart",
                "a slave x 0 5",
                "b slave x 0 9",
                true,
            ),
            (
                "a failover of its primary",
                "a slave x 0 5",
                "a slave y x 65",
                true,
            ),
            (
                "a restart of its primary",
                "a slave x 0 5",
                "a slave y 0 65",
                false,
            ),
            (
                "a demotion to an empty primary",
                "a master x 0 5",
                "a slave y 0 65",
                false,
            ),
        ] {
            let new = server(new, then + Duration::from_secs(60));
            assert_eq!(new.continues(&server(old, then)), expected, "{case}");
        }
    }

    #[test]
    fn a_replica_needs_its_link() {
        assert!(ensure_linked(&info("role:slave master_link_status:down")).is_err());
        for fields in ["role:slave master_link_status:up", "role:master", ""] {
            assert!(ensure_linked(&info(fields)).is_ok(), "{fields}");
        }
    }
}
