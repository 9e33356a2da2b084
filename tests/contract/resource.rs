//! The resource under test.

use anyhow::{Context, Result, ensure};
use quorate_resource_client::Member;
use quorate_testkit::condition;
use serde_json::{Value, json};

use super::host::type_of;
use super::{Client, Host, Kind, Size, wait};

/// A handle of a resource, which need not exist.
#[derive(Clone, Copy)]
pub struct Resource<'a> {
    pub host: &'a Host,
    pub kind: &'static Kind,
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    pub fn new(host: &'a Host, kind: &'static Kind, name: &'a str) -> Self {
        Self { host, kind, name }
    }

    /// The kind's manifest, with `patch` merged into its spec.
    pub fn manifest(&self, size: Size, patch: &Value) -> Value {
        let mut spec = (self.kind.spec)(self.host, size);
        // The test cluster's nodes have room for few pods with the default request.
        if self.host.is_kubernetes() {
            spec["resources"]["requests"]["cpu"] = json!("10m");
        }
        merge(&mut spec, patch);
        json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": self.kind.name,
            "metadata": { "name": self.name }, "spec": spec,
        })
    }

    /// Creates what the kind depends on, and applies [`Self::manifest`].
    pub fn apply(&self, size: Size, patch: &Value) -> Result<()> {
        if let Some(dependency) = self.dependency()
            && dependency.get().is_err()
        {
            dependency.create(Size::Sole, &json!({}))?;
        }
        self.host.apply(&self.manifest(size, patch))
    }

    pub fn create(&self, size: Size, patch: &Value) -> Result<()> {
        self.apply(size, patch)?;
        self.wait_settled()
    }

    pub fn dependency(&self) -> Option<Self> {
        let (kind, name) = self.kind.dependency?;
        Some(Self::new(self.host, kind, name))
    }

    /// Applies a JSON merge patch to the spec.
    pub fn patch(&self, patch: &Value) -> Result<()> {
        let Self { host, kind, name } = *self;
        let kind = type_of(kind.name)?;
        host.block_on(host.api.patch_spec(kind, host.namespace(), name, patch))?;
        Ok(())
    }

    pub fn annotate(&self, key: &str, value: &str) -> Result<()> {
        let Self { host, kind, name } = *self;
        let kind = type_of(kind.name)?;
        host.block_on(
            host.api
                .annotate(kind, host.namespace(), name, (key, value)),
        )?;
        Ok(())
    }

    pub fn get(&self) -> Result<Value> {
        self.host.get(self.kind.name, self.name)
    }

    /// The pods of all pools, in ordinal order.
    pub fn pods(&self) -> Result<Vec<Value>> {
        Ok(self.host.block_on(self.host.api.pods_of(&self.get()?))?)
    }

    /// The pods that serve clients, which a JobQueue's workers do not.
    pub fn members(&self) -> Result<Vec<Member>> {
        let mut members: Vec<_> = self.pods()?.iter().map(Member::of).collect();
        members.retain(|it| it.pool != "worker" || self.kind.name != "JobQueue");
        Ok(members)
    }

    pub fn events(&self) -> Result<Vec<Value>> {
        Ok(self.host.block_on(self.host.api.events_of(&self.get()?))?)
    }

    /// The reason and message of a condition. Fails unless it has this status at this generation.
    pub fn expect(&self, type_: &str, status: &str) -> Result<(String, String)> {
        let resource = self.get()?;
        let (_, reason, message) = condition(&resource, type_)
            .filter(|found| found.0 == status)
            .with_context(|| resource["status"]["conditions"].to_string())?;
        Ok((reason.into(), message.into()))
    }

    /// Waits for a condition, and returns its message.
    pub fn wait_reason(&self, type_: &str, status: &str, reason: &str) -> Result<String> {
        wait(&format!("{type_} is {status} with {reason}"), || {
            let (found, message) = self.expect(type_, status)?;
            ensure!(found == reason, "{found}: {message}");
            Ok(message)
        })
    }

    /// Waits until the resource and all of its pods are Ready, and nothing is in progress.
    pub fn wait_settled(&self) -> Result<()> {
        wait(&format!("{} has settled", self.name), || {
            self.expect("Ready", "True")?;
            self.expect("Progressing", "False")?;
            for member in self.pods()?.iter().map(Member::of) {
                ensure!(member.is_ready, "{} is not ready", member.name);
            }
            Ok(())
        })
    }

    /// A client with what the published binding holds now.
    pub fn client(&self) -> Result<Client<'a>> {
        if self.kind.data.is_none() {
            return Ok(Client::new(*self, Default::default()));
        }
        wait("the binding is published", || {
            let resource = self.get()?;
            let name = resource["status"]["binding"]["name"].as_str();
            let binding = self.host.secret(name.context("no status.binding")?)?;
            Ok(Client::new(*self, binding))
        })
    }
}

/// RFC 7386.
fn merge(target: &mut Value, patch: &Value) {
    let (Some(fields), Some(changes)) = (target.as_object_mut(), patch.as_object()) else {
        *target = patch.clone();
        return;
    };
    for (key, change) in changes {
        if change.is_null() {
            fields.remove(key);
        } else {
            merge(fields.entry(key).or_insert(Value::Null), change);
        }
    }
}
