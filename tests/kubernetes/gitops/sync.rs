//! Argo CD syncs examples/gitops from a local git repository, through good and bad commits.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::argo_cd::ArgoCd;
use super::example;
use super::repository::Repository;
use crate::cluster::{Cluster, wait};
use crate::resource::Resource;

const ORDERS: &str = "overlays/staging/orders.yaml";

/// Runs every scenario, with Argo CD in this namespace. Its logs are kept after a failure.
pub fn check(cluster: &Cluster) -> Result<()> {
    let folder = tempfile::tempdir()?;
    check_in(cluster, folder.path())
        .with_context(|| format!("Argo CD's logs are in {}", folder.keep().display()))
}

fn check_in(cluster: &Cluster, folder: &Path) -> Result<()> {
    let repository = Repository::create(&example::file(""), folder.join("shop"))?;
    let argo = ArgoCd::start(cluster, folder)?;

    let production = Application::create(&argo, &repository, "production", "shop-production")?;
    production.check_no_lasting_diff()?;
    production.delete()?;
    production
        .orders
        .cluster
        .kubectl(&["delete", "raftcluster,cache", "--all"])?;

    let staging = Application::create(&argo, &repository, "staging", "shop-staging")?;
    staging.check_no_lasting_diff()?;
    staging.curl(&["-X", "PUT", "-d", "paid"])?;
    let claims = staging.claims()?;
    ensure!(claims.len() == 3, "{claims:?}");
    check_bad_commit(&staging)?;
    check_removal(&staging)?;
    ensure!(staging.claims()? == claims, "a volume was pruned");
    staging.delete()?;

    // With label tracking, an Application that has the resource's name takes its claims for its own.
    let by_label = json!({ "data": { "application.resourceTrackingMethod": "label" } });
    argo.cluster.kubectl(&[
        "patch",
        "configmap",
        "argocd-cm",
        "-p",
        &by_label.to_string(),
    ])?;
    let namesake = Application::create(&argo, &repository, "staging", "orders")?;
    check_removal(&namesake)?;
    namesake.delete_with_resources()?;
    ensure!(
        namesake.claims()? == claims,
        "a volume was pruned under label tracking"
    );
    Ok(())
}

/// The operator rolls a missing image back. Argo CD reports that, and does not undo it.
fn check_bad_commit(application: &Application<'_>) -> Result<()> {
    let repository = application.repository;
    repository.replace(ORDERS, "quorate:dev", "quorate:missing")?;
    repository.commit("Use a missing image")?;
    let advice = "`kubectl quorate rollout retry raftcluster/orders -n shop-staging`";
    application.wait_synced("Degraded", advice)?;
    wait("every member runs the stable image again", || {
        let status = &application.orders.resource()?["status"];
        Ok((status["rollout"]["updated"] == 0 && status["readyReplicas"] == 3).then_some(()))
    })?;
    application.check_no_lasting_diff()?;
    application.wait_synced("Degraded", "RolledBack")?;
    application.revert()
}

/// A commit removes the RaftCluster, and its revert brings the data back.
fn check_removal(application: &Application<'_>) -> Result<()> {
    let (repository, orders) = (application.repository, &application.orders);
    repository.replace("base/kustomization.yaml", "  - orders.yaml\n", "")?;
    repository.replace(
        "overlays/staging/kustomization.yaml",
        "  - path: orders.yaml\n",
        "",
    )?;
    repository.commit("Remove the orders")?;
    application.wait_synced("Healthy", "")?;
    wait("the RaftCluster is pruned", || {
        let left = orders
            .cluster
            .items(&["statefulsets", "pods"], &orders.selector())?;
        Ok((left == json!([])).then_some(()))
    })?;
    // Argo CD remembers a claim's StatefulSet until the claim changes or its cache is rebuilt.
    let touch = format!("example.com/commit={}", repository.head()?);
    orders
        .cluster
        .kubectl(&["annotate", "pvc", "--all", "--overwrite", &touch])?;
    application.check_no_lasting_diff()?;
    application.revert()
}

/// An Application of the example, with its RaftCluster.
struct Application<'a> {
    argo: &'a ArgoCd,
    repository: &'a Repository,
    name: &'a str,
    orders: Resource,
}

