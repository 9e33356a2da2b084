//! Detects whether the cluster has the Prometheus Operator and Argo Rollouts, which may be installed or removed at any time.

use std::time::Duration;

use k8s_openapi::Resource;
use kube::{Client, Error};
use quorate_plan::slo::RulesFormat;
use quorate_plan::{APPLICATION_TYPES, AnalysisRun, ObjectType, PrometheusRule};

/// How often discovery is repeated.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(30);

/// The optional integrations that are installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Integrations {
    /// Whether rules become a PrometheusRule or a ConfigMap.
    pub rules_as: RulesFormat,
    /// Whether the AnalysisRun CRD of Argo Rollouts is installed.
    pub analyses: bool,
    /// Which of the [`APPLICATION_TYPES`] are served. `None` without `--applications`.
    applications: Option<[bool; APPLICATION_TYPES.len()]>,
}

impl Integrations {
    /// Assumes none if discovery fails, so that reconciles do not wait. [`Integrations::changed`] retries.
    pub async fn detect(client: &Client, applications: bool) -> Self {
        discover(client, applications).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot discover whether the API server serves PrometheusRules and AnalysisRuns");
            Self {
                rules_as: RulesFormat::ConfigMap,
                analyses: false, applications: applications.then(Default::default),
            }
        })
    }

    /// The types of application objects to watch.
    pub fn application_types(self) -> impl Iterator<Item = &'static ObjectType> {
        let types = APPLICATION_TYPES
            .iter()
            .zip(self.applications.unwrap_or_default());
        types.filter_map(|(object_type, is_served)| is_served.then_some(object_type))
    }

    /// Waits until the installed integrations differ from these.
    pub async fn changed(self, client: &Client) {
        loop {
            tokio::time::sleep(DISCOVERY_INTERVAL).await;
            if discover(client, self.applications.is_some())
                .await
                .is_ok_and(|now| now != self)
            {
                return;
            }
        }
    }
}

async fn discover(client: &Client, applications: bool) -> Result<Integrations, Error> {
    let mut applications = applications.then_some([false; APPLICATION_TYPES.len()]);
    for (found, it) in applications.iter_mut().flatten().zip(&APPLICATION_TYPES) {
        *found = is_served(client, it.api_version, it.kind).await?;
    }
    Ok(Integrations {
        applications,
        rules_as: match is_served(client, PrometheusRule::API_VERSION, PrometheusRule::KIND).await?
        {
            true => RulesFormat::PrometheusRule,
            false => RulesFormat::ConfigMap,
        },
        analyses: is_served(client, AnalysisRun::API_VERSION, AnalysisRun::KIND).await?,
    })
}

async fn is_served(client: &Client, api_version: &str, kind: &str) -> Result<bool, Error> {
    match client.list_api_group_resources(api_version).await {
        Ok(list) => Ok(list.resources.iter().any(|it| it.kind == kind)),
        // An unknown group gets a plain-text 404 without a reason.
        Err(Error::Api(status)) if status.code == 404 => Ok(false),
        Err(error) => Err(error),
    }
}
