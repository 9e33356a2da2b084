//! What the recovery benchmark stores in each kind, and the manifest and load that it uses.

use serde_json::{Value, json};

use crate::stream_processor::state;

pub const TOPICS: [&str; 3] = ["first", "second", "third"];
/// Of each topic.
pub const PARTITIONS: usize = 1000;
/// The CommitLog that a StreamProcessor needs.
pub const BROKER: &str = "broker";
const GB: u64 = 1_000_000_000;
const MIB: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    RaftCluster,
    Cache,
    CommitLog,
    KvStore,
    GeoStore,
    StreamProcessor,
    JobQueue,
}

/// One kind at one size.
pub struct Subject {
    pub kind: Kind,
    /// The name of the kind's binary.
    pub program: &'static str,
    pub spec: Value,
    /// The number of keys, records or jobs that are stored first.
    pub entries: u64,
    pub value_bytes: usize,
    /// The entries in each request that stores them.
    pub batch: u64,
    /// The rate of the steady load.
    pub writes_per_second: u32,
}

impl Kind {
    pub fn subject(self, percent: u64) -> Subject {
        let entries = |bytes: u64, value_bytes: u64| bytes / value_bytes * percent / 100;
        let (program, entries, value_bytes, batch) = match self {
            Self::RaftCluster => ("quorate-raft-cluster", entries(8 * GB, 32_768), 32_768, 1),
            Self::Cache => ("quorate-cache", entries(4 * GB, 1000), 1000, 100),
            Self::CommitLog => ("quorate-commit-log", entries(10 * GB, 1000), 1000, 100),
            Self::KvStore => ("quorate-kv-store", entries(5 * GB, 16_384), 16_384, 1),
            Self::GeoStore => ("quorate-geo-store", entries(5 * GB, 4096), 4096, 20),
            Self::StreamProcessor => ("quorate-stream-processor", entries(5 * GB, 500), 500, 1),
            Self::JobQueue => ("quorate-job-queue", 10_000 * percent, 0, 10_000),
        };
        let mut spec = self.spec(entries, entries * value_bytes as u64);
        if self != Self::Cache {
            let memory = json!({ "memory": "512Mi" });
            spec["resources"] = json!({ "requests": memory, "limits": memory });
        }
        spec["storage"] = json!({ "size": "50Gi" });
        spec["backup"] = json!({ "volume": backup_volume() });
        Subject {
            kind: self,
            program,
            spec,
            entries,
            value_bytes,
            batch,
            writes_per_second: match self {
                // The job generates its own updates.
                Self::StreamProcessor => 0,
                Self::JobQueue => 20,
                _ => 1500,
            },
        }
    }

    fn spec(self, entries: u64, bytes: u64) -> Value {
        match self {
            Self::RaftCluster => json!({ "members": 3, "etcd": {} }),
            // The operator derives the memory request from `memory`.
            Self::Cache => json!({
                "mode": "Replicated", "replicas": 2,
                "memory": format!("{}Mi", bytes * 3 / 2 / MIB + 128),
            }),
            Self::CommitLog => json!({
                "brokers": 3, "topics": { "partitions": PARTITIONS },
                "limits": { "partitionsPerBroker": 4000 },
            }),
            Self::KvStore => json!({
                "replicas": 3, "replicationFactor": 3,
                "tables": [{ "name": "default", "writes": "Strong" }],
            }),
            Self::GeoStore => json!({ "replicas": 3, "regions": [{ "name": "eu" }] }),
            Self::StreamProcessor => json!({
                "replicas": 3, "commitLog": { "name": BROKER }, "sql": state::script(entries),
            }),
            Self::JobQueue => json!({
                "replicas": 3, "limits": { "maxFinishedJobs": 1_000_000 },
                "workerPools": [{
                    "name": "worker", "minReplicas": 1, "capacity": { "cpu": "4", "memory": "4Gi" },
                }],
            }),
        }
    }
}

impl Subject {
    pub fn describe(&self) -> String {
        let megabytes = self.entries * self.value_bytes as u64 / 1_000_000;
        match self.kind {
            Kind::JobQueue => format!("{} finished jobs", self.entries),
            _ => format!("{megabytes} MB in {} entries", self.entries),
        }
    }
}

pub fn backup_volume() -> Value {
    json!({ "claimName": "backups" })
}
