//! The pod supervisor of `quorate up`: like a kubelet, it keeps a pod's process running until the pod is deleted or `up` exits.

use std::future::Future;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::application::is_application;
use crate::background_build::POLL_INTERVAL;
use crate::backoff::Backoff;
use crate::folder_identity::{is_same_dir, process_env_var};
use crate::health::{Health, Prober};
use crate::images::ImageError;
use crate::launch::{
    EXIT_LOCKED, FAULT_HOOKS_VARIABLE, LaunchLocation, PodFiles, ProcessRecord, spawn,
};
use crate::logs::{record_start, termination_message};
use crate::members::poll_member;
use crate::node::{Node, RunMode};
use crate::pod_status::{ContainerState, PodReport};
use crate::process::{Exit, Process};
use crate::process_spec::{ProcessSpec, address, grace_period, prepare_process, refresh_volumes};
use crate::remove_tree::remove_tree;
use crate::state_dir::StateDir;
use crate::store::{ObjectKey, now};

/// The waiting reason of a pod whose binary is still being built.
const BUILDING: &str = "Building";
/// The waiting reason of a pod that an injected fault keeps down.
const FAULT_INJECTED: &str = "FaultInjected";
const HOLD_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why a pod's process must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopReason {
    /// The pod is being deleted, or is gone.
    Delete,
    /// `up` ends; the pod stays for the next one.
    Drain,
}

/// Why a process could not be started.
struct StartError {
    reason: &'static str,
    message: String,
}

pub(crate) struct Supervisor {
    node: Arc<Node>,
    key: ObjectKey,
    pod: Pod,
    uid: String,
    files: PodFiles,
    run: watch::Receiver<RunMode>,
    changes: watch::Receiver<u64>,
    report: PodReport,
    backoff: Backoff,
    /// Where in the log the latest process began.
    log_start_offset: u64,
}

impl Supervisor {
    /// Creates the supervisor of a pod; `None` if the object does not parse as one.
    pub fn new(
        node: &Arc<Node>,
        key: ObjectKey,
        object: &Value,
        run: watch::Receiver<RunMode>,
    ) -> Option<Self> {
        let pod: Pod = serde_json::from_value(object.clone()).ok()?;
        Some(Self {
            uid: pod.metadata.uid.clone()?,
            files: node.pod_files(&key),
            changes: node.store.changes(),
            report: PodReport::read(object),
            backoff: Backoff::default(),
            log_start_offset: 0,
            node: Arc::clone(node),
            key,
            pod,
            run,
        })
    }

    /// Keeps the pod's process running until it must stop.
    pub async fn supervise(mut self) {
        let mut adopted = self.adopt().await;
        loop {
            let mut started_at = Instant::now();
            let ended = match adopted.take() {
                Some((process, process_spec)) => {
                    started_at = process.started_at().into();
                    self.monitor(process, process_spec, true).await
                }
                None if self.files.is_held() => {
                    let message = "an injected fault keeps this pod down";
                    self.waiting(FAULT_INJECTED, message.to_owned());
                    while self.files.is_held() {
                        tokio::select! {
                            order = self.stop_requested() => return self.finish(order),
                            () = tokio::time::sleep(HOLD_POLL_INTERVAL) => {}
                        }
                    }
                    continue;
                }
                None => match self.start() {
                    Ok((process, process_spec)) => self.monitor(process, process_spec, false).await,
                    Err(StartError { reason, message }) => {
                        let notice = format!("{}: not started: {message}", self.key.name);
                        self.node.notify_once(notice);
                        self.waiting(reason, message);
                        None
                    }
                },
            };
            if let Some(order) = self.stop_reason() {
                return self.finish(order);
            }
            let delay = match self.report.state {
                // An injected kill is no crash loop: backoff would prolong the fault.
                _ if self.files.is_held() => Duration::ZERO,
                _ if ended.is_some() => self.backoff.after(started_at.elapsed()),
                ContainerState::Waiting {
                    reason: BUILDING, ..
                } => POLL_INTERVAL,
                _ => self.backoff.after(Duration::ZERO),
            };
            if let Some(exit) = ended {
                self.record_exit(exit, delay);
            }
            tokio::select! {
                order = self.stop_requested() => return self.finish(order),
                () = tokio::time::sleep(delay) => {}
            }
        }
    }

