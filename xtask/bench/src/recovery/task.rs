//! The steps of the recovery benchmark, on one resource under `quorate up`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_testkit::{Member, Up, condition, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::protocol::{Protocol, Target};
use super::subject::{BROKER, Kind, Subject, backup_volume};
use super::writers::{self, Waits};
use crate::memory_limit::MemoryLimit;
use crate::metrics::{get, scrape};
use crate::output::Output;

const NAME: &str = "large";
/// Guards against a hang.
pub const DEADLINE: Duration = Duration::from_secs(1800);
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Lets the steady load reach its rate, and the store finish the compactions that the fill caused.
pub const WARM_UP: Duration = Duration::from_secs(5);

pub fn run(subject: &Subject, binaries: &Path, folder: &Path, out: &mut Output) -> Result<()> {
    let kind = format!("{:?}", subject.kind);
    let mut files = vec![manifest(folder, &kind, NAME, &subject.spec)?];
    if subject.kind == Kind::StreamProcessor {
        files.push(manifest(
            folder,
            "CommitLog",
            BROKER,
            &json!({ "brokers": 1 }),
        )?);
    }
    let arguments = Vec::from_iter(files.iter().flat_map(|file| ["-f", file]));
    let up = Up::start(&binaries.join("quorate"), &folder.join("s"), &arguments)?;
    let resource = Resource {
        up,
        subject,
        folder,
        kind,
    };
    let result = measure(&resource, binaries, out);
    if result.is_err() {
        resource.print_logs(out)?;
    }
    result
}

fn measure(resource: &Resource<'_>, binaries: &Path, out: &mut Output) -> Result<()> {
    let Resource { up, subject, .. } = resource;
    let bytes = resource.memory_request()?;
    let limit = MemoryLimit::start(&binaries.join(subject.program), bytes)?;
    out.line(&format!(
        "{}, {}, {} MiB for each member",
        resource.kind,
        subject.describe(),
        bytes >> 20
    ))?;
    let mut step = |name: &str, waits: &dyn Fn() -> Waits, act: &dyn Fn() -> Result<()>| {
        limit.take();
        waits();
        let started = Instant::now();
        act().context(name.to_owned())?;
        let shown = resource.settle().context(name.to_owned())?;
        let (elapsed, usage, waits) = (started.elapsed(), limit.take(), waits());
        out.line(&format!(
            "  {name}: {elapsed:.1?}, CPU {:.1?}, peak RSS {} MiB, {} OOM kills, {:.0} writes/s, longest wait {:.2?}; status showed {shown:?}",
            usage.cpu,
            usage.peak_bytes >> 20,
            usage.oom_kills,
            waits.writes as f64 / elapsed.as_secs_f64(),
            waits.longest,
        ))
    };
    up.wait_ready(&resource.kind, NAME, DEADLINE)?;
    let target = resource.target()?;
    step("fill", &Waits::default, &|| resource.fill(&target))?;
    let backup = std::cell::OnceCell::new();
    writers::under_load(subject, &target, |waits| {
        std::thread::sleep(WARM_UP);
        step("lost volume", waits, &|| resource.lose_volume())?;
        step("restart", waits, &|| resource.kill())?;
        step("rolling restart", waits, &|| {
            up.run(&["rollout", "restart", &resource.reference()])
                .map(drop)
        })?;
        step("backup", waits, &|| {
            let name = up.run(&["backup", "create", &resource.reference()])?;
            backup.get_or_init(|| name.trim().to_owned());
            Ok(())
        })
    })?;
    resource.check()?;
    resource.delete()?;
    let mut spec = subject.spec.clone();
    spec["restoreFrom"] = json!({ "name": backup.get(), "volume": backup_volume() });
    step("restore", &Waits::default, &|| resource.apply(&spec))?;
    resource.check()
}

