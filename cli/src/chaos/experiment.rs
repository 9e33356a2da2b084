//! `quorate chaos run`: parses the subset of Chaos Mesh experiments that can run on the local machine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use jiff::SignedDuration;
use quorate_faults::kubernetes::API_VERSION;
use quorate_lab_plan::FaultAction;
use quorate_resource_client::{Expression, LabelSelector};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::expected::Expectations;

const FIELDS: [&str; 5] = ["apiVersion", "kind", "metadata", "spec", "status"];

/// A fault, its victims and the expected outcome.
#[derive(Debug)]
pub(super) struct Experiment {
    pub victims: PodSelection,
    /// A partition gets its links when the victims are picked.
    pub action: FaultAction,
    /// The other side of a partition.
    pub peers: Option<(PodSelection, Direction)>,
    /// The mount path of the volume that a disk fault affects.
    pub volume_path: Option<String>,
    /// Zero for a kill.
    pub duration: Duration,
    pub expected: Expectations,
}

/// The direction of a partition, relative to the victims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Direction {
    #[default]
    To,
    From,
    Both,
}

/// Which pods, and how many of them.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PodSelection {
    mode: Mode,
    value: Option<String>,
    selector: Selector,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    One,
    All,
    Fixed,
    FixedPercent,
}

/// Unknown fields are rejected, because ignoring one would select too many pods.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Selector {
    #[serde(default)]
    namespaces: Vec<String>,
    #[serde(default)]
    label_selectors: BTreeMap<String, String>,
    #[serde(default)]
    expression_selectors: Vec<Expression>,
}

/// The fields of the spec other than the pod selection.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct FaultSpec {
    action: String,
    duration: Option<String>,
    #[serde(default)]
    direction: Direction,
    target: Option<PodSelection>,
    volume_path: Option<String>,
    #[serde(default)]
    methods: Vec<String>,
    delay: Option<String>,
    errno: Option<i32>,
}

impl Experiment {
    /// Parses a document whose namespaces are resolved. `seconds` overrides its duration.
    pub fn read(document: &Value, seconds: Option<u64>) -> anyhow::Result<Self> {
        let kind = kind_of(document)?;
        let action = document["spec"]["action"].as_str().unwrap_or_default();
        if let Some(why) = unsupported_reason(kind, action) {
            let what = format!("{kind} {action}");
            let what = what.trim_end();
            bail!("{what} is not supported on this machine: {why}. Use Chaos Mesh on Kubernetes");
        }
        let mut spec = document["spec"].as_object().cloned().unwrap_or_default();
        // A pod is one process here.
        spec.remove("containerNames");
        let victims = victims(&mut spec).context("spec")?;
        let FaultSpec {
            action,
            duration,
            direction,
            target,
            volume_path,
            methods,
            delay,
            errno,
        } = serde_path_to_error::deserialize(Value::Object(spec)).context("spec")?;
        let (mut peers, mut mounted) = (None, None);
        let act = match action.as_str() {
            "partition" => {
                let target = target.context("spec.target is required for a partition")?;
                peers = Some((target, direction));
                FaultAction::Partition(BTreeSet::new())
            }
            "pod-failure" => FaultAction::Pause,
            "latency" | "fault" => {
                let action = match (delay, errno) {
                    (Some(delay), None) => FaultAction::DiskSlow {
                        delay: parse_duration(&delay).context("spec.delay")?,
                        methods,
                    },
                    (None, Some(errno)) => FaultAction::DiskError { errno, methods },
                    _ => bail!("set exactly one of spec.delay and spec.errno"),
                };
                mounted =
                    Some(volume_path.context("spec.volumePath is required for a disk fault")?);
                action
            }
            _ => FaultAction::Kill,
        };
        let effective_duration = match (&act, seconds, duration) {
            (FaultAction::Kill, ..) => Duration::ZERO,
            (_, Some(seconds), _) => Duration::from_secs(seconds),
            (_, None, Some(text)) => parse_duration(&text).context("spec.duration")?,
            (_, None, None) => bail!("spec.duration is missing: set it or pass --seconds"),
        };
        Ok(Self {
            victims,
            action: act,
            peers,
            volume_path: mounted,
            duration: effective_duration,
            expected: Expectations::of(document)?,
        })
    }
}

