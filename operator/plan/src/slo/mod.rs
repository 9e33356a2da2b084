//! SLOs and monitoring. Recording rules, alerts and their tests are generated from one definition, so they cannot disagree.
//! A kind supplies its request classes and its own threshold alerts.

mod alarm;
mod budget;
mod burn;
mod class;
mod counts;
mod dashboard;
mod look;
mod object;
mod objective;
mod overview;
mod plots;
mod rules;
mod series;
mod trial;

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_api as api;

pub use alarm::{Alarm, When};
pub use budget::{BUDGETS, budget};
pub use class::{Class, Histogram};
pub use dashboard::{Dashboard, Panel, Section};
pub use object::{RuleOptions, RulesAs};
pub use objective::{BUDGETS_BURNING, BUDGETS_LEFT};
pub use overview::overviews;
pub use plots::KindPanels;
pub use rules::{Alert, Labels, RUNBOOKS, Record, Rule, RuleGroup, Rules, Severity};
pub use series::{REVISION, Series};
pub use trial::Trials;

use crate::Object;
use crate::pool::Pool;
use burn::BURNS;
pub(crate) use counts::Count;
pub(crate) use look::{Bounds, Look};
pub(crate) use objective::Objective;
use series::Whose;

/// A resource's SLOs, alerts and dashboard.
#[derive(Clone, Debug)]
pub struct Slo {
    whose: Whose,
    spec: api::Slo,
    classes: Vec<Class>,
    objectives: Vec<Objective>,
    alarms: Vec<Alarm>,
    /// Builds the kind's own dashboard panels. A reconcile does not need them.
    panels: fn() -> KindPanels,
    /// The metadata of the object that holds the rules.
    metadata: ObjectMeta,
    options: RuleOptions,
}

impl Slo {
    /// For a resource with these pools, request classes and kind-specific alerts.
    pub(crate) fn of(
        pools: &[Pool],
        classes: Vec<Class>,
        own: Vec<Alarm>,
        panels: fn() -> KindPanels,
    ) -> Self {
        let [first, ..] = pools else {
            unreachable!("a kind has a pool");
        };
        let whose = whose(first, pools);
        let members = pools.iter().map(|pool| pool.members).sum();
        let mut alarms = Alarm::of_all(members, first.tls.is_some());
        alarms.extend(own);
        Self {
            objectives: objectives(pools, &classes),
            classes,
            spec: first.slo.clone(),
            metadata: first.meta("-rules"),
            options: RuleOptions::default(),
            whose,
            alarms,
            panels,
        }
    }

    /// For a Deployment that serves no clients, and so has only threshold alerts.
    pub fn of_deployment(kind: &str, namespace: &str, name: &str, alarms: Vec<Alarm>) -> Self {
        Self {
            whose: Whose::of_deployment(kind, namespace, name),
            spec: api::Slo::default(),
            classes: Vec::new(),
            objectives: Vec::new(),
            alarms,
            panels: KindPanels::default,
            metadata: ObjectMeta::default(),
            options: RuleOptions::default(),
        }
    }

    /// The same, with the installation's labels and runbook links.
    #[must_use]
    pub fn with_options(self, options: RuleOptions) -> Self {
        Self { options, ..self }
    }

    /// The recording and alerting rules.
    pub fn rules(&self) -> Rules {
        let (soon, late) = (times(Severity::Page), times(Severity::Ticket));
        let rates = self.objectives.iter();
        let rates = rates.flat_map(|objective| objective.rates(&self.whose));
        let targets = self.objectives.iter().map(Objective::target);
        let budgets = self.objectives.iter();
        let budgets = budgets.map(|objective| objective.budget(self.spec.window_days));
        let alarms = self.alarms.iter();
        let alarms = alarms.map(|alarm| Rule::Alert(alarm.alert(&self.whose)));
        let hours = [
            rates.map(Rule::Record).collect(),
            targets.map(Rule::Record).collect(),
            self.ratios(&soon),
            self.alerts(Severity::Page),
            alarms.collect(),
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
    pub fn object(&self, form: RulesAs) -> Object {
        let mut metadata = self.metadata.clone();
        let labels = metadata.labels.get_or_insert_default();
        labels.extend(self.options.labels.clone());
        self.rules().object(metadata, form)
    }

    /// promtool tests for the rule file `rules`: each alert fires, stays silent just below its threshold, and resolves.
    pub fn trials(&self, rules: &str) -> Trials {
        trial::trials(
            rules,
            &self.whose,
            &self.spec,
            &self.objectives,
            &self.alarms,
        )
    }

    /// The dashboard of all resources of the kind, with a description of it.
    pub fn dashboard(&self, description: &str) -> Dashboard {
        plots::dashboard(description, &self.whose, &self.classes, (self.panels)())
    }

    fn group(&self, name: &str, interval: &str, rules: Vec<Rule>) -> RuleGroup {
        RuleGroup {
            name: format!("{}, {name}", self.whose.words()),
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
        let alerts = alerts.flat_map(|objective| objective.alerts(&self.spec, &self.whose));
        let alerts = alerts.filter(move |(burn, _)| burn.severity == severity);
        alerts.map(|(_, alert)| Rule::Alert(alert)).collect()
    }
}

/// The metric target that covers all pools.
fn whose(first: &Pool, pools: &[Pool]) -> Whose {
    Whose::of(&first.owner, pools.iter().map(|pool| pool.set.as_str()))
}

/// The objectives of every request class.
pub(crate) fn objectives(pools: &[Pool], classes: &[Class]) -> Vec<Objective> {
    let Some(first) = pools.first() else {
        return Vec::new();
    };
    let whose = whose(first, pools);
    let classes = classes.iter();
    let objectives = classes.flat_map(|class| Objective::of(class, &first.slo, &whose));
    objectives.collect()
}

/// The windows, in seconds, of the alerts with this severity.
fn times(severity: Severity) -> BTreeSet<u32> {
    let burns = BURNS.iter().filter(|burn| burn.severity == severity);
    burns.flat_map(|burn| [burn.short, burn.long]).collect()
}
