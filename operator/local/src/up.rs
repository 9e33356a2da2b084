//! Startup and shutdown of `quorate up`: locks a state folder (data directory) and runs its resources as local processes.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::UnixListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::admission::{Outcome, apply};
use crate::api::serve;
use crate::controllers::FOLDER_ANNOTATION;
use crate::folder_identity::{Origin, verify_and_record};
use crate::images::Images;
use crate::insecure::record_opt_outs;
use crate::logs::rotate;
use crate::network::claim_subnet;
use crate::node::{Node, Notice, RunMode};
use crate::operator::operate;
use crate::pod_status::PID_ANNOTATION;
use crate::resources::ResourceTypes;
use crate::state_dir::{StateDir, UpLock, io_error};
use crate::store::{ObjectKey, StoreError, now};

/// How often log sizes are checked.
const ROTATE_INTERVAL: Duration = Duration::from_secs(5);

/// The options of `up`.
#[derive(Debug)]
pub struct Options {
    /// The resource types that it serves.
    pub types: &'static ResourceTypes,
    /// The state folder.
    pub dir: StateDir,
    /// The mapping from images to binaries.
    pub images: Images,
    /// The command that starts the launcher. A pod's folder is appended as the last argument, which the program must pass to
    /// [`crate::exec_member`].
    pub launcher: Vec<PathBuf>,
    /// Documents to apply before anything is started.
    pub documents: Vec<Value>,
    /// Whether to open a copy of a folder that still exists.
    pub allow_copy: bool,
    /// Whether a new resource that omits `auth` and `tls` serves clients without a password and
    /// without TLS.
    pub insecure: bool,
}

/// A running `up`. If it is dropped without [`Up::shut_down`], the members keep running.
#[derive(Debug)]
pub struct Up {
    node: Arc<Node>,
    run: watch::Sender<RunMode>,
    operator: JoinHandle<()>,
    others: Vec<JoinHandle<()>>,
    refused: Vec<String>,
    _lock: UpLock,
}

impl Up {
    /// Locks the folder, applies the documents and starts everything. The receiver gets notices for the user.
    ///
    /// # Errors
    /// When the folder is in use or cannot be used, or no document is valid; then nothing was started.
    pub fn start(options: Options) -> anyhow::Result<(Self, mpsc::UnboundedReceiver<Notice>)> {
        let lock = options.dir.lock()?;
        Self::start_locked(lock, options)
    }

    /// Like [`Up::start`], for a caller that already holds the lock.
    ///
    /// # Errors
    /// When the folder cannot be used, or no document is valid; then nothing was started.
    pub fn start_locked(
        lock: UpLock,
        options: Options,
    ) -> anyhow::Result<(Self, mpsc::UnboundedReceiver<Notice>)> {
        let Options {
            types,
            dir,
            images,
            launcher,
            documents,
            allow_copy,
            insecure,
        } = options;
        let origin = verify_and_record(&dir, allow_copy)?;
        let subnet = claim_subnet(&dir)?;
        let (notices, received) = mpsc::unbounded_channel();
        let node = Arc::new(Node::new(
            dir, types, images, launcher, subnet, insecure, notices,
        )?);
        crate::telemetry::init(&node);
        for warning in node.store.load_warnings() {
            node.notify(warning.clone());
        }
        let root = node.dir.root().display();
        match origin {
            Origin::Unchanged => {}
            Origin::Moved(before) => node.notify(format!(
                "{root} was at {} before: continuing at the new path",
                before.display()
            )),
            Origin::Restored(original) => node.notify(format!(
                "{root} was restored from a backup of {}: members start from its data",
                original.display()
            )),
        }
        if insecure {
            record_opt_outs(&node)?;
        }
        reset_observed_status(&node)?;
        update_locations(&node)?;
        let refused = admit(&node, &documents);
        anyhow::ensure!(
            documents.is_empty() || refused.len() < documents.len(),
            "{}",
            refused.join("; ")
        );
        let listener = listen(&node.dir)?;
        let (run, running) = watch::channel(RunMode::Supervise);
        let operator = tokio::spawn(operate(Arc::clone(&node), running));
        let others = vec![
            tokio::spawn(serve(listener, Arc::clone(&node))),
            tokio::spawn(report_build(Arc::clone(&node))),
            tokio::spawn(rotate_logs(Arc::clone(&node))),
        ];
        Ok((
            Self {
                node,
                run,
                operator,
                others,
                refused,
                _lock: lock,
            },
            received,
        ))
    }

    /// Why documents were refused; the others run.
    #[must_use]
    pub fn refused(&self) -> &[String] {
        &self.refused
    }

    #[must_use]
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Starts the shutdown. Members get SIGTERM and their grace periods, or are killed with [`RunMode::Kill`].
    pub fn shut_down(&self, run: RunMode) {
        self.run.send_replace(run);
    }

    /// Waits until all members have exited, after [`Up::shut_down`].
    ///
    /// # Errors
    /// If the operator task panicked.
    pub async fn wait(&mut self) -> anyhow::Result<()> {
        (&mut self.operator).await?;
        quorate_telemetry::shutdown();
        if self.moved_error().is_none() {
            let _ = std::fs::remove_file(self.node.dir.control_socket());
        }
        Ok(())
    }

    /// An error if the folder has moved. Members must then be killed at once, because they would write to the old path.
    #[must_use]
    pub fn moved_error(&self) -> Option<String> {
        let gone = self.node.store.check_not_moved().err();
        gone.map(|error| error.to_string())
    }

