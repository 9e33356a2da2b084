//! Builds the PromQL selectors with which alerts and dashboards select the metrics of a resource's pods.

use crate::common::owner::Owner;

use super::burn_rate::prom_duration;
use super::rules::Labels;

/// The label with a member's revision. Prometheus derives it from the pod label `controller-revision-hash`.
pub const REVISION: &str = "revision";

/// A metric name with the allowed values of some labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Series {
    metric: String,
    labels: Vec<(&'static str, Vec<String>)>,
    /// Whether `metric` is a user's query instead of a name.
    is_query: bool,
}

impl Series {
    /// All series of a metric.
    pub fn of(metric: impl Into<String>) -> Self {
        Self {
            metric: metric.into(),
            labels: Vec::new(),
            is_query: false,
        }
    }

    /// A user's query for a rate per second, with the placeholders `$pods` and `$window`.
    pub(crate) fn query(text: &str) -> Self {
        Self {
            is_query: true,
            ..Self::of(text)
        }
    }

    /// The total rate per second over a window.
    pub(super) fn rate(&self, seconds: u32, target: &MetricTarget) -> String {
        let window = prom_duration(seconds);
        if self.is_query {
            let query = self.metric.replace("$pods", &target.matchers());
            // The line break ends a trailing comment.
            return format!("sum({}\n)", query.replace("$window", &window));
        }
        format!("sum(rate({}[{window}]))", self.selector(target))
    }

    /// The total increase over a window.
    pub(super) fn increase(&self, seconds: u32, target: &MetricTarget) -> String {
        if self.is_query {
            return format!("({} * {seconds})", self.rate(seconds, target));
        }
        format!(
            "sum(increase({}[{}]))",
            self.selector(target),
            prom_duration(seconds)
        )
    }

    /// Restricts a label to these values, which must not need escaping.
    #[must_use]
    pub fn with(mut self, label: &'static str, values: &[&str]) -> Self {
        let values = values.iter().map(|value| (*value).to_owned());
        self.labels.push((label, values.collect()));
        self
    }

    /// The series of a histogram with this suffix, such as `bucket`.
    pub(super) fn part(&self, suffix: &str) -> Self {
        Self {
            metric: format!("{}_{suffix}", self.metric),
            ..self.clone()
        }
    }

    /// The selector, restricted to the target's pods.
    pub(super) fn selector(&self, target: &MetricTarget) -> String {
        let mut selector = format!("{}{{{}", self.metric, target.matchers());
        for (label, values) in &self.labels {
            let sign = if values.len() == 1 { "=" } else { "=~" };
            selector += &format!(",{label}{sign}\"{}\"", values.join("|"));
        }
        selector + &target.extra_matchers + "}"
    }

    /// An example of a selected series, and its labels except `namespace`. The labels in `more` get arbitrary values.
    pub(super) fn example(&self, target: &MetricTarget, more: &[&str]) -> (String, Labels) {
        let any = more.iter().chain(&["pod"]);
        let pod = target.pod();
        let any = any.map(|label| (*label, &pod));
        let own = self.labels.iter();
        let own = own.filter_map(|(label, values)| Some((*label, values.first()?)));
        let labels: Labels = any
            .chain(own)
            .map(|(label, value)| (label.to_owned(), value.clone()))
            .collect();
        let mut all = labels.clone();
        all.insert("namespace".into(), target.namespace.clone());
        (format_series(&self.metric, &all), labels)
    }

    /// The metric name.
    pub fn metric(&self) -> &str {
        &self.metric
    }

    /// The label restrictions.
    pub fn labels(&self) -> impl Iterator<Item = &(&'static str, Vec<String>)> {
        self.labels.iter()
    }

    /// Whether both select from the same metric.
    pub(super) fn is_part_of(&self, other: &Self) -> bool {
        self.metric == other.metric
    }
}

/// The pods whose metrics are selected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MetricTarget {
    kind: String,
    namespace: String,
    name: String,
    /// The suffixes of its StatefulSets' names.
    set_suffixes: Vec<String>,
    /// The start of every such suffix, such as `-geo`.
    kind_suffix: String,
    /// The regex for the rest of a pod name.
    pod_pattern: &'static str,
    /// A suffix that matches that regex.
    example_suffix: &'static str,
    /// Further label matchers, starting with a comma.
    extra_matchers: String,
    /// The labels that the user has chosen for its alerts.
    user_labels: Labels,
}

