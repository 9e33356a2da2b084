//! Checks on the API server's audit log: the operator is denied nothing, uses every RBAC permission, and is the only writer of
//! its objects. Also reads the responses to evictions.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::cluster::Cluster;
use crate::install::{SYSTEM, Tier};

const OPERATOR: &str = "system:serviceaccount:quorate-system:quorate-operator";

const NAME: &str = "quorate-operator";

const LEASE: &str = "quorate-operator-lease";

/// The permissions, as resource and verb, that only the soak scenarios are certain to use. The fast tier uses all others.
const USED_IN_SOAK: [(&str, &str); 5] = [
    ("analysisruns", "create"),
    ("persistentvolumeclaims", "delete"),
    ("pods", "delete"),
    ("events", "get"),
    ("events", "patch"),
];

/// An RBAC permission: API group, resource with subresource, and verb.
type Permission = (String, String, String);

/// The entries that contain `word`. Filtering before parsing is faster, because the log is long.
fn entries(cluster: &Cluster, word: &str) -> Result<Vec<Value>> {
    let text = std::fs::read_to_string(cluster.audit_log()?)?;
    let lines = text.lines().filter(|line| line.contains(word));
    let entries = lines.map(serde_json::from_str::<Value>);
    // The last line may be half written.
    let entries = entries.filter_map(Result::ok);
    Ok(entries
        .filter(|entry| entry["stage"] == "ResponseComplete" || entry["stage"] == "ResponseStarted")
        .collect())
}

fn permission(entry: &Value) -> Permission {
    let at = |field: &str| entry["objectRef"][field].as_str().unwrap_or_default();
    let resource = match at("subresource") {
        "" => at("resource").to_owned(),
        sub => format!("{}/{sub}", at("resource")),
    };
    let verb = entry["verb"].as_str().unwrap_or_default();
    (at("apiGroup").to_owned(), resource, verb.to_owned())
}

/// The permissions that a role grants.
fn granted(role: &Value) -> BTreeSet<Permission> {
    let list = |value: &Value| -> Vec<String> {
        let items = value.as_array().into_iter().flatten();
        items
            .filter_map(|item| Some(item.as_str()?.to_owned()))
            .collect()
    };
    let mut rights = BTreeSet::new();
    for rule in role["rules"].as_array().into_iter().flatten() {
        for group in list(&rule["apiGroups"]) {
            for resource in list(&rule["resources"]) {
                for verb in list(&rule["verbs"]) {
                    rights.insert((group.clone(), resource.clone(), verb));
                }
            }
        }
    }
    rights
}

/// The HTTP status codes of a pod's eviction requests, in order.
pub fn evictions(cluster: &Cluster, pod: &str) -> Result<Vec<i64>> {
    let mut entries = entries(cluster, "eviction")?;
    entries.retain(|entry| {
        let object_ref = &entry["objectRef"];
        object_ref["subresource"] == "eviction"
            && object_ref["namespace"] == cluster.namespace
            && object_ref["name"] == pod
    });
    let codes = entries.iter();
    Ok(codes
        .filter_map(|entry| entry["responseStatus"]["code"].as_i64())
        .collect())
}

/// Follows the writes in a namespace, except those to leases and events.
pub struct WriteCounter {
    log: PathBuf,
    namespace: String,
    read: u64,
}

impl WriteCounter {
    /// Starts at the current end of the log.
    pub fn begin(log: &Path, namespace: &str) -> Result<Self> {
        Ok(Self {
            log: log.to_owned(),
            namespace: namespace.to_owned(),
            read: std::fs::metadata(log)?.len(),
        })
    }

    /// The number of writes since the last call.
    pub fn take_count(&mut self) -> Result<usize> {
        let mut file = std::fs::File::open(&self.log)?;
        file.seek(SeekFrom::Start(self.read))?;
        let mut text = Vec::new();
        file.read_to_end(&mut text)?;
        let whole = text.iter().rposition(|byte| *byte == b'\n');
        text.truncate(whole.map_or(0, |end| end + 1));
        self.read += text.len() as u64;
        let entries = text.split(|byte| *byte == b'\n');
        let entries = entries.filter_map(|line| serde_json::from_slice::<Value>(line).ok());
        Ok(entries
            .filter(|entry| entry["objectRef"]["namespace"] == self.namespace && mutates(entry))
            .count())
    }
}

