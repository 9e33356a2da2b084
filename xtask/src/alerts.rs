//! Tests of Quorate's Prometheus alerts: promtool checks when each fires, and each must have a runbook.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use quorate_devtools::slo_of;
use quorate_manager::monitoring;
use quorate_plan::slo::{Alert, BUDGETS_BURNING, BUDGETS_LEFT, Dashboard, Rule, Slo, overviews};
use serde_json::{Value, json};

use crate::generate::slo;
use crate::tool;

/// The sections of a runbook, in order.
const SECTIONS: [&str; 5] = [
    "## Meaning",
    "## Impact",
    "## Diagnosis",
    "## Mitigation",
    "## How to reproduce",
];

/// The rule tests that are written by hand. They need the rules that their `rule_files` names.
const OUTAGES: &str = include_str!("../testdata/outages.test.yaml");

/// The SLOs of each kind's example, of resources with more features enabled, and of the operator.
fn slos() -> BTreeMap<String, Slo> {
    let root = crate::root().unwrap();
    let mut objectives = BTreeMap::new();
    for kind in quorate_plan::kinds() {
        let app = kind.kind_names().app;
        let example = fs::read_to_string(root.join(format!("examples/{app}.yaml"))).unwrap();
        let more = kind.example().golden.iter();
        let more = more.map(|(name, text)| (format!("{app}-{name}"), (*text).to_owned()));
        for (name, text) in more.chain([(app.to_owned(), example)]) {
            objectives.insert(name, slo_of(*kind, &text).unwrap());
        }
    }
    objectives.insert("operator".into(), monitoring::slo());
    objectives
}

fn alerts(slo: &Slo) -> Vec<Alert> {
    let groups = slo.rules().groups.into_iter();
    let rules = groups.flat_map(|group| group.rules);
    let alerts = rules.filter_map(|rule| match rule {
        Rule::Alert(alert) => Some(alert),
        Rule::Record(_) => None,
    });
    alerts.collect()
}

#[test]
fn promtool_rule_tests_pass() {
    quorate_requirements::require!(PROMTOOL);
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let (mut rules, mut tests) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    for (name, slo) in slos() {
        let alerts: BTreeSet<_> = alerts(&slo).iter().map(|alert| alert.alert).collect();
        // Rule tests take seconds, and different thresholds produce the same alerts.
        if seen.insert(alerts) || OUTAGES.contains(&format!("{name}.yaml")) {
            let mut files = slo::files(&slo, &name, "A test").unwrap();
            if !tests.is_empty() && std::env::var_os("QUORATE_SOAK").is_none() {
                files[1].1 = without_long_windows(&files[1].1);
            }
            let [own, test] = files.map(|(file, text)| write(&file, &text));
            rules.push(own);
            tests.push(test);
            let panels = panels(&slo.dashboard("A test"));
            rules.push(write(&format!("{name}.panels.yaml"), &panels));
        }
    }
    let others = overviews("A test").into_iter();
    for (name, dashboard) in others.chain([("of-operator", monitoring::dashboard("A test"))]) {
        rules.push(write(&format!("{name}.panels.yaml"), &panels(&dashboard)));
    }
    tests.push(write("outages.test.yaml", OUTAGES));
    promtool(&["check", "rules"], &rules);
    // promtool uses one core.
    std::thread::scope(|scope| {
        for file in tests {
            scope.spawn(move || promtool(&["test", "rules"], &[file]));
        }
    });
}

/// Removes the rule tests that evaluate hours or days of samples. They differ between kinds only in the metrics' names, which
/// the test of the fastest burn rate covers, so only the soak runs them for every kind.
fn without_long_windows(rule_tests: &str) -> String {
    let mut file: Value = serde_saphyr::from_str(rule_tests).unwrap();
    let cases = file["tests"].as_array_mut().unwrap();
    let name = |case: &Value| case["name"].as_str().unwrap().to_owned();
    let fastest = cases.first().map(name);
    cases.retain(|case| {
        let name = name(case);
        !(name.contains("burn rate") || name.contains("hours")) || Some(name) == fastest
    });
    file.to_string()
}

