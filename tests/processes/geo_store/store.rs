//! The fixture of the GeoStore process tests: one resource under its own `quorate up`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_testkit::geo_store::{Client, GeoWorkload};
use quorate_testkit::{Load, Member, NetworkPartition, Up, condition};
use serde_json::{Map, Value, json};

use crate::shell::{run_shell, write_documents};
use crate::test_lock::quorate;

pub const KIND: &str = "geostore";
pub const NAME: &str = "demo";
pub const DEADLINE: Duration = Duration::from_secs(120);
/// How much older than the reported divergence an unconfirmed update can be, because members measure it periodically.
const DIVERGENCE_ERROR: Duration = Duration::from_secs(2);

/// A running GeoStore.
pub struct Store {
    pub up: Up,
    pub client: Client,
    folder: PathBuf,
}

/// A GeoStore manifest.
pub fn manifest(spec: &Value) -> Value {
    json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "GeoStore", "metadata": { "name": NAME }, "spec": spec })
}

impl Store {
    /// Starts a GeoStore with this spec in an empty folder, and waits until it is Ready.
    pub fn start(folder: &Path, spec: &Value) -> Result<Self> {
        Self::start_with(
            folder,
            &["-f", &write_documents(folder, &[manifest(spec)])?],
        )
    }

    /// Like [`Store::start`], with these arguments of `quorate up`.
    pub fn start_with(folder: &Path, arguments: &[&str]) -> Result<Self> {
        let up = Up::start(&quorate(), &folder.join("state"), arguments)?;
        let store = Self {
            up,
            client: Client::new(None)?,
            folder: folder.into(),
        };
        store.wait_ready()?;
        Ok(store)
    }

    /// Applies these documents.
    pub fn apply(&self, documents: &[Value]) -> Result<()> {
        self.up
            .run(&["apply", "-f", &write_documents(&self.folder, documents)?])
            .map(drop)
    }

    /// Applies a spec, and waits until the change is complete and this many members run.
    pub fn change(&self, spec: &Value, members: usize) -> Result<()> {
        self.apply(&[manifest(spec)])?;
        self.up.wait(
            &format!("the change to {spec} is complete"),
            DEADLINE,
            || {
                let resource = self.resource()?;
                let progressing = condition(&resource, "Progressing");
                ensure!(
                    progressing.is_some_and(|it| it.0 == "False"),
                    "{progressing:?}"
                );
                Ok(self.up.members()?.len() == members)
            },
        )?;
        self.wait_ready()
    }

    pub fn wait_ready(&self) -> Result<()> {
        self.up.wait_ready(KIND, NAME, DEADLINE)
    }

    /// Waits until the resource is Degraded for this reason, or not Degraded.
    pub fn wait_degraded(&self, reason: Option<&str>) -> Result<()> {
        self.up.wait(
            &format!("Degraded has the reason {reason:?}"),
            DEADLINE,
            || {
                let resource = self.resource()?;
                let (status, found, message) =
                    condition(&resource, "Degraded").context("no status")?;
                ensure!(
                    (status == "True").then_some(found) == reason,
                    "{status} {found}: {message}"
                );
                Ok(true)
            },
        )
    }

    pub fn resource(&self) -> Result<Value> {
        self.up.get(KIND, NAME)
    }

    /// Runs a shell command, and returns its standard output.
    pub fn sh(&self, line: &str) -> Result<String> {
        run_shell(&self.folder, &[line])
    }

    /// The client URLs of all members.
    pub fn endpoints(&self) -> Result<Vec<String>> {
        self.up.endpoints(KIND, NAME)
    }

    /// The members of a region, and those of the others.
    pub fn split(&self, region: &str) -> Result<(Vec<Member>, Vec<Member>)> {
        let prefix = format!("{NAME}-geo-{region}-");
        let (inside, outside): (Vec<_>, _) = self
            .up
            .members()?
            .into_iter()
            .partition(|it| it.name.starts_with(&prefix));
        ensure!(!inside.is_empty(), "region {region} has no member");
        Ok((inside, outside))
    }

    /// The first member of a region.
    pub fn member(&self, region: &str) -> Result<Member> {
        Ok(self.split(region)?.0.remove(0))
    }

    /// The folder of a member's volume.
    pub fn volume(&self, member: &Member) -> PathBuf {
        self.folder.join("state/volumes").join(claim(member))
    }