impl MetricTarget {
    /// The pods of a resource's StatefulSets.
    pub fn of<'s>(owner: &Owner, sets: impl Iterator<Item = &'s str>) -> Self {
        let name = owner.name();
        let end = |set: &str| set.strip_prefix(name).unwrap_or(set).to_owned();
        Self {
            kind: owner.kind().into(),
            namespace: owner.namespace().into(),
            name: name.into(),
            set_suffixes: sets.map(end).collect(),
            kind_suffix: end(&owner.base_name()),
            pod_pattern: "-[0-9]+",
            example_suffix: "-0",
            extra_matchers: String::new(),
            user_labels: Labels::new(),
        }
    }

    /// The pods of a Deployment.
    pub fn of_deployment(kind: &str, namespace: &str, name: &str) -> Self {
        Self {
            kind: kind.into(),
            namespace: namespace.into(),
            name: name.into(),
            set_suffixes: vec![String::new()],
            kind_suffix: String::new(),
            pod_pattern: "-.+",
            example_suffix: "-7d9f-x2x4z",
            extra_matchers: String::new(),
            user_labels: Labels::new(),
        }
    }

    /// The pods of an application: those of its ReplicaSets, or of its StatefulSet under `quorate up`.
    pub fn of_application(owner: &Owner) -> Self {
        Self {
            pod_pattern: "-([a-z0-9]{4,10}-[a-z0-9]{5}|[0-9]+)",
            example_suffix: "-7d9f6b8c5d-x2x4z",
            ..Self::of(owner, [owner.base_name().as_str()].into_iter())
        }
    }

    /// Adds the user's labels to its alerts. They appear in no expression.
    pub fn with_alert_labels(self, user_labels: Labels) -> Self {
        Self {
            user_labels,
            ..self
        }
    }

    /// The pods of the ReplicaSet that the argument `hash` of an Argo Rollouts analysis names.
    pub fn with_hash_argument(&self) -> Self {
        Self {
            pod_pattern: "-{{args.hash}}-[a-z0-9]{5}",
            ..self.clone()
        }
    }

    /// The pods of the resource that a dashboard's variables select. Its pools may have other names than this one's.
    pub fn with_dashboard_variables(&self) -> Self {
        let has_named_pools = self.set_suffixes.iter().any(|end| *end != self.kind_suffix);
        let any_pool = if has_named_pools { "(-.+)?" } else { "" };
        Self {
            set_suffixes: vec![format!("{}{any_pool}", self.kind_suffix)],
            namespace: "$namespace".into(),
            name: "$name".into(),
            ..self.clone()
        }
    }

    /// Restricts to pods with one of these revisions (`=~`), or with none of them (`!~`).
    pub fn with_revisions(&self, sign: &str, revisions: &[&str]) -> Self {
        let only = format!(",{REVISION}{sign}\"{}\"", revisions.join("|"));
        Self {
            extra_matchers: only,
            ..self.clone()
        }
    }

    /// The label matchers that select its pods.
    pub fn matchers(&self) -> String {
        format!("namespace=\"{}\",pod=~\"{}\"", self.namespace, self.pods())
    }

    /// The regex for its pod names.
    fn pods(&self) -> String {
        let (name, each) = (&self.name, self.pod_pattern);
        match self.set_suffixes.as_slice() {
            [end] => format!("{name}{end}{each}"),
            ends => format!("{name}({}){each}", ends.join("|")),
        }
    }

    /// An example pod name.
    fn pod(&self) -> String {
        let end = self.set_suffixes.first().map_or("", String::as_str);
        format!("{}{end}{}", self.name, self.example_suffix)
    }

    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// The labels of all rules generated for it.
    pub fn labels(&self) -> Labels {
        [
            ("kind", &self.kind),
            ("namespace", &self.namespace),
            ("name", &self.name),
        ]
        .map(|(label, value)| (label.to_owned(), value.clone()))
        .into()
    }

    /// The labels of all its alerts.
    pub fn alert_labels(&self) -> Labels {
        let mut labels = self.user_labels.clone();
        labels.extend(self.labels());
        labels.insert("resource".into(), self.display_name());
        labels
    }

    /// The selector of its firing alerts that also have these matchers.
    pub fn firing(&self, matchers: &str) -> String {
        let own = format_series("ALERTS", &self.labels());
        let own = own.trim_end_matches('}');
        format!("{own},alertstate=\"firing\",{matchers}}}")
    }

    /// Its name in messages, such as `RaftCluster default/demo`.
    pub fn display_name(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// Formats a series as `metric{label="value"}`.
pub(super) fn format_series(metric: &str, labels: &Labels) -> String {
    let labels = labels.iter();
    let labels: Vec<_> = labels
        .map(|(label, value)| format!("{label}=\"{value}\""))
        .collect();
    format!("{metric}{{{}}}", labels.join(","))
}