/// The queries of a dashboard and of the operator, wrapped as rules so that promtool can parse them.
fn panels(dashboard: &Dashboard) -> String {
    let dashboard = serde_json::to_value(dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array());
    let queries = targets.flatten().map(|target| {
        let query = target["expr"].as_str().unwrap();
        Value::from(query.replace("$__rate_interval", "1m"))
    });
    let queries = queries.chain([BUDGETS_LEFT, BUDGETS_BURNING].map(Value::from));
    let rules = queries.enumerate();
    let rules = rules.map(|(at, query)| json!({ "record": format!("panel:{at}"), "expr": query }));
    let rules: Vec<_> = rules.collect();
    assert!(!rules.is_empty());
    json!({ "groups": [{ "name": "panels", "rules": rules }] }).to_string()
}

#[test]
fn the_alertmanager_configuration_names_only_alerts_that_exist() {
    let text = fs::read_to_string(crate::root().unwrap().join("slo/alertmanager.yml")).unwrap();
    let words = text.split(|c: char| !c.is_ascii_alphabetic());
    let named: BTreeSet<_> = words.filter(|it| it.starts_with("Quorate")).collect();
    assert!(named.contains("QuorateDown"));
    let known = runbooks();
    // `Quorate.+` matches all of them.
    for name in named.into_iter().filter(|name| *name != "Quorate") {
        assert!(known.contains_key(name), "{name}");
    }
}

#[test]
fn a_user_can_label_every_alert_but_replace_none_of_its_labels() {
    let own_labels = |slo: &Slo| {
        let tests = serde_json::to_value(slo.rule_tests("rules.yaml")).unwrap();
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let tests = list(&tests["tests"]).into_iter();
        let checks = tests.flat_map(|test| list(&test["alert_rule_test"]));
        let firing = checks.flat_map(|check| list(&check["exp_alerts"]));
        let labels = firing.flat_map(|alert| alert["exp_labels"].as_object().unwrap().clone());
        labels.map(|(name, _)| name).collect::<BTreeSet<_>>()
    };
    let taken: BTreeSet<_> = slos().values().flat_map(own_labels).collect();
    assert!(taken.contains("pod"));
    let root = crate::root().unwrap();
    for kind in quorate_plan::kinds() {
        let app = kind.kind_names().app;
        let example = fs::read_to_string(root.join(format!("examples/{app}.yaml"))).unwrap();
        let labelled = |name: &str| {
            let mut documents: Vec<Value> = serde_saphyr::from_multiple(&example).unwrap();
            let mut own = documents.iter_mut();
            let resource = own.find(|it| it["kind"] == kind.names().kind).unwrap();
            resource["spec"]["monitoring"]["alertLabels"] = json!({ name: "payments" });
            slo_of(*kind, &resource.to_string())
        };
        for alert in alerts(&labelled("team").unwrap()) {
            assert_eq!(alert.labels["team"], "payments", "{app}: {}", alert.alert);
            assert!(!alert.expr.contains("payments"), "{app}: {}", alert.alert);
        }
        for name in &taken {
            assert!(labelled(name).is_err(), "{app} accepts the label {name}");
        }
    }
}

#[test]
fn every_alert_is_linked_from_a_panel() {
    for (name, slo) in slos() {
        let dashboard = match name.as_str() {
            "operator" => monitoring::dashboard(""),
            _ => slo.dashboard(""),
        };
        let text = serde_json::to_string(&dashboard).unwrap();
        for alert in alerts(&slo) {
            let runbook = &alert.annotations["runbook"];
            assert!(text.contains(runbook), "{name}: no panel links {runbook}");
        }
    }
}

#[test]
fn rules_and_dashboards_query_only_metrics_that_are_exported() {
    let root = crate::root().unwrap();
    let surface = fs::read_to_string(root.join("docs/reference/surface.txt")).unwrap();
    let kinds = quorate_plan::stateful_kinds().iter();
    for app in kinds.map(|kind| kind.kind_names().app).chain(["operator"]) {
        let is_exported = |metric: &str| {
            let of = |program| surface.contains(&format!("\nmetric {program} {metric} "));
            of(app) || of("operator")
        };
        for file in [
            format!("slo/{app}.yaml"),
            format!("charts/quorate/dashboards/{app}.json"),
        ] {
            let queries = fs::read_to_string(root.join(&file)).unwrap();
            let tokens = queries.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let metrics = BTreeSet::from_iter(tokens.filter(|word| word.starts_with("quorate_")));
            assert!(!metrics.is_empty(), "{file} queries nothing");
            for metric in metrics {
                let histogram = ["_bucket", "_count", "_sum"].map(|end| metric.strip_suffix(end));
                assert!(
                    is_exported(metric) || histogram.into_iter().flatten().any(is_exported),
                    "{file} queries {metric}, which is not exported"
                );
            }
        }
    }
}

