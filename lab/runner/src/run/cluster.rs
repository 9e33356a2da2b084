//! The running target of a plan, on any host.

use anyhow::{Result, bail, ensure};
use quorate_faults::{CrashWatch, ExternalCluster, Injector};
use quorate_kind_clients::status::is_ready;
use quorate_lab_plan::Nodes;
use quorate_lab_workloads::{Endpoints, Node};
use quorate_resource_client::{Access, Query, ResourceClient};
use serde_json::Value;

/// The name of a resource on its host.
pub(super) struct ResourceRef {
    pub client: ResourceClient,
    pub plural: &'static str,
    /// The plural of the resource that it refers to, which serves the clients.
    pub dependency: Option<&'static str>,
    pub name: String,
}

impl ResourceRef {
    pub async fn read(&self) -> Result<Access> {
        Ok(Access::find(&self.client, self.plural, Some(&self.name)).await?)
    }

    /// The resource that the clients connect to.
    async fn read_serving(&self) -> Result<Access> {
        Ok(Access::find(
            &self.client,
            self.dependency.unwrap_or(self.plural),
            Some(&self.name),
        )
        .await?)
    }

    /// Watches the pods of the resource and of its dependency.
    pub async fn watch_crashes(&self) -> Result<CrashWatch> {
        let mut pods = vec![Query::pods_of(self.read().await?.resource())];
        if self.dependency.is_some() {
            pods.push(Query::pods_of(self.read_serving().await?.resource()));
        }
        CrashWatch::start(&self.client, pods).await
    }

    /// Fails with the reason unless the resource, its dependency and all their pods are ready.
    pub async fn ensure_ready(&self) -> Result<()> {
        if self.dependency.is_some() {
            Self::check_ready(&self.read_serving().await?).await?;
        }
        Self::check_ready(&self.read().await?).await
    }

    async fn check_ready(access: &Access) -> Result<()> {
        if !is_ready(access.resource()) {
            let mut conditions = access.resource()["status"]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
            let ready = conditions.find(|condition| condition["type"] == "Ready");
            let message = ready.and_then(|condition| condition["message"].as_str());
            bail!(
                "{}",
                message.unwrap_or("it has no status; is the operator running?")
            );
        }
        for member in access.members().await? {
            ensure!(member.is_ready, "{} is not ready", member.name);
        }
        Ok(())
    }
}

pub(super) enum Cluster {
    Resource(Box<ResourceRef>, Box<dyn Injector>, CrashWatch),
    External(Box<ExternalCluster>),
}

impl Cluster {
    pub fn injector(&self) -> &dyn Injector {
        match self {
            Self::Resource(_, injector, _) => injector.as_ref(),
            Self::External(cluster) => cluster.as_ref(),
        }
    }

    /// The spec with its defaults, or `null` for another system.
    pub async fn spec(&self) -> Result<Value> {
        Ok(match self {
            Self::Resource(resource, ..) => resource.read().await?.resource()["spec"].clone(),
            Self::External(_) => Value::Null,
        })
    }

    pub async fn endpoints(&self, target: &quorate_lab_plan::Target) -> Result<Endpoints> {
        match self {
            Self::Resource(resource, ..) => {
                Endpoints::discover(&resource.read_serving().await?, target.other_protocol()).await
            }
            Self::External(cluster) => {
                let nodes = cluster.endpoints().into_iter();
                let nodes = nodes.map(|(name, address)| Node {
                    name,
                    address: address.to_string(),
                });
                Ok(Endpoints {
                    nodes: nodes.collect(),
                    ..Endpoints::default()
                })
            }
        }
    }

    /// The current nodes, with the leaders that the status names.
    pub async fn nodes(&self) -> Result<Nodes> {
        let mut nodes = Nodes::default();
        match self {
            Self::Resource(resource, ..) => {
                let access = resource.read().await?;
                for member in access.members().await? {
                    if member.port("client").is_some() {
                        nodes.names.push(member.name);
                    } else {
                        nodes.workers.push(member.name);
                    }
                }
                if resource.dependency.is_some() {
                    let members = resource.read_serving().await?.members().await?;
                    nodes.workers.extend(members.into_iter().map(|it| it.name));
                }
                let status = &access.resource()["status"];
                let members = status["members"].as_array().into_iter().flatten();
                let range_leaders = members.filter(|it| it["leaderRanges"].as_u64() > Some(0));
                let leaders = range_leaders
                    .map(|it| &it["name"])
                    .chain([&status["leader"]]);
                nodes
                    .leaders
                    .extend(leaders.filter_map(|it| Some(it.as_str()?.to_owned())));
            }
            Self::External(cluster) => nodes
                .names
                .extend(cluster.endpoints().into_iter().map(|(name, _)| name)),
        }
        Ok(nodes)
    }
}
