//! A private `quorate up` inside the lab's process. Its folder has its own loopback subnet, so that
//! several runs can share a machine.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use quorate_faults::{Instrumentation, LocalSetup};
use quorate_lab_plan::{FaultAction, Plan};
use quorate_local::{ImageError, Images, Options, RunMode, StateDir, Up, resource_types};
use quorate_resource_client::ResourceClient;
use serde_json::Value;

use super::manifest::Manifest;
use super::wait::{POLL_INTERVAL, wait_for};
use crate::output::warn;

/// A port may still become free at first.
const START_FAILURE_GRACE: Duration = Duration::from_secs(5);

pub(super) struct LocalHost {
    up: Up,
    pub instrumentation: Instrumentation,
}

impl LocalHost {
    pub async fn start(
        plan: &Plan,
        manifest: &Manifest,
        images: &[(String, PathBuf)],
        folder: &Path,
        logs: &Path,
    ) -> Result<Self> {
        let setup = LocalSetup::for_faults(&plan.actions())?;
        let spec = &manifest.document["spec"];
        check_images(plan, spec, images)?;
        let images = Images::beside_current_exe(images.to_vec())?;
        let kind = manifest
            .resource_type
            .custom
            .expect("a target is a custom resource");
        let binary = format!("quorate-{}", kind.kind_names().app);
        wait_for("the build", Duration::MAX, async || {
            match images.resolve(spec["image"].as_str().unwrap_or(&binary), &binary) {
                Err(error @ ImageError::Building { .. }) => Err(error.into()),
                _ => Ok(()),
            }
        })
        .await?;
        let dir = StateDir::create(folder)?;
        // The members write into the report's folder, so their logs outlast even a killed lab.
        let log = dir.log("default", "any");
        let link = log.parent().expect("each namespace has a folder");
        std::fs::create_dir_all(link.with_file_name(""))?;
        std::os::unix::fs::symlink(logs, link)?;
        let instrumentation = setup.prepare(&dir)?;
        let itself = std::env::current_exe().context("cannot find the path of this executable")?;
        let mut operator_log = std::fs::File::create(logs.join("operator.log"))?;
        let (up, mut notices) = Up::start(Options {
            types: resource_types(),
            dir,
            images,
            launcher: vec![itself, "__launch".into()],
            documents: manifest.documents(),
            allow_copy: false,
            insecure: false,
        })?;
        tokio::spawn(async move {
            while let Some(notice) = notices.recv().await {
                let _ = writeln!(
                    operator_log,
                    "{:.6} {}",
                    jiff::Timestamp::now(),
                    notice.text
                );
            }
        });
        Ok(Self {
            up,
            instrumentation,
        })
    }

    pub fn client(&self) -> ResourceClient {
        ResourceClient::local(self.up.node().dir.clone(), warn)
    }

    /// Resolves if no member can ever start, for example because its binary is missing.
    pub async fn start_failure(&self) -> anyhow::Error {
        let mut since = Instant::now();
        loop {
            match self.up.fatal_start_error() {
                Some(reason) if since.elapsed() > START_FAILURE_GRACE => return anyhow!(reason),
                Some(_) => {}
                None => since = Instant::now(),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub async fn stop(mut self) -> Result<()> {
        self.up.shut_down(RunMode::Kill);
        self.up.wait().await
    }
}

/// An image without a mapping runs the kind's own binary, so a typo would test the wrong program.
fn check_images(plan: &Plan, spec: &Value, mapped: &[(String, PathBuf)]) -> Result<()> {
    let upgrades = plan.faults().filter_map(|fault| match &fault.action {
        FaultAction::Upgrade { image } => image.as_deref(),
        _ => None,
    });
    let named: Vec<&str> = upgrades.chain(spec["image"].as_str()).collect();
    for (image, _) in mapped {
        ensure!(
            named.contains(&image.as_str()),
            "--image: the plan names no image `{image}`"
        );
    }
    for image in named {
        ensure!(
            mapped.iter().any(|(name, _)| name == image),
            "the image {image} has no local binary; name one with --image {image}=PATH"
        );
    }
    Ok(())
}
