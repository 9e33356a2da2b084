//! GeoStore with one region. A key is a register.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Client, Data, Kind, shared_password};

pub const KIND: Kind = Kind {
    name: "GeoStore",
    spec: |_, size| json!({ "replicas": size.members(), "regions": [{ "name": "eu" }] }),
    dependency: None,
    http_port: "client",
    auth: Some(shared_password),
    data: Some(Data {
        write,
        read,
        delete: Some(|client, key| client.call("DELETE", &path(key), "").map(drop)),
    }),
};

fn path(key: &str) -> String {
    format!("/v1/keys/{key}")
}

fn write(client: &Client<'_>, key: &str, value: &str) -> Result<()> {
    let body = json!({ "value": value }).to_string();
    client.call("PUT", &path(key), &body).map(drop)
}

fn read(client: &Client<'_>, key: &str) -> Result<Option<String>> {
    let path = format!("{}?read=quorum", path(key));
    let Some(body) = client.send("GET", &path, "")? else {
        return Ok(None);
    };
    let mut item: Value = serde_json::from_str(&body)?;
    Ok(Some(serde_json::from_value(item["value"].take())?))
}
