//! Detects the Prometheus Operator and Argo Rollouts, which may be installed or removed at any time.

use std::time::Duration;

use k8s_openapi::Resource;
use kube::{Client, Error};
use quorate_plan::slo::RulesAs;
use quorate_plan::{AnalysisRun, PrometheusRule};

/// How often discovery is repeated.
const LOOKS: Duration = Duration::from_secs(30);

/// The optional integrations that are installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Neighbours {
    /// Whether rules become a PrometheusRule or a ConfigMap.
    pub rules_as: RulesAs,
    /// Whether the AnalysisRun CRD of Argo Rollouts is installed.
    pub analyses: bool,
}

impl Neighbours {
    /// Assumes none if discovery fails, so that reconciles do not wait. [`Integrations::changed`] retries.
    pub async fn find(client: &Client) -> Self {
        look(client).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot discover whether the API server serves PrometheusRules and AnalysisRuns");
            Self {
                rules_as: RulesAs::ConfigMap,
                analyses: false,
            }
        })
    }

    /// Waits until the installed integrations differ from these.
    pub async fn changed(self, client: &Client) {
        loop {
            tokio::time::sleep(LOOKS).await;
            if look(client).await.is_ok_and(|now| now != self) {
                return;
            }
        }
    }
}

async fn look(client: &Client) -> Result<Neighbours, Error> {
    Ok(Neighbours {
        rules_as: match knows::<PrometheusRule>(client).await? {
            true => RulesAs::PrometheusRule,
            false => RulesAs::ConfigMap,
        },
        analyses: knows::<AnalysisRun>(client).await?,
    })
}

async fn knows<K: Resource>(client: &Client) -> Result<bool, Error> {
    match client.list_api_group_resources(K::API_VERSION).await {
        Ok(list) => Ok(list.resources.iter().any(|it| it.kind == K::KIND)),
        // An unknown group gets a plain-text 404 without a reason.
        Err(Error::Api(status)) if status.code == 404 => Ok(false),
        Err(error) => Err(error),
    }
}