    /// An error if no pod is Ready and one is blocked permanently, by a missing binary or a used port. A missing Secret does not
    /// count, because it can still be applied.
    #[must_use]
    pub fn fatal_start_error(&self) -> Option<String> {
        let pods = self.node.store.list("pods", None);
        let waiting = |pod: &Value| {
            let waiting = &pod["status"]["containerStatuses"][0]["state"]["waiting"];
            let reason = waiting["reason"].as_str()?;
            [
                "ImageNotFound",
                "CreateContainerError",
                "PortInUse",
                "CannotStart",
            ]
            .contains(&reason)
            .then(|| waiting["message"].as_str().unwrap_or(reason).to_owned())
        };
        let ready = |pod: &Value| pod["status"]["containerStatuses"][0]["ready"] == true;
        if pods.iter().any(ready) {
            None
        } else {
            pods.iter().find_map(waiting)
        }
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        self.operator.abort();
        self.others.iter().for_each(JoinHandle::abort);
    }
}

async fn report_build(node: Arc<Node>) {
    if let Some(build) = node.images.background_build() {
        build.follow(|line| node.notify(line.to_owned())).await;
    }
}

/// Applies each document and reports the result. Returns the errors of the rejected ones.
fn admit(node: &Node, documents: &[Value]) -> Vec<String> {
    let mut refused = Vec::new();
    for document in documents {
        let name = document["metadata"]["name"].as_str().unwrap_or("?");
        let kind = document["kind"].as_str().unwrap_or("?");
        match apply(node, document) {
            Ok(Outcome {
                applied,
                difference,
                ..
            }) => {
                let applied = format!("{applied:?}").to_lowercase();
                node.notify(format!("{kind} {name}: {applied}"));
                let fields = difference.fields.iter().map(|field| format!("  {field}"));
                let warnings = difference.warnings.iter();
                let warnings = warnings.map(|warning| format!("  Warning: {warning}"));
                fields.chain(warnings).for_each(|line| node.notify(line));
            }
            Err(error) => {
                let warning = format!("{kind} {name}: {error}");
                node.notify(format!("refused: {warning}"));
                refused.push(warning);
            }
        }
    }
    refused
}

/// Clears the status that an earlier `up` observed, because members may have exited since.
fn reset_observed_status(node: &Node) -> Result<(), StoreError> {
    for (resource_type, resource) in node.resources() {
        let key = ObjectKey::of(&resource_type.plural, &resource)?;
        node.store.edit(&key, None, None, |resource| {
            if resource["status"].is_object() {
                resource["status"] = resource_type.without_observations(&resource["status"]);
            }
            if let Some(status) = resource["status"].as_object_mut() {
                let conditions = status.get_mut("conditions").and_then(Value::as_array_mut);
                for condition in conditions.into_iter().flatten() {
                    condition["status"] = json!("Unknown");
                    condition["reason"] = json!("NotObserved");
                    condition["message"] = json!(
                        "`quorate up` has just started and has not observed the resource yet"
                    );
                    condition["lastTransitionTime"] = json!(now());
                }
            }
        })?;
    }
    for pod in node.store.list("pods", None) {
        let key = ObjectKey::of("pods", &pod)?;
        node.store.edit(&key, None, None, |pod| {
            let annotations = pod.pointer_mut("/metadata/annotations");
            if let Some(annotations) = annotations.and_then(Value::as_object_mut) {
                annotations.remove(PID_ANNOTATION);
            }
        })?;
    }
    Ok(())
}

/// Updates the paths of claims and the addresses of pods. The folder may have moved or lost its subnet.
fn update_locations(node: &Node) -> anyhow::Result<()> {
    for claim in node.store.list("persistentvolumeclaims", None) {
        let key = ObjectKey::of("persistentvolumeclaims", &claim)?;
        let folder = json!(node.dir.volume(&key.namespace, &key.name));
        node.store.edit(&key, None, None, |claim| {
            claim["metadata"]["annotations"][FOLDER_ANNOTATION] = folder;
        })?;
    }
    for pod in node.store.list("pods", None) {
        let key = ObjectKey::of("pods", &pod)?;
        let Some(before) = pod["status"]["podIP"].as_str() else {
            continue;
        };
        if node.has_address(before) {
            continue;
        }
        let address = node.assign_address(&key.namespace, &key.name)?;
        node.notify(format!(
            "{}: {before} now belongs to another folder; the new address is {address}",
            key.name
        ));
        node.store.edit(&key, None, None, |pod| {
            pod["status"]["podIP"] = json!(address);
            pod["status"]["podIPs"] = json!([{ "ip": address }]);
        })?;
    }
    Ok(())
}

fn listen(dir: &StateDir) -> anyhow::Result<UnixListener> {
    let path = dir.control_socket();
    // We hold the folder's lock, so an existing socket is stale.
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path).map_err(io_error("cannot listen on", &path))?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))
        .map_err(io_error("cannot protect", &path))?;
    Ok(listener)
}

async fn rotate_logs(node: Arc<Node>) {
    loop {
        tokio::time::sleep(ROTATE_INTERVAL).await;
        let key_of = |pod: &Value| ObjectKey::of("pods", pod).ok();
        for key in node.store.select("pods", None, key_of) {
            if let Err(error) = rotate(node.pod_files(&key).log()) {
                node.notify_once(format!("{}: cannot rotate its log: {error}", key.name));
            }
        }
    }
}
