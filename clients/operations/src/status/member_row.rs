//! The state of one member.

use std::fmt;

use quorate_plan::{NO_ZONE, ZONE, ZONE_ANNOTATION};
use quorate_resource_client::{Member, container_status, containers, main_container};
use quorate_wire::{GroupStatus, MemberState, MemberStatus};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::fields::{items, name, text};
use super::sample::Sample;

/// How far a member is behind, in the unit of its replication protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "unit", content = "value", rename_all = "camelCase")]
pub enum Lag {
    /// Raft log entries.
    Entries(u64),
    /// Bytes of a replication stream.
    Bytes(u64),
    /// Partitions for which it is out of sync.
    Partitions(u64),
    /// The age of the oldest change that it lacks.
    Milliseconds(u64),
}

impl fmt::Display for Lag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Entries(1) => f.write_str("1 entry"),
            Self::Entries(count) => write!(f, "{count} entries"),
            Self::Bytes(count) => write!(f, "{count} B"),
            Self::Partitions(1) => f.write_str("1 partition"),
            Self::Partitions(count) => write!(f, "{count} partitions"),
            Self::Milliseconds(count) => write!(f, "{count} ms"),
        }
    }
}

/// One member, as its pod, the operator and the member itself describe it.
#[derive(Debug, Default, Serialize)]
pub struct MemberRow {
    /// The pod's name.
    pub name: String,
    /// Whether the member answered. Otherwise its role and readiness are the last recorded ones.
    pub reachable: bool,
    /// Whether it serves.
    pub ready: bool,
    /// The state of its container, or of the member if that explains more.
    pub state: Option<String>,
    /// Its role in the protocol.
    pub role: Option<String>,
    /// How far it is behind.
    pub lag: Option<Lag>,
    /// The restarts of its container.
    pub restarts: Option<u64>,
    /// The version of its binary.
    pub version: Option<String>,
    /// The node of its pod.
    pub node: Option<String>,
    pub zone: Option<String>,
    /// Kind-specific values, most important first.
    #[serde(serialize_with = "as_map")]
    pub details: Vec<(String, String)>,
    /// What the kubelet and the member report as wrong.
    pub problems: Vec<String>,
    /// `None` if the pod is missing, or the pods could not be listed.
    #[serde(skip)]
    pub pod: Option<Value>,
    /// Its response to `/status`.
    #[serde(skip)]
    pub status: Option<MemberStatus>,
    /// Its response to `/metrics`.
    #[serde(skip)]
    pub metrics: Option<String>,
}

fn as_map<S: serde::Serializer>(pairs: &[(String, String)], to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(pairs.iter().cloned())
}

impl MemberRow {
    /// From the member's entry in the resource's status.
    pub fn recorded(entry: &Value) -> Self {
        Self {
            name: text(&entry["name"]).to_owned(),
            ready: entry["ready"] == true,
            role: entry["role"].as_str().map(str::to_owned),
            lag: entry["lag"].as_u64().map(Lag::Entries),
            version: entry["version"].as_str().map(str::to_owned),
            ..Self::default()
        }
    }

