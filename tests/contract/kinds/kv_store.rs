//! KvStore, through its HTTP API.

use serde_json::json;

use super::{KV_API, Kind, shared_password};

pub const KIND: Kind = Kind {
    name: "KvStore",
    spec: |_, size| json!({ "replicas": size.members(), "replicationFactor": size.members() }),
    dependency: None,
    http_port: "client",
    auth: Some(shared_password),
    data: Some(KV_API),
};