/// Checks the top-level fields of an experiment, and returns its kind.
pub(super) fn kind_of(document: &Value) -> anyhow::Result<&str> {
    let kind = document["kind"].as_str().unwrap_or_default();
    ensure!(
        document["apiVersion"] == API_VERSION,
        "{kind} is not a Chaos Mesh experiment: expected apiVersion {API_VERSION}"
    );
    let mut fields = document.as_object().into_iter().flat_map(Map::keys);
    if let Some(unknown) = fields.find(|name| !FIELDS.contains(&name.as_str())) {
        bail!(
            "{unknown}: unknown field; the fields here are {}",
            FIELDS.join(", ")
        );
    }
    Ok(kind)
}

/// Why an experiment cannot run locally, or `None` if it can.
fn unsupported_reason(kind: &str, action: &str) -> Option<&'static str> {
    Some(match (kind, action) {
        ("PodChaos", "pod-kill" | "container-kill" | "pod-failure")
        | ("NetworkChaos", "partition")
        | ("IOChaos", "latency" | "fault") => return None,
        ("NetworkChaos", _) => "loopback traffic can be partitioned, but not delayed or made lossy",
        ("IOChaos", _) => "only the latency and fault actions are implemented",
        ("TimeChaos", _) => "all processes share one clock",
        ("StressChaos", _) => "members share CPU and memory with every other process",
        ("Schedule", _) => "scheduling is not implemented, so run the experiment from its own file",
        ("Workflow", _) => {
            "workflows are not implemented, so run each supported step from its own file"
        }
        _ => "unknown kind or action",
    })
}

/// Removes the pod selection fields from the spec and parses them.
pub(super) fn victims(spec: &mut Map<String, Value>) -> anyhow::Result<PodSelection> {
    let fields = ["mode", "value", "selector"].into_iter();
    let fields = fields.filter_map(|name| spec.remove_entry(name));
    Ok(serde_path_to_error::deserialize(Value::Object(
        fields.collect(),
    ))?)
}

pub(super) fn parse_duration(text: &str) -> anyhow::Result<Duration> {
    let time = text.parse::<SignedDuration>().ok();
    time.and_then(|time| time.try_into().ok())
        .with_context(|| format!("`{text}` is not a duration; write it as 300ms, 20s or 1h30m"))
}

impl PodSelection {
    pub fn namespaces(&self) -> &[String] {
        &self.selector.namespaces
    }

