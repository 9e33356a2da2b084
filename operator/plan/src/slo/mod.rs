//! The SLOs and monitoring that the operator generates for a resource. Prometheus recording rules, alerts and their tests come
//! from one definition, so they cannot disagree. Each CRD supplies its request classes and its own threshold alerts.

mod alert_spec;
mod analysis_query;
mod application;
mod budget;
mod burn_rate;
mod class;
mod counts;
mod dashboard;
mod disk;
mod kind_dashboard;
mod object;
mod objective;
mod overview;
#[cfg(test)]
mod promtool;
mod resource_state;
mod rule_test;
mod rules;
mod scrape_check;
mod series;
mod status_alert;
mod status_panels;
mod status_series;

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api as api;

pub use alert_spec::{AlertCondition, AlertSpec};
pub use budget::{BUDGETS, budget};
pub use class::{Histogram, Indicator, RequestClass};
pub use dashboard::{Dashboard, Panel, Section};
pub use disk::DiskReserve;
pub use kind_dashboard::KindPanels;
pub use object::{RuleOptions, RulesFormat};
pub use objective::{BUDGETS_BURNING, BUDGETS_LEFT};
pub use overview::overviews;
pub use resource_state::{Availability, PodCounts, ResourceState, WantedPods};
pub use rule_test::RuleTestFile;
pub use rules::{Alert, Labels, RUNBOOKS, Record, Rule, RuleGroup, Rules, Severity};
pub use series::{REVISION, Series};
pub use status_panels::{ALL_RESOURCES, status_section};
pub use status_series::StatusSample;

use crate::Object;
use crate::pool::Pool;
pub(crate) use analysis_query::{AnalysisQuery, Bounds};
pub(crate) use application::{AnalysisSettings, UserQueries};
use burn_rate::burn_rates;
pub(crate) use counts::Count;
pub(crate) use objective::Objective;
pub(crate) use scrape_check::SCRAPED;
use series::MetricTarget;
use status_alert::{STATUS_ALERTS, Scope};

/// A resource's SLOs, alerts and dashboard.
#[derive(Clone, Debug)]
pub struct Slo {
    target: MetricTarget,
    scope: Scope,
    spec: api::Slo,
    classes: Vec<RequestClass>,
    objectives: Vec<Objective>,
    alert_specs: Vec<AlertSpec>,
    /// Builds the kind's own dashboard panels. A reconcile does not need them.
    panels: fn() -> KindPanels,
    /// Whether the pods export the metrics of Quorate's members.
    has_members: bool,
    /// The metadata of the object that holds the rules.
    metadata: ObjectMeta,
    options: RuleOptions,
}

impl Slo {
    /// For a resource with these pools, request classes and kind-specific alerts.
    pub(crate) fn of(
        pools: &[Pool],
        classes: Vec<RequestClass>,
        own: Vec<AlertSpec>,
        panels: fn() -> KindPanels,
    ) -> Self {
        let [first, ..] = pools else {
            unreachable!("a kind has a pool");
        };
        let target = target_of(first, pools);
        let members = pools.iter().map(|pool| pool.members).sum();
        let mut alert_specs = AlertSpec::common(members, first.tls.is_some());
        alert_specs.extend(first.backup.is_scheduled.then(AlertSpec::backup_overdue));
        // A kind's own alert of this name also works for members that are older than the gauge.
        let refused = AlertSpec::clients_refused();
        if own.iter().all(|alert| alert.name != refused.name) {
            alert_specs.push(refused);
        }
        alert_specs.extend(own);
        Self {
            objectives: objectives(pools, &classes),
            classes,
            spec: first.slo.clone(),
            metadata: first.owner.meta(first.owner.rules_name(), &first.name.name),
            options: RuleOptions::default(),
            target,
            scope: Scope::Resource,
            alert_specs,
            panels,
            has_members: true,
        }
        .with_alert_labels(&first.monitoring.alert_labels)
    }

    /// Adds the objectives of these indicators.
    pub(crate) fn with_indicators(mut self, indicators: &[Indicator]) -> Self {
        let objective = |indicator| Objective::of_indicator(indicator, &self.spec, &self.target);
        self.objectives.extend(indicators.iter().map(objective));
        self
    }

    /// Adds the user's labels to every alert.
    pub(crate) fn with_alert_labels(mut self, labels: &api::AlertLabels) -> Self {
        self.target = self.target.with_alert_labels(labels.0.clone());
        self
    }

    /// For the operator's Deployment, which serves no clients and so has no objectives.
    pub fn of_operator(namespace: &str, name: &str, alert_specs: Vec<AlertSpec>) -> Self {
        Self {
            target: MetricTarget::of_deployment("Operator", namespace, name),
            scope: Scope::Operator,
            spec: api::Slo::default(),
            classes: Vec::new(),
            objectives: Vec::new(),
            alert_specs,
            panels: KindPanels::default,
            has_members: false,
            metadata: ObjectMeta::default(),
            options: RuleOptions::default(),
        }
    }

