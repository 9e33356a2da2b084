//! Lets a test drive `quorate up` (the operator with local processes instead of pods) through the CLI, as a user would.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use rustix::process::Signal;
use serde_json::Value;

use crate::{AdminClient, Crash, CrashFs, Credentials, crashes, signal};

/// The variable for `up --insecure`. Older releases ignore it, but would refuse the flag.
const INSECURE: &str = "QUORATE_INSECURE";

/// One `quorate up` with its state folder. When dropped, it stops, and panics if a member has
/// crashed, unless the test [expects](Up::expect_fatal_errors) that.
pub struct Up {
    quorate: PathBuf,
    state: PathBuf,
    log: PathBuf,
    /// The arguments of `up`, for [`Up::start_again`].
    pub arguments: Vec<String>,
    child: Option<Child>,
    /// More environment variables, for [`Up::start_again`].
    pub env: Vec<(&'static str, String)>,
    /// Whether clients are anonymous and use plaintext by default, for [`Up::start_again`].
    pub is_insecure: bool,
    /// Reads `log` from this `Up`'s first line on, also after the test has deleted the folder.
    output: File,
    /// Parts of the messages with which members may exit.
    expected_errors: Mutex<Vec<&'static str>>,
}

/// A member as `quorate get pods` and the resource's status show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its pod's name.
    pub name: String,
    /// Its process.
    pub pid: i32,
    pub address: IpAddr,
}

impl Up {
    /// Starts `quorate up --insecure` with these arguments on a state folder; its output goes to a
    /// file beside that. Admin and peer ports still require mutual TLS.
    pub fn start(quorate: &Path, state: &Path, arguments: &[&str]) -> Result<Self> {
        Self::new(quorate, state, arguments, true)
    }

    /// Like [`Up::start`], but with the real defaults: a generated password and TLS.
    pub fn start_secure(quorate: &Path, state: &Path, arguments: &[&str]) -> Result<Self> {
        Self::new(quorate, state, arguments, false)
    }

    fn new(quorate: &Path, state: &Path, arguments: &[&str], is_insecure: bool) -> Result<Self> {
        let arguments = arguments.iter().map(|a| (*a).to_owned()).collect();
        let log = state.with_extension("log");
        let mut output = File::options()
            .create(true)
            .append(true)
            .read(true)
            .open(&log)?;
        std::io::copy(&mut output, &mut std::io::sink())?;
        let mut up = Self {
            quorate: quorate.into(),
            state: state.into(),
            log,
            arguments,
            child: None,
            env: Vec::new(),
            is_insecure,
            output,
            expected_errors: Mutex::default(),
        };
        up.start_again()?;
        Ok(up)
    }

    /// Starts it again on the same folder.
    pub fn start_again(&mut self) -> Result<()> {
        ensure!(self.child.is_none(), "quorate up is already running");
        let log = File::options().create(true).append(true).open(&self.log)?;
        let child = Command::new(&self.quorate)
            .arg("up")
            .args(&self.arguments)
            .env_remove(INSECURE)
            .envs(self.is_insecure.then_some((INSECURE, "true")))
            .envs(self.env.clone())
            .env("QUORATE_STATE_DIR", &self.state)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start {}", self.quorate.display()))?;
        self.child = Some(child);
        Ok(())
    }

