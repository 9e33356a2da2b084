//! Finds the members that exited by themselves. Their host restarts them, so without this check a
//! crash looks like an injected kill, and a test or a lab run can pass.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_resource_client::{Query, ResourceClient, WatchEvent};
use serde_json::Value;
use tokio::task::JoinSet;

/// Why a process exited without being stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashCause {
    /// A panic, or a signal such as SIGSEGV. No fault excuses it.
    Bug,
    /// The member refused its settings, its disk or its data.
    FatalError,
}

impl CrashCause {
    /// Classifies an exit code, in which signal N is 128 + N. It is `None` after a graceful
    /// shutdown or a kill. `docs/reference/member.md` lists the members' codes.
    pub fn of(exit_code: i64) -> Option<Self> {
        const PANIC: i64 = 101;
        // SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE and SIGSEGV.
        const SIGNALS: [i64; 6] = [4, 5, 6, 7, 8, 11];
        match exit_code {
            PANIC => Some(Self::Bug),
            code if SIGNALS.contains(&(code - 128)) => Some(Self::Bug),
            // The codes of sysexits.h.
            64..=78 => Some(Self::FatalError),
            _ => None,
        }
    }
}

/// An exit that neither a graceful shutdown nor a kill explains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberCrash {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub pod: String,
    /// The exit code, as Kubernetes reports it.
    pub exit_code: i64,
    /// What the exit code means.
    pub cause: CrashCause,
    /// The last line of the process's log, if the host kept it.
    pub message: String,
}

impl fmt::Display for MemberCrash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} exited with code {}", self.pod, self.exit_code)?;
        if !self.message.is_empty() {
            write!(f, ": {}", self.message)?;
        }
        Ok(())
    }
}

/// The crashes in successive states of pods. A pod shows only its latest exit, so every state
/// must be observed.
#[derive(Debug, Default)]
pub struct CrashLog {
    /// By the pod's UID, the container and the time of the exit.
    crashes: BTreeMap<[String; 3], MemberCrash>,
}

impl CrashLog {
    /// Records the crashes that a pod's status shows.
    pub fn observe(&mut self, pod: &Value) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (metadata, containers) = (&pod["metadata"], &pod["status"]["containerStatuses"]);
        for container in containers.as_array().into_iter().flatten() {
            for exit in ["state", "lastState"].map(|state| &container[state]["terminated"]) {
                let Some(exit_code) = exit["exitCode"].as_i64() else {
                    continue;
                };
                let Some(cause) = CrashCause::of(exit_code) else {
                    continue;
                };
                let log = text(&exit["message"]);
                let crash = MemberCrash {
                    namespace: text(&metadata["namespace"]),
                    pod: text(&metadata["name"]),
                    exit_code,
                    cause,
                    message: log.trim_end().lines().last().unwrap_or("").to_owned(),
                };
                let key = [&metadata["uid"], &container["name"], &exit["finishedAt"]].map(text);
                self.crashes.insert(key, crash);
            }
        }
    }

    /// The crashes so far, each once.
    pub fn crashes(&self) -> impl Iterator<Item = &MemberCrash> {
        self.crashes.values()
    }
}

/// Watches pods for crashes until it is dropped.
pub struct CrashWatch {
    log: Arc<Mutex<Result<CrashLog, String>>>,
    /// The crashes that the pods showed when the watch began.
    earlier: CrashLog,
    _tasks: JoinSet<()>,
}

impl CrashWatch {
    /// Starts to watch the pods of these queries.
    ///
    /// # Errors
    /// The pods cannot be listed.
    pub async fn start(client: &ResourceClient, queries: Vec<Query>) -> anyhow::Result<Self> {
        let log = Arc::new(Mutex::new(Ok(CrashLog::default())));
        let mut earlier = CrashLog::default();
        let mut tasks = JoinSet::new();
        for query in queries {
            let mut watch = client.watch(query);
            watch.next().await?;
            watch.objects().for_each(|pod| earlier.observe(pod));
            let log = Arc::clone(&log);
            tasks.spawn(async move {
                loop {
                    let events = watch.next().await;
                    let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
                    match (events, &mut *log) {
                        (Ok(events), Ok(log)) => {
                            for WatchEvent::Applied(pod) | WatchEvent::Deleted(pod) in &events {
                                log.observe(pod);
                            }
                        }
                        (Err(error), _) => return *log = Err(error.to_string()),
                        (Ok(_), Err(_)) => return,
                    }
                }
            });
        }
        Ok(Self {
            log,
            earlier,
            _tasks: tasks,
        })
    }

    /// The crashes since the watch began.
    ///
    /// # Errors
    /// The watch has failed, so that it may have missed a crash.
    pub fn crashes(&self) -> anyhow::Result<Vec<MemberCrash>> {
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        let log =
            (log.as_ref()).map_err(|error| anyhow::anyhow!("cannot watch the pods: {error}"))?;
        let new = (log.crashes.iter()).filter(|(key, _)| !self.earlier.crashes.contains_key(*key));
        Ok(new.map(|(_, crash)| crash.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn kills_and_graceful_shutdowns_are_not_crashes() {
        for code in [0, 1, 128 + 9, 128 + 15, 255] {
            assert_eq!(CrashCause::of(code), None, "{code}");
        }
        for code in [101, 128 + 6, 128 + 11] {
            assert_eq!(CrashCause::of(code), Some(CrashCause::Bug), "{code}");
        }
        for code in [64, 70, 78] {
            assert_eq!(CrashCause::of(code), Some(CrashCause::FatalError), "{code}");
        }
    }

    #[test]
    fn a_crash_is_recorded_once_and_outlasts_a_later_kill() {
        let pod = |state: &str, code: i64, time: &str| {
            let exit =
                json!({ "exitCode": code, "finishedAt": time, "message": "serving\npanicked\n" });
            json!({
                "metadata": { "name": "a-0", "uid": "1" },
                "status": { "containerStatuses": [{ "name": "member", state: { "terminated": exit } }] },
            })
        };
        let mut log = CrashLog::default();
        log.observe(&pod("state", 101, "10:00"));
        log.observe(&pod("lastState", 101, "10:00"));
        log.observe(&pod("lastState", 137, "10:01"));
        let crashes: Vec<_> = log.crashes().map(ToString::to_string).collect();
        assert_eq!(crashes, ["a-0 exited with code 101: panicked"]);
    }
}
