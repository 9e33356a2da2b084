//! The client of GeoStore's HTTP API.

use async_trait::async_trait;
use http::{HeaderValue, Method};
use quorate_check::Checker;
use quorate_lab_plan::WorkloadName::{Counter, Crdt, Register, Set};
use quorate_lab_plan::{Reads, Routing, Workload, Writes};
use quorate_net_client::http::json_body;
use serde_json::{Value, json};

use crate::config::{Config, unique_prefix};
use crate::endpoints::{Endpoints, Node};
use crate::http::{Http, problem, unexpected};
use crate::kv::{self, Action, Client, Command, Features, Store};
use crate::request::{Failure, Request, Response};
use crate::system::System;

const SESSION: &str = "quorate-session";

const FEATURES: Features = Features {
    workloads: &[Register, Counter, Set, Crdt],
    reads: &[Reads::Stale, Reads::Quorum, Reads::Session],
    writes: &[Writes::One, Writes::Quorum, Writes::All],
    routing: &[Routing::Pinned, Routing::Random],
    has_cas: false,
};

pub(crate) const SYSTEM: System = System {
    name: "GeoStore",
    driver: |config| {
        let store = GeoStore {
            prefix: unique_prefix(),
            workload: config.workload.clone(),
            concurrency: config.concurrency,
        };
        kv::driver(config, &FEATURES, store)
    },
    checkers,
};

fn checkers(config: &Config) -> Vec<Checker> {
    let Workload { name, reads, .. } = config.workload;
    let mut checkers = match name {
        Crdt => return vec![Checker::Crdt],
        Counter => return vec![Checker::EventualCounter, Checker::Convergence],
        Set => vec![Checker::Set, Checker::Convergence],
        _ => vec![Checker::Convergence],
    };
    if reads == Some(Reads::Session) {
        checkers.extend([Checker::Session, Checker::Causal]);
    }
    checkers
}

struct GeoStore {
    prefix: String,
    workload: Workload,
    concurrency: usize,
}

impl GeoStore {
    fn keeps_session(&self, process: usize) -> bool {
        let is_final_reader = process >= self.concurrency;
        self.workload.keeps_session(process)
            && (!is_final_reader || self.workload.reads == Some(Reads::Session))
    }
}

impl Store for GeoStore {
    fn client(&self, process: usize) -> Box<dyn Client> {
        Box::new(GeoClient {
            http: Http::default(),
            prefix: self.prefix.clone(),
            // A final read at quorum would repair the replica that it is meant to check.
            reads_quorum: self.workload.reads == Some(Reads::Quorum) && process < self.concurrency,
            writes: self.workload.writes.unwrap_or(Writes::Quorum),
            keeps_session: self.keeps_session(process),
            token: None,
        })
    }

    fn preamble(&self) -> Option<Request> {
        let Workload {
            name,
            reads,
            writes,
            ..
        } = self.workload;
        let sessions: Vec<_> = (0..self.concurrency)
            .filter(|it| self.keeps_session(*it))
            .collect();
        let quorum = reads == Some(Reads::Quorum) && writes != Some(Writes::One);
        (name == Crdt).then(|| {
            Request::new(
                "guarantees",
                None,
                json!({ "sessions": sessions, "quorum": quorum }),
            )
        })
    }
}

struct GeoClient {
    http: Http,
    prefix: String,
    reads_quorum: bool,
    writes: Writes,
    keeps_session: bool,
    token: Option<HeaderValue>,
}

#[async_trait]
impl Client for GeoClient {
    async fn execute(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
    ) -> Response {
        let Command { key, action } = command;
        let (method, path, body) = encode(action);
        let level = match (action.is_read(), self.reads_quorum) {
            (true, true) => "read=quorum".to_owned(),
            (true, false) => "read=one".to_owned(),
            (false, _) => format!("write={}", self.writes),
        };
        let uri = format!("/v1/keys/{}-{key}{path}?{level}", self.prefix);
        let mut request = http::Request::builder().method(method).uri(uri);
        if let Some(token) = &self.token {
            request = request.header(SESSION, token);
        }
        let request = request.body(json_body(&body)).map_err(Failure::fatal)?;
        let response = self.http.send(endpoints, &node.address, request).await?;
        let item = match response.status().as_u16() {
            200 => kv::decode(response.body()),
            404 if action.is_read() && problem(&response).ends_with("not-found") => Value::Null,
            503 => return Err(Failure::Fail(problem(&response))),
            504 => return Err(Failure::Info(problem(&response))),
            _ => return Err(unexpected(&response)),
        };
        if !item["conflictingTypes"].is_null() {
            return Err(unexpected(&response));
        }
        if self.keeps_session {
            self.token = response.headers().get(SESSION).cloned();
        }
        Ok(decode(action, &item["value"]))
    }
}

/// The method, the path after the key's own, and the body.
fn encode(action: &Action) -> (Method, &'static str, Value) {
    match action {
        Action::Read | Action::ReadCounter | Action::ReadSet => (Method::GET, "", Value::Null),
        Action::Write(value) => (Method::PUT, "", json!({ "value": value.to_string() })),
        Action::Delete => (Method::DELETE, "", Value::Null),
        Action::Increment(amount) => (Method::POST, "/increment", json!({ "by": amount })),
        Action::Add(element) => (
            Method::POST,
            "/add",
            json!({ "elements": [element.to_string()] }),
        ),
        Action::Remove(element) => (
            Method::POST,
            "/remove",
            json!({ "elements": [element.to_string()] }),
        ),
        other => unreachable!("no workload of a GeoStore has {other:?}"),
    }
}

fn decode(action: &Action, value: &Value) -> Value {
    match (action, value) {
        _ if !action.is_read() => Value::Null,
        (Action::ReadCounter, Value::Null) => json!(0),
        (Action::ReadSet, Value::Null) => json!([]),
        (_, Value::String(text)) => kv::decode(text.as_bytes()),
        (_, Value::Array(elements)) => {
            let mut elements: Vec<_> = elements.iter().map(|it| decode(action, it)).collect();
            elements.sort_by_key(Value::as_u64);
            elements.into()
        }
        _ => value.clone(),
    }
}
