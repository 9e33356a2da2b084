//! `quorate wait`: blocks until objects meet a condition.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::Args;
use futures::future::select_all;
use quorate_resource_client::{LabelSelector, ResourceClient, Watch};
use serde_json::Value;
use tokio::time::timeout;

use crate::jsonpath::{JsonPath, plain};
use crate::manifest;
use crate::output::print;
use crate::selection::{Selection, qualified_name, queries};
use crate::template::split_braces;

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// KIND, or KIND/NAME.
    #[arg(required_unless_present = "files", conflicts_with = "files")]
    kind: Option<String>,
    /// Object names, or more KIND/NAME.
    names: Vec<String>,
    /// condition=TYPE[=STATUS], jsonpath={PATH}[=VALUE], create or delete.
    #[arg(long = "for", value_name = "CONDITION", value_parser = parse_wait_target)]
    goal: WaitTarget,
    /// How long to wait, such as 90s or 5m. Zero checks once, and a negative duration waits for a week.
    #[arg(long, value_name = "DURATION", default_value = "30s", allow_hyphen_values = true, value_parser = crate::units::timeout)]
    timeout: Duration,
    /// Waits for the objects of these manifests; `-` is standard input.
    #[arg(short = 'f', long = "file", value_name = "FILE", num_args = 1..)]
    files: Vec<PathBuf>,
    /// Selects objects by label, such as app=a,tier!=b.
    #[arg(short = 'l', long, conflicts_with = "files")]
    selector: Option<LabelSelector>,
    /// Selects all objects of the kind.
    #[arg(long, conflicts_with_all = ["files", "names", "selector"])]
    all: bool,
    /// Selects objects in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "files")]
    all_namespaces: bool,
}

/// The value of `--for`.
#[derive(Clone, Debug, PartialEq)]
enum WaitTarget {
    Create,
    Delete,
    Condition {
        name: String,
        status: String,
    },
    JsonPath {
        path: JsonPath,
        value: Option<String>,
    },
}

pub(crate) async fn wait(client: &ResourceClient, args: &WaitArgs) -> Result<()> {
    let (documents, tally) = manifest::read(&args.files)?.tallied(0);
    tally.finish("read")?;
    let queries = args.queries(client, &documents)?;
    let mut watches = Watches::start(client, &queries, args.timeout).await?;
    let mut pending = loop {
        let (mut objects, mut missing) = (Vec::new(), None);
        for query in &queries {
            let found = watches.selected(query);
            if found.is_empty() && query.name.is_some() {
                missing = Some(query.not_found());
            }
            objects.extend(found.into_iter().map(|object| (query, object.clone())));
        }
        let none = || {
            objects
                .is_empty()
                .then(|| "no matching objects found".to_owned())
        };
        match (missing.or_else(none), &args.goal) {
            (None, _) | (_, WaitTarget::Delete) => break objects,
            (Some(cause), WaitTarget::Create) => {
                ensure!(watches.changed().await?, "timed out: {cause}")
            }
            (Some(cause), _) => bail!("{cause}; use --for=create to wait until it exists"),
        }
    };
    loop {
        let mut reasons = Vec::new();
        for (query, original) in std::mem::take(&mut pending) {
            let field = |name: &str| original["metadata"][name].as_str().unwrap_or_default();
            let current = watches.of(query).get(field("namespace"), field("name"));
            let name = qualified_name(query.resource, &original);
            match args.goal.unmet(&original, current)? {
                None => print(&format!("{name} condition met\n"))?,
                Some(reason) => {
                    reasons.push(format!("{name}: {reason}"));
                    pending.push((query, original));
                }
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        ensure!(
            watches.changed().await?,
            "timed out waiting for {}",
            reasons.join("\n  and ")
        );
    }
}

/// One watch per kind and namespace, so that a long manifest needs few connections.
struct Watches<'a> {
    watches: BTreeMap<(&'a str, Option<&'a str>), Watch>,
    started: Instant,
    timeout: Duration,
}

impl<'a> Watches<'a> {
    async fn start(
        client: &ResourceClient,
        queries: &[Selection<'a>],
        timeout: Duration,
    ) -> Result<Self> {
        let started = Instant::now();
        let mut groups = BTreeMap::<_, Selection<'a>>::new();
        for query in queries {
            let group = groups.entry((query.resource.plural.as_str(), query.namespace));
            group
                .and_modify(|group| group.name = None)
                .or_insert(*query);
        }
        let mut watches = BTreeMap::new();
        for (key, mut group) in groups {
            // An object that loses a label has not been deleted, so it stays watched.
            group.selector = None;
            let mut watch = client.watch(group.query());
            watch.next().await?;
            watches.insert(key, watch);
        }
        Ok(Self {
            watches,
            started,
            timeout,
        })
    }

    fn of(&self, query: &Selection<'a>) -> &Watch {
        &self.watches[&(query.resource.plural.as_str(), query.namespace)]
    }

    fn selected(&self, query: &Selection<'a>) -> Vec<&Value> {
        let watch = self.of(query);
        match query.namespace.zip(query.name) {
            Some((namespace, name)) => Vec::from_iter(watch.get(namespace, name)),
            None => watch
                .objects()
                .filter(|object| query.selector.is_none_or(|it| it.matches(object)))
                .collect(),
        }
    }

    /// Waits for a change. Returns false at the timeout.
    async fn changed(&mut self) -> Result<bool> {
        let left = self.timeout.saturating_sub(self.started.elapsed());
        if left.is_zero() || self.watches.is_empty() {
            return Ok(false);
        }
        let changes = select_all(
            self.watches
                .values_mut()
                .map(|watch| Box::pin(watch.next())),
        );
        let events = timeout(left, changes).await.ok().map(|(events, ..)| events);
        Ok(events.transpose()?.is_some())
    }
}

impl WaitArgs {
    fn queries<'a>(
        &'a self,
        client: &'a ResourceClient,
        documents: &'a [Value],
    ) -> Result<Vec<Selection<'a>>> {
        let Some(kind) = &self.kind else {
            let queries = documents.iter().map(|document| {
                let metadata = &document["metadata"];
                Ok(Selection {
                    resource: client.writable_type(&client.with_default_namespace(document)?)?,
                    namespace: metadata["namespace"].as_str().or(Some(client.namespace())),
                    name: metadata["name"].as_str(),
                    selector: None,
                })
            });
            return queries.collect();
        };
        let namespace = (!self.all_namespaces).then_some(client.namespace());
        let queries = queries(kind, &self.names, namespace, self.selector.as_ref())?;
        let is_named = queries.iter().any(|query| query.name.is_some());
        ensure!(
            is_named != (self.all || self.selector.is_some()),
            "select objects with exactly one of NAME, --selector and --all"
        );
        Ok(queries)
    }
}

