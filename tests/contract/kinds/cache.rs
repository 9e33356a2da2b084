//! Cache, through its HTTP API.

use serde_json::json;

use super::{Data, Kind, Size, shared_password};

pub const KIND: Kind = Kind {
    name: "Cache",
    spec: |_, size| match size {
        Size::Sole => json!({ "memory": "64Mi" }),
        Size::Replicated => json!({ "memory": "64Mi", "mode": "Cluster", "shards": 1 }),
    },
    dependency: None,
    http_port: "http",
    auth: Some(shared_password),
    data: Some(Data {
        write: |client, key, value| client.call("PUT", &path(key), value).map(drop),
        read: |client, key| client.send("GET", &path(key), ""),
        delete: Some(|client, key| client.call("DELETE", &path(key), "").map(drop)),
    }),
};

fn path(key: &str) -> String {
    format!("/cache/{key}")
}
