//! Resolves the objects that a `quorate` command line selects: `KIND[,KIND] [NAME...]` or `KIND/NAME...`, and a label selector.

use anyhow::{Context, Result, bail, ensure};
use quorate_local::{ResourceType, resource_types};
use quorate_resource_client::{ClientError, LabelSelector, Query, ResourceClient};
use serde_json::Value;

/// The built-in kinds that `all` includes, as on Kubernetes.
const ALL_BUILT_IN: [&str; 3] = ["pods", "services", "statefulsets"];

/// One object, or the objects of one kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Selection<'a> {
    pub resource: &'static ResourceType,
    /// `None` is every namespace.
    pub namespace: Option<&'a str>,
    pub name: Option<&'a str>,
    pub selector: Option<&'a LabelSelector>,
}

impl Selection<'_> {
    /// The matching objects. A named object that does not exist yields none.
    pub async fn list(&self, client: &ResourceClient) -> Result<Vec<Value>, ClientError> {
        client.list(&self.query()).await
    }

    pub fn query(&self) -> Query {
        let labels = self.selector.map(ToString::to_string).unwrap_or_default();
        let query = Query::new(self.resource, self.namespace).labels(labels);
        self.name.into_iter().fold(query, Query::name)
    }

    /// The error message if nothing matches.
    pub fn not_found(&self) -> String {
        self.query().not_found()
    }
}

/// Parses the positional arguments. Either all of the queries have a name or none has.
pub(crate) fn queries<'a>(
    first: &'a str,
    rest: &'a [String],
    namespace: Option<&'a str>,
    selector: Option<&'a LabelSelector>,
) -> Result<Vec<Selection<'a>>> {
    let rest = rest.iter().map(String::as_str);
    let mut targets = Vec::new();
    if first.contains('/') {
        for word in [first].into_iter().chain(rest) {
            ensure!(word.contains('/'), "write KIND NAME or KIND/NAME, not both");
            targets.push(target(word, None)?);
        }
    } else {
        for kind in kinds(first) {
            if rest.len() == 0 {
                targets.push(target(kind, None)?);
            }
            for name in rest.clone() {
                targets.push(target(kind, Some(name))?);
            }
        }
    }
    if targets.iter().any(|(_, name)| name.is_some()) {
        ensure!(selector.is_none(), "give names or --selector, not both");
        ensure!(
            namespace.is_some(),
            "a name cannot be looked up in all namespaces; use -n instead of -A"
        );
    }
    let queries = targets.into_iter().map(|(resource, name)| Selection {
        resource,
        namespace,
        name,
        selector,
    });
    Ok(queries.collect())
}

/// Splits a list of kinds, and expands the categories `quorate` and `all`.
fn kinds(list: &str) -> Vec<&str> {
    let custom = || {
        let custom = resource_types()
            .iter()
            .filter(|resource| resource.custom.is_some());
        custom.map(|resource| resource.plural.as_str())
    };
    let expanded = list.split(',').flat_map(|kind| match kind {
        "quorate" => custom().collect(),
        "all" => custom().chain(ALL_BUILT_IN).collect(),
        kind => vec![kind],
    });
    let mut kinds = Vec::new();
    for kind in expanded {
        let kind = resource_types()
            .named(kind)
            .map_or(kind, |found| &found.plural);
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    kinds
}

/// The name that `-o name` prints, such as `pod/a` or `statefulset.apps/a`.
pub(crate) fn qualified_name(resource: &ResourceType, object: &Value) -> String {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    match resource.api_version.split_once('/') {
        Some((group, _)) => format!("{}.{group}/{name}", resource.singular),
        None => format!("{}/{name}", resource.singular),
    }
}

/// Finds a kind by its name, with or without its API group.
pub(crate) fn kind_named(name: &str) -> Option<&'static ResourceType> {
    let Some((kind, group)) = name.split_once('.') else {
        return resource_types().named(name);
    };
    let found = resource_types().named(kind)?;
    (found.api_version.split_once('/')?.0 == group).then_some(found)
}

/// `KIND NAME` or `KIND/NAME`.
pub(crate) fn target<'a>(
    kind: &'a str,
    name: Option<&'a str>,
) -> anyhow::Result<(&'static ResourceType, Option<&'a str>)> {
    let (kind, name) = match (kind.split_once('/'), name) {
        (Some((kind, name)), None) => (kind, Some(name)),
        (Some(_), Some(_)) => bail!("write KIND NAME or KIND/NAME, not both"),
        (None, name) => (kind, name),
    };
    if name.is_some_and(|name| name.contains('/')) {
        bail!("a name cannot contain `/`: write KIND/NAME, and set the namespace with -n");
    }
    ensure!(
        name != Some(""),
        "the name is empty; write KIND NAME or KIND/NAME"
    );
    let known = || {
        resource_types()
            .iter()
            .map(|resource| resource.plural.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let resource = kind_named(kind).with_context(|| {
        let advice = match resource_types().nearest(kind) {
            Some(meant) => format!("did you mean `{}`?", meant.singular),
            None => format!("choose one of {}", known()),
        };
        format!("there is no kind `{kind}` here; {advice}")
    })?;
    Ok((resource, name))
}

/// Like [`target`], but the name is required.
pub(crate) fn named_target<'a>(
    kind: &'a str,
    name: Option<&'a str>,
) -> anyhow::Result<(&'static ResourceType, &'a str)> {
    let (resource, name) = target(kind, name)?;
    Ok((
        resource,
        name.with_context(|| format!("specify a name: {} NAME", resource.singular))?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_named_in_either_way() {
        assert_eq!(named_target("po/a", None).unwrap().1, "a");
        assert_eq!(named_target("pods", Some("a")).unwrap().0.kind, "Pod");
        assert!(named_target("po/a", Some("b")).is_err());
        assert!(
            named_target("pods", None)
                .unwrap_err()
                .to_string()
                .contains("pod NAME")
        );
        let unknown = named_target("nodes", Some("a")).err().unwrap().to_string();
        assert!(
            unknown.contains("nodes") && unknown.contains("pods"),
            "{unknown}"
        );
    }
}
