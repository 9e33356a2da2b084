//! Kubernetes test: configuration mistakes that keep pods from running are reported in the resource's status.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::cluster::{Cluster, wait};
use crate::raft_fixture::RaftFixture;

/// Each mistake gets a Degraded message, and its reason appears in `kubectl get`.
pub fn check_mistakes_are_reported(cluster: &Cluster) -> Result<()> {
    let cluster = &cluster.create_namespace("mistakes")?;
    // A member refuses to start with an invalid certificate.
    crate::crashes::expect_fatal_errors(&cluster.namespace, "holds no certificate");
    let quota = json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": { "name": "few" },
        "spec": { "hard": { "pods": "1" } },
    });
    let garbage = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "garbage" },
        "stringData": { "tls.crt": "none", "tls.key": "none", "ca.crt": "none" },
    });
    cluster.apply(&quota)?;
    cluster.apply(&garbage)?;
    let tls = |secret: &str| json!({ "members": 1, "tls": { "secretName": secret } });
    let classless = json!({ "members": 1, "storage": { "storageClassName": "missing" } });
    for (name, spec, reason, fragment) in [
        (
            "denied",
            json!({ "members": 3 }),
            "PodDenied",
            "exceeded quota: few",
        ),
        (
            "classless",
            classless,
            "ClaimUnbound",
            "data-classless-rcl-0",
        ),
        (
            "secretless",
            tls("nowhere"),
            "BadCertificates",
            "there is no Secret `nowhere`",
        ),
        (
            "garbled",
            tls("garbage"),
            "BadCertificates",
            "tls.crt holds no certificate",
        ),
    ] {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": name }, "spec": spec,
        });
        cluster.apply(&resource)?;
        let resource = RaftFixture::new(cluster.clone(), name);
        let message = resource.wait_degraded(reason, fragment)?;
        println!("{name}: {message}");
        // A volume that binds late briefly takes precedence over other reasons.
        wait(&format!("{name} shows {reason}"), || {
            let table = cluster.kubectl(&["get", "raftcluster", name])?;
            ensure!(table.contains(reason), "{table}");
            Ok(Some(()))
        })?;
        cluster.kubectl(&["delete", "raftcluster", name])?;
        cluster.kubectl(&["delete", "resourcequota", "few", "--ignore-not-found"])?;
    }
    cluster.kubectl(&["delete", "secret", "garbage"]).map(drop)
}
