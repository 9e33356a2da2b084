//! Redis clients. A script adds a tag to a sorted set, and must see the tags that its levels promise.
//! Other commands write the untyped keys, whose convergence is checked.

use quorate_geo_store_core::api::{Command, Outcome, ReadLevel, Request, WriteLevel};
use quorate_geo_store_core::redis::Pipeline;

use super::keys::UNTYPED_KEYS;
use super::state::{Pending, World};

const ADD_TAG: &str = "redis.call('zadd', KEYS[1], ARGV[1], ARGV[1]) return table.concat(redis.call('zrange', KEYS[1], 0, -1), ' ')";
/// Most replies exceed it, so their commands are undone.
const SMALL_REPLY_ROOM: usize = 16;
const COMMANDS: [&str; 12] = [
    "zadd 1 a 2 b",
    "zincrby 0.1 a",
    "zpopmin",
    "lpush a b",
    "rpop",
    "pfadd a",
    "incrbyfloat 0.5",
    "incr",
    "set 1",
    "del",
    "pexpireat",
    "rename any-0",
];

impl World {
    /// Draws a request, in the runs that have Redis clients.
    pub(super) fn draw_redis(&mut self, client: usize) -> Option<Request> {
        if !self.kind.parameters.has_redis || self.rng.u8(..3) > 0 {
            return None;
        }
        let (tag, mut pipeline) = (self.kind.next_number(), Pipeline::default());
        // A relative time would count from a clock that may be hours ahead.
        let expiry = (self.unix_ms() + 300).to_string();
        let (tags, rng) = (&mut self.kind.redis_tags, &mut self.rng);
        if rng.bool() {
            tags.pending.insert(client, (tag, tags.acknowledged.len()));
            pipeline = pipeline
                .with(&["eval", ADD_TAG, "1", "{redis}tags", &tag.to_string()].map(str::as_bytes));
        } else {
            pipeline.is_transaction = true;
            for _ in 0..3 {
                let mut words: Vec<_> = rng
                    .choice(COMMANDS)?
                    .split(' ')
                    .map(str::as_bytes)
                    .collect();
                words.insert(1, rng.choice(UNTYPED_KEYS)?.as_bytes());
                words.extend((words[0] == b"pexpireat").then_some(expiry.as_bytes()));
                pipeline = pipeline.with(&words);
            }
        }
        let (write, read) = match rng.u8(..6) {
            0 => (WriteLevel::AllRegions, ReadLevel::One),
            1 | 2 => (WriteLevel::MajorityRegions, ReadLevel::MajorityRegions),
            _ => (WriteLevel::Quorum, ReadLevel::One),
        };
        Some(Request {
            command: pipeline.into(),
            write,
            read,
            session: None,
            reply_room: tag.is_multiple_of(8).then_some(SMALL_REPLY_ROOM),
        })
    }

    /// Notes a request that was undone, because its reply had no room.
    pub(super) fn note_undone_redis(&mut self, pending: &Pending) {
        if matches!(&pending.request.command, Command::Redis(it) if !it.is_transaction) {
            let tags = &mut self.kind.redis_tags;
            tags.undone.insert(tags.pending[&pending.client].0);
        }
    }

    pub(super) fn check_redis(&mut self, pending: &Pending, outcomes: &[Outcome]) {
        let (request, parameters) = (&pending.request, &self.kind.parameters);
        let (Command::Redis(pipeline), [Outcome::Redis(replies)]) = (&request.command, outcomes)
        else {
            panic!("{request:?} returns {outcomes:?}")
        };
        let keeps_replicas = self.kind.has_original_replicas();
        let reply = String::from_utf8_lossy(&replies.output);
        if pipeline.is_transaction || !keeps_replicas || reply.starts_with("-TRYAGAIN") {
            return;
        }
        let region = parameters.region_of(pending.at);
        let (own, earlier) = self.kind.redis_tags.pending[&pending.client];
        let seen: Vec<u64> = reply
            .split_whitespace()
            .filter_map(|it| it.parse().ok())
            .collect();
        assert!(seen.contains(&own), "the script returns {reply}");
        let undone = &self.kind.redis_tags.undone;
        assert!(
            !seen.iter().any(|it| undone.contains(it)),
            "Redis: script {own} sees one of the undone tags {undone:?}"
        );
        for (tag, of) in &self.kind.redis_tags.acknowledged[..earlier] {
            let is_promised = of.map_or(request.read == ReadLevel::MajorityRegions, |it| {
                it == region
            });
            assert!(
                !is_promised || seen.contains(tag),
                "Redis: script {own} misses tag {tag} of region {of:?}"
            );
        }
        // A replica that has missed deltas is catching up, and its version vector omits later ones.
        let has_no_gaps = parameters.nodes_of(region).all(|at| {
            self.status(at).map_or(!self.nodes[at].is_wanted, |it| {
                it.counters.hints_dropped == 0
            })
        });
        if request.write != WriteLevel::Quorum {
            self.kind.redis_tags.acknowledged.push((own, None));
        }
        if has_no_gaps {
            self.kind.redis_tags.acknowledged.push((own, Some(region)));
        }
        self.counters.add("Redis scripts checked");
    }
}
