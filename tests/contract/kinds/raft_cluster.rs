//! RaftCluster, through its HTTP API.

use serde_json::json;

use super::{KV_API, Kind, shared_password};

pub const KIND: Kind = Kind {
    name: "RaftCluster",
    spec: |_, size| json!({ "members": size.members(), "etcd": {} }),
    dependency: None,
    http_port: "client",
    auth: Some(shared_password),
    data: Some(KV_API),
};