    /// Sends it a signal and waits for its end.
    pub fn stop(&mut self, signal: Signal, deadline: Duration) -> Result<ExitStatus> {
        let mut child = self.child.take().context("quorate up is not running")?;
        quorate_faults::signal(child.id() as i32, signal)?;
        let end = Instant::now() + deadline;
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            if Instant::now() > end {
                child.kill()?;
                bail!(
                    "it did not stop within {deadline:?}; its output is in {}",
                    self.log.display()
                );
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Runs `quorate ARGUMENTS` against it and returns the output. An error includes standard error.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let output = Command::new(&self.quorate)
            .args(arguments)
            .env("QUORATE_STATE_DIR", &self.state)
            .output()
            .with_context(|| format!("cannot run {}", self.quorate.display()))?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "quorate {}: {} ({stderr})",
            arguments.join(" "),
            output.status
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// `quorate get KIND NAME -o json`.
    pub fn get(&self, kind: &str, name: &str) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.run(&["get", kind, name, "-o", "json"])?,
        )?)
    }

    /// The decoded entries of a Secret.
    pub fn secret(&self, name: &str) -> Result<BTreeMap<String, String>> {
        let data = self.get("secret", name)?["data"].take();
        let data: BTreeMap<String, String> = serde_json::from_value(data)?;
        let decode = |(key, text)| Ok((key, String::from_utf8(BASE64_STANDARD.decode(text)?)?));
        data.into_iter().map(decode).collect()
    }

    /// A client of the admin ports of a resource whose certificate the operator has issued.
    pub fn admin(&self, kind: &str, name: &str) -> Result<AdminClient> {
        let resource = self.get(kind, name)?;
        let secret = resource["status"]["tls"]["active"]["secretName"].as_str();
        AdminClient::new(&self.secret(secret.context("the status names no TLS Secret")?)?)
    }

    /// The CA and the login of a resource's binding. The CA is saved beside the state folder.
    pub fn credentials(&self, kind: &str, name: &str) -> Result<Credentials> {
        let resource = self.get(kind, name)?;
        let secret = resource["status"]["binding"]["name"].as_str();
        let secret = secret.context("the status names no binding")?;
        let mut binding = self.secret(secret)?;
        let file = self.state.with_extension(format!("{secret}.crt"));
        let ca = binding.get("ca.crt");
        let ca_file = ca.map(|pem| std::fs::write(&file, pem).map(|()| file));
        Ok(Credentials {
            ca_file: ca_file.transpose()?,
            username: binding.remove("username"),
            password: binding.remove("password"),
        })
    }

    fn pods(&self) -> Result<Vec<Value>> {
        let mut list: Value = serde_json::from_str(&self.run(&["get", "pods", "-o", "json"])?)?;
        serde_json::from_value(list["items"].take()).context("the list has no items")
    }

    /// Declares that the test makes members exit with an error that contains `message`, for example
    /// by breaking a disk. A panic or any other error still fails it.
    pub fn expect_fatal_errors(&self, message: &'static str) {
        let mut expected = self
            .expected_errors
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        expected.push(message);
    }

    /// Describes the unexpected crashes in the output since the last call.
    fn read_crashes(&mut self, is_expected: impl Fn(&str) -> bool) -> Vec<String> {
        let mut output = Vec::new();
        if let Err(error) = self.output.read_to_end(&mut output) {
            return vec![format!("cannot read {}: {error}", self.log.display())];
        }
        let output = String::from_utf8_lossy(&output);
        let exits = crashes::in_output(&output, is_expected);
        exits.into_iter().map(str::to_owned).collect()
    }

    /// Fails, with the end of its log, if any pod's process has exited.
    pub fn ensure_no_restarts(&self) -> Result<()> {
        for pod in self.pods()? {
            let exit = &pod["status"]["containerStatuses"][0]["lastState"]["terminated"];
            ensure!(
                exit.is_null(),
                "{} exited with code {}:\n{}",
                pod["metadata"]["name"],
                exit["exitCode"],
                exit["message"].as_str().unwrap_or_default()
            );
        }
        Ok(())
    }

    /// The pods that have a process.
    pub fn members(&self) -> Result<Vec<Member>> {
        let member = |pod: &Value| {
            let pid = pod["metadata"]["annotations"]["quorate.dev/pid"]
                .as_str()?
                .parse()
                .ok()?;
            let name = pod["metadata"]["name"].as_str()?.to_owned();
            Some(Member {
                name,
                pid,
                address: pod["status"]["podIP"].as_str()?.parse().ok()?,
            })
        };
        Ok(self.pods()?.iter().filter_map(member).collect())
    }

    /// The client URLs in a resource's status.
    pub fn endpoints(&self, kind: &str, name: &str) -> Result<Vec<String>> {
        let resource = self.get(kind, name)?;
        let urls = resource["status"]["endpoints"]["client"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        Ok(urls
            .iter()
            .filter_map(|u| u.as_str().map(|u| u.trim_end_matches('/').to_owned()))
            .collect())
    }

    /// Polls until `holds` is true. An error counts as "not yet", and the last one is reported on timeout.
    pub fn wait(
        &self,
        what: &str,
        deadline: Duration,
        mut holds: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        let end = Instant::now() + deadline;
        let mut pause = Duration::from_millis(100);
        loop {
            let outcome = holds();
            if matches!(outcome, Ok(true)) {
                return Ok(());
            }
            if Instant::now() > end {
                let why = outcome
                    .err()
                    .map(|e| format!(": {e:#}"))
                    .unwrap_or_default();
                bail!(
                    "timed out after {deadline:?} waiting for: {what}{why}; its output is in {}",
                    self.log.display()
                );
            }
            // Most checks start a process, which takes CPU time from the members.
            std::thread::sleep(pause);
            pause = (pause * 5 / 4).min(Duration::from_millis(400));
        }
    }

    /// Waits for the condition `Ready` of a resource, observed at its latest generation.
    pub fn wait_ready(&self, kind: &str, name: &str, deadline: Duration) -> Result<()> {
        self.wait(&format!("{kind}/{name} is Ready"), deadline, || {
            let resource = self.get(kind, name)?;
            ensure!(is_ready(&resource), "{}", conditions(&resource));
            Ok(true)
        })
    }

    /// Waits until the processes have exited. A zombie counts, since its files are closed.
    fn wait_gone(&self, pids: &[i32], deadline: Duration) -> Result<()> {
        self.wait("the killed members are gone", deadline, || {
            Ok(pids.iter().all(
                |pid| match std::fs::read_to_string(format!("/proc/{pid}/stat")) {
                    Ok(stat) => stat
                        .rsplit_once(") ")
                        .is_some_and(|(_, rest)| rest.starts_with('Z')),
                    Err(_) => true,
                },
            ))
        })
    }

    /// Waits until each member has a new process. Until then the status may describe the old ones.
    pub fn wait_restarted(&self, old: &[Member], deadline: Duration) -> Result<()> {
        self.wait("new processes", deadline, || {
            let now = self.members()?;
            let is_new = |old: &Member| {
                now.iter()
                    .any(|new| new.name == old.name && new.pid != old.pid)
            };
            Ok(old.iter().all(is_new))
        })
    }

    /// Simulates a power loss: kills all members, drops unsynced data and waits for the restarts. Returns the unsynced bytes.
    pub fn lose_power(&self, disk: &CrashFs, crash: Crash, deadline: Duration) -> Result<u64> {
        self.while_killed(&self.members()?, deadline, || Ok(disk.crash(crash)?))
    }

    /// Kills these members, keeps them down while `action` runs, and waits for their restarts. `action` cannot use this `Up`.
    pub fn while_killed<T>(
        &self,
        members: &[Member],
        deadline: Duration,
        action: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let up = self.pid().context("`quorate up` is not running")?;
        let pids: Vec<i32> = members.iter().map(|member| member.pid).collect();
        // Pause `up`, so that it restarts no member too early.
        signal(up, Signal::STOP)?;
        let killed = pids.iter().try_for_each(|pid| signal(*pid, Signal::KILL));
        let result = killed
            .and_then(|()| self.wait_gone(&pids, deadline))
            .and_then(|()| action());
        signal(up, Signal::CONT)?;
        let result = result?;
        self.wait_restarted(members, deadline)?;
        Ok(result)
    }

    /// The path of its log file.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Its process ID, while it runs.
    pub fn pid(&self) -> Option<i32> {
        self.child.as_ref().map(|c| c.id() as i32)
    }
}

