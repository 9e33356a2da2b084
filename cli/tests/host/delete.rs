//! Tests of `quorate delete` with several targets.

use std::process::Stdio;
use std::time::Duration;

use crate::fixture::{Host, name};

#[test]
fn data_is_deleted_with_its_resource_only_after_a_confirmation() {
    let mut host = Host::new();
    host.start_three();
    let run = |verb: &str, arguments: &[&str]| host.command(verb).args(arguments).output().unwrap();
    let manifest = host.manifest_with("storage: {retention: {whenDeleted: Delete}}");
    assert!(
        run("apply", &["-f", manifest.to_str().unwrap()])
            .status
            .success()
    );

    let refused = run("delete", &["raftcluster/fake"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--delete-data"));
    assert!(run("get", &["raftcluster/fake"]).status.success());
    assert!(
        run("delete", &["raftcluster/fake", "--delete-data"])
            .status
            .success()
    );
    assert!(!run("get", &["raftcluster/fake"]).status.success());
}

#[test]
fn a_claim_may_be_listed_before_its_pod() {
    let mut host = Host::new();
    host.start_three();
    let pod = host.pods().remove(0);
    let mut volumes = pod["spec"]["volumes"].as_array().unwrap().iter();
    let claim = volumes
        .find_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
        .unwrap();
    let uid = host.json(&["pvc", claim])["metadata"]["uid"].take();
    let pod = name(&pod);

    let mut delete = host
        .command("delete")
        .args([format!("pvc/{claim}"), format!("pod/{pod}")])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    host.wait_for("exit of delete", Duration::from_secs(60), |_| {
        delete.try_wait().unwrap()
    });
    let output = delete.wait_with_output().unwrap();
    assert!(output.status.success());
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        format!("persistentvolumeclaim/{claim} deleted\npod/{pod} deleted\n")
    );

    host.wait_running(3);
    assert_ne!(host.json(&["pvc", claim])["metadata"]["uid"], uid);
}
