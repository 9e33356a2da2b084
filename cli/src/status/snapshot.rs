//! The current state of a resource, from the API server, its members and Prometheus.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use jiff::Timestamp;
use quorate_resource_client::Access;
use serde_json::{Value, json};

use super::certificate::Certificate;
use super::discovery::{self, PrometheusArgs};
use super::fields::{items, name, namespace};
use super::member_row::MemberRow;
use super::members;
use super::objectives::Objectives;
use super::prometheus::PrometheusSource;
use super::reader::{ReadFailure, Reader};
use crate::selection::named_target;

#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// KIND, or KIND/NAME.
    kind: String,
    /// The resource's name, unless given as KIND/NAME.
    name: Option<String>,
    /// How long to wait for each read before continuing without it.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = positive_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    prometheus: PrometheusArgs,
}

pub(crate) fn positive_duration(text: &str) -> Result<Duration, String> {
    const YEAR: Duration = Duration::from_secs(365 * 86_400);
    let duration = crate::logs::parse_since(text).map_err(|error| error.to_string())?;
    if duration.is_zero() || duration > YEAR {
        return Err("it must be above 0 and at most 365d".into());
    }
    Ok(duration)
}

pub(crate) struct Snapshot {
    pub time: Timestamp,
    pub resource: Value,
    pub members: Vec<MemberRow>,
    /// `None` without TLS.
    pub certificate: Option<Certificate>,
    pub prometheus: Option<PrometheusSource>,
    pub objectives: Objectives,
    /// Empty under `quorate up`.
    pub operator_pods: Result<Vec<Value>>,
}

impl Snapshot {
    /// Fails only for bad arguments, or if the resource itself cannot be read.
    pub async fn read(reader: &Reader<'_>, args: &SnapshotArgs) -> Result<Self> {
        let (kind, name) = named_target(&args.kind, args.name.as_deref())?;
        ensure!(
            kind.custom.is_some(),
            "{} is not one of Quorate's kinds; use `describe`",
            kind.kind
        );
        let explicit = args.prometheus.settings()?;
        let client = reader.client;
        let resource = reader
            .try_read(client.get(kind, Some(client.namespace()), Some(name)))
            .await;
        let resource = resource.with_context(|| format!("cannot read {}/{name}", kind.singular))?;
        let access = Access::new(client, kind, resource.clone());
        let time = Timestamp::now();
        let from_members = async {
            let members = members::read(reader, &access).await;
            let certificate = match kind.certificates(&resource) {
                Some(secret) => Some(Certificate::read(reader, &secret, &members, time).await),
                None => None,
            };
            (members, certificate)
        };
        let from_prometheus = async {
            let operators = reader.try_read(discovery::operator_pods(client)).await;
            let source = discovery::find(reader, explicit, &operators, &resource).await;
            let objectives = match &source {
                Some(source) => Objectives::read(reader, source, &resource).await,
                None => Objectives::default(),
            };
            (operators, source, objectives)
        };
        let ((members, certificate), (operator_pods, prometheus, objectives)) =
            tokio::join!(from_members, from_prometheus);
        Ok(Self {
            time,
            resource,
            members,
            certificate,
            prometheus,
            objectives,
            operator_pods,
        })
    }

    /// The output of `-o json`.
    pub fn document(&self, failures: &[ReadFailure]) -> Value {
        let status = &self.resource["status"];
        json!({
            "kind": self.resource["kind"],
            "namespace": namespace(&self.resource),
            "name": name(&self.resource),
            "time": self.time,
            "generation": self.resource["metadata"]["generation"],
            "observedGeneration": status["observedGeneration"],
            "conditions": items(&status["conditions"]),
            "members": self.members,
            "stable": status["stable"],
            "rollout": status["rollout"],
            "backup": status["backup"],
            "certificate": self.certificate,
            "errorBudgetRemaining": status["errorBudgetRemaining"],
            "prometheus": self.prometheus.as_ref().map(|source| &source.settings.url),
            "objectives": self.objectives.budgets,
            "alerts": self.objectives.alerts,
            "notRead": failures,
        })
    }
}
