//! Tests that a cut-off region that lost its volume is not backed up, and costs no good backup.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::store::{DEADLINE, KIND, NAME, Store, manifest, url};
use crate::test_lock::lock_machine;

const KEYS: usize = 1523;

/// Waits until eu, us and ap report these numbers of keys and of unreachable peers, and the operator sees the latter.
fn wait_reported(store: &Store, expected: [(usize, usize); 3]) -> Result<()> {
    store
        .up
        .wait("the members report their state", DEADLINE, || {
            let members = store.resource()?["status"]["members"].take();
            for (region, (keys, unreachable)) in ["eu", "us", "ap"].into_iter().zip(expected) {
                let is_seen = |it: &Value| {
                    it["region"] == region
                        && it["unreachable"].as_array().map_or(0, Vec::len) == unreachable
                };
                ensure!(
                    members.as_array().into_iter().flatten().any(is_seen),
                    "{members}"
                );
                let command = format!(
                    "curl -fsS -m 10 http://{}:7073/status",
                    store.member(region)?.address
                );
                let own = serde_json::from_str::<Value>(&store.sh(&command)?)?["own"].take();
                ensure!(
                    own["keys"] == keys
                        && own["unreachable"].as_array().map(Vec::len) == Some(unreachable),
                    "{own}"
                );
            }
            Ok(true)
        })
}

fn back_up(store: &Store) -> Result<String> {
    Ok(store
        .sh("timeout 120 quorate backup create geostore/demo")?
        .trim()
        .into())
}

#[test]
fn an_empty_cut_off_region_is_not_backed_up_and_the_good_backup_stays() -> Result<()> {
    quorate_requirements::require!(IPTABLES);
    let (_lock, folder) = (lock_machine(), tempfile::tempdir()?);
    let volume = json!({ "claimName": "backups" });
    let store = Store::start(
        folder.path(),
        &json!({ "backup": { "volume": volume, "keep": 1 } }),
    )?;
    let eu = store.member("eu")?;
    let expected = store.fill(&url(&eu), "x-", KEYS, 64)?;
    wait_reported(&store, [(KEYS, 0); 3])?;
    let good = back_up(&store)?;

    let cut = store.cut_off("eu")?;
    let erase = format!("cd '{}' && rm -r -- *", store.volume(&eu).display());
    store
        .up
        .while_killed(&[eu], DEADLINE, || store.sh(&erase))?;
    wait_reported(&store, [(0, 2), (KEYS, 1), (KEYS, 1)])?;
    let suspect = back_up(&store)?;
    for source in ["geostore/demo", "./state/volumes/default/backups"] {
        let listed = store.sh(&format!(
            "quorate backup list {source} | awk 'NR > 1 {{ print $1, $NF }}'"
        ))?;
        ensure!(
            listed == format!("{good} Good\n{suspect} Suspect\n"),
            "{listed}"
        );
    }
    ensure!(store.sh("quorate get events")?.contains("BackupSuspect"));
    cut.heal()?;

    store.up.run(&["delete", KIND, NAME])?;
    for (name, backup) in [("good", good), ("suspect", suspect)] {
        let mut restored = manifest(
            &json!({ "regions": [{ "name": "eu" }], "restoreFrom": { "name": backup, "volume": volume } }),
        );
        restored["metadata"]["name"] = json!(name);
        store.apply(&[restored])?;
    }
    for name in ["good", "suspect"] {
        store.up.wait_ready(KIND, name, DEADLINE)?;
        store.wait_values(&store.up.endpoints(KIND, name)?, "x-", &expected)?;
    }
    Ok(())
}
