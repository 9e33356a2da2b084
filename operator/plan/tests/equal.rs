//! Tests that, for every CRD, spelling out a default or writing a quantity in other units changes no object, and so restarts no
//! pod. `common/canonical.rs` tests the same for `podOverrides`.
#![allow(clippy::unwrap_used)]

use fastrand::Rng;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::core::cel::apply_defaults;
use quorate_api::quantity;
use quorate_plan::testing::all;
use quorate_plan::{AnyKind, Env, Object, Stage};
use serde_json::{Map, Value, json};

const ROUNDS: u64 = 100;

/// Volume sizes that all kinds accept, and other quantities.
const SIZES: [&str; 4] = ["10Gi", "12800Mi", "20G", "1Ti"];
const AMOUNTS: [&str; 6] = ["200m", "2", "1500m", "256Mi", "3G", "1Ki"];

/// The units of quantities, in billionths.
const UNITS: [(&str, u128); 10] = [
    ("m", 1_000_000),
    ("e-3", 1_000_000),
    ("", 1_000_000_000),
    ("k", 1_000_000_000_000),
    ("e3", 1_000_000_000_000),
    ("M", 1_000_000_000_000_000),
    ("G", 1_000_000_000_000_000_000),
    ("Ki", 1_000_000_000 << 10),
    ("Mi", 1_000_000_000 << 20),
    ("Gi", 1_000_000_000 << 30),
];

fn is_size(path: &str) -> bool {
    path.ends_with("storage.size")
}

fn is_amount(schema: &Value) -> bool {
    schema["x-kubernetes-int-or-string"] == true
}

/// The spec with random quantities.
fn with_random_quantities(schema: &Value, path: &str, value: &Value, rng: &mut Rng) -> Value {
    if is_size(path) {
        return json!(rng.choice(SIZES));
    }
    if is_amount(schema) {
        return json!(rng.choice(AMOUNTS));
    }
    let Value::Object(fields) = value else {
        return value.clone();
    };
    let fields = fields.iter().map(|(name, field)| {
        let beneath = beneath(schema, name);
        (
            name.clone(),
            with_random_quantities(beneath, &format!("{path}.{name}"), field, rng),
        )
    });
    fields.collect()
}

fn beneath<'s>(schema: &'s Value, name: &str) -> &'s Value {
    let properties = schema["properties"].get(name);
    properties.unwrap_or(&schema["additionalProperties"])
}

/// An equivalent spec: defaults omitted, empty lists and maps added, quantities in other units.
fn respelled(schema: &Value, path: &str, value: &Value, rng: &mut Rng) -> Value {
    if is_size(path) || is_amount(schema) {
        return other_units(value.as_str().unwrap(), is_amount(schema), rng);
    }
    let Value::Object(fields) = value else {
        return value.clone();
    };
    let mut result = Map::new();
    for (name, field) in fields {
        let beneath = beneath(schema, name);
        if beneath.get("default") == Some(field) && rng.bool() {
            continue;
        }
        let path = format!("{path}.{name}");
        result.insert(name.clone(), respelled(beneath, &path, field, rng));
    }
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        let empty_value = match property["type"].as_str() {
            // Omitted, these lists mean every source and the default pools. Empty, they mean none.
            Some("array") if name != "remotePeers" && name != "workerPools" => json!([]),
            // Omitted requests are the default ones.
            Some("object") if name == "requests" => continue,
            Some("object") if property.get("properties").is_none() => json!({}),
            _ => continue,
        };
        if !fields.contains_key(name) && rng.bool() {
            result.insert(name.clone(), empty_value);
        }
    }
    Value::Object(result)
}

fn other_units(amount: &str, may_be_number: bool, rng: &mut Rng) -> Value {
    let nanos = quantity::nanos(&Quantity(amount.to_owned())).unwrap();
    let mut ways = vec![amount.to_owned()];
    // CEL rules parse sizes, and support fewer units than the operator.
    let readable = |(unit, _): &(&str, u128)| may_be_number || !["m", "e-3", "e3"].contains(unit);
    for (unit, size) in UNITS.into_iter().filter(readable) {
        let thousandths = nanos * 1000;
        if thousandths.is_multiple_of(size) {
            let (whole, rest) = (thousandths / size / 1000, thousandths / size % 1000);
            ways.push(format!("{whole}.{rest:03}{unit}"));
            ways.extend((rest == 0).then(|| format!("{whole}{unit}")));
        }
    }
    ways.retain(|way| way.len() <= 24);
    let way = rng.choice(ways).unwrap();
    match way.parse::<i64>() {
        Ok(number) if may_be_number && rng.bool() => json!(number),
        _ => json!(way),
    }
}

fn objects(kind: &dyn AnyKind, spec: &Value) -> Vec<Object> {
    let (names, uid) = (kind.names(), "11111111-2222-3333-4444-555555555555");
    let resource = json!({
        "apiVersion": names.api_version, "kind": names.kind,
        "metadata": { "name": "demo", "namespace": "default", "uid": uid }, "spec": spec,
    });
    let env = Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member:1".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: quorate_plan::Platform::Kubernetes,
    };
    let desired = kind.validate(&resource, &env);
    let desired = desired.unwrap_or_else(|rejected| panic!("{spec}: {rejected}"));
    desired.build(&Stage::default()).into_iter().collect()
}

#[test]
fn two_specs_that_mean_the_same_make_the_same_objects() {
    for kind in all() {
        let crd = serde_json::to_value(kind.crd()).unwrap();
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
        let mut resource = json!({ "metadata": {}, "spec": apply_defaults(schema, &json!({})) });
        // Some lists have a default that is not in the schema, so an empty one is another spec.
        kind.fill_defaults(&mut resource);
        let whole = resource["spec"].take();
        assert!(whole.as_object().is_some_and(|fields| !fields.is_empty()));
        for seed in 0..ROUNDS {
            let mut rng = Rng::with_seed(seed);
            let one = with_random_quantities(schema, "spec", &whole, &mut rng);
            let other = respelled(schema, "spec", &one, &mut rng);
            assert_eq!(
                objects(kind, &one),
                objects(kind, &other),
                "seed {seed}\n{one}\n{other}"
            );
        }
    }
}
