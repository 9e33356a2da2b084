//! Kubernetes tests of ordinary platform conditions: policies, quotas, backup tools and IPv6.

use std::process::Command;

use anyhow::{Result, ensure};
use quorate_cluster::archive::Image;

use crate::analyses::{build_argo_rollouts, install_argo_rollouts};
use crate::cluster::{Cluster, RunningCluster, lock_machine};
use crate::install::{install_crds, install_operator_chart, path, start_cluster};
use crate::network::client_tools;
use crate::shop::images::{self, load};

/// Lists the controllers to do without, `gatekeeper` or `argo-rollouts`. Each takes minutes to build.
const WITHOUT: &str = "QUORATE_TEST_WITHOUT";

#[test]
#[ignore = "builds Gatekeeper and Argo Rollouts: make soak PART=gitops/production"]
fn the_production_manifests_serve_in_a_locked_down_namespace() -> Result<()> {
    let _lock = lock_machine();
    let without = std::env::var(WITHOUT).unwrap_or_default();
    let has_argo = !without.contains("argo-rollouts");
    let mut settings = vec![("ARGO_ROLLOUTS", has_argo.to_string())];
    if has_argo {
        build_argo_rollouts()?;
    }
    if !without.contains("gatekeeper") {
        let root = path("");
        let module = "github.com/open-policy-agent/gatekeeper/v3";
        let binary = quorate_cluster::binary(root.as_ref(), "gatekeeper")?;
        let sources = quorate_cluster::sources(root.as_ref(), "gatekeeper", module)?;
        settings.push(("GATEKEEPER", binary.display().to_string()));
        settings.push(("GATEKEEPER_SOURCES", sources));
    }
    let clients = client_image()?;
    let cluster = RunningCluster::up_with(&["--network", "quorate", "--node-grace", "60"])?;
    load(&clients)?;
    install_crds(&cluster)?;
    if has_argo {
        install_argo_rollouts()?;
    }
    install_operator_chart(&cluster)?;
    run_script(&cluster, "production", &settings)
}

#[test]
#[ignore = "make soak PART=recovery/restore"]
fn restores_refused_sizes_and_new_labels() -> Result<()> {
    let _lock = lock_machine();
    let cluster = start_cluster()?;
    let cluster = &*cluster;
    std::thread::scope(|scope| {
        let scripts = ["restored", "claims"];
        let threads = scripts.map(|name| scope.spawn(move || run_script(cluster, name, &[])));
        threads.into_iter().try_for_each(|it| it.join().unwrap())
    })
}

#[test]
#[ignore = "make soak PART=kubernetes/ipv6"]
fn the_shop_and_every_kind_serve_on_an_ipv6_only_cluster() -> Result<()> {
    let _lock = lock_machine();
    // The images are built first, because that would starve a running cluster.
    images::rootfs("python")?;
    let clients = client_image()?;
    let cluster = RunningCluster::up_with(&["--ip-family", "ipv6", "--node-grace", "60"])?;
    load(&clients)?;
    images::load_python()?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    run_script(&cluster, "ipv6", &[("SHOP_IMAGE", images::PYTHON.into())])
}

fn client_image() -> Result<Image> {
    Ok(Image {
        name: "quorate.local/clients:dev".into(),
        ..client_tools()?
    })
}

/// Runs a script in a new `restricted` namespace of its name.
fn run_script(cluster: &Cluster, name: &str, settings: &[(&str, String)]) -> Result<()> {
    let cluster = cluster.create_namespace(name)?;
    let folder = tempfile::tempdir()?;
    let status = Command::new(path(&format!("tests/kubernetes/platform/{name}.sh")))
        .envs(cluster.environment())
        .envs(settings.iter().cloned())
        .env("NAMESPACE", name)
        .current_dir(&folder)
        .status()?;
    if !status.success() {
        // The cluster is gone when a failure is read.
        let conditions = r#"{range .items[*]}{.metadata.name} {.status.conditions}{"\n"}{end}"#;
        let get = ["get", "quorate", &format!("-ojsonpath={conditions}")];
        println!("{}", cluster.kubectl(&get)?);
        println!("{}", cluster.kubectl(&["get", "pods,pvc"])?);
        let warnings = ["get", "events", "--field-selector=type=Warning"];
        println!("{}", cluster.kubectl(&warnings)?);
    }
    ensure!(status.success(), "{name}.sh failed");
    Ok(())
}
