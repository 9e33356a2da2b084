//! The workloads for etcd's v3 API.

mod api;
mod lock;
mod watch;

use anyhow::Result;
use async_trait::async_trait;
use quorate_lab_plan::{Workload, WorkloadName};

use crate::config::unique_prefix;
use crate::endpoints::Endpoints;
use crate::kv::{self, Client, Features, Store, TransactionalClient};
use crate::system::System;

pub(crate) const SYSTEM: System = System {
    name: "etcd",
    driver: |config| {
        if config.workload.name == WorkloadName::Watch {
            return watch::driver(config);
        }
        let store = Etcd {
            prefix: unique_prefix(),
            workload: config.workload.clone(),
        };
        kv::driver(config, &Features::TRANSACTIONAL, store)
    },
    checkers: kv::checkers,
};

struct Etcd {
    prefix: String,
    workload: Workload,
}

#[async_trait]
impl Store for Etcd {
    fn client(&self, _: usize) -> Box<dyn Client> {
        let client = TransactionalClient {
            protocol: Box::<api::Api>::default(),
            prefix: self.prefix.clone(),
            reads: self.workload.reads,
        };
        if self.workload.name == WorkloadName::Lock {
            return Box::new(lock::LockClient {
                inner: client,
                api: api::Api::default(),
            });
        }
        Box::new(client)
    }

    async fn leader(&self, endpoints: &Endpoints) -> Result<Option<String>> {
        api::leader(endpoints).await
    }
}
