//! What members count, and how it is asked for.

use crate::common::owner::Owner;

use super::rules::Labels;

/// The label that says with which revision a member counted: Prometheus makes it of the pod's label `controller-revision-hash`.
pub const REVISION: &str = "revision";

/// Series of one metric, by what their labels may be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Series {
    metric: String,
    labels: Vec<(&'static str, Vec<String>)>,
}

impl Series {
    /// All of a metric.
    pub fn of(metric: impl Into<String>) -> Self {
        Self {
            metric: metric.into(),
            labels: Vec::new(),
        }
    }

    /// Those of them whose label has one of these values, which need no escape.
    #[must_use]
    pub fn with(mut self, label: &'static str, values: &[&str]) -> Self {
        let values = values.iter().map(|value| (*value).to_owned());
        self.labels.push((label, values.collect()));
        self
    }

    /// A part of a histogram.
    pub(super) fn part(&self, suffix: &str) -> Self {
        Self {
            metric: format!("{}_{suffix}", self.metric),
            labels: self.labels.clone(),
        }
    }

    /// The selector of what a resource's members count.
    pub(super) fn selector(&self, whose: &Whose) -> String {
        let mut selector = format!("{}{{{}", self.metric, whose.matchers());
        for (label, values) in &self.labels {
            let sign = if values.len() == 1 { "=" } else { "=~" };
            selector += &format!(",{label}{sign}\"{}\"", values.join("|"));
        }
        selector + &whose.only + "}"
    }

    /// One that is selected, and what its labels are beside the namespace. `more` are labels that may be anything.
    pub(super) fn example(&self, whose: &Whose, more: &[&str]) -> (String, Labels) {
        let any = more.iter().chain(&["pod"]);
        let pod = whose.pod();
        let any = any.map(|label| (*label, &pod));
        let own = self.labels.iter();
        let own = own.filter_map(|(label, values)| Some((*label, values.first()?)));
        let labels: Labels = any
            .chain(own)
            .map(|(label, value)| (label.to_owned(), value.clone()))
            .collect();
        let mut all = labels.clone();
        all.insert("namespace".into(), whose.namespace.clone());
        (written(&self.metric, &all), labels)
    }

    /// What the metric is called.
    pub(super) fn metric(&self) -> &str {
        &self.metric
    }

    /// What its labels must be.
    pub(super) fn labels(&self) -> impl Iterator<Item = &(&'static str, Vec<String>)> {
        self.labels.iter()
    }

    /// Whether these are among those.
    pub(super) fn is_part_of(&self, other: &Self) -> bool {
        self.metric == other.metric
    }
}

/// Whose series they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Whose {
    kind: String,
    namespace: String,
    name: String,
    /// What the names of its StatefulSets add to its own.
    ends: Vec<String>,
    /// What those of their pods add to that, as a pattern.
    each: &'static str,
    /// One that fits.
    one: &'static str,
    /// What else their labels must be, behind a comma.
    only: String,
}

impl Whose {
    /// Those of a resource's StatefulSets.
    pub fn of<'s>(owner: &Owner, sets: impl Iterator<Item = &'s str>) -> Self {
        let name = owner.name();
        let end = |set: &'s str| set.strip_prefix(name).unwrap_or(set).to_owned();
        Self {
            kind: owner.kind().into(),
            namespace: owner.namespace().into(),
            name: name.into(),
            ends: sets.map(end).collect(),
            each: "-[0-9]+",
            one: "-0",
            only: String::new(),
        }
    }

    /// Those of a Deployment.
    pub fn of_deployment(kind: &str, namespace: &str, name: &str) -> Self {
        Self {
            kind: kind.into(),
            namespace: namespace.into(),
            name: name.into(),
            ends: vec![String::new()],
            each: "-.+",
            one: "-7d9f-x2x4z",
            only: String::new(),
        }
    }

    /// Those of whichever resource of the kind a reader chooses: a dashboard puts its name in.
    pub fn chosen(&self) -> Self {
        Self {
            namespace: "$namespace".into(),
            name: "$name".into(),
            ..self.clone()
        }
    }

    /// Those of its pods that have one of these revisions (`=~`), or another one (`!~`).
    pub fn at(&self, sign: &str, revisions: &[&str]) -> Self {
        let only = format!(",{REVISION}{sign}\"{}\"", revisions.join("|"));
        Self {
            only,
            ..self.clone()
        }
    }

    /// The label matchers that select its pods.
    pub fn matchers(&self) -> String {
        format!("namespace=\"{}\",pod=~\"{}\"", self.namespace, self.pods())
    }

    /// What matches the names of its pods.
    fn pods(&self) -> String {
        let (name, each) = (&self.name, self.each);
        match self.ends.as_slice() {
            [end] => format!("{name}{end}{each}"),
            ends => format!("{name}({}){each}", ends.join("|")),
        }
    }

    /// One of them.
    fn pod(&self) -> String {
        let end = self.ends.first().map_or("", String::as_str);
        format!("{}{end}{}", self.name, self.one)
    }

    /// Its kind.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// What everything that is made of them is labelled with.
    pub fn labels(&self) -> Labels {
        [
            ("kind", &self.kind),
            ("namespace", &self.namespace),
            ("name", &self.name),
        ]
        .map(|(label, value)| (label.to_owned(), value.clone()))
        .into()
    }

    /// As people are told, `RaftCluster default/demo`.
    pub fn words(&self) -> String {
        format!("{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// A series in Prometheus' words.
pub(super) fn written(metric: &str, labels: &Labels) -> String {
    let labels = labels.iter();
    let labels: Vec<_> = labels
        .map(|(label, value)| format!("{label}=\"{value}\""))
        .collect();
    format!("{metric}{{{}}}", labels.join(","))
}