#[test]
fn dashboards_select_pools_of_any_name() {
    let slos = slos();
    for kind in quorate_plan::stateful_kinds() {
        let (app, tag) = (kind.kind_names().app, kind.kind_names().tag);
        // The rules of a resource with several pools list their names.
        let has_pools = alerts(&slos[app])
            .iter()
            .any(|alert| alert.expr.contains(&format!("|-{tag}-")));
        let any_pool = if has_pools { "(-.+)?" } else { "" };
        let queries = panels(&slos[app].dashboard(""));
        let selectors: BTreeSet<_> = queries
            .split(r#"pod=~\""#)
            .skip(1)
            .filter_map(|rest| rest.split('\\').next())
            .collect();
        assert_eq!(
            selectors,
            [&*format!("$name-{tag}{any_pool}-[0-9]+")].into()
        );
    }
}

#[test]
fn disk_alerts_fire_before_writes_stop_in_every_kind() {
    let mut kinds = BTreeSet::new();
    for (name, slo) in slos() {
        let alerts = alerts(&slo);
        let threshold = |wanted: &str| {
            let alert = alerts.iter().find(|alert| alert.alert == wanted)?;
            let comparison = alert.expr.lines().next()?;
            comparison.rsplit(' ').next()?.parse::<u64>().ok()
        };
        if let Some(reserve) = threshold("QuorateDiskFills") {
            assert!(reserve >= 64 << 20, "{name}");
            assert!(threshold("QuorateDiskFull") > Some(reserve), "{name}");
            kinds.insert(alerts[0].labels["kind"].clone());
        }
    }
    assert_eq!(
        kinds.len(),
        quorate_plan::stateful_kinds().len(),
        "{kinds:?}"
    );
}

fn promtool(command: &[&str], files: &[String]) {
    let files = files.iter().map(String::as_str);
    let arguments: Vec<_> = command.iter().copied().chain(files).collect();
    if let Err(error) = tool::run("promtool", &arguments) {
        panic!("{error:#}\n`make test` fetches promtool; it is in Debian's package prometheus");
    }
}

/// promtool would accept a test that expects no alert.
#[test]
fn each_alert_fires_in_some_rule_tests_but_not_all() {
    for (name, slo) in slos() {
        let rule_tests = serde_json::to_value(slo.rule_tests("rules.yaml")).unwrap();
        let tests = rule_tests["tests"].as_array().unwrap().iter();
        let checks: Vec<&Value> = tests
            .flat_map(|test| test["alert_rule_test"].as_array())
            .flatten()
            .collect();
        for alert in alerts(&slo) {
            let labels = serde_json::to_value(&alert.labels).unwrap();
            let is_match = |expected: &Value| {
                let mut labels = labels.as_object().unwrap().iter();
                labels.all(|(label, value)| expected["exp_labels"][label] == *value)
            };
            let matching = checks
                .iter()
                .filter(|check| check["alertname"] == alert.alert);
            let fires = matching.map(|check| {
                check["exp_alerts"]
                    .as_array()
                    .is_some_and(|all| all.iter().any(is_match))
            });
            let fires: BTreeSet<bool> = fires.collect();
            assert_eq!(fires.len(), 2, "{name}: {} {labels}", alert.alert);
        }
    }
}

/// The runbooks, by the names of their alerts.
fn runbooks() -> BTreeMap<String, String> {
    let folder = crate::root().unwrap().join("docs/runbooks");
    let pages = fs::read_dir(&folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    pages
        .map(|path| {
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            (name, fs::read_to_string(path).unwrap())
        })
        .collect()
}

#[test]
fn every_alert_has_a_runbook_and_every_runbook_an_alert() {
    let pages = runbooks();
    let alerts: Vec<_> = slos().values().flat_map(alerts).collect();
    for alert in &alerts {
        let path = format!("docs/runbooks/{}.md", alert.alert);
        assert_eq!(alert.annotations["runbook"], path);
    }
    let named: BTreeSet<_> = alerts.iter().map(|alert| alert.alert.to_owned()).collect();
    assert_eq!(named, pages.keys().cloned().collect());
    for (name, text) in pages {
        assert!(text.starts_with(&format!("# {name}\n")), "{name}");
        let sections = text.lines().filter(|line| line.starts_with("## "));
        assert_eq!(sections.collect::<Vec<_>>(), SECTIONS, "{name}");
    }
}

/// The experiments of `chaos-mesh/`: the kind's folder, the path that pages name, and the text.
fn experiments() -> Vec<(String, String, String)> {
    let root = crate::root().unwrap();
    let mut found = Vec::new();
    for folder in fs::read_dir(root.join("chaos-mesh")).unwrap() {
        let folder = folder.unwrap();
        let app = folder.file_name().into_string().unwrap();
        for file in fs::read_dir(folder.path()).unwrap() {
            let path = file.unwrap().path();
            let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
            let text = fs::read_to_string(&path).unwrap();
            found.push((app.clone(), name.to_owned(), text));
        }
    }
    found
}

#[test]
fn an_experiment_and_the_runbooks_of_its_alerts_name_each_other() {
    let mut expected = BTreeSet::new();
    for (_, path, text) in experiments() {
        let document: Value = serde_saphyr::from_str(&text).unwrap();
        let annotation = |name: &str| {
            let value =
                &document["metadata"]["annotations"][format!("quorate.dev/expected-{name}")];
            let value = value.as_str();
            value
                .unwrap_or_else(|| panic!("{path} does not mention {name}"))
                .to_owned()
        };
        assert!(!annotation("conditions").is_empty(), "{path}");
        let alerts = annotation("alerts");
        let alerts = alerts.split(", ").filter(|alert| !alert.is_empty());
        expected.extend(alerts.map(|alert| (alert.to_owned(), path.clone())));
    }
    let mut named = BTreeSet::new();
    for (alert, text) in runbooks() {
        let (_, section) = text.split_once("## How to reproduce").unwrap();
        let paths = section
            .split('`')
            .filter(|word| word.starts_with("chaos-mesh/"));
        named.extend(paths.map(|path| (alert.clone(), path.to_owned())));
    }
    assert_eq!(expected, named, "left: files, right: runbooks");
}

#[test]
fn each_kind_has_a_member_killed_and_a_day_of_faults() {
    let all = experiments();
    for kind in quorate_plan::stateful_kinds() {
        let app = kind.kind_names().app;
        let matching = all.iter().filter(|(folder, ..)| folder == app);
        let texts: Vec<_> = matching.map(|(.., text)| text).collect();
        for what in ["kind: PodChaos\n", "kind: Workflow\n"] {
            let exists = texts.iter().any(|text| text.contains(&format!("\n{what}")));
            assert!(exists, "chaos-mesh/{app} has no {what}");
        }
    }
}

#[test]
fn unattended_experiments_check_the_paging_burn_rate() {
    let root = crate::root().unwrap();
    let series = "quorate:failures:ratio5m{";
    for (app, path, text) in experiments() {
        // Workflows and schedules.
        let mut kinds = ["kind: Workflow\n", "kind: Schedule\n"].into_iter();
        let is_workflow_or_schedule = kinds.any(|kind| text.contains(kind));
        let mut ends = ["abortWithStatusCheck: true\n", "conditionalBranches:\n"].into_iter();
        assert_eq!(
            is_workflow_or_schedule,
            ends.any(|end| text.contains(end)),
            "{path}"
        );
        if !is_workflow_or_schedule {
            continue;
        }
        // For a schedule the operator checks the budget, and the user can override its refusal.
        if text.contains("kind: Schedule\n") {
            let refused = "quorate_operator_chaos_refused";
            let metrics = fs::read_to_string(root.join("operator/manager/src/metrics.rs")).unwrap();
            let is_queried = text.contains(&format!("{refused}{{resource="));
            assert!(is_queried && metrics.contains(refused), "{path}");
            continue;
        }
        let rules = fs::read_to_string(root.join(format!("slo/{app}.yaml"))).unwrap();
        let (_, burns) = text.split_once(series).unwrap();
        let (burns, _) = burns.split_once(')').unwrap();
        // The rules record it per request class.
        let is_recorded = rules.split(series).any(|rule| {
            let all = rule.split_once(',').map(|(_, rest)| rest);
            all.is_some_and(|rest| rest.starts_with(burns))
        });
        assert!(is_recorded, "{path}: no rule of slo/{app}.yaml has {burns}");
    }
}
