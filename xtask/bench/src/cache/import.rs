//! Measures a Cache's memory during `quorate cache import`.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_testkit::Up;
use serde_json::json;

use super::system::System;
use crate::usage;

/// Imports the source's keys into a new Cache with a log. Returns its member's peak RSS.
pub fn peak_bytes(release: &Path, source: &System, megabytes: u64) -> Result<u64> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("cache.yaml");
    let cache = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "metadata": { "name": "bench" },
        "spec": {
            "memory": format!("{megabytes}Mi"),
            "storage": { "size": format!("{}Mi", 4 * megabytes) },
            "persistence": { "appendFsync": "EverySecond" },
        },
    });
    std::fs::write(&file, cache.to_string())?;
    let file = file.to_str().context("non-UTF-8 path")?;
    let up = Up::start(
        &release.join("quorate"),
        &folder.path().join("s"),
        &["-f", file],
    )?;
    up.wait_ready("caches", "bench", Duration::from_secs(60))?;
    let url = format!("redis://{}", source.address);
    up.run(&["cache", "import", "bench", "--from", &url, "--idle=0"])?;
    usage::rss_peak(up.members()?.first().context("no member")?.pid)
}
