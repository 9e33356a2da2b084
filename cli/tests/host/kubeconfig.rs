//! `quorate -k` against a scripted API server: kubeconfigs, refusals and broken streams.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;

/// Stands for a response that never comes.
const SILENCE: u16 = 0;

struct FakeCluster {
    folder: TempDir,
    url: String,
    /// The head of each request.
    requests: Arc<Mutex<Vec<String>>>,
}

impl FakeCluster {
    /// `respond` maps the head of a request to a status and a body.
    fn start(mut respond: impl FnMut(&str) -> (u16, String) + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let cluster = Self {
            folder: TempDir::new().unwrap(),
            url,
            requests: Arc::default(),
        };
        let requests = Arc::clone(&cluster.requests);
        std::thread::spawn(move || {
            let mut unanswered = Vec::new();
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = lines
                    .take_while(|line| !line.is_empty())
                    .collect::<Vec<_>>()
                    .join("\n");
                let (code, body) = respond(&head);
                requests.lock().unwrap().push(head);
                if code == SILENCE {
                    unanswered.push(stream);
                    continue;
                }
                let _ = write!(
                    stream,
                    "HTTP/1.1 {code} X\r\nconnection: close\r\n\r\n{body}"
                );
            }
        });
        cluster.configure(json!({ "server": cluster.url }), json!({}));
        cluster
    }

    fn scripted(responses: Vec<(u16, Value)>) -> Self {
        let mut responses = responses.into_iter();
        Self::start(move |_| {
            let (code, body) = responses
                .next()
                .unwrap_or((400, json!("unexpected request")));
            (code, format!("{body}\n"))
        })
    }

    fn configure(&self, cluster: Value, user: Value) {
        let first = json!({ "current-context": "", "users": [{ "name": "u", "user": user }] });
        let second = json!({
            "current-context": "staging",
            "clusters": [{ "name": "c", "cluster": cluster }],
            "contexts": [{ "name": "staging", "context": { "cluster": "c", "user": "u", "namespace": "team" } }],
        });
        fs::write(self.folder.path().join("first"), first.to_string()).unwrap();
        fs::write(self.folder.path().join("second"), second.to_string()).unwrap();
    }

    /// Asserts that standard output, followed by standard error, contains `expected`.
    fn expect(&self, arguments: &str, expected: &str) -> String {
        let output = Command::new(env!("CARGO_BIN_EXE_quorate"))
            .arg("-k")
            .args(arguments.split(' '))
            .current_dir(self.folder.path())
            .env_clear()
            .envs([
                ("KUBECONFIG", "first:missing::second"),
                ("NO_PROXY", "a,"),
                ("HTTPS_PROXY", &self.url),
                ("HTTP_PROXY", &self.url),
            ])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains(expected), "{arguments}: {text}");
        text
    }

    fn request(&self, index: usize) -> String {
        self.requests.lock().unwrap()[index].clone()
    }
}

fn pod(version: &str) -> Value {
    json!({ "metadata": { "name": "a", "namespace": "team", "uid": "u", "resourceVersion": version } })
}

fn list(version: &str, items: &[Value]) -> Value {
    json!({ "apiVersion": "v1", "kind": "PodList", "metadata": { "resourceVersion": version }, "items": items })
}

fn forbidden() -> (u16, Value) {
    (403, json!({ "message": "User \"u\" cannot" }))
}