/// Whether an entry is a relevant write. Leases are renewed on a timer, and events influence no decision.
fn mutates(entry: &Value) -> bool {
    let verb = entry["verb"].as_str().unwrap_or_default();
    let resource = entry["objectRef"]["resource"].as_str().unwrap_or_default();
    !["get", "list", "watch"].contains(&verb) && !["leases", "events"].contains(&resource)
}

/// The number of mutating requests by user agent, among the entries that contain `word`. Leases and events are excluded.
pub fn mutations_by_agent(cluster: &Cluster, word: &str) -> Result<BTreeMap<String, usize>> {
    let mut counts = BTreeMap::new();
    for entry in entries(cluster, word)? {
        if !mutates(&entry) {
            continue;
        }
        if let Some(agent) = entry["userAgent"].as_str() {
            *counts.entry(agent.to_owned()).or_default() += 1;
        }
    }
    Ok(counts)
}

/// Checks that the operator was denied nothing, and used every permission expected in this tier. The two tiers cover all.
pub fn check_least_privilege(cluster: &Cluster, tier: Tier) -> Result<()> {
    let entries = entries(cluster, OPERATOR)?;
    let operator_entries = || {
        entries
            .iter()
            .filter(|entry| entry["user"]["username"] == OPERATOR)
    };
    let denied: Vec<_> = operator_entries()
        // Only RBAC denials: a request that a quota or a storage class refuses was authorized.
        .filter(|entry| entry["annotations"]["authorization.k8s.io/decision"] == "forbid")
        .map(permission)
        .collect();
    ensure!(denied.is_empty(), "the operator was denied {denied:?}");

    let used: BTreeSet<_> = operator_entries().map(permission).collect();
    let mut rights = granted(&cluster.get(&["clusterrole", NAME])?);
    rights.extend(granted(&cluster.within(SYSTEM).get(&["role", LEASE])?));
    rights.retain(|(_, resource, verb)| {
        USED_IN_SOAK.contains(&(resource.as_str(), verb.as_str())) == (tier == Tier::Soak)
    });
    // Only an admission plugin checks these, so the log never shows them. `clusters_pods` runs with that plugin.
    rights.retain(|(_, resource, _)| !resource.ends_with("/finalizers"));
    // Here Kubernetes gives up a node about as soon as the operator does. `dead_members` uses this one.
    rights.retain(|(_, resource, _)| resource != "pods/status");
    // Most of these belong to optional components, which only the soak's part `gitops` installs.
    rights.retain(|(_, resource, _)| {
        quorate_plan::APPLICATION_TYPES
            .iter()
            .all(|it| it.plural != resource.trim_end_matches("/status"))
    });
    let unused: Vec<_> = rights.difference(&used).collect();
    ensure!(unused.is_empty(), "the operator never used {unused:?}");
    println!("{} rights, all used, none missing", rights.len());
    Ok(())
}

/// Checks that only the operator, and the users in `others`, create or change the objects that it owns.
pub fn check_sole_writer(cluster: &Cluster, instance: &str, others: &[&str]) -> Result<()> {
    let kinds = [
        "statefulsets",
        "configmaps",
        "services",
        "serviceaccounts",
        "networkpolicies",
        "poddisruptionbudgets",
    ];
    let mut written = 0;
    for entry in entries(cluster, instance)? {
        let at = |field: &str| entry["objectRef"][field].as_str().unwrap_or_default();
        let name = at("name");
        let is_in_namespace = at("namespace") == cluster.namespace;
        let is_owned =
            is_in_namespace && kinds.contains(&at("resource")) && at("subresource").is_empty();
        let belongs_to_instance = name == instance || name.starts_with(&format!("{instance}-"));
        let verb = entry["verb"].as_str().unwrap_or_default();
        if !is_owned
            || !belongs_to_instance
            || !["create", "update", "patch", "delete"].contains(&verb)
        {
            continue;
        }
        let user = entry["user"]["username"].as_str().context("no username")?;
        ensure!(
            user == OPERATOR || others.contains(&user),
            "{user} wrote: {verb} {} {name}",
            at("resource")
        );
        written += usize::from(user == OPERATOR);
    }
    ensure!(written > 0, "the audit log shows no write of the operator");
    Ok(())
}
