//! Runs the shop's pipeline on a git repository that Argo CD syncs.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::json;

use super::{curl, images, node_url};
use crate::cluster::{Cluster, cluster as cluster_command, run, wait};
use crate::gitops::{ArgoCd, Repository, example};
use crate::install::{COLLECTOR, path};
use crate::resource::Resource;
use crate::stages::stage;

const BAD_IMAGE: &str = "quorate.local/shop:1.1";
const GOOD_IMAGE: &str = "quorate.local/shop:1.2";

const FAIL_ONE_IN_FIVE: &str = "
import itertools
served = itertools.count(1)
@app.before_request
def fail():
    if request.endpoint not in ('metrics', 'readyz') and next(served) % 5 == 0:
        abort(500)
";

pub struct Delivery {
    argo: ArgoCd,
    clone: Repository,
    origin: String,
}

impl Delivery {
    /// Pushes the example, with the test cluster's images and addresses, and starts Argo CD.
    pub fn start(cluster: &Cluster, folder: &Path) -> Result<Self> {
        let clone = Repository::create(&path("examples/shop"), folder.join("shop"))?;
        for file in ["deploy/staging/shop.yaml", "deploy/production/shop.yaml"] {
            clone.replace(file, "registry.example.com/shop:1.0", images::PYTHON)?;
        }
        clone.replace(
            "deploy/production/stores.yaml",
            "registry.example.com/quorate:1.0",
            "quorate.local/quorate:dev",
        )?;
        let traced =
            format!("\nspec:\n  tracing: {{ endpoint: 'http://{COLLECTOR}', sampling: 0% }}\n");
        let small = "  resources: { requests: { cpu: 100m } }\n";
        clone.replace(
            "deploy/base/stores.yaml",
            "\nspec:\n",
            &format!("{traced}{small}"),
        )?;
        clone.replace(
            "deploy/base/shop.yaml",
            "\nspec:\n",
            &format!("{traced}{small}  service: {{ type: NodePort }}\n"),
        )?;
        clone.commit("Adapt the shop to the test cluster")?;
        let origin = folder.join("origin.git").display().to_string();
        clone.git(&["init", "--bare", "--initial-branch=main", &origin])?;
        clone.git(&["push", "--set-upstream", &origin, "main"])?;
        let argo = ArgoCd::start(&cluster.create_namespace("argocd")?, folder)?;
        Ok(Self {
            argo,
            clone,
            origin,
        })
    }

    /// Creates the environment's Application, and tests the shop once Argo CD calls it Healthy.
    pub fn deploy(&self, environment: &str) -> Result<Resource> {
        let name = format!("shop-{environment}");
        let mut application = example::manifest(&format!("argocd/{environment}.yaml"))?;
        application["spec"]["source"]["repoURL"] = json!(format!("file://{}", self.origin));
        application["spec"]["source"]["path"] = json!(format!("deploy/{environment}"));
        self.argo.cluster.apply(&application)?;
        let shop = Resource {
            cluster: self.argo.cluster.within(&name),
            kind: "webapp",
            name: "shop",
        };
        wait("the WebApp exists", || shop.resource().map(Some))?;
        shop.wait_ready()?;
        wait(&format!("{name} is Synced and Healthy"), || {
            let status = &self.argo.cluster.get(&["application", &name])?["status"];
            ensure!(
                status["sync"]["status"] == "Synced" && status["health"]["status"] == "Healthy",
                "{}",
                status["resources"]
            );
            Ok(Some(()))
        })?;
        println!(
            "{}",
            run(self.script(&shop, "smoke-test", &[&node_url(&shop)?])?)?
        );
        Ok(shop)
    }

    /// Argo Rollouts aborts a version that fails one request in five, and the pipeline stops.
    pub fn check_rollback(&self, shop: &Resource) -> Result<()> {
        images::load_shop(BAD_IMAGE, FAIL_ONE_IN_FIVE)?;
        stage("from the commit until the last bad pod is gone", || {
            let output = self
                .script(shop, "pipeline", &[BAD_IMAGE, "staging", "promote"])?
                .output()?;
            let printed = String::from_utf8_lossy(&output.stderr);
            ensure!(
                !output.status.success() && printed.contains("staging rejected"),
                "{output:?}"
            );
            println!("{printed}");
            wait_for_image(shop, images::PYTHON)
        })?;
        let analyses = shop.cluster.kubectl(&["get", "analysisruns"])?;
        ensure!(analyses.contains("Failed"), "{analyses}");
        curl(&format!("{}/?[1-100]", node_url(shop)?))?;
        ensure!(
            !self
                .script(shop, "pipeline", &[BAD_IMAGE, "promote"])?
                .status()?
                .success()
        );
        self.expect_last_commit(&format!("Deploy {BAD_IMAGE} to staging"))
    }

    /// A good version passes all four stages.
    pub fn check_promotion(&self, shop: &Resource) -> Result<()> {
        images::load_shop(GOOD_IMAGE, "")?;
        run(cluster_command(&["chaos-mesh"]))?;
        println!("{}", run(self.script(shop, "pipeline", &[GOOD_IMAGE])?)?);
        wait_for_image(shop, GOOD_IMAGE)?;
        self.expect_last_commit(&format!("Deploy {GOOD_IMAGE} to production"))
    }

    /// The promoted version works on replicated stores.
    pub fn check_production(&self, staging: &Resource) -> Result<()> {
        // The nodes have no room for both environments.
        self.argo
            .cluster
            .kubectl(&["delete", "application", "shop-staging"])?;
        staging.cluster.kubectl(&["delete", "quorate", "--all"])?;
        staging.cluster.create_namespace("shop-production")?;
        wait_for_image(&self.deploy("production")?, GOOD_IMAGE)
    }

    fn script(&self, shop: &Resource, name: &str, arguments: &[&str]) -> Result<Command> {
        let mut script = Command::new(self.clone.0.join(name));
        script
            .args(arguments)
            .envs(shop.cluster.environment())
            .env("STAGING_URL", node_url(shop)?)
            .env("TIMEOUT_SECONDS", "300")
            .env("GIT_CONFIG_GLOBAL", "/dev/null");
        Ok(script)
    }

    fn expect_last_commit(&self, subject: &str) -> Result<()> {
        let last = self
            .clone
            .git(&["--git-dir", &self.origin, "log", "-1", "--format=%s"])?;
        ensure!(last.trim() == subject, "{last}");
        Ok(())
    }
}

fn wait_for_image(shop: &Resource, image: &str) -> Result<()> {
    wait(&format!("every pod runs {image}"), || {
        let pods = shop.members()?;
        ensure!(
            !pods.is_empty() && pods.values().all(|it| it.image == image),
            "{pods:?}"
        );
        Ok(Some(()))
    })
}
