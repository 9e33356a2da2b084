//! The connection to the API server, and the watches.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::TryStreamExt;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::runtime::watcher;
use kube::{Api, Client, Resource};
use quorate_net_policy::{Name, Policy};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc::Sender;
use tracing::warn;

use crate::rules::objects::{self, Node, Service, Slice};
use crate::rules::{Event, Mode, Update};

/// New pods wait while a watch is down, so the delay does not grow.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub struct ApiServer {
    /// The API server's URL. The default in a pod is a ClusterIP, which needs another Service proxy.
    #[arg(long, value_name = "URL")]
    api_server: Option<http::Uri>,
}

impl ApiServer {
    pub async fn connect(&self) -> Result<Client> {
        let mut config = (kube::Config::infer().await)
            .context("cannot find the cluster: set KUBECONFIG, or run in a pod")?;
        if let Some(url) = &self.api_server {
            ensure!(
                url.scheme_str() == Some("https"),
                "--api-server must start with https://"
            );
            config.cluster_url = url.clone();
        }
        Ok(Client::try_from(config)?)
    }
}

pub fn start_all(client: &Client, mode: Mode, events: &Sender<Event>) {
    let watches = Watches { client, events };
    let name = |metadata: &ObjectMeta| metadata.name.clone().unwrap_or_default();
    watches.start("", name, |it| Some(Node::of(it)), Event::Node);
    let labels = |it: &Namespace| Some(it.metadata.labels.clone().unwrap_or_default());
    watches.start("", name, labels, Event::Namespace);
    watches.start("", Name::of, |it: &Pod| Some(objects::pod(it)), Event::Pod);
    watches.start("", Name::of, policy, Event::Policy);
    if mode == Mode::Network {
        watches.start("", Name::of, Service::of, Event::Service);
        let has_cluster_ip = "!service.kubernetes.io/headless";
        watches.start(has_cluster_ip, Name::of, Slice::of, Event::Slice);
    }
}

fn policy(object: &NetworkPolicy) -> Option<Policy> {
    let policy = Policy::from(object);
    for problem in policy.problems() {
        warn!("NetworkPolicy {}: {problem}", Name::of(&object.metadata));
    }
    Some(policy)
}

struct Watches<'a> {
    client: &'a Client,
    events: &'a Sender<Event>,
}

impl Watches<'_> {
    /// Watches one resource in all namespaces. Objects are reduced as they arrive, so that a large
    /// list is never held in full.
    fn start<R, K, T>(
        &self,
        selector: &str,
        key: fn(&ObjectMeta) -> K,
        reduce: fn(&R) -> Option<T>,
        event: fn(Update<K, T>) -> Event,
    ) where
        R: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
        K: Ord + Send + 'static,
        T: Send + 'static,
    {
        let (api, events) = (Api::<R>::all(self.client.clone()), self.events.clone());
        let config = watcher::Config::default().labels(selector);
        tokio::spawn(async move {
            // After an error the watcher would resume without saying when it has caught up. A new
            // one lists again, which marks that moment.
            loop {
                let mut stream = std::pin::pin!(watcher(api.clone(), config.clone()));
                let mut listed = BTreeMap::new();
                let failure = loop {
                    let update = match stream.try_next().await {
                        Ok(Some(watcher::Event::Init)) => continue,
                        Ok(Some(watcher::Event::InitApply(object))) => {
                            listed.extend(reduce(&object).map(|it| (key(object.meta()), it)));
                            continue;
                        }
                        Ok(Some(watcher::Event::InitDone)) => {
                            Update::Listed(std::mem::take(&mut listed))
                        }
                        Ok(Some(watcher::Event::Apply(object))) => {
                            Update::Changed(key(object.meta()), reduce(&object))
                        }
                        Ok(Some(watcher::Event::Delete(object))) => {
                            Update::Changed(key(object.meta()), None)
                        }
                        Ok(None) => break "it ended".to_owned(),
                        Err(error) => break error.to_string(),
                    };
                    if events.send(event(update)).await.is_err() {
                        return;
                    }
                };
                warn!("the watch of {} failed: {failure}", R::plural(&()));
                if events.send(event(Update::Lost)).await.is_err() {
                    return;
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        });
    }
}