#[test]
fn merged_files_and_an_exec_plugin_work_and_errors_show_no_secret() {
    let cluster = FakeCluster::scripted(vec![(200, list("1", &[pod("1")]))]);
    let use_plugin = |script: &str| {
        let env = json!([{ "name": "KEY", "value": "hunter2" }]);
        let exec = json!({ "command": "/bin/sh", "args": ["-c", script], "env": env });
        cluster.configure(json!({ "server": cluster.url }), json!({ "exec": exec }));
    };
    use_plugin(r#"printf '{"status":{"token":"%s"}}' $KEY"#);
    cluster.expect("get pods -o name", "pod/a\n");
    assert!(
        cluster
            .request(0)
            .starts_with("GET /api/v1/namespaces/team/pods?")
    );
    assert!(cluster.request(0).contains("Bearer hunter2"));
    cluster.expect("get pods --context other", "one of staging");

    let fails = |cause| assert!(!cluster.expect("get pods", cause).contains("hunter2"));
    for script in ["echo $KEY; exit 1", "echo $KEY"] {
        use_plugin(script);
        fails("the exec plugin");
    }
    let proxy = cluster.url.replace("//", "//user:hunter2@");
    cluster.configure(
        json!({ "server": cluster.url, "proxy-url": proxy }),
        json!({}),
    );
    fails("through the proxy");
    assert!(cluster.request(1).starts_with("CONNECT "));
    fs::write(
        cluster.folder.path().join("first"),
        "users: [{token: hunter2",
    )
    .unwrap();
    fails("first is malformed");
}

#[test]
fn a_refusal_names_its_cause() {
    let cluster = FakeCluster::scripted(vec![
        (404, json!("page not found")),
        (401, json!({})),
        forbidden(),
        (200, pod("1")),
        forbidden(),
    ]);
    cluster.expect("get cache/a", "no CRD caches.quorate.dev");
    cluster.expect("get all", "log in again");
    cluster.expect(
        "get pods -A",
        "missing permission: list pods at the cluster scope",
    );
    cluster.expect(
        "logs a -n b",
        "missing permission: get pods/log in namespace",
    );
}

#[test]
fn a_watch_resumes_and_lists_again_after_its_version_expires() {
    let cluster = FakeCluster::scripted(vec![
        (200, list("1", &[pod("1")])),
        (200, json!({ "type": "MODIFIED", "object": pod("2") })),
        (200, json!({ "type": "ERROR", "object": { "code": 410 } })),
        (500, json!({})),
        (200, list("9", &[])),
    ]);
    cluster.expect(
        "wait pod/a --for=delete --timeout=2m",
        "pod/a condition met",
    );
    assert!(cluster.request(2).contains("resourceVersion=2 "));
}

#[test]
fn a_user_who_may_only_get_an_object_can_wait_for_it() {
    let cluster = FakeCluster::scripted(vec![
        forbidden(),
        (404, json!({})),
        forbidden(),
        (200, pod("1")),
    ]);
    cluster.expect(
        "wait pod/a --for=create --timeout=2m",
        "pod/a condition met",
    );
}

#[test]
fn a_reopened_log_repeats_no_line() {
    let line = |n: u8| format!("2026-01-01T00:00:00.{n}Z line {n}\n");
    let mut logs = [line(1), line(1) + &line(2), line(1) + &line(2) + &line(3)].into_iter();
    let cluster = FakeCluster::start(move |request| {
        if request.contains("/log?") {
            logs.next().map_or((403, String::new()), |log| (200, log))
        } else if request.contains("/pods/a") {
            (200, pod("1").to_string())
        } else {
            (200, list("1", &[pod("1")]).to_string())
        }
    });
    let text = cluster.expect("logs a -f --tail=0", "pods/log");
    assert!(text.starts_with("line 2\nline 3\nquorate: "), "{text}");
}

#[test]
fn the_logs_of_a_dead_node_are_awaited_together_and_name_that_node() {
    let pods = [("s-0", "dead"), ("s-1", "alive"), ("s-2", "dead")].map(|(name, node)| {
        let metadata = json!({ "name": name, "namespace": "team", "labels": { "set": "s" } });
        json!({ "metadata": metadata, "spec": { "nodeName": node } })
    });
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": { "name": "s", "namespace": "team" },
        "spec": { "selector": { "matchLabels": { "set": "s" } } },
    });
    let (asked, times) = mpsc::channel();
    let cluster = FakeCluster::start(move |request| {
        let is_named = |pod: &&Value| request.contains(pod["metadata"]["name"].as_str().unwrap());
        let path = request.lines().next().unwrap();
        match pods.iter().find(is_named) {
            _ if path.contains("/s-1/log?") => (200, "a line\n".into()),
            _ if path.contains("/log?") => {
                asked.send(Instant::now()).unwrap();
                (SILENCE, String::new())
            }
            _ if path.contains("/pods?") => (200, list("1", &pods).to_string()),
            Some(pod) if path.contains("/pods/") => (200, pod.to_string()),
            _ => (200, set.to_string()),
        }
    });
    let text = cluster.expect("logs statefulset/s", "[s-1] a line\n");
    for pod in ["s-0", "s-2"] {
        let error = format!("{pod}: no response from its node dead within 15 s");
        assert!(text.contains(&error), "{text}");
    }
    let times = Vec::from_iter(times.try_iter());
    assert!(times[1] - times[0] < Duration::from_secs(10));
}
