//! A WebApp that uses the resource under test.
//!
//! Each pod serves a copy of the binding that it started with. The test sends requests on its
//! behalf, because the test image has no client libraries.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::{Client, Resource, Size, kinds, wait};

const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
pub struct BoundApp<'a> {
    pub app: Resource<'a>,
    pub store: Resource<'a>,
}

impl<'a> BoundApp<'a> {
    pub fn of(store: Resource<'a>) -> Self {
        let app = Resource::new(store.host, kinds::named("WebApp"), "shop");
        Self { app, store }
    }

    pub fn create(store: Resource<'a>) -> Result<Self> {
        let server = if store.host.is_kubernetes() {
            // As process 1, httpd would ignore SIGTERM.
            "trap exit TERM; httpd -f -p $PORT -h $COPY & wait"
        } else {
            "exec python3 -m http.server --bind $HOST --directory $COPY $PORT 2>/dev/null"
        };
        let script = format!("cd $SERVICE_BINDING_ROOT/*/ && grep '' * >$COPY/binding; {server}");
        let spec = json!({
            "replicas": 2,
            "uses": [{ "kind": store.kind.name, "name": store.name }],
            "volumes": [{ "mountPath": "/srv/copy" }],
            "env": [{ "name": "COPY", "value": "/srv/copy" }],
            "command": ["sh", "-c", script],
        });
        let bound = Self::of(store);
        bound.app.create(Size::Replicated, &spec)?;
        Ok(bound)
    }

    /// A client of the store for each pod that runs, ready or not.
    pub fn clients(&self) -> Result<Vec<Client<'a>>> {
        let pods = self.app.members()?;
        let clients = pods.iter().filter_map(|pod| self.client(&pod.name).ok());
        Ok(clients.collect())
    }

    fn client(&self, pod: &str) -> Result<Client<'a>> {
        let text = self
            .app
            .client()?
            .through(pod)
            .call("GET", "/binding", "")?;
        let mut binding = BTreeMap::<String, String>::new();
        for line in text.lines() {
            let (entry, line) = line.split_once(':').context("a line without its entry")?;
            let value = binding.entry(entry.into());
            value
                .and_modify(|it| it.extend(["\n", line]))
                .or_insert_with(|| line.into());
        }
        Ok(Client::new(self.store, binding))
    }

    /// Waits until every pod has started with this value of an entry.
    pub fn wait_for(&self, entry: &str, value: &str) -> Result<()> {
        wait(&format!("the application has the {entry} {value}"), || {
            let pods = self.app.members()?;
            ensure!(!pods.is_empty(), "it has no pod");
            for pod in pods {
                let found = self.client(&pod.name)?.binding.remove(entry);
                ensure!(
                    found.as_deref() == Some(value),
                    "{} has {found:?}",
                    pod.name
                );
            }
            Ok(())
        })
    }

    /// Runs `change`, and fails if a request of any pod fails meanwhile.
    pub fn under_load<T>(&self, change: impl FnOnce() -> Result<T>) -> Result<T> {
        std::thread::scope(|scope| {
            let (running, stopped) = mpsc::channel::<()>();
            let load = scope.spawn(move || {
                let mut served = 0;
                while stopped.recv_timeout(REQUEST_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    served += self.send_requests()?;
                }
                ensure!(served > 0, "the application sent no request");
                Ok(())
            });
            let changed = change();
            drop(running);
            load.join().expect("the load does not panic")?;
            changed
        })
    }

    fn send_requests(&self) -> Result<usize> {
        let mut served = 0;
        for pod in self.app.members()? {
            let Ok(client) = self.client(&pod.name) else {
                continue;
            };
            match client.ping() {
                Ok(()) => served += 1,
                Err(error) => {
                    // A pod that has exited since would not have sent it.
                    let again = self.client(&pod.name);
                    let has_exited = !again.is_ok_and(|it| it.binding == client.binding);
                    ensure!(has_exited, "a request of {} failed: {error:#}", pod.name);
                }
            }
        }
        Ok(served)
    }
}
