//! The parts of Redis's `INFO` and `MEMORY STATS` that come from the Cache's storage engine.

use std::fmt::Write as _;

use quorate_resp::{Args, Reply};

use super::Engine;
use crate::session::Topic;
use crate::{DATABASES, command};

/// A section of INFO, with its fields.
pub type Section = (&'static str, Vec<(String, String)>);

/// The sections in Redis's order.
const SECTIONS: [&str; 11] = [
    "Server",
    "Clients",
    "Memory",
    "Persistence",
    "Stats",
    "Replication",
    "CPU",
    "Commandstats",
    "Errorstats",
    "Cluster",
    "Keyspace",
];

/// The section names of an INFO request, in lower case.
pub fn requested_sections(args: Args<'_>) -> Vec<String> {
    args.iter()
        .skip(1)
        .map(|name| String::from_utf8_lossy(name).to_lowercase())
        .collect()
}

/// Renders the requested sections, named in lower case, or the default ones. Sections of the same name are joined.
pub fn render_info(sections: Vec<Section>, requested: &[String]) -> String {
    let has = |name: &str| requested.iter().any(|it| it.eq_ignore_ascii_case(name));
    let is_wanted = |name: &&str| {
        has(name)
            || has("all")
            || has("everything")
            || *name != "Commandstats" && (requested.is_empty() || has("default"))
    };
    let rendered = SECTIONS.into_iter().filter(is_wanted).map(|name| {
        let mut text = format!("# {name}\r\n");
        for (field, value) in sections
            .iter()
            .filter(|(own, _)| *own == name)
            .flat_map(|(_, fields)| fields)
        {
            let _ = write!(text, "{field}:{value}\r\n");
        }
        text
    });
    rendered.collect::<Vec<_>>().join("\r\n")
}

impl Engine {
    /// Sets the server's sections for INFO inside a transaction, which cannot stop to ask for them.
    pub fn set_server_info(&mut self, sections: Vec<Section>) {
        self.services.server_info = sections;
    }

    /// Writes the reply to `MEMORY STATS`. It has fragmentation fields only if the RSS is known.
    pub fn write_memory_stats(&self, rss_bytes: Option<u64>, reply: &mut Reply<'_>) {
        let usage = self.memory_usage();
        let used = usage.used();
        let peak = self.services.peak_memory_bytes;
        let keys: u64 = (0..DATABASES).map(|it| self.len(it) as u64).sum();
        let bytes_per_key = (usage.entries + usage.index).checked_div(keys).unwrap_or(0);
        let integers = [
            ("peak.allocated", peak),
            ("total.allocated", used),
            ("overhead.total", usage.index + usage.external),
            ("keys.count", keys),
            ("keys.bytes-per-key", bytes_per_key),
            ("dataset.bytes", usage.entries),
        ];
        let ratio = |part: u64, whole: u64| part as f64 / whole.max(1) as f64;
        let percentages = [
            ("dataset.percentage", 100.0 * ratio(usage.entries, used)),
            ("peak.percentage", 100.0 * ratio(used, peak)),
        ];
        reply.map(integers.len() + percentages.len() + 2 * usize::from(rss_bytes.is_some()));
        for (name, value) in integers {
            reply.bulk(name.as_bytes());
            reply.integer(value.cast_signed());
        }
        for (name, value) in percentages {
            reply.bulk(name.as_bytes());
            reply.double(value);
        }
        if let Some(rss) = rss_bytes {
            reply.bulk(b"fragmentation");
            reply.double(ratio(rss, used));
            reply.bulk(b"fragmentation.bytes");
            reply.integer(rss.cast_signed() - used.cast_signed());
        }
    }

    fn command_stats(&self) -> Vec<(String, String)> {
        let used = command::all()
            .iter()
            .zip(&self.services.stats.commands)
            .filter(|(_, it)| it.calls + it.rejected > 0);
        used.map(|(command, it)| {
            let average = it.nanos as f64 / 1000.0 / it.calls.max(1) as f64;
            let times = format!(
                "calls={},usec={},usec_per_call={average:.2}",
                it.calls,
                it.nanos / 1000
            );
            (
                format!("cmdstat_{}", command.name),
                format!(
                    "{times},rejected_calls={},failed_calls={}",
                    it.rejected, it.failed
                ),
            )
        })
        .collect()
    }

    /// The engine's sections of INFO; the caller adds those of the process, its connections and the cluster.
    pub fn info(&self) -> Vec<Section> {
        let (usage, statistics) = (self.memory_usage(), self.statistics());
        let field = |name: &str, value: &dyn ToString| (name.to_owned(), value.to_string());
        let services = &self.services;
        let [tracked_keys, tracked_items, prefixes] = services.tracking.totals();
        let [channels, patterns, shard_channels] =
            Topic::ALL.map(|topic| services.pubsub.subscribers(topic).len());
        let scripts = self
            .scripting
            .interpreter
            .as_ref()
            .map_or(0, |it| it.count_scripts());
        let memory = vec![
            field("used_memory", &usage.used()),
            field("used_memory_dataset", &usage.entries),
            field("used_memory_overhead", &(usage.index + usage.external)),
            field(
                "used_memory_human",
                &format!("{:.2}M", usage.used() as f64 / f64::from(1 << 20)),
            ),
            field("used_memory_lua", &self.scripting.bytes()),
            field("number_of_cached_scripts", &scripts),
            field(
                "number_of_libraries",
                &self.keyspace.libraries.sources().count(),
            ),
            field("maxmemory", &usage.budget),
            field("maxmemory_policy", &self.keyspace.eviction()),
            field("mem_allocator", &"libc"),
        ];
        let stats = vec![
            field("total_commands_processed", &statistics.commands),
            field("total_error_replies", &statistics.errors),
            field("expired_keys", &statistics.expired),
            field("expired_fields", &statistics.expired_fields),
            field("evicted_keys", &statistics.evicted),
            field("keyspace_hits", &statistics.hits),
            field("keyspace_misses", &statistics.misses),
            field("pubsub_channels", &channels),
            field("pubsub_patterns", &patterns),
            field("pubsubshard_channels", &shard_channels),
            field("tracking_total_keys", &tracked_keys),
            field("tracking_total_items", &tracked_items),
            field("tracking_total_prefixes", &prefixes),
            field("aborted_scripts", &statistics.aborted_scripts),
            field("tier_keys", &self.keyspace.tier.keys()),
            field("tier_demotions", &statistics.demoted),
            field("tier_promotions", &statistics.promoted),
        ];
        let databases = (0..DATABASES).filter(|database| self.len(*database) > 0);
        let keyspace = databases.map(|database| {
            let (keys, expires) = (self.len(database), self.keyspace.expiring(database));
            let mut line = format!("keys={keys},expires={expires},avg_ttl=0");
            // Valkey's name. Older tools accept only the three fields, so it is omitted if it is 0.
            if let hashes @ 1.. = self.keyspace.count_volatile_hashes(database) {
                let _ = write!(line, ",keys_with_volatile_items={hashes}");
            }
            (format!("db{database}"), line)
        });
        let errors = services
            .stats
            .errors
            .iter()
            .map(|(code, count)| (format!("errorstat_{code}"), format!("count={count}")));
        vec![
            ("Memory", memory),
            (
                "Server",
                vec![field("redis_version", &command::REDIS_VERSION)],
            ),
            (
                "Clients",
                vec![
                    field(
                        "blocked_clients",
                        &(services.blocked.len() + services.paused_clients),
                    ),
                    field("total_blocking_keys", &services.blocked.count_keys()),
                    field(
                        "total_blocking_keys_on_nokey",
                        &services.blocked.count_group_keys(),
                    ),
                    field("tracking_clients", &services.tracking.count_clients()),
                ],
            ),
            ("Commandstats", self.command_stats()),
            ("Errorstats", errors.collect()),
            ("Stats", stats),
            ("Keyspace", keyspace.collect()),
        ]
    }
}
