//! Tests of the `quorate` commands and flags that mirror kubectl's.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::json;

use crate::fixture::{Host, KIND};

const RESOURCE: &str = "raftcluster/fake";
const FIRST_POD: &str = "statefulset.kubernetes.io/pod-name=fake-rcl-0";

/// A background command, killed when the test ends.
struct Background(Child);

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn config_map(host: &Host, value: &str) -> String {
    let file = host.folder.path().join("map.json");
    let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "map" }, "data": { "key": value } });
    fs::write(&file, map.to_string()).unwrap();
    file.display().to_string()
}

#[test]
fn help_version_and_dry_run_work_without_up() {
    let host = Host::new();
    assert_eq!(
        host.ok("help", &["rollout", "undo"]),
        host.ok("rollout", &["undo", "--help"])
    );
    let version = format!("Client Version: v{}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(host.ok("version", &[]), version);
    let file = config_map(&host, "a");
    assert_eq!(
        host.ok("apply", &["--dry-run", "-f", &file]),
        "configmap/map created (dry run)\n"
    );
    let error = host.fails("apply", &["--dry-run=server", "-f", &file]);
    assert!(error.contains("no `quorate up` runs"), "{error}");
    let even = host.manifest(4);
    host.fails("apply", &["--dry-run", "-f", even.to_str().unwrap()]);
    assert!(!host.state().exists());
}

#[test]
fn bash_completes_commands_and_flags() {
    let script = Host::new().ok("completion", &["bash"]);
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("script"), script).unwrap();
    let complete = |line: &str| {
        let call = format!(
            "source ./script; COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             _quorate quorate \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[*]}}\""
        );
        let mut bash = Command::new("bash");
        let output = bash.args(["-c", &call]).current_dir(&folder).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(complete("quorate rollout u"), "undo\n");
    assert_eq!(complete("quorate get --wa"), "--watch\n");
    assert_eq!(complete("quorate _"), "\n");
}

#[test]
fn get_and_delete_select_by_category_name_and_label() {
    let mut host = Host::new();
    host.start_three();
    let all = host.ok("get", &["all", "-o", "name"]);
    let table = host.ok("get", &["all"]);
    for name in [
        "raftcluster.quorate.dev/fake",
        "pod/fake-rcl-2",
        "service/fake-rcl-client",
        "statefulset.apps/fake-rcl",
    ] {
        assert!(all.lines().any(|line| line == name), "{all}");
        assert!(table.contains(&format!("\n{name} ")), "{table}");
    }
    // The printed names are valid arguments.
    let names: Vec<_> = all.lines().chain(["-o", "name"]).collect();
    assert_eq!(host.ok("get", &names), all);
    assert_eq!(host.json(&["po,svc"])["kind"], "List");

    assert_eq!(
        host.ok("get", &["po", "-l", FIRST_POD, "-o", "name"]),
        "pod/fake-rcl-0\n"
    );
    assert_eq!(host.ok("get", &["po", "-l", "none", "-o", "name"]), "");
    let template = r#"jsonpath={range .items[1:]}{.metadata.labels.app\.kubernetes\.io/instance}:{.metadata.name}{"\n"}{end}"#;
    assert_eq!(
        host.ok("get", &["po", "-o", template]),
        "fake:fake-rcl-1\nfake:fake-rcl-2\n"
    );
    assert!(
        host.fails("get", &["po", "fake-rcl-0", "none"])
            .contains("none not found")
    );
    assert!(
        host.fails("get", &["po", "fake-rcl-0", "-l", "a"])
            .contains("not both")
    );

    assert_eq!(
        host.ok("delete", &["po", "-l", FIRST_POD]),
        "pod/fake-rcl-0 deleted\n"
    );
    host.ok("delete", &["all", "-l", "!none"]);
    assert_eq!(host.ok("get", &["quorate", "-o", "name"]), "");
    assert!(host.ok("version", &[]).contains("\nServer Version: v"));
}

#[test]
fn a_dry_run_reports_the_change_and_stores_nothing() {
    let mut host = Host::new();
    host.start_three();
    let manifest = host.manifest(5);
    for (mode, suffix) in [
        ("--dry-run=client", "dry run"),
        ("--dry-run=server", "server dry run"),
    ] {
        assert_eq!(
            host.ok("apply", &[mode, "-f", manifest.to_str().unwrap()]),
            format!("{RESOURCE} configured ({suffix})\n  members 3 -> 5\n")
        );
    }
    let manifest = host.manifest_with("storage: {size: 1Gi}");
    let error = host.fails("apply", &["--dry-run", "-f", manifest.to_str().unwrap()]);
    assert!(error.contains("storage.size can only grow"), "{error}");
    assert_eq!(host.json(&[RESOURCE])["metadata"]["generation"], 1);
}

#[test]
fn watch_and_wait_follow_an_object_from_creation_to_deletion() {
    let mut host = Host::new();
    host.start_three();
    let log = host.folder.path().join("watch");
    let mut watch = host.command("get");
    watch.args(["cm", "-w", "-o", "jsonpath={.data.key}"]);
    let _watch = Background(
        watch
            .stdout(fs::File::create(&log).unwrap())
            .spawn()
            .unwrap(),
    );
    let step = |goal: &str, change: &dyn Fn() -> String, watched: &str| {
        let error = host.fails("wait", &["cm/map", goal, "--timeout=0"]);
        assert!(error.contains("timed out"), "{error}");
        let mut wait = host.command("wait");
        wait.args(["cm/map", goal]).stdout(Stdio::null());
        let mut wait = Background(wait.spawn().unwrap());
        change();
        assert!(wait.0.wait().unwrap().success(), "{goal}");
        host.wait_for(watched, Duration::from_secs(20), |_| {
            (fs::read_to_string(&log).unwrap() == watched).then_some(())
        });
    };
    let apply = |value| host.ok("apply", &["-f", &config_map(&host, value)]);
    step("--for=create", &|| apply("a"), "a\n");
    step("--for=jsonpath={.data.key}=b", &|| apply("b"), "a\nb\n");
    step(
        "--for=delete",
        &|| host.ok("delete", &["cm/map"]),
        "a\nb\nb\n",
    );

    let ready = "--for=condition=Ready";
    assert_eq!(
        host.ok("wait", &["po", "--all", ready])
            .matches(" condition met\n")
            .count(),
        3
    );
    // Fake members never elect a leader.
    let error = host.fails("wait", &[RESOURCE, ready, "--timeout=300ms"]);
    assert!(
        error.contains("timed out waiting for raftcluster.quorate.dev/fake"),
        "{error}"
    );
    assert!(
        host.fails("wait", &[KIND, "none", ready])
            .contains("not found")
    );
    assert!(host.fails("wait", &[KIND, ready]).contains("--all"));
}

/// With a real member, because only a revision that was Ready can be restored.
#[test]
fn restart_and_undo_replace_the_pod_through_the_operator() {
    let mut host = Host::new();
    let manifest = host.manifest(1);
    let file = manifest.to_str().unwrap();
    host.start(&["-f", file]);
    host.wait_running(1);
    let ready_pod = || {
        host.ok(
            "wait",
            &["-f", file, "--for=condition=Ready", "--timeout=2m"],
        );
        host.json(&["pod/fake-rcl-0"])["metadata"].take()
    };
    let first = ready_pod();
    assert!(
        host.fails("rollout", &["undo", RESOURCE])
            .contains("no earlier revision")
    );
    assert!(
        host.fails("rollout", &["restart", "pod/fake-rcl-0"])
            .contains("no rollouts")
    );

    assert_eq!(
        host.ok("rollout", &["restart", RESOURCE]),
        format!("{RESOURCE} restarted\n")
    );
    let watched = host.ok("rollout", &["status", RESOURCE, "--timeout=2m"]);
    assert!(watched.contains("no rollout in progress"), "{watched}");
    let second = host.json(&["pod/fake-rcl-0"])["metadata"].take();
    assert_ne!(second["uid"], first["uid"]);
    // Applying the manifest again causes no second restart.
    assert_eq!(
        host.ok("apply", &["-f", file]),
        format!("{RESOURCE} unchanged\n")
    );

    assert!(
        host.ok("rollout", &["undo", RESOURCE])
            .contains("rolled back")
    );
    let revisions = [first, second, ready_pod()]
        .map(|mut pod| pod["labels"]["controller-revision-hash"].take());
    assert_ne!(revisions[0], revisions[1]);
    assert_eq!(revisions[0], revisions[2]);

    host.manifest_with("{members: 1, paused: true}");
    host.ok("apply", &["-f", file]);
    for command in ["restart", "undo"] {
        assert!(
            host.fails("rollout", &[command, RESOURCE])
                .contains("is paused")
        );
    }
}