    /// Adopts the process that an earlier `up` left running. A process of an earlier pod with the same name is stopped.
    async fn adopt(&mut self) -> Option<(Process, ProcessSpec)> {
        let (mut process, record) = loop {
            match Process::adopt(&self.files).await {
                Ok(Some(found)) => break found,
                Ok(None) => {
                    // The process exited while no `up` was running.
                    if self
                        .files
                        .read_record()
                        .is_some_and(|record| record.pod_uid == self.uid)
                    {
                        self.record_exit(Exit::Unknown, Duration::ZERO);
                    }
                    return None;
                }
                Err(error) => {
                    self.waiting("ForeignProcess", error.to_string());
                    if *self.run.borrow() != RunMode::Supervise {
                        return None;
                    }
                }
            }
        };
        if !self.started_here(&record) {
            self.node.notify(format!(
                "{} runs as process {} with paths or an address that no longer belong to this folder: killed and restarted",
                self.key.name,
                process.pid()
            ));
            // A graceful shutdown would flush to the old paths, which may now belong to another folder.
            process.signal(Signal::KILL);
            process.wait().await;
            return None;
        }
        if record.pod_uid != self.uid {
            self.terminate(&mut process).await;
            return None;
        }
        match prepare_process(
            &self.pod,
            record.program,
            &self.node.dir,
            &self.files,
            &self.node.store,
        ) {
            Ok(process_spec) => {
                self.node.notify(format!(
                    "{} runs already as process {}: adopted",
                    self.key.name,
                    process.pid()
                ));
                Some((process, process_spec))
            }
            Err(error) => {
                self.node.notify(format!(
                    "{} runs as process {} and cannot be adopted: {error}",
                    self.key.name,
                    process.pid()
                ));
                self.terminate(&mut process).await;
                None
            }
        }
    }

    /// Whether the process's paths and address still belong to this folder. After a move it keeps writing to the old path.
    fn started_here(&self, record: &ProcessRecord) -> bool {
        let location = record.location.clone();
        let location = location.or_else(|| self.location_from_environment(record.pid));
        location.is_some_and(|location| {
            is_same_dir(&location.folder, self.files.folder())
                && address(&self.pod) == Some(location.address)
        })
    }

    /// The first release did not record where it started a process, but the process's variables say it.
    fn location_from_environment(&self, pid: u32) -> Option<LaunchLocation> {
        let hosts = PathBuf::from(process_env_var(pid, "QUORATE_HOSTS_FILE")?);
        let dir = StateDir::existing(hosts.parent()?).ok()?;
        Some(LaunchLocation {
            folder: dir.pod(&self.key.namespace, &self.key.name),
            address: process_env_var(pid, "QUORATE_BIND_ADDRESS")?
                .to_str()?
                .parse()
                .ok()?,
        })
    }

    fn start(&mut self) -> Result<(Process, ProcessSpec), StartError> {
        let failed = |reason, error: &dyn std::fmt::Display| StartError {
            reason,
            message: error.to_string(),
        };
        self.node
            .store
            .check_not_moved()
            .map_err(|error| failed("CannotStart", &error))?;
        let program = self
            .node
            .program(&self.pod)
            .map_err(|error| match error.downcast_ref() {
                Some(ImageError::Building { .. }) => failed(BUILDING, &error),
                Some(_) => failed("ImageNotFound", &error),
                None => failed("CreateContainerError", &error),
            })?;
        let mut process_spec = prepare_process(
            &self.pod,
            program,
            &self.node.dir,
            &self.files,
            &self.node.store,
        )
        .map_err(|error| failed("CreateContainerConfigError", &error))?;
        ports_are_free(&process_spec).map_err(|message| StartError {
            reason: "PortInUse",
            message,
        })?;
        let hooks = self.node.dir.hooks_socket();
        if UnixStream::connect(&hooks).is_ok() {
            let env = &mut process_spec.launch.env;
            env.insert(FAULT_HOOKS_VARIABLE.to_owned(), hooks.display().to_string());
        }
        self.files.clear_record();
        self.log_start_offset = record_start(self.files.log());
        let child = spawn(&self.node.launcher, &self.files, &process_spec.launch)
            .map_err(|error| failed("CannotStart", &error))?;
        let process = Process::from_child(child, process_spec.launch.kill_group)
            .map_err(|error| failed("CannotStart", &error))?;
        Ok((process, process_spec))
    }

