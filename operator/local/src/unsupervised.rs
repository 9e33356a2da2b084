//! Stops the members that a killed `quorate up` left running.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::JoinSet;

use crate::launch::PodFiles;
use crate::process::Process;
use crate::state_dir::StateDir;
use crate::store::entries;

/// The default of Kubernetes.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Stops every member of a folder whose lock the caller holds, and returns their number.
/// `announce` gets the name of each pod first.
///
/// # Errors
/// When a pod's process cannot be identified. No member was stopped then.
pub async fn stop_unsupervised(dir: &StateDir, announce: impl Fn(&str)) -> Result<usize> {
    let mut running = Vec::new();
    for namespace in entries(&dir.pods())? {
        for folder in entries(&namespace)? {
            let [namespace, pod] = [&namespace, &folder]
                .map(|path| path.file_name().unwrap_or_default().display().to_string());
            let files = PodFiles::new(folder, dir.log(&namespace, &pod));
            let adopted = Process::adopt(&files).await;
            if let Some((process, _)) = adopted.with_context(|| format!("cannot stop {pod}"))? {
                running.push((pod, process, files));
            }
        }
    }
    let mut stopping = JoinSet::new();
    for (pod, mut process, files) in running {
        announce(&pod);
        stopping.spawn(async move {
            process.terminate(GRACE_PERIOD).await;
            files.clear_record();
        });
    }
    Ok(stopping.join_all().await.len())
}