/// The status, reason and message of a resource's condition, if it was observed at the latest generation.
#[must_use]
pub fn condition<'a>(resource: &'a Value, kind: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let conditions = resource["status"]["conditions"].as_array()?;
    let found = conditions.iter().find(|c| c["type"] == kind)?;
    if found["observedGeneration"] != resource["metadata"]["generation"] {
        return None;
    }
    let text = |field: &str| found[field].as_str().unwrap_or_default();
    Some((text("status"), text("reason"), text("message")))
}

fn is_ready(resource: &Value) -> bool {
    condition(resource, "Ready").is_some_and(|(status, ..)| status == "True")
        && condition(resource, "Unconfirmed").is_none()
}

/// The conditions on one line, for error messages.
fn conditions(resource: &Value) -> String {
    let summaries =
        ["Ready", "Progressing", "Degraded"].map(|kind| match condition(resource, kind) {
            Some((status, reason, message)) => format!("{kind}={status} {reason}: {message}"),
            None => format!("{kind} is not observed"),
        });
    summaries.join("; ")
}

impl Drop for Up {
    fn drop(&mut self) {
        let expected = self
            .expected_errors
            .get_mut()
            .map(std::mem::take)
            .unwrap_or_default();
        let mut crashes = self.read_crashes(|line| expected.iter().any(|it| line.contains(it)));
        if self.child.is_some()
            && let Err(error) = self.stop(Signal::TERM, Duration::from_secs(30))
        {
            eprintln!("{error:#}");
        }
        // The test may have unmounted or deleted the volumes by now, so only a panic counts.
        crashes.extend(self.read_crashes(|_| true));
        crashes.extend(crashes::panics_in_logs(&self.state));
        if crashes.is_empty() {
            return;
        }
        let report = format!("members have crashed:\n{}", crashes.join("\n"));
        // A second panic would abort the other tests.
        assert!(std::thread::panicking(), "{report}");
        eprintln!("{report}");
    }
}
