//! The client of RaftCluster's HTTP API.

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::request::Builder;
use http::{Request, Response, StatusCode};
use quorate_lab_plan::Reads;
use quorate_net_client::http::json_body;
use serde_json::{Value, json};

use crate::config::unique_prefix;
use crate::endpoints::Endpoints;
use crate::http::{Http, problem, unexpected};
use crate::kv::{
    self, Client, Entry, Features, Store, Transaction, Transactional, TransactionalClient,
};
use crate::request::Failure;
use crate::system::System;

pub(crate) const SYSTEM: System = System {
    name: "RaftCluster",
    driver: |config| {
        let store = RaftCluster {
            prefix: unique_prefix(),
            reads: config.workload.reads,
        };
        kv::driver(config, &Features::TRANSACTIONAL, store)
    },
    checkers: kv::checkers,
};

struct RaftCluster {
    prefix: String,
    reads: Option<Reads>,
}

impl Store for RaftCluster {
    fn client(&self, _: usize) -> Box<dyn Client> {
        Box::new(TransactionalClient {
            protocol: Box::<Api>::default(),
            prefix: self.prefix.clone(),
            reads: self.reads,
        })
    }
}

#[derive(Default)]
struct Api(Http);

impl Api {
    /// Returns a successful response, or that for an absent key.
    async fn send(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        request: Builder,
        body: &Value,
    ) -> Result<Response<Bytes>, Failure> {
        let request = request.body(json_body(body)).map_err(Failure::fatal)?;
        let response = self.0.send(endpoints, address, request).await?;
        match response.status().as_u16() {
            200..300 | 404 => Ok(response),
            412 => Err(Failure::Conflict),
            408 | 429 | 503 => Err(Failure::Fail(problem(&response))),
            500.. => Err(Failure::Info(problem(&response))),
            _ => Err(unexpected(&response)),
        }
    }
}

#[async_trait]
impl Transactional for Api {
    async fn get(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        key: &str,
        reads: Reads,
    ) -> Result<Entry, Failure> {
        let request = Request::get(format!("/kv/{key}?consistency={reads}"));
        let response = self.send(endpoints, address, request, &Value::Null).await?;
        Ok(Entry {
            revision: revision(&response, "etag")?,
            value: if response.status().is_success() {
                kv::decode(response.body())
            } else {
                Value::Null
            },
        })
    }

    async fn list(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        prefix: &str,
        limit: usize,
        reads: Reads,
    ) -> Result<Vec<(String, Entry)>, Failure> {
        let request = Request::get(format!(
            "/kv?prefix={prefix}&limit={limit}&consistency={reads}"
        ));
        let response = self.send(endpoints, address, request, &Value::Null).await?;
        let page = kv::decode(response.body());
        let entries = page["entries"]
            .as_array()
            .and_then(|all| all.iter().map(listed).collect());
        entries.ok_or_else(|| unexpected(&response))
    }

    async fn commit(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        transaction: Transaction,
    ) -> Result<u64, Failure> {
        let put = |key: &str| Request::put(format!("/kv/{key}"));
        // A conditional DELETE of an absent key returns 404 and not 412, so it needs a batch.
        let (request, body) = match (&transaction.conditions[..], &transaction.writes[..]) {
            ([], [(key, Value::Null)]) => (Request::delete(format!("/kv/{key}")), Value::Null),
            ([], [(key, value)]) => (put(key), value.clone()),
            ([(compared, revision @ 1..)], [(key, value)])
                if compared == key && !value.is_null() =>
            {
                (
                    put(key).header("if-match", format!("\"{revision}\"")),
                    value.clone(),
                )
            }
            _ => (Request::post("/kv:batch"), batch(&transaction)),
        };
        revision(
            &self.send(endpoints, address, request, &body).await?,
            "quorate-revision",
        )
    }
}

/// The revision in a header, or 0 for an absent key.
fn revision(response: &Response<Bytes>, header: &str) -> Result<u64, Failure> {
    if response.status() == StatusCode::NOT_FOUND {
        return Ok(0);
    }
    let value = response.headers().get(header);
    let revision = value.and_then(|value| value.to_str().ok()?.trim_matches('"').parse().ok());
    revision.ok_or_else(|| Failure::Fatal(format!("the response has no revision in {header}")))
}

fn listed(entry: &Value) -> Option<(String, Entry)> {
    let bytes = |field: &str| BASE64_STANDARD.decode(entry[field].as_str()?).ok();
    let (value, revision) = (kv::decode(&bytes("value")?), entry["revision"].as_u64()?);
    Some((
        String::from_utf8(bytes("key")?).ok()?,
        Entry { value, revision },
    ))
}

fn batch(transaction: &Transaction) -> Value {
    let encode = |text: &str| BASE64_STANDARD.encode(text);
    let conditions = transaction
        .conditions
        .iter()
        .map(|(key, revision)| match revision {
            0 => json!({ "key": encode(key), "exists": false }),
            _ => json!({ "key": encode(key), "revision": revision }),
        });
    let operations = transaction.writes.iter().map(|(key, value)| match value {
        Value::Null => json!({ "delete": { "key": encode(key) } }),
        _ => json!({ "put": { "key": encode(key), "value": encode(&value.to_string()) } }),
    });
    json!({ "conditions": Value::from_iter(conditions), "operations": Value::from_iter(operations) })
}
