//! The members' configuration file. What differs from pod to pod, and every path, comes by environment instead (see
//! `members`): the file is the same for all, and the embedded host can put the paths where it likes.

use k8s_openapi::api::core::v1::ConfigMap;
use quorate_api::LogFormat;
use sha2::{Digest, Sha256};

use crate::digest::short;
use crate::pool::Pool;

/// The file's name in the ConfigMap.
pub(super) const FILE: &str = "config.yaml";

/// One ConfigMap for all revisions: a member that restarts in the middle of a roll may read the new file early, which
/// is harmless, since any two valid files can serve in one group.
pub(super) fn config_map(pool: &Pool) -> ConfigMap {
    let live = pool.program.live.iter();
    let live = live.map(|file| (file.name.to_owned(), file.content.clone()));
    ConfigMap {
        metadata: pool.meta("-config"),
        data: Some(live.chain([(FILE.to_owned(), yaml(pool))]).collect()),
        ..ConfigMap::default()
    }
}

/// A digest of what members read only when they start.
pub(super) fn hash(config: &ConfigMap) -> String {
    let mut digest = Sha256::new();
    for (name, content) in config
        .data
        .iter()
        .flatten()
        .filter(|(name, _)| *name == FILE)
    {
        digest.update(name);
        digest.update([0]);
        digest.update(content);
        digest.update([0]);
    }
    short(digest)
}

fn yaml(pool: &Pool) -> String {
    let format = match pool.logging.format {
        LogFormat::Human => "human",
        LogFormat::Json => "json",
    };
    format!(
        "cluster: \"{}\"\n{}drainTimeoutMs: {}\nlogFormat: {format}\nlogFilter: \"{}\"\n",
        pool.owner.cluster_id(),
        pool.program.config,
        drain_timeout_ms(pool),
        pool.logging.filter
    )
}

/// Requests under way may take a third of the grace period; the rest is for handing over and for closing files.
fn drain_timeout_ms(pool: &Pool) -> i64 {
    pool.pods.termination_grace_period_seconds * 1000 / 3
}
