//! The client of etcd's v3 API.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;
use etcd_client::{Compare, CompareOp, Error, GetOptions, KeyValue, StatusResponse, Txn, TxnOp};
use futures::future::join_all;
use quorate_lab_plan::Reads;
use serde_json::Value;

use crate::config::unique_prefix;
use crate::endpoints::Endpoints;
use crate::kv::{
    self, Client, Entry, Features, Store, Transaction, Transactional, TransactionalClient,
};
use crate::request::Failure;
use crate::system::System;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) const SYSTEM: System = System {
    name: "etcd",
    driver: |config| {
        let store = Etcd {
            prefix: unique_prefix(),
            reads: config.workload.reads,
        };
        kv::driver(config, &Features::TRANSACTIONAL, store)
    },
    checkers: kv::checkers,
};

struct Etcd {
    prefix: String,
    reads: Option<Reads>,
}

#[async_trait]
impl Store for Etcd {
    fn client(&self, _: usize) -> Box<dyn Client> {
        Box::new(TransactionalClient {
            protocol: Box::<Api>::default(),
            prefix: self.prefix.clone(),
            reads: self.reads,
        })
    }

    async fn leader(&self, endpoints: &Endpoints) -> Result<Option<String>> {
        let asked: Vec<_> = endpoints
            .nodes
            .iter()
            .map(|node| connect(&node.address))
            .collect();
        let answers = join_all(asked).await.into_iter().zip(&endpoints.nodes);
        let claims = answers.filter_map(|(answer, node)| {
            let (_, status) = answer.ok()?;
            (status.header()?.member_id() == status.leader())
                .then_some((status.raft_term(), &node.name))
        });
        let (_, name) = claims.max().context("no etcd member is the leader")?;
        Ok(Some(name.clone()))
    }
}

/// The library connects lazily. Asking for the status first tells a node that is down from a write
/// that was sent.
async fn connect(address: &str) -> Result<(etcd_client::Client, StatusResponse), Failure> {
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, async {
        let mut client = etcd_client::Client::connect([address.to_owned()], None).await?;
        let status = client.status().await?;
        Ok((client, status))
    });
    let connected = connected
        .await
        .map_err(|_| Failure::fail("timed out while connecting"))?;
    connected.map_err(|error| failure(error).without_effect())
}

fn failure(error: Error) -> Failure {
    match error {
        Error::GRpcStatus(status) => Failure::info(status.message()),
        other => Failure::info(other),
    }
}

/// The connections whose last request succeeded, by address.
#[derive(Default)]
struct Api(HashMap<String, etcd_client::Client>);

impl Api {
    async fn take(&mut self, address: &str) -> Result<etcd_client::Client, Failure> {
        match self.0.remove(address) {
            Some(client) => Ok(client),
            None => Ok(connect(address).await?.0),
        }
    }

    async fn range(
        &mut self,
        address: &str,
        key: &str,
        options: GetOptions,
        reads: Reads,
    ) -> Result<Vec<(String, Entry)>, Failure> {
        let options = if reads == Reads::Stale {
            options.with_serializable()
        } else {
            options
        };
        let mut client = self.take(address).await?;
        let response = client.get(key, Some(options)).await.map_err(failure)?;
        self.0.insert(address.to_owned(), client);
        Ok(response.kvs().iter().map(entry).collect())
    }
}

fn entry(found: &KeyValue) -> (String, Entry) {
    let (value, revision) = (kv::decode(found.value()), found.mod_revision() as u64);
    (
        String::from_utf8_lossy(found.key()).into(),
        Entry { value, revision },
    )
}

#[async_trait]
impl Transactional for Api {
    async fn get(
        &mut self,
        _: &Endpoints,
        address: &str,
        key: &str,
        reads: Reads,
    ) -> Result<Entry, Failure> {
        let found = self
            .range(address, key, GetOptions::new(), reads)
            .await?
            .pop();
        Ok(found.map_or_else(Entry::default, |(_, entry)| entry))
    }

    async fn list(
        &mut self,
        _: &Endpoints,
        address: &str,
        prefix: &str,
        limit: usize,
        reads: Reads,
    ) -> Result<Vec<(String, Entry)>, Failure> {
        let options = GetOptions::new().with_prefix().with_limit(limit as i64);
        self.range(address, prefix, options, reads).await
    }

    async fn commit(
        &mut self,
        _: &Endpoints,
        address: &str,
        transaction: Transaction,
    ) -> Result<u64, Failure> {
        let mut client = self.take(address).await?;
        let response = client.txn(encode(transaction)).await.map_err(failure)?;
        self.0.insert(address.to_owned(), client);
        if !response.succeeded() {
            return Err(Failure::Conflict);
        }
        let header = response
            .header()
            .ok_or_else(|| Failure::fatal("the response has no header"))?;
        Ok(header.revision() as u64)
    }
}

fn encode(Transaction { conditions, writes }: Transaction) -> Txn {
    let conditions = conditions
        .into_iter()
        .map(|(key, revision)| Compare::mod_revision(key, CompareOp::Equal, revision as i64));
    let writes = writes.into_iter().map(|(key, value)| match value {
        Value::Null => TxnOp::delete(key, None),
        _ => TxnOp::put(key, value.to_string(), None),
    });
    Txn::new()
        .when(Vec::from_iter(conditions))
        .and_then(Vec::from_iter(writes))
}