    /// All pods that match the selector.
    pub fn matching<'p>(&self, pods: &'p [Value]) -> anyhow::Result<Vec<&'p Value>> {
        let Selector {
            namespaces,
            label_selectors,
            expression_selectors,
        } = &self.selector;
        let expressions = LabelSelector::from(expression_selectors.as_slice());
        let is_match = |pod: &&Value| {
            let metadata = &pod["metadata"];
            let mut namespaces = namespaces.iter();
            let mut labels = label_selectors.iter();
            namespaces.any(|name| metadata["namespace"] == name.as_str())
                && labels.all(|(name, value)| metadata["labels"][name] == value.as_str())
                && expressions.matches(pod)
        };
        let found: Vec<_> = pods.iter().filter(is_match).collect();
        if found.is_empty() {
            let labels = label_selectors.iter();
            let labels: Vec<_> = labels
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            let (labels, namespaces) = (labels.join(", "), namespaces.join(" or "));
            bail!("the selector matches no pods in namespace {namespaces} with labels {labels}");
        }
        Ok(found)
    }

    /// Picks the victims at random from the matching pods.
    pub fn pick<'p>(&self, pods: &'p [Value]) -> anyhow::Result<Vec<&'p Value>> {
        let mut found = self.matching(pods)?;
        let number = self.victim_count(found.len())?;
        fastrand::shuffle(&mut found);
        found.truncate(number);
        found.sort_by_key(|pod| pod["metadata"]["name"].as_str());
        Ok(found)
    }

    /// The number of victims, computed as Chaos Mesh does.
    fn victim_count(&self, of: usize) -> anyhow::Result<usize> {
        let value = || {
            let text = self.value.as_deref().unwrap_or_default();
            let value = text.parse().ok().filter(|value: &usize| *value > 0);
            value.with_context(|| format!("value: \"{text}\" is not a positive number"))
        };
        Ok(match self.mode {
            Mode::One => 1,
            Mode::All => of,
            Mode::Fixed => value()?.min(of),
            Mode::FixedPercent => (of * value()?.min(100)).div_ceil(100),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Relative to the package folder, where cargo runs tests.
    const FILES: &str = "../chaos-mesh";

    fn pods(count: usize) -> Vec<Value> {
        let pod = |at: usize| json!({ "metadata": { "name": format!("a-{at}"), "namespace": "n", "labels": { "a/b": "c" } } });
        (0..count).map(pod).collect()
    }

    fn document(spec: &Value) -> Value {
        let kind = match spec["action"] == "partition" {
            true => "NetworkChaos",
            false => "PodChaos",
        };
        let document = json!({ "apiVersion": API_VERSION, "kind": kind, "spec": spec });
        crate::chaos::namespace::resolve(&document, None, "n").unwrap()
    }

    #[test]
    fn victims_are_counted_as_in_chaos_mesh() {
        for (mode, value, of, hit) in [
            ("one", "", 3, 1),
            ("all", "", 3, 3),
            ("fixed", "2", 3, 2),
            ("fixed", "7", 3, 3),
            ("fixed-percent", "51", 3, 2),
            ("fixed-percent", "51", 5, 3),
            ("fixed-percent", "1", 5, 1),
            ("fixed-percent", "100", 5, 5),
        ] {
            let spec = json!({ "action": "pod-kill", "mode": mode, "value": value, "selector": { "labelSelectors": { "a/b": "c" } } });
            let experiment = Experiment::read(&document(&spec), None).unwrap();
            let pods = pods(of);
            let names = experiment.victims.pick(&pods).unwrap();
            assert_eq!(names.len(), hit, "{mode} {value} of {of}");
        }
    }

    #[test]
    fn only_matching_pods_are_selected() {
        let read = |selector: Value| {
            let spec = json!({ "action": "pod-kill", "mode": "all", "selector": selector });
            Experiment::read(&document(&spec), None)
        };
        for selector in [
            json!({ "namespaces": ["other"] }),
            json!({ "labelSelectors": { "a/b": "d" } }),
            json!({ "expressionSelectors": [{ "key": "a/b", "operator": "NotIn", "values": ["c"] }] }),
            json!({ "expressionSelectors": [{ "key": "e", "operator": "Exists" }] }),
        ] {
            let experiment = read(selector).unwrap();
            assert!(experiment.victims.pick(&pods(3)).is_err());
        }
        let other = json!({ "key": "a/b", "operator": "NotIn", "values": ["d"] });
        let experiment = read(json!({ "expressionSelectors": [other] })).unwrap();
        assert_eq!(experiment.victims.pick(&pods(3)).unwrap().len(), 3);
        let printed = format!("{:#}", read(json!({ "nodes": ["one"] })).unwrap_err());
        assert!(printed.contains("unknown field `nodes`"), "{printed}");
    }

    #[test]
    fn the_seconds_flag_overrides_the_duration() {
        let spec = |duration: &str| json!({ "action": "pod-failure", "mode": "one", "selector": {}, "duration": duration });
        let effective_duration = |duration: &str, seconds: Option<u64>| {
            let read = Experiment::read(&document(&spec(duration)), seconds);
            read.map(|experiment| experiment.duration.as_millis()).ok()
        };
        assert_eq!(effective_duration("1h2m", None), Some(3_720_000));
        assert_eq!(effective_duration("300ms", None), Some(300));
        assert_eq!(effective_duration("20m", Some(3)), Some(3000));
        assert_eq!(effective_duration("soon", None), None);
        assert_eq!(effective_duration("-1s", None), None);
    }

    #[test]
    fn every_shipped_experiment_runs_or_is_rejected_with_a_reason() {
        let (mut run, mut refused) = (0, 0);
        for folder in std::fs::read_dir(FILES).unwrap() {
            for file in std::fs::read_dir(folder.unwrap().path()).unwrap() {
                let file = file.unwrap().path();
                let manifest = crate::manifest::read(std::slice::from_ref(&file)).unwrap();
                match Experiment::read(&manifest.documents[0], None) {
                    Ok(_) => run += 1,
                    Err(error) => {
                        let printed = format!("{error:#}");
                        let is_reported = printed.contains("is not supported on this machine: ");
                        assert!(
                            is_reported && !printed.contains("unknown kind"),
                            "{}: {printed}",
                            file.display()
                        );
                        refused += 1;
                    }
                }
            }
        }
        assert!(run > 0 && refused > 0, "{run} {refused}");
    }
}
