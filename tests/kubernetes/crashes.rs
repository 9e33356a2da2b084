//! Test fixture: fails a test in which a member or the operator crashed.

use std::io::BufReader;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use quorate_faults::{CrashCause, CrashLog, MemberCrash};
use serde_json::Value;

/// The namespaces in which the running test causes fatal errors, each with a part of the message.
static EXPECTED: Mutex<Vec<(String, &str)>> = Mutex::new(Vec::new());

/// Declares that the test makes members in this namespace exit with an error that contains
/// `message`. A panic or any other error still fails it.
pub fn expect_fatal_errors(namespace: &str, message: &'static str) {
    let mut expected = EXPECTED.lock().unwrap_or_else(PoisonError::into_inner);
    expected.push((namespace.to_owned(), message));
}

/// Watches the pods of all namespaces.
pub struct CrashWatch {
    kubectl: Arc<Mutex<Kubectl>>,
    thread: JoinHandle<CrashLog>,
}

#[derive(Default)]
struct Kubectl {
    child: Option<Child>,
    is_stopped: bool,
}

impl Kubectl {
    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl CrashWatch {
    /// Starts the watch. `kubectl` is that program for the cluster, without a subcommand.
    pub fn start(mut kubectl: Command) -> Self {
        kubectl.args([
            "get",
            "pods",
            "--all-namespaces",
            "--watch",
            "--output=json",
        ]);
        kubectl
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let shared = Arc::<Mutex<Kubectl>>::default();
        let running = Arc::clone(&shared);
        let thread = std::thread::spawn(move || {
            let mut log = CrashLog::default();
            // The API server ends a watch after a while, and some tests restart it.
            loop {
                let mut running = running.lock().unwrap();
                running.kill();
                if running.is_stopped {
                    return log;
                }
                let child = running
                    .child
                    .insert(kubectl.spawn().expect("kubectl starts"));
                let output = BufReader::new(child.stdout.take().expect("it is piped"));
                drop(running);
                let pods = serde_json::Deserializer::from_reader(output).into_iter::<Value>();
                for pod in pods.map_while(Result::ok).filter(runs_quorate) {
                    log.observe(&pod);
                }
                std::thread::sleep(Duration::from_millis(500));
            }
        });
        Self {
            kubectl: shared,
            thread,
        }
    }

    /// Ends the watch, and describes the crashes that the test did not cause.
    pub fn stop(self) -> Vec<String> {
        let mut kubectl = self.kubectl.lock().unwrap_or_else(PoisonError::into_inner);
        kubectl.is_stopped = true;
        kubectl.kill();
        drop(kubectl);
        let Ok(log) = self.thread.join() else {
            return vec!["the watch of the pods has failed".to_owned()];
        };
        let expected =
            std::mem::take(&mut *EXPECTED.lock().unwrap_or_else(PoisonError::into_inner));
        let is_expected = |crash: &MemberCrash| {
            expected.iter().any(|(namespace, message)| {
                *namespace == crash.namespace && crash.message.contains(message)
            })
        };
        let unexpected = log
            .crashes()
            .filter(|it| it.cause == CrashCause::Bug || !is_expected(it));
        unexpected
            .map(|it| format!("{}/{it}", it.namespace))
            .collect()
    }
}

/// An external cluster also has other pods, and jobs and WebApps may exit with any code.
fn runs_quorate(pod: &Value) -> bool {
    let name = pod["metadata"]["labels"]["app.kubernetes.io/name"].as_str();
    let mut containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    matches!(name, Some("quorate-operator" | "quorate-net"))
        || containers.any(|container| container["name"] == "member")
}
