//! The client of KvStore's HTTP API. It uses the table `default`.

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use http::{Request, StatusCode};
use quorate_lab_plan::Reads;
use quorate_lab_plan::WorkloadName::{
    Bank, Counter, ListAppend, Lock, Mixed, Queue, Register, Set,
};
use serde_json::{Value, json};

use crate::config::unique_prefix;
use crate::endpoints::{Endpoints, Node};
use crate::kv::{
    self, Action, Client, Command, Dialect, Features, HttpApi, Replicas, Store, TransactionalClient,
};
use crate::request::{Failure, Response};
use crate::system::System;

pub(crate) const SYSTEM: System = System {
    name: "KvStore",
    driver: |config| {
        let store = KvStore {
            prefix: unique_prefix(),
            reads: config.workload.reads,
        };
        kv::driver(config, &FEATURES, store)
    },
    checkers: kv::checkers,
};

const FEATURES: Features = Features {
    workloads: &[Register, Counter, Set, Queue, Bank, ListAppend, Lock, Mixed],
    ..Features::TRANSACTIONAL
};

const DIALECT: Dialect = Dialect {
    linearizable: "strong",
    stale: "local",
    read_header: "quorate-version",
    write_header: "quorate-version",
    entry_field: "version",
    conditional_put: |key, version| Request::put(format!("/kv/{key}?if-version={version}")),
    condition: |key, version| json!({ "key": key, "version": version }),
};

struct KvStore {
    prefix: String,
    reads: Option<Reads>,
}

impl Store for KvStore {
    fn client(&self, _: usize) -> Box<dyn Client> {
        Box::new(KvStoreClient {
            api: HttpApi::new(&DIALECT),
            transactional: TransactionalClient {
                protocol: Box::new(HttpApi::new(&DIALECT)),
                prefix: self.prefix.clone(),
                reads: self.reads,
            },
        })
    }
}

struct KvStoreClient {
    api: HttpApi,
    transactional: TransactionalClient,
}

#[async_trait]
impl Client for KvStoreClient {
    async fn execute(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
    ) -> Response {
        let key = format!("{}/{}", self.transactional.prefix, command.key);
        let path = |replicas| match replicas {
            Replicas::One => format!("/kv/{key}?consistency=local"),
            Replicas::Majority => format!("/kv/{key}?consistency=eventual"),
        };
        let (api, address) = (&mut self.api, &node.address);
        match command.action {
            Action::EventualRead(replicas) => {
                let request = Request::get(path(replicas));
                let response = api.send(endpoints, address, request, &Value::Null).await;
                let response = response.map_err(Failure::without_effect)?;
                Ok(match response.status() {
                    StatusCode::NOT_FOUND => Value::Null,
                    _ => kv::decode(response.body()),
                })
            }
            Action::EventualWrite(value, replicas) => {
                let request = Request::put(path(replicas));
                api.send(endpoints, address, request, &json!(value)).await?;
                Ok(Value::Null)
            }
            // A scan is not a snapshot across ranges.
            Action::ReadAccounts { accounts } if self.transactional.reads != Some(Reads::Stale) => {
                let keys = (0..accounts).map(|it| BASE64_STANDARD.encode(format!("{key}{it}")));
                let body = json!({ "keys": Value::from_iter(keys) });
                let response = api
                    .send(endpoints, address, Request::post("/kv:read"), &body)
                    .await;
                let entries = api.entries(&response.map_err(Failure::without_effect)?)?;
                Ok(entries
                    .into_iter()
                    .map(|(name, entry)| (name.replacen(&key, "", 1), entry.value))
                    .collect())
            }
            _ => self.transactional.execute(endpoints, node, command).await,
        }
    }
}
