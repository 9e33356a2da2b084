//! The client of RaftCluster's HTTP API.

use http::Request;
use quorate_lab_plan::Reads;
use serde_json::json;

use crate::config::unique_prefix;
use crate::kv::{self, Client, Dialect, Features, HttpApi, Store, TransactionalClient};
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

const DIALECT: Dialect = Dialect {
    linearizable: "linearizable",
    stale: "stale",
    read_header: "etag",
    write_header: "quorate-revision",
    entry_field: "revision",
    conditional_put: |key, revision| {
        Request::put(format!("/kv/{key}")).header("if-match", format!("\"{revision}\""))
    },
    condition: |key, revision| match revision {
        0 => json!({ "key": key, "exists": false }),
        _ => json!({ "key": key, "revision": revision }),
    },
};

struct RaftCluster {
    prefix: String,
    reads: Option<Reads>,
}

impl Store for RaftCluster {
    fn client(&self, _: usize) -> Box<dyn Client> {
        Box::new(TransactionalClient {
            protocol: Box::new(HttpApi::new(&DIALECT)),
            prefix: self.prefix.clone(),
            reads: self.reads,
        })
    }
}