    pub(super) fn set_pod(&mut self, pod: Value) {
        let status = &pod["status"];
        let main = main_container(&pod);
        let container = container_status(&pod, main);
        for sidecar in containers(&pod).filter(|it| it["name"] != main["name"]) {
            let status = container_status(&pod, sidecar);
            if status["ready"] == false {
                let reason = status["state"]["waiting"]["reason"]
                    .as_str()
                    .unwrap_or("not ready");
                self.problems
                    .push(format!("container {}: {reason}", text(&sidecar["name"])));
            }
        }
        let condition = |kind: &str| {
            let found = items(&status["conditions"])
                .iter()
                .find(|it| it["type"] == kind);
            found.unwrap_or(&Value::Null)
        };
        let (waiting, scheduled) = (&container["state"]["waiting"], condition("PodScheduled"));
        let states = [
            &waiting["reason"],
            &container["state"]["terminated"]["reason"],
            &scheduled["reason"],
            &status["reason"],
            &status["phase"],
        ];
        let state = if pod["metadata"]["deletionTimestamp"].is_null() {
            states
                .into_iter()
                .find_map(Value::as_str)
                .unwrap_or("Pending")
        } else {
            "Terminating"
        };
        let messages = [waiting, scheduled].map(|it| it["message"].as_str().map(str::to_owned));
        self.problems.extend(messages.into_iter().flatten());
        self.name = name(&pod).to_owned();
        self.state = Some(state.to_owned());
        self.ready = condition("Ready")["status"] == "True";
        self.restarts = container["restartCount"].as_u64();
        self.node = pod["spec"]["nodeName"].as_str().map(str::to_owned);
        let label = pod["metadata"]["labels"][ZONE].as_str();
        let zone = label.or(pod["metadata"]["annotations"][ZONE_ANNOTATION].as_str());
        self.zone = zone.filter(|it| *it != NO_ZONE).map(str::to_owned);
        self.pod = Some(pod);
    }

    pub(super) fn set_status(&mut self, status: MemberStatus) {
        self.reachable = true;
        // Services send no traffic to a pod that is not Ready, whatever the member reports.
        self.ready = status.ready && (self.ready || self.pod.is_none());
        self.version = Some(status.version.clone());
        self.role = status
            .groups
            .first()
            .map(|group| format!("{:?}", group.role));
        self.lag = None;
        for pair in status.summary.iter().filter(|pair| !pair.value.is_empty()) {
            match pair.name.as_str() {
                "role" => self.role = Some(pair.value.clone()),
                // A partitioned follower reports no lag, so it is computed from all members.
                "lag" => {}
                _ => self.details.push((pair.name.clone(), pair.value.clone())),
            }
        }
        // A member outside the metadata group stays `Empty` while it serves.
        if status.state != MemberState::Running && !status.ready {
            self.state = Some(format!("{:?}", status.state));
        }
        // An empty member advises a bootstrap, which is the operator's job.
        if status.state != MemberState::Empty {
            self.problems.extend(status.reason.clone());
        }
        let problems = status.problems.iter();
        self.problems
            .extend(problems.map(|it| format!("{}: {}", it.code, it.message)));
        self.status = Some(status);
    }

    /// The addresses of its pod.
    pub fn member(&self) -> Option<Member> {
        self.pod.as_ref().map(Member::of)
    }

    /// Its first Raft group.
    pub fn group(&self) -> Option<&GroupStatus> {
        self.status.as_ref()?.groups.first()
    }

    /// The kind's own part of its status.
    pub fn kind_status<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(self.status.as_ref()?.kind_status.as_ref()?).ok()
    }

    /// The value of an integer gauge without labels.
    pub fn gauge(&self, metric: &str) -> Option<i64> {
        Some(self.samples(metric).first()?.value as i64)
    }

    /// The samples of one of its metrics.
    pub fn samples(&self, metric: &str) -> Vec<Sample<'_>> {
        Sample::all(self.metrics.as_deref().unwrap_or_default(), metric)
    }
}

#[cfg(test)]
mod tests {
    use quorate_plan::testing::healthy_member;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_crashing_sidecar_is_named_and_the_member_is_not_ready() {
        let both = json!([
            { "name": "aside", "ready": false, "restartCount": 5, "state": { "waiting": { "reason": "CrashLoopBackOff" } } },
            { "name": "member", "ready": true, "restartCount": 0 },
        ]);
        let mut row = MemberRow::default();
        row.set_pod(
            json!({ "spec": { "containers": both }, "status": { "containerStatuses": both } }),
        );
        row.set_status(MemberStatus {
            ready: true,
            ..healthy_member()
        });
        assert_eq!((row.ready, row.restarts), (false, Some(0)));
        assert_eq!(row.problems, ["container aside: CrashLoopBackOff"]);
    }
}
