//! Tests of `quorate up` on state folders (data directories) that were moved, copied or damaged.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::fixture::{Host, KIND, addresses, is_alive, signal};

fn pids(members: &[(String, i32)]) -> Vec<i32> {
    members.iter().map(|(_, pid)| *pid).collect()
}

#[test]
fn members_of_a_moved_folder_are_restarted_at_the_new_path() {
    let mut host = Host::new();
    let before = host.start_three();
    host.signal_up(Signal::KILL);
    host.wait_up();
    let (manifest, image) = (host.manifest(3), host.image("healthy"));
    let (first, second) = (host.state(), host.folder.path().join("second"));
    fs::rename(&first, &second).unwrap();

    // The members still use the old path, so no other `up` may.
    let printed = host.fails("up", &["-f", manifest.to_str().unwrap(), "--image", &image]);
    let named = before
        .iter()
        .all(|(_, pid)| printed.contains(&pid.to_string()));
    assert!(
        named && printed.contains(second.to_str().unwrap()),
        "{printed}"
    );

    host.use_state("second");
    host.start(&["--image", &image]);
    host.wait_for("their end", Duration::from_secs(10), |_| {
        before.iter().all(|(_, pid)| !is_alive(*pid)).then_some(())
    });
    let after = host.wait_running(3);
    assert!(pids(&after).iter().all(|pid| !pids(&before).contains(pid)));
    assert!(
        host.up_output().contains("killed and restarted"),
        "{}",
        host.up_output()
    );
    host.wait_for(
        "six starts in the new place",
        Duration::from_secs(5),
        |host| (host.starts().len() == 6).then_some(()),
    );
    assert!(host.starts().iter().all(|start| start.starts_with("START")));
    for claim in host.json(&["pvc"])["items"].as_array().unwrap() {
        let folder = claim["metadata"]["annotations"]["quorate.dev/folder"]
            .as_str()
            .unwrap();
        assert!(Path::new(folder).starts_with(&second), "{folder}");
    }

    // The old path is free for another `up`, which gets its own addresses.
    let mut other = Host::new();
    other.use_state(first.to_str().unwrap());
    other.start_three();
    assert!(addresses(&host.pods()).is_disjoint(&addresses(&other.pods())));
}

#[test]
fn up_exits_when_its_folder_is_moved() {
    let mut host = Host::new();
    let members = host.start_three();
    let (first, second) = (host.state(), host.folder.path().join("second"));
    fs::rename(&first, &second).unwrap();
    fs::create_dir(&first).unwrap();
    assert!(!host.wait_up().success());
    assert!(members.iter().all(|(_, pid)| !is_alive(*pid)));
    let written = Command::new("find")
        .arg(&first)
        .args(["-mindepth", "1"])
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&written.stdout), "");
    assert!(
        host.up_output().contains("was moved"),
        "{}",
        host.up_output()
    );

    let image = host.image("healthy");
    host.use_state("second");
    host.start(&["--image", &image]);
    host.wait_running(3);
}

#[test]
fn a_copied_folder_is_refused_without_allow_copy() {
    let mut host = Host::new();
    host.start_three();
    host.signal_up(Signal::TERM);
    host.wait_up();
    let (original, copy) = (host.state(), host.folder.path().join("copy"));
    let copied = Command::new("cp")
        .arg("-a")
        .args([&original, &copy])
        .status()
        .unwrap();
    assert!(copied.success());
    let image = host.image("healthy");
    host.use_state("copy");
    let printed = host.fails("up", &["--image", &image]);
    assert!(
        printed.contains(&format!("is a copy of {}", original.display())),
        "{printed}"
    );
    assert_eq!(host.starts().len(), 3);
    assert!(printed.contains("--allow-copy"), "{printed}");
    host.start(&["--image", &image, "--allow-copy"]);
    host.wait_running(3);
    let kept: Vec<Value> = fs::read_dir(original.join("objects/pods/default"))
        .unwrap()
        .map(|file| serde_json::from_slice(&fs::read(file.unwrap().path()).unwrap()).unwrap())
        .collect();
    assert!(addresses(&host.pods()).is_disjoint(&addresses(&kept)));
}