    /// Monitors a process until it exits. Returns `None` if it was told to stop.
    async fn monitor(
        &mut self,
        mut process: Process,
        process_spec: ProcessSpec,
        adopted: bool,
    ) -> Option<Exit> {
        let known = adopted.then_some(self.report.health);
        let mut prober = Prober::start(&process_spec, known);
        let _poller = poll_member(&self.node.members, &self.key, &self.pod);
        let since = now();
        loop {
            self.report.state = ContainerState::Running {
                pid: process.pid(),
                since: since.clone(),
            };
            self.report.health = prober.health();
            self.write_report();
            if !self.report.health.alive {
                self.node.notify(format!(
                    "{} failed its liveness or startup probe: restarted",
                    self.key.name
                ));
                return Some(self.terminate(&mut process).await);
            }
            tokio::select! {
                exit = process.wait() => return Some(exit),
                reason = self.stop_requested() => {
                    drop(prober);
                    // Members drain their own connections at SIGTERM.
                    let _drained = if reason == StopReason::Delete && self.runs_application() {
                        self.node.connections.drain(process_spec.address.into()).await
                    } else {
                        None
                    };
                    let exit = self.terminate(&mut process).await;
                    self.record_stop(exit);
                    return None;
                }
                () = prober.changed() => {}
            }
        }
    }

    fn runs_application(&self) -> bool {
        self.pod
            .spec
            .iter()
            .flat_map(|it| &it.containers)
            .any(is_application)
    }

    /// Sends SIGTERM, then SIGKILL after the grace period or when `up` is interrupted again.
    async fn terminate(&mut self, process: &mut Process) -> Exit {
        let mut run = self.run.clone();
        let grace = grace_period(&self.pod);
        let graceful_stop = process.terminate(grace);
        let forced_stop = async move {
            while *run.borrow_and_update() != RunMode::Kill && run.changed().await.is_ok() {}
        };
        let exit = tokio::select! {
            exit = graceful_stop => Some(exit),
            () = forced_stop => None,
        };
        match exit {
            Some(exit) => exit,
            None => process.terminate(Duration::ZERO).await,
        }
    }

    /// Reports a member that failed during its graceful shutdown.
    fn record_stop(&mut self, exit: Exit) {
        let has_failed = match exit {
            Exit::Code(code) => code != 0,
            Exit::Signal(signal) => ![Signal::TERM, Signal::KILL]
                .map(Signal::as_raw)
                .contains(&signal),
            Exit::Unknown => false,
        };
        // Applications exit with all kinds of codes after SIGTERM.
        if has_failed && !self.runs_application() {
            let cause = self.record_termination(exit);
            self.write_report();
            self.node.notify(format!(
                "{} ended with {exit} while it was stopping (log: {}){cause}",
                self.key.name,
                self.files.log().display()
            ));
        }
    }

    /// Returns the member's last error as a suffix for the notice of its exit, or an empty text.
    fn record_termination(&mut self, exit: Exit) -> String {
        let (code, signal) = match exit {
            Exit::Code(code) => (code, None),
            // The exit code, as a container runtime reports it.
            Exit::Signal(signal) => (128 + signal, Some(signal)),
            Exit::Unknown => (255, None),
        };
        let reason = if code == 0 { "Completed" } else { "Error" };
        // As a kubelet does by the policy FallbackToLogsOnError.
        let message =
            (code != 0).then(|| termination_message(self.files.log(), self.log_start_offset));
        self.report.last = Some(json!({ "terminated": {
            "exitCode": code, "signal": signal, "reason": reason, "finishedAt": now(),
            "message": message,
        } }));
        // A member prints its name before the error that ends it.
        let mut lines = message.iter().flat_map(|it| it.lines());
        let error = lines.rfind(|line| line.starts_with("quorate-"));
        error.map(|it| format!("; {it}")).unwrap_or_default()
    }