    /// Starts the default workload on all members.
    pub fn load(&self) -> Result<Load> {
        Load::start("geo store", self.endpoints()?, GeoWorkload::default())
    }

    /// Drops all packets between a region and the others.
    pub fn cut_off(&self, region: &str) -> Result<NetworkPartition> {
        let (inside, outside) = self.split(region)?;
        partition(&inside, &outside)
    }

    /// The highest value among a member's series of one metric.
    pub fn metric(&self, member: &Member, name: &str) -> Result<f64> {
        let text = self.sh(&format!(
            "curl -fsS --max-time 10 http://{}:7073/metrics",
            member.address
        ))?;
        let name = format!("quorate_geo_store_{name}");
        let series = text
            .lines()
            .filter(|line| line.split([' ', '{']).next() == Some(&name));
        let values = series.filter_map(|line| line.rsplit(' ').next()?.parse().ok());
        values
            .reduce(f64::max)
            .with_context(|| format!("{} has no metric {name}", member.name))
    }

    /// Waits until a metric satisfies `holds` on each of these members.
    pub fn wait_metric(
        &self,
        members: &[Member],
        name: &str,
        holds: impl Fn(f64) -> bool,
    ) -> Result<()> {
        self.up
            .wait(&format!("{name} has the expected value"), DEADLINE, || {
                for member in members {
                    let value = self.metric(member, name)?;
                    ensure!(holds(value), "it is {value} on {}", member.name);
                }
                Ok(true)
            })
    }

    /// Waits until the divergence shows that the other regions have every update that these members have now.
    pub fn wait_replicated(&self, members: &[Member]) -> Result<()> {
        let started = Instant::now();
        self.wait_metric(members, "divergence_seconds", |age| {
            Duration::from_secs_f64(age) + DIVERGENCE_ERROR < started.elapsed()
        })
    }

    /// Waits until the keys with this prefix have exactly these values, through each of the endpoints.
    pub fn wait_values(
        &self,
        endpoints: &[String],
        prefix: &str,
        expected: &Map<String, Value>,
    ) -> Result<()> {
        ensure!(!endpoints.is_empty(), "there are no endpoints");
        self.up
            .wait("the members have the expected values", DEADLINE, || {
                for endpoint in endpoints {
                    let found = self.client.dump(endpoint, prefix)?;
                    for key in expected.keys().chain(found.keys()) {
                        let (expected, found) =
                            (expected.get(key), found.get(key).map(|item| &item["value"]));
                        ensure!(
                            expected == found,
                            "{key} is {found:?} on {endpoint}, and not {expected:?}"
                        );
                    }
                }
                Ok(true)
            })
    }

    /// Writes `count` registers with this prefix, and returns their values.
    pub fn fill(
        &self,
        endpoint: &str,
        prefix: &str,
        count: usize,
        value_bytes: usize,
    ) -> Result<Map<String, Value>> {
        let value = || {
            std::iter::repeat_with(fastrand::alphanumeric)
                .take(value_bytes)
                .collect::<String>()
        };
        let values: Map<_, _> = (0..count)
            .map(|number| (format!("{prefix}{number}"), value().into()))
            .collect();
        let puts = values
            .iter()
            .map(|(key, value)| json!({ "op": "put", "key": key, "value": value }));
        self.client.write(endpoint, puts)?;
        Ok(values)
    }
}

/// Drops all packets between two groups of members.
pub fn partition(one: &[Member], other: &[Member]) -> Result<NetworkPartition> {
    let pairs = one
        .iter()
        .flat_map(|a| other.iter().map(|b| (a.address, b.address)));
    NetworkPartition::of(pairs.flat_map(|(a, b)| [(a, b), (b, a)]))
}

/// A member's client URL, without TLS.
pub fn url(member: &Member) -> String {
    format!("http://{}:8082", member.address)
}

pub fn urls(members: &[Member]) -> Vec<String> {
    members.iter().map(url).collect()
}

/// The path of a member's volume, relative to the folder of all volumes.
pub fn claim(member: &Member) -> PathBuf {
    format!("default/data-{}", member.name).into()
}

/// The entries of a JSON object.
pub fn entries(object: Value) -> Map<String, Value> {
    serde_json::from_value(object).unwrap()
}
