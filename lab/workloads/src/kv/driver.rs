//! Joins a generator and a store into a workload.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use quorate_lab_plan::Routing;
use serde_json::Value;

use super::command::Action;
use super::final_reads;
use super::generator::{self, Generator};
use super::options::Features;
use super::store::{Client, Store};
use crate::config::Config;
use crate::driver::{Driver, Worker};
use crate::endpoints::Endpoints;
use crate::process::Process;

/// The driver of the configured workload on a store.
pub(crate) fn driver(
    config: &Config,
    features: &Features,
    store: impl Store + 'static,
) -> Result<Box<dyn Driver>> {
    features.validate(config)?;
    let generator = generator::for_workload(&config.workload, features.has_cas);
    Ok(Box::new(KvDriver {
        store: Box::new(store),
        generator: SharedGenerator(Arc::new(Mutex::new(generator))),
        routing: config.workload.routing.unwrap_or(Routing::Pinned),
    }))
}

#[derive(Clone)]
struct SharedGenerator(Arc<Mutex<Box<dyn Generator>>>);

impl SharedGenerator {
    fn lock(&self) -> MutexGuard<'_, Box<dyn Generator>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct KvDriver {
    store: Box<dyn Store>,
    generator: SharedGenerator,
    routing: Routing,
}

#[async_trait]
impl Driver for KvDriver {
    async fn setup(&self, process: &mut Process) -> Result<()> {
        let (endpoints, mut node) = (process.endpoints(), process.node());
        let readers = self.store.settle(&endpoints).await?;
        let (setup, probe) = (self.generator.lock().setup(), Action::Read.on("probe"));
        let (mut client, invoked) = (self.store.client(process.index), process.now());
        let served = client.execute(&endpoints, &mut node, setup.as_ref().unwrap_or(&probe));
        process
            .within_timeout(served)
            .await
            .with_context(|| node.name.clone())?;
        if let Some(setup) = &setup {
            // Otherwise a stale read could precede the initial state.
            let read = self.generator.lock().final_reads().remove(0);
            for mut reader in readers {
                let found = process
                    .within_timeout(client.execute(&endpoints, &mut reader, &read))
                    .await?;
                ensure!(
                    found == setup.request().value,
                    "{} lacks the initial state",
                    reader.name
                );
            }
        }
        for request in setup
            .map(|it| it.request())
            .into_iter()
            .chain(self.store.preamble())
        {
            process.record(&node.name, &request, invoked, Ok(Value::Null))?;
        }
        Ok(())
    }

    fn worker(&self, index: usize) -> Box<dyn Worker> {
        Box::new(KvWorker {
            client: self.store.client(index),
            generator: self.generator.clone(),
            routing: self.routing,
        })
    }

    async fn finish(&self, process: &mut Process) -> Result<()> {
        let reads = self.generator.lock().final_reads();
        final_reads::run(&*self.store, process, reads).await
    }

    async fn leader(&self, endpoints: &Endpoints) -> Result<Option<String>> {
        self.store.leader(endpoints).await
    }
}

struct KvWorker {
    client: Box<dyn Client>,
    generator: SharedGenerator,
    routing: Routing,
}

#[async_trait]
impl Worker for KvWorker {
    async fn step(&mut self, process: &mut Process) -> Result<()> {
        let node = match self.routing {
            Routing::Pinned => process.pinned_node(),
            Routing::Random => process.node(),
        };
        let command = self.generator.lock().next(process.index, &mut process.rng);
        if let Ok(result) = self.client.invoke(process, node, &command).await? {
            self.generator
                .lock()
                .completed(process.index, &command, &result);
        }
        Ok(())
    }
}