impl<'a> Application<'a> {
    /// Creates it, and checks that its RaftCluster has been Ready by the time that it is Healthy.
    fn create(
        argo: &'a ArgoCd,
        repository: &'a Repository,
        environment: &str,
        name: &'a str,
    ) -> Result<Self> {
        let mut manifest = example::manifest(&format!("argocd/{environment}.yaml"))?;
        manifest["metadata"]["name"] = json!(name);
        manifest["spec"]["source"]["repoURL"] = json!(format!("file://{}", repository.0.display()));
        argo.cluster.apply(&manifest)?;
        let orders = Resource {
            cluster: argo.cluster.within(&format!("shop-{environment}")),
            kind: "raftcluster",
            name: "orders",
        };
        let application = Self {
            argo,
            repository,
            name,
            orders,
        };
        application.wait_synced("Healthy", "")?;
        let status = &application.orders.resource()?["status"];
        ensure!(status["stable"].is_object(), "Healthy too early: {status}");
        Ok(application)
    }

    fn status(&self) -> Result<Value> {
        Ok(self.argo.cluster.get(&["application", self.name])?["status"].take())
    }

    /// Waits until the last commit is synced with this health, and a resource has this message.
    fn wait_synced(&self, health: &str, message: &str) -> Result<()> {
        let head = self.repository.head()?;
        wait(&format!("{} is Synced and {health}", self.name), || {
            let status = self.status()?;
            let holds = status["sync"]["revision"] == head
                && status["sync"]["status"] == "Synced"
                && status["operationState"]["phase"] == "Succeeded"
                && status["health"]["status"] == health
                && status["resources"].to_string().contains(message);
            ensure!(holds, "{status}");
            Ok(Some(()))
        })
    }

    /// Three more comparisons find no diff. Self-healing would hide one, so no sync may start either.
    fn check_no_lasting_diff(&self) -> Result<()> {
        let mut last = self.status()?;
        for _ in 0..3 {
            let next = wait("Argo CD compares again", || {
                Ok(Some(self.status()?).filter(|it| it["reconciledAt"] != last["reconciledAt"]))
            })?;
            ensure!(next["sync"]["status"] == "Synced", "{next}");
            ensure!(next["operationState"] == last["operationState"], "{next}");
            last = next;
        }
        Ok(())
    }

    /// Reverts the last commit, and checks that the RaftCluster recovers with its data.
    fn revert(&self) -> Result<()> {
        self.repository.git(&["revert", "--no-edit", "HEAD"])?;
        self.wait_synced("Healthy", "RaftCluster")?;
        ensure!(self.curl(&[])? == "paid", "the data is lost");
        Ok(())
    }

    /// Sends a request for the test's key.
    fn curl(&self, arguments: &[&str]) -> Result<String> {
        let url = format!("{}/kv/order-1", self.orders.served_by(3)?[0]);
        self.orders.curl(&url, &[&["--fail"], arguments].concat())
    }

    /// The UIDs of the RaftCluster's claims whose deletion has not begun, by name.
    fn claims(&self) -> Result<BTreeMap<String, String>> {
        let claims = self
            .orders
            .cluster
            .items(&["pvc"], &self.orders.selector())?;
        let claims = claims.as_array().context("no list")?.iter();
        Ok(claims
            .map(|claim| &claim["metadata"])
            .filter(|meta| meta["deletionTimestamp"].is_null())
            .map(|meta| (meta["name"].to_string(), meta["uid"].to_string()))
            .collect())
    }

    /// Deletes the Application. Without a finalizer, its resources stay.
    fn delete(&self) -> Result<()> {
        let delete = ["delete", "application", self.name, "--timeout=180s"];
        self.argo.cluster.kubectl(&delete).map(drop)
    }

    fn delete_with_resources(&self) -> Result<()> {
        let cascade = r#"{"metadata":{"finalizers":["resources-finalizer.argocd.argoproj.io"]}}"#;
        self.argo.cluster.kubectl(&[
            "patch",
            "application",
            self.name,
            "--type=merge",
            "-p",
            cascade,
        ])?;
        self.delete()
    }
}