#[test]
fn a_restored_backup_opens_once_the_members_of_the_lost_folder_are_gone() {
    let mut host = Host::new();
    let members = host.start_three();
    let uid = |host: &Host| host.json(&[KIND, "fake"])["metadata"]["uid"].clone();
    let before = uid(&host);
    host.signal_up(Signal::KILL);
    host.wait_up();
    let (state, backup) = (host.state(), host.folder.path().join("backup"));
    let copied = Command::new("cp")
        .arg("-a")
        .args([&state, &backup])
        .status();
    assert!(copied.unwrap().success());
    fs::remove_dir_all(&state).unwrap();
    fs::rename(&backup, &state).unwrap();

    let image = host.image("healthy");
    let printed = host.fails("up", &["--image", &image]);
    for pid in pids(&members) {
        signal(pid, Signal::KILL);
    }
    let is_named = |pid: &i32| printed.contains(&pid.to_string());
    assert!(pids(&members).iter().all(is_named), "{printed}");
    host.wait_for("their end", Duration::from_secs(10), |_| {
        members.iter().all(|(_, pid)| !is_alive(*pid)).then_some(())
    });
    host.start(&["--image", &image]);
    host.wait_running(3);
    assert_eq!(uid(&host), before);
    host.wait_for("the notice", Duration::from_secs(10), |host| {
        host.up_output()
            .contains("restored from a backup")
            .then_some(())
    });
}

#[test]
fn a_folder_with_truncated_files_runs_and_reports_the_losses() {
    let mut host = Host::new();
    let before = host.start_three();
    let uid = |host: &Host| host.json(&[KIND, "fake"])["metadata"]["uid"].clone();
    let identity = uid(&host);
    host.signal_up(Signal::KILL);
    host.wait_up();
    let image = host.image("healthy");
    let manifest = host.manifest(3);
    let mut torn = Vec::new();
    for (sort, name) in [
        ("pods", "fake-rcl-0"),
        ("statefulsets", "fake-rcl"),
        ("services", "fake-rcl-peers"),
        ("raftclusters", "fake"),
    ] {
        let folder = host.state().join("objects").join(sort).join("default");
        let file = folder.join(format!("{name}.json"));
        let file = if file.exists() {
            file
        } else {
            fs::read_dir(&folder)
                .unwrap()
                .next()
                .unwrap()
                .unwrap()
                .path()
        };
        fs::write(&file, "").unwrap();
        torn.push((sort, file));
    }
    fs::write(host.state().join("subnet"), "").unwrap();
    // An `up` with another manifest runs. Only the damaged resource waits, and its members keep running.
    let other = host.folder.path().join("map.yaml");
    fs::write(&other, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {a: b}\n---\napiVersion: quorate.dev/v1alpha1\nkind: RaftCluster\nmetadata: {name: other}\nspec: {members: 1}\n").unwrap();
    host.start(&["-f", other.to_str().unwrap(), "--image", &image]);
    host.wait_for(
        "a notice for each truncated file",
        Duration::from_secs(10),
        |host| {
            let printed = host.up_output();
            torn.iter()
                .all(|(sort, _)| printed.contains(&format!("{sort} default/")))
                .then_some(())
        },
    );
    host.wait_for("the other", Duration::from_secs(20), |host| {
        host.pods()
            .iter()
            .any(|pod| pod["metadata"]["name"] == "other-rcl-0")
            .then_some(())
    });
    assert!(before[1..].iter().all(|(_, pid)| is_alive(*pid)));
    let applied = host.ok("apply", &["-f", manifest.to_str().unwrap()]);
    assert_eq!(applied, format!("{KIND}/fake created\n"));
    assert_eq!(uid(&host), identity);
    host.wait_running(4);
    assert!(host.starts().iter().all(|start| start.starts_with("START")));
}