/// Writes a manifest, and returns its path.
fn manifest(folder: &Path, kind: &str, name: &str, spec: &Value) -> Result<String> {
    let document = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
        "metadata": { "name": name }, "spec": spec,
    });
    let file = folder.join(format!("{name}.json"));
    std::fs::write(&file, document.to_string())?;
    Ok(file.to_str().context("non-UTF-8 path")?.to_owned())
}

struct Resource<'a> {
    up: Up,
    subject: &'a Subject,
    folder: &'a Path,
    kind: String,
}

impl Resource<'_> {
    fn reference(&self) -> String {
        format!("{}/{NAME}", self.kind.to_lowercase())
    }

    fn apply(&self, spec: &Value) -> Result<()> {
        let file = manifest(self.folder, &self.kind, NAME, spec)?;
        self.up.run(&["apply", "-f", &file]).map(drop)
    }

    /// The members that store data, which a JobQueue's workers do not.
    fn members(&self) -> Result<Vec<Member>> {
        let mut members = self.up.members()?;
        members.retain(|it| it.name.starts_with(NAME) && !it.name.contains("worker"));
        ensure!(members.len() == 3, "{} members run", members.len());
        Ok(members)
    }

    fn memory_request(&self) -> Result<u64> {
        self.up.wait("the members run", START_TIMEOUT, || {
            self.members().map(|_| true)
        })?;
        let pod = self.up.get("pod", &self.members()?[0].name)?;
        let request = pod["spec"]["containers"][0]["resources"]["requests"]["memory"].as_str();
        let mebibytes = request.and_then(|it| it.strip_suffix("Mi")?.parse::<u64>().ok());
        Ok(mebibytes.with_context(|| format!("unexpected memory request {request:?}"))? << 20)
    }

    fn target(&self) -> Result<Target> {
        let (protocol, port) = match self.subject.kind {
            Kind::RaftCluster => (Protocol::Etcd, "etcd"),
            Kind::Cache => (Protocol::Resp, "client"),
            Kind::GeoStore => (Protocol::Resp, "redis"),
            Kind::CommitLog => (Protocol::Kafka, "client"),
            Kind::KvStore | Kind::StreamProcessor => (Protocol::Kv, "client"),
            Kind::JobQueue => (
                Protocol::Jobs {
                    token: self.token()?,
                },
                "client",
            ),
        };
        let members = self.members()?;
        let pod = self.up.get("pod", &members[0].name)?;
        let ports = pod["spec"]["containers"][0]["ports"].as_array();
        let found = ports.into_iter().flatten().find(|it| it["name"] == port);
        let number = found.and_then(|it| it["containerPort"].as_u64());
        Ok(Target {
            protocol,
            hosts: members.iter().map(|member| member.address).collect(),
            port: number
                .with_context(|| format!("no port {port}"))?
                .try_into()?,
        })
    }

    fn token(&self) -> Result<String> {
        let resource = self.up.get(&self.kind, NAME)?;
        let name = resource["status"]["binding"]["name"].as_str();
        let secret = self.up.get("secret", name.context("no binding")?)?;
        let token = secret["data"]["password"].as_str().context("no token")?;
        Ok(String::from_utf8(STANDARD.decode(token)?)?)
    }

    fn fill(&self, target: &Target) -> Result<()> {
        if self.subject.kind != Kind::StreamProcessor {
            return writers::fill(self.subject, target);
        }
        self.up.wait("the job has its state", DEADLINE, || {
            let mut rows = 0.0;
            for host in &target.hosts {
                let metrics = block_on(scrape(&host.to_string()))?;
                let name = "quorate_stream_processor_records_out_total";
                let samples = metrics.lines().filter(|line| line.starts_with(name));
                let values =
                    samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
                rows += values.sum::<f64>();
            }
            Ok(rows as u64 >= self.subject.entries)
        })
    }

    fn check(&self) -> Result<()> {
        let target = self.target()?;
        if self.subject.kind != Kind::StreamProcessor {
            return writers::check(self.subject, &target);
        }
        let address = format!("{}:{}", target.hosts[0], target.port);
        let nodes: Value = block_on(get(&address, "/v1/state"))?.parse()?;
        let node = nodes["nodes"][0]["id"].as_str().context("no state")?;
        for key in (0..100).map(|_| fastrand::u64(1..=self.subject.entries)) {
            let path = format!("/v1/state/{node}?key={key}");
            let state: Value = block_on(get(&address, &path))?.parse()?;
            ensure!(state["rows"][0].is_object(), "key {key} has no state");
        }
        Ok(())
    }

    /// The members that do not lead, so that the step needs no election in a kind with one leader.
    fn followers(&self) -> Result<Vec<Member>> {
        let status = self.up.get(&self.kind, NAME)?["status"].take();
        let mut members = self.members()?;
        let leader = status["primary"].as_str().or(status["leader"].as_str());
        members.retain(|member| Some(&*member.name) != leader);
        Ok(members)
    }

    fn lose_volume(&self) -> Result<()> {
        let member = self.followers()?.pop().context("no follower")?;
        let claim = format!("data-{}", member.name);
        self.up.run(&["delete", "pvc", &claim, "--no-wait"])?;
        self.up.run(&["delete", "pod", &member.name])?;
        self.up.wait_restarted(&[member], DEADLINE)
    }

    fn kill(&self) -> Result<()> {
        let member = self.followers()?.remove(0);
        signal(member.pid, Signal::KILL)?;
        self.up.wait_restarted(&[member], DEADLINE)
    }

    fn delete(&self) -> Result<()> {
        self.up.run(&["delete", &self.kind, NAME])?;
        let selector = format!("app.kubernetes.io/instance={NAME}");
        self.up.run(&["delete", "pvc", "-l", &selector]).map(drop)
    }

    /// Waits until no member has anything left to recover, and returns the activities that the resource's status showed.
    fn settle(&self) -> Result<BTreeSet<String>> {
        let mut shown = BTreeSet::new();
        let began_ms = u64::try_from(UNIX_EPOCH.elapsed()?.as_millis())?;
        self.up.wait("the resource has recovered", DEADLINE, || {
            let resource = self.up.get(&self.kind, NAME)?;
            let work = resource["status"]["recovery"]
                .as_array()
                .into_iter()
                .flatten();
            shown.extend(work.filter_map(|it| Some(it["activity"].as_str()?.to_owned())));
            let holds = |name| condition(&resource, name).is_some_and(|it| it.0 == "True");
            let is_settled = holds("Ready") && !holds("Progressing") && !holds("Unconfirmed");
            ensure!(is_settled, "{}", resource["status"]["conditions"]);
            // The resource's status may not show the fault yet.
            for member in self.members()? {
                let address = format!("{}:7073", member.address);
                let status: Value = block_on(get(&address, "/status"))?.parse()?;
                let is_recovered = status["ready"] == true && status["recovery"].is_null();
                ensure!(is_recovered, "{status}");
            }
            Ok(self.subject.kind != Kind::StreamProcessor || self.last_checkpoint_ms()? > began_ms)
        })?;
        Ok(shown)
    }

    fn last_checkpoint_ms(&self) -> Result<u64> {
        let address = format!("{}:7070", self.members()?[0].address);
        let job: Value = block_on(get(&address, "/v1/job"))?.parse()?;
        let time = job["lastCheckpoint"]["timeMs"].as_u64();
        time.context("there is no checkpoint")
    }

    /// The logs are deleted with the data.
    fn print_logs(&self, out: &mut Output) -> Result<()> {
        out.line(&std::fs::read_to_string(self.up.log())?)?;
        // It may have exited.
        for member in self.up.members().unwrap_or_default() {
            out.line(&self.up.run(&["logs", &member.name, "--tail=30"])?)?;
        }
        Ok(())
    }
}

pub fn block_on<T>(call: impl Future<Output = Result<T>>) -> Result<T> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build()?.block_on(call)
}