impl WaitTarget {
    /// Why the goal is not met yet. `original` is the object as it was when the wait began.
    fn unmet(&self, original: &Value, current: Option<&Value>) -> Result<Option<String>> {
        Ok(match (self, current) {
            (Self::Create, _) | (Self::Delete, None) => None,
            // A replacement under the same name has another UID.
            (Self::Delete, Some(object)) => {
                let is_same = object["metadata"]["uid"] == original["metadata"]["uid"];
                is_same.then(|| "it still exists".to_owned())
            }
            (_, None) => Some("it was deleted".to_owned()),
            (Self::Condition { name, status }, Some(object)) => {
                unmet_condition(object, name, status)
            }
            (Self::JsonPath { path, value }, Some(object)) => {
                match (path.select(object).as_slice(), value) {
                    ([], _) => Some(format!("{path} has no value")),
                    (_, None) => None,
                    ([found], Some(value)) if !found.is_array() && !found.is_object() => {
                        (plain(found) != *value).then(|| format!("{path} is {found}"))
                    }
                    _ => bail!(
                        "{path} selects a list, a map or several values; compare a single value"
                    ),
                }
            }
        })
    }
}

fn unmet_condition(object: &Value, name: &str, status: &str) -> Option<String> {
    let equals = |value: &Value, text: &str| plain(value).eq_ignore_ascii_case(text);
    let mut conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    let Some(condition) = conditions.find(|condition| equals(&condition["type"], name)) else {
        return Some(format!("it has no condition {name}"));
    };
    // Right after an apply, the condition still describes the previous spec.
    let observed = condition["observedGeneration"].as_i64();
    let observed = observed.or_else(|| object["status"]["observedGeneration"].as_i64());
    if observed.is_some() && observed < object["metadata"]["generation"].as_i64() {
        return Some("the operator has not observed the latest spec".to_owned());
    }
    if equals(&condition["status"], status) {
        return None;
    }
    let message = condition["message"]
        .as_str()
        .filter(|text| !text.is_empty());
    let message = message.map(|text| format!(": {text}")).unwrap_or_default();
    Some(format!(
        "{name} is {}{message}",
        plain(&condition["status"])
    ))
}

fn parse_wait_target(text: &str) -> Result<WaitTarget, String> {
    let usage =
        || "write condition=TYPE[=STATUS], jsonpath={PATH}[=VALUE], create or delete".to_owned();
    match text.split_once('=') {
        None if text.eq_ignore_ascii_case("create") => Ok(WaitTarget::Create),
        None if text.eq_ignore_ascii_case("delete") => Ok(WaitTarget::Delete),
        Some(("condition", rest)) => match rest.split_once('=').unwrap_or((rest, "True")) {
            ("", _) | (_, "") => Err(usage()),
            (name, status) => Ok(WaitTarget::Condition {
                name: name.to_owned(),
                status: status.to_owned(),
            }),
        },
        Some(("jsonpath", rest)) => {
            let (path, value) = split_braces(rest).ok_or_else(usage)?;
            let value = match value.strip_prefix('=') {
                None if value.is_empty() => None,
                None | Some("") => return Err(usage()),
                Some(value) => Some(value.trim_matches(['"', '\'']).to_owned()),
            };
            let path = path.parse()?;
            Ok(WaitTarget::JsonPath { path, value })
        }
        _ => Err(usage()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_condition_of_an_older_generation_is_not_met() {
        let is_met = |goal: &str, generation: i64| {
            let ready = json!({ "type": "Ready", "status": "True", "observedGeneration": 1 });
            let object = json!({ "metadata": { "generation": generation }, "status": { "conditions": [ready] } });
            let unmet = parse_wait_target(goal)
                .unwrap()
                .unmet(&object, Some(&object));
            unmet.unwrap().is_none()
        };
        assert!(is_met("condition=Ready", 1) && is_met("condition=ready=true", 1));
        assert!(!is_met("condition=Ready", 2));
        assert!(!is_met("condition=Ready=False", 1) && !is_met("condition=Other", 1));
        assert!(is_met(
            r#"jsonpath={.status.conditions[?(@.type=="Ready")].status}=True"#,
            1
        ));
    }

    #[test]
    fn malformed_goals_are_refused() {
        for goal in [
            "",
            "Ready",
            "condition=",
            "condition=a=",
            "jsonpath=.a",
            "jsonpath={.a}=",
            "jsonpath={.a}b",
        ] {
            assert!(parse_wait_target(goal).is_err(), "{goal}");
        }
    }
}