    /// The same, with the installation's labels and runbook links.
    #[must_use]
    pub fn with_options(self, options: RuleOptions) -> Self {
        Self { options, ..self }
    }

    /// The classes of requests that its objectives cover.
    pub fn classes(&self) -> &[RequestClass] {
        &self.classes
    }

    /// The recording and alerting rules.
    pub fn rules(&self) -> Rules {
        let (soon, late) = (windows(Severity::Page), windows(Severity::Ticket));
        let rates = self.objectives.iter();
        let rates = rates.flat_map(|objective| objective.rates(&self.target));
        let targets = self.objectives.iter().map(Objective::target);
        let budgets = self.objectives.iter();
        let budgets = budgets.map(|objective| objective.budget(self.spec.window_days));
        let alert_specs = self.alert_specs.iter();
        let alert_specs = alert_specs.map(|alert_spec| Rule::Alert(alert_spec.alert(&self.target)));
        let status_alerts = STATUS_ALERTS.map(|it| Rule::Alert(it.alert(self.scope, &self.target)));
        let down = (self.scope == Scope::Resource).then(|| status_alert::down(&self.target));
        let downtimes = self.objectives.iter();
        let downtimes = downtimes.filter_map(|objective| objective.downtime(&self.target));
        let records = rates.chain(targets).chain(down).chain(downtimes);
        let hours = [
            records.map(Rule::Record).collect(),
            self.ratios(&soon),
            // Causes come first, so that their symptoms resolve in the same evaluation.
            status_alerts.into(),
            alert_specs.collect(),
            self.alerts(Severity::Page),
        ];
        let days = [
            self.ratios(&(&late - &soon)),
            self.alerts(Severity::Ticket),
            budgets.map(Rule::Record).collect(),
        ];
        let groups = [
            self.group("hours", "30s", hours.concat()),
            // Ranges of days are expensive. The interval stays below Prometheus' 5 m lookback, or the series would have gaps.
            self.group("days", "4m", days.concat()),
        ];
        let groups = groups.into_iter().filter(|group| !group.rules.is_empty());
        let mut rules = Rules {
            groups: groups.collect(),
        };
        if let Some(base) = &self.options.runbook_url {
            rules.link_runbooks(base);
        }
        rules
    }

    /// The rules as a Kubernetes object that the resource owns.
    pub fn object(&self, form: RulesFormat) -> Object {
        let mut metadata = self.metadata.clone();
        let labels = metadata.labels.get_or_insert_default();
        labels.extend(self.options.labels.clone());
        self.rules().object(metadata, form)
    }

    /// promtool tests for the rule file `rules`: each alert fires, stays silent just below its threshold, and resolves.
    pub fn rule_tests(&self, rules: &str) -> RuleTestFile {
        rule_test::rule_tests(
            rules,
            &self.target,
            self.scope,
            &self.spec,
            &self.objectives,
            &self.alert_specs,
        )
    }

    /// The dashboard of all resources of the kind, with a description of it.
    pub fn dashboard(&self, description: &str) -> Dashboard {
        let mut own = (self.panels)();
        own.health
            .extend(self.has_members.then(kind_dashboard::members));
        kind_dashboard::dashboard(description, &self.target, &self.classes, own)
    }

    fn group(&self, name: &str, interval: &str, rules: Vec<Rule>) -> RuleGroup {
        RuleGroup {
            name: format!("{}, {name}", self.target.display_name()),
            interval: interval.into(),
            rules,
        }
    }

    fn ratios(&self, times: &BTreeSet<u32>) -> Vec<Rule> {
        let ratios = self.objectives.iter().flat_map(|objective| {
            let times = times.iter();
            times.map(|seconds| Rule::Record(objective.ratio(*seconds)))
        });
        ratios.collect()
    }

    fn alerts(&self, severity: Severity) -> Vec<Rule> {
        let alerts = self.objectives.iter();
        let alerts = alerts.map(|objective| objective.alert(severity, &self.spec, &self.target));
        alerts.map(Rule::Alert).collect()
    }
}

/// The metric target that covers all pools.
fn target_of(first: &Pool, pools: &[Pool]) -> MetricTarget {
    MetricTarget::of(&first.owner, pools.iter().map(|pool| pool.set.as_str()))
}

/// The objectives of every request class.
pub(crate) fn objectives(pools: &[Pool], classes: &[RequestClass]) -> Vec<Objective> {
    let Some(first) = pools.first() else {
        return Vec::new();
    };
    let target = target_of(first, pools);
    let classes = classes.iter();
    let objectives = classes.flat_map(|class| Objective::of(class, &first.slo, &target));
    objectives.collect()
}

/// The windows, in seconds, of the alerts with this severity.
fn windows(severity: Severity) -> BTreeSet<u32> {
    let rates = burn_rates(severity).into_iter();
    rates.flat_map(|burn| [burn.short, burn.long]).collect()
}
