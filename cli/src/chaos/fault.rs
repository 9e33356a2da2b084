//! `quorate chaos run`: turns an experiment and its victims into a [`Fault`].

use std::collections::BTreeSet;

use anyhow::ensure;
use quorate_lab_plan::{Fault, FaultAction, Link};
use quorate_resource_client::Member;
use serde_json::Value;

use super::experiment::{Direction, Experiment};

/// The experiment's fault on `victims`, a subset of `pods`.
pub(super) fn resolve(
    experiment: &Experiment,
    victims: &[&Value],
    pods: &[Value],
) -> anyhow::Result<Fault> {
    if let Some(path) = &experiment.volume_path {
        victims
            .iter()
            .try_for_each(|pod| ensure_volume(pod, path))?;
    }
    let action = match &experiment.peers {
        Some((peers, direction)) => {
            FaultAction::Partition(blocked_links(victims, &peers.pick(pods)?, *direction))
        }
        None => experiment.action.clone(),
    };
    Ok(Fault::new(action, victims.iter().copied().map(node_name)))
}

/// Includes the namespace, because a partition may span several.
fn node_name(pod: &Value) -> String {
    let member = Member::of(pod);
    format!("{}/{}", member.namespace, member.name)
}

/// Fails unless a claim is mounted at this path.
fn ensure_volume(pod: &Value, mounted: &str) -> anyhow::Result<()> {
    let (metadata, spec) = (&pod["metadata"], &pod["spec"]);
    let mounts = spec["containers"][0]["volumeMounts"].as_array();
    let mut mounts = mounts.into_iter().flatten();
    let name = mounts.find(|mount| mount["mountPath"] == mounted);
    let name = name.map(|mount| &mount["name"]);
    let mut volumes = spec["volumes"].as_array().into_iter().flatten();
    let volume = volumes.find(|volume| Some(&volume["name"]) == name);
    let claim = volume.and_then(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    ensure!(
        claim.is_some(),
        "{} has no volume at {mounted}",
        metadata["name"]
    );
    Ok(())
}

fn blocked_links(victims: &[&Value], others: &[&Value], direction: Direction) -> BTreeSet<Link> {
    let mut links = BTreeSet::new();
    for victim in victims {
        for other in others {
            if direction != Direction::From {
                links.insert((node_name(victim), node_name(other)));
            }
            if direction != Direction::To {
                links.insert((node_name(other), node_name(victim)));
            }
        }
    }
    // A pod on both sides can still reach itself.
    links.retain(|(from, to)| from != to);
    links
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_volume_is_found_by_its_mount_path() {
        let pod = json!({
            "metadata": { "namespace": "n" },
            "spec": {
                "containers": [{ "volumeMounts": [
                    { "name": "c", "mountPath": "/etc/c" }, { "name": "d", "mountPath": "/data" },
                ] }],
                "volumes": [
                    { "name": "c", "configMap": { "name": "c" } },
                    { "name": "d", "persistentVolumeClaim": { "claimName": "d-p-0" } },
                ],
            },
        });
        ensure_volume(&pod, "/data").unwrap();
        for other in ["/etc/c", "/etc"] {
            assert!(ensure_volume(&pod, other).is_err());
        }
    }

    #[test]
    fn a_pod_is_not_partitioned_from_itself() {
        let pods =
            ["a", "b", "c"].map(|name| json!({ "metadata": { "namespace": "n", "name": name } }));
        let all: Vec<_> = pods.iter().collect();
        let cut = |direction| {
            let links = blocked_links(&all[..1], &all, direction);
            let links = links.into_iter().map(|(from, to)| format!("{from} {to}"));
            links.collect::<Vec<_>>()
        };
        let to = ["n/a n/b", "n/a n/c"];
        let from = ["n/b n/a", "n/c n/a"];
        assert_eq!(cut(Direction::To), to);
        assert_eq!(cut(Direction::From), from);
        assert_eq!(cut(Direction::Both), [to, from].concat());
    }
}
