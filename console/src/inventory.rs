//! The resources of all kinds, kept current by watches, so that a list costs the host nothing.

use std::cell::{Ref, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use jiff::Timestamp;
use quorate_local::{ResourceType, resource_types};
use quorate_operations::status::fields::{name, namespace, text};
use quorate_resource_client::{ClientError, Query, ResourceClient, WatchEvent};
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::health::Health;

/// How long the host may take to answer before the connection counts as lost.
pub(crate) const HOST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// After a refusal, which only an administrator can end.
const REFUSED_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// What the list shows of a resource.
pub(crate) struct Summary {
    pub resource_type: &'static ResourceType,
    pub namespace: String,
    pub name: String,
    pub health: Health,
    pub ready_replicas: u64,
    pub replicas: Option<u64>,
    pub version: String,
    pub budget: String,
    pub created: Option<Timestamp>,
}

impl Summary {
    fn of(resource_type: &'static ResourceType, resource: &Value) -> Self {
        let status = &resource["status"];
        Self {
            resource_type,
            namespace: namespace(resource).into(),
            name: name(resource).into(),
            health: Health::of(resource),
            ready_replicas: status["readyReplicas"].as_u64().unwrap_or(0),
            replicas: status["replicas"].as_u64(),
            version: text(&status["currentVersion"]).into(),
            budget: text(&status["errorBudgetRemaining"]).into(),
            created: text(&resource["metadata"]["creationTimestamp"])
                .parse()
                .ok(),
        }
    }
}

/// Namespace, name and plural.
type Key = (String, String, &'static str);

#[derive(Default)]
pub(crate) struct State {
    pub resources: BTreeMap<Key, Summary>,
    /// For each kind that has answered, why its list is incomplete, if it is.
    pub problems: BTreeMap<&'static str, Option<String>>,
}

#[derive(Default)]
pub(crate) struct Inventory {
    state: RefCell<State>,
    changed: Notify,
}

pub(crate) fn custom_types() -> impl Iterator<Item = &'static ResourceType> {
    resource_types().iter().filter(|it| it.custom.is_some())
}

impl Inventory {
    pub fn start(client: &ResourceClient) -> Rc<Self> {
        let inventory = Rc::new(Self::default());
        for resource_type in custom_types() {
            tokio::task::spawn_local(Rc::clone(&inventory).follow(client.clone(), resource_type));
        }
        inventory
    }

    /// Waits a limited time for the first lists.
    pub async fn state(&self) -> Ref<'_, State> {
        let loaded = async {
            while self.state.borrow().problems.len() < custom_types().count() {
                self.changed.notified().await;
            }
        };
        let _ = timeout(HOST_TIMEOUT, loaded).await;
        self.state.borrow()
    }

    async fn follow(self: Rc<Self>, client: ResourceClient, resource_type: &'static ResourceType) {
        loop {
            let scope = client.explicit_namespace();
            let Err(mut error) = self.watch(&client, resource_type, scope, None).await;
            if scope.is_none() && error.is_forbidden() {
                let own = client.namespace();
                let note = format!("you may not list all namespaces, so only {own} is shown");
                let Err(in_own) = self
                    .watch(&client, resource_type, Some(own), Some(note))
                    .await;
                error = in_own;
            }
            // A cluster may have only some of the CRDs.
            let is_absent = matches!(error, ClientError::NotInstalled(_));
            // The refusal's own words name the kind, so equal refusals would not be grouped.
            let cause = if error.is_forbidden() {
                format!(
                    "missing permission: list in namespace {}",
                    client.namespace()
                )
            } else {
                error.to_string()
            };
            self.reset(resource_type, (!is_absent).then_some(cause));
            sleep(if is_absent || error.is_forbidden() {
                REFUSED_RETRY_INTERVAL
            } else {
                RETRY_INTERVAL
            })
            .await;
        }
    }

    async fn watch(
        &self,
        client: &ResourceClient,
        resource_type: &'static ResourceType,
        scope: Option<&str>,
        note: Option<String>,
    ) -> Result<Infallible, ClientError> {
        let mut watch = client.watch(Query::new(resource_type, scope));
        let mut events = watch.next().await?;
        self.reset(resource_type, note);
        loop {
            self.apply(resource_type, events);
            events = watch.next().await?;
        }
    }

    fn reset(&self, resource_type: &'static ResourceType, problem: Option<String>) {
        let mut state = self.state.borrow_mut();
        state
            .resources
            .retain(|key, _| key.2 != resource_type.plural);
        state.problems.insert(&resource_type.kind, problem);
        self.changed.notify_waiters();
    }

    fn apply(&self, resource_type: &'static ResourceType, events: Vec<WatchEvent>) {
        let resources = &mut self.state.borrow_mut().resources;
        let key = |it: &Value| {
            (
                namespace(it).into(),
                name(it).into(),
                &*resource_type.plural,
            )
        };
        for event in events {
            match event {
                WatchEvent::Applied(it) => {
                    resources.insert(key(&it), Summary::of(resource_type, &it))
                }
                WatchEvent::Deleted(it) => resources.remove(&key(&it)),
            };
        }
    }
}
