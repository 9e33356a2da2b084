//! JobQueue. A key is a cron job that is never due, because a job cannot be deleted.

use anyhow::{Context, Result};
use serde_json::json;

use super::{Client, Data, Kind};

pub const KIND: Kind = Kind {
    name: "JobQueue",
    spec: |_, size| {
        let capacity = json!({ "cpu": "1", "memory": "256Mi" });
        json!({
            "replicas": size.members(),
            "workerPools": [{ "name": "worker", "minReplicas": 1, "capacity": capacity }],
        })
    },
    dependency: None,
    http_port: "client",
    // Tokens are always required, and the operator generates them.
    auth: None,
    data: Some(Data {
        write,
        read,
        delete: Some(|client, key| client.call("DELETE", &path(key), "").map(drop)),
    }),
};

fn path(key: &str) -> String {
    format!("/api/v1/crons/{key}")
}

fn write(client: &Client<'_>, key: &str, value: &str) -> Result<()> {
    let cron = json!({ "schedule": "0 0 0 1 1 * 2200", "job": { "command": ["echo", value] } });
    client.call("PUT", &path(key), &cron.to_string()).map(drop)
}

fn read(client: &Client<'_>, key: &str) -> Result<Option<String>> {
    let list = client.get_json("/api/v1/crons")?;
    let crons = list["items"].as_array().with_context(|| list.to_string())?;
    let cron = crons.iter().find(|cron| cron["name"] == key);
    let value = cron.map(|cron| cron["spec"]["job"]["command"][1].clone());
    Ok(value.map(serde_json::from_value).transpose()?)
}
