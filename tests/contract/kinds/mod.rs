//! The columns of the table: what each kind supplies.

mod cache;
mod commit_log;
mod geo_store;
mod job_queue;
mod kv_store;
mod raft_cluster;
mod rate_limiter;
mod stream_processor;
mod web_app;

use anyhow::Result;
use serde_json::{Value, json};

use super::{Client, Host};

pub static KINDS: &[Kind] = &[
    raft_cluster::KIND,
    cache::KIND,
    rate_limiter::KIND,
    commit_log::KIND,
    geo_store::KIND,
    job_queue::KIND,
    kv_store::KIND,
    stream_processor::KIND,
    web_app::KIND,
];

pub fn named(name: &str) -> &'static Kind {
    let found = KINDS.iter().find(|kind| kind.name == name);
    found.unwrap_or_else(|| panic!("tests/contract/kinds has no {name}"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Size {
    /// One member, with a volume if the kind can have one.
    Sole,
    /// Three members, of which any one may fail.
    Replicated,
}

impl Size {
    pub fn members(self) -> usize {
        match self {
            Self::Sole => 1,
            Self::Replicated => 3,
        }
    }
}

/// From a Secret's name and a password, makes that Secret's entries and `spec.auth`.
type Auth = fn(&str, &str) -> (Value, Value);
type Operation<T> = fn(&Client<'_>, &str) -> Result<T>;

pub struct Kind {
    pub name: &'static str,
    pub spec: fn(&Host, Size) -> Value,
    /// The kind and name of a resource that the spec refers to.
    pub dependency: Option<(&'static Kind, &'static str)>,
    /// The name of the container port that serves HTTP.
    pub http_port: &'static str,
    pub auth: Option<Auth>,
    pub data: Option<Data>,
}

/// Operations on a key. A read sees every write and delete that has returned.
pub struct Data {
    pub write: fn(&Client<'_>, &str, &str) -> Result<()>,
    pub read: Operation<Option<String>>,
    pub delete: Option<Operation<()>>,
}

fn shared_password(secret: &str, password: &str) -> (Value, Value) {
    (
        json!({ "password": password }),
        json!({ "secretName": secret }),
    )
}

const KV_API: Data = Data {
    write: |client, key, value| client.call("PUT", &format!("/kv/{key}"), value).map(drop),
    read: |client, key| client.send("GET", &format!("/kv/{key}"), ""),
    delete: Some(|client, key| client.call("DELETE", &format!("/kv/{key}"), "").map(drop)),
};
