//! The client of the `/kv` routes, which several kinds serve with small differences.

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::request::Builder;
use http::{Request, Response, StatusCode};
use quorate_lab_plan::Reads;
use quorate_net_client::http::json_body;
use serde_json::{Value, json};

use super::command::decode;
use super::transactional::{Entry, Transaction, Transactional};
use crate::endpoints::Endpoints;
use crate::http::{Http, problem, unexpected};
use crate::request::Failure;

/// A kind's names for consistency levels, revisions and conditions.
pub(crate) struct Dialect {
    pub linearizable: &'static str,
    pub stale: &'static str,
    /// The header with the revision of a key that was read.
    pub read_header: &'static str,
    /// The header with the revision of a write.
    pub write_header: &'static str,
    /// The field with the revision of a listed key.
    pub entry_field: &'static str,
    pub conditional_put: fn(&str, u64) -> Builder,
    /// A batch's condition on a key in base64.
    pub condition: fn(String, u64) -> Value,
}

pub(crate) struct HttpApi {
    http: Http,
    dialect: &'static Dialect,
}

impl HttpApi {
    pub fn new(dialect: &'static Dialect) -> Self {
        Self {
            http: Http::default(),
            dialect,
        }
    }

    fn level(&self, reads: Reads) -> &'static str {
        if reads == Reads::Stale {
            self.dialect.stale
        } else {
            self.dialect.linearizable
        }
    }

    /// The `entries` of a response.
    pub fn entries(&self, response: &Response<Bytes>) -> Result<Vec<(String, Entry)>, Failure> {
        let page = decode(response.body());
        let entries = page["entries"].as_array().and_then(|all| {
            all.iter()
                .map(|entry| listed(entry, self.dialect))
                .collect()
        });
        entries.ok_or_else(|| unexpected(response))
    }

    /// Returns a successful response, or that for an absent key.
    pub async fn send(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        request: Builder,
        body: &Value,
    ) -> Result<Response<Bytes>, Failure> {
        let request = request.body(json_body(body)).map_err(Failure::fatal)?;
        let response = self.http.send(endpoints, address, request).await?;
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
impl Transactional for HttpApi {
    async fn get(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        key: &str,
        reads: Reads,
    ) -> Result<Entry, Failure> {
        let request = Request::get(format!("/kv/{key}?consistency={}", self.level(reads)));
        let response = self.send(endpoints, address, request, &Value::Null).await?;
        Ok(Entry {
            revision: revision(&response, self.dialect.read_header)?,
            value: if response.status().is_success() {
                decode(response.body())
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
            "/kv?prefix={prefix}&limit={limit}&consistency={}",
            self.level(reads)
        ));
        let response = self.send(endpoints, address, request, &Value::Null).await?;
        self.entries(&response)
    }

    async fn commit(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        transaction: Transaction,
    ) -> Result<u64, Failure> {
        let put = |key: &str| Request::put(format!("/kv/{key}"));
        // A conditional DELETE of an absent key may return 404 and not 412, so it needs a batch.
        let (request, body) = match (&transaction.conditions[..], &transaction.writes[..]) {
            ([], [(key, Value::Null)]) => (Request::delete(format!("/kv/{key}")), Value::Null),
            ([], [(key, value)]) => (put(key), value.clone()),
            ([(compared, revision @ 1..)], [(key, value)])
                if compared == key && !value.is_null() =>
            {
                (
                    (self.dialect.conditional_put)(key, *revision),
                    value.clone(),
                )
            }
            _ => (
                Request::post("/kv:batch"),
                batch(&transaction, self.dialect),
            ),
        };
        revision(
            &self.send(endpoints, address, request, &body).await?,
            self.dialect.write_header,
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

fn listed(entry: &Value, dialect: &Dialect) -> Option<(String, Entry)> {
    let bytes = |field: &str| BASE64_STANDARD.decode(entry[field].as_str()?).ok();
    let (value, revision) = (
        decode(&bytes("value")?),
        entry[dialect.entry_field].as_u64()?,
    );
    Some((
        String::from_utf8(bytes("key")?).ok()?,
        Entry { value, revision },
    ))
}

fn batch(transaction: &Transaction, dialect: &Dialect) -> Value {
    let encode = |text: &str| BASE64_STANDARD.encode(text);
    let conditions = transaction
        .conditions
        .iter()
        .map(|(key, revision)| (dialect.condition)(encode(key), *revision));
    let operations = transaction.writes.iter().map(|(key, value)| match value {
        Value::Null => json!({ "delete": { "key": encode(key) } }),
        _ => json!({ "put": { "key": encode(key), "value": encode(&value.to_string()) } }),
    });
    json!({ "conditions": Value::from_iter(conditions), "operations": Value::from_iter(operations) })
}