    fn record_exit(&mut self, exit: Exit, delay: Duration) {
        self.report.restarts += 1;
        self.report.health = Health {
            started: false,
            ready: false,
            alive: true,
        };
        let cause = self.record_termination(exit);
        let log = self.files.log().display();
        if delay.is_zero() {
            self.node.notify(format!(
                "{} ended with {exit}: restarted (log: {log}){cause}",
                self.key.name
            ));
            self.waiting("Restarting", format!("ended with {exit}"));
        } else {
            let hint = if exit == Exit::Code(EXIT_LOCKED) {
                "; its pod has another process"
            } else {
                ""
            };
            let message = format!(
                "ended with {exit} soon after its start{hint}; next try in {} ms; see {log}",
                delay.as_millis()
            );
            self.node
                .notify(format!("{} {message}{cause}", self.key.name));
            self.waiting("CrashLoopBackOff", message);
        }
    }

    fn waiting(&mut self, reason: &'static str, message: String) {
        self.report.state = ContainerState::Waiting { reason, message };
        self.write_report();
    }

    fn write_report(&self) {
        // Errors are ignored: the pod is deleted, or the next change writes the status again.
        let _ = self
            .node
            .store
            .edit(&self.key, Some(&self.uid), None, |pod| {
                self.report.write(pod)
            });
    }

    fn finish(mut self, order: StopReason) {
        self.node.members.forget(&self.key);
        if self.node.store.check_not_moved().is_err() {
            return;
        }
        self.files.clear_record();
        match order {
            StopReason::Drain => self.waiting(
                "Stopped",
                "`quorate up` ended; the next one starts it again".to_owned(),
            ),
            StopReason::Delete => {
                let _ = remove_tree(&self.files.folder().join("mounts"));
                // A conflict or a missing object means that the pod was replaced or deleted.
                let _ = self.node.store.remove(&self.key, Some(&self.uid));
            }
        }
    }

    fn stop_reason(&self) -> Option<StopReason> {
        let deleted = self.node.store.read(&self.key, |pod| {
            pod["metadata"]["uid"] != self.uid.as_str()
                || !pod["metadata"]["deletionTimestamp"].is_null()
        });
        match (deleted.unwrap_or(true), *self.run.borrow()) {
            (true, _) => Some(StopReason::Delete),
            (false, RunMode::Supervise) => None,
            (false, RunMode::Drain | RunMode::Kill) => Some(StopReason::Drain),
        }
    }

    fn stop_requested(&self) -> impl Future<Output = StopReason> + Send + use<'_> {
        let (mut changes, mut run) = (self.changes.clone(), self.run.clone());
        async move {
            let mut mounted = None;
            loop {
                changes.mark_unchanged();
                run.mark_unchanged();
                if let Some(order) = self.stop_reason() {
                    return order;
                }
                tokio::select! {
                    _ = changes.changed() => self.refresh_mounts(&mut mounted),
                    _ = run.changed() => {}
                }
            }
        }
    }

    /// Updates mounted ConfigMaps and Secrets, as the kubelet does. `mounted` holds their
    /// resourceVersions at the last successful update, because most changes are of other objects.
    fn refresh_mounts(&self, mounted: &mut Option<[Vec<Value>; 2]>) {
        let store = &self.node.store;
        let versions = ["configmaps", "secrets"].map(|plural| {
            store.select(plural, Some(&self.key.namespace), |object| {
                object["metadata"].get("resourceVersion").cloned()
            })
        });
        if mounted.as_ref() == Some(&versions) || store.check_not_moved().is_err() {
            return;
        }
        // The state folder may move meanwhile, and a Secret must not be written to its old path.
        let folder = self.node.open_dir.follow(self.files.folder());
        let files = PodFiles::new(folder, self.files.log().to_owned());
        if refresh_volumes(&self.pod, &self.node.dir, &files, store).is_ok() {
            *mounted = Some(versions);
        }
    }
}

fn ports_are_free(process_spec: &ProcessSpec) -> Result<(), String> {
    for (name, port) in &process_spec.ports {
        if let Err(error) = std::net::TcpListener::bind((process_spec.address, *port)) {
            return Err(format!(
                "port {port} ({name}) of {} cannot be used: {error}; find the process that uses it with `ss -ltnp 'sport = \
                 :{port}'`",
                process_spec.address
            ));
        }
    }
    Ok(())
}
