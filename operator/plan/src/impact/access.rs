//! The omitted fields whose defaults would lock clients out or let strangers in.

use serde_json::{Value, json};

use super::Impact;

/// What omitting these fields does. Both specs have their defaults, and `written` is the new spec
/// without them.
pub(crate) fn of_omitted_fields(
    old: &Value,
    new: &Value,
    written: &Value,
    auth: impl Fn(&Value) -> Value,
) -> Vec<Impact> {
    let mut found = Vec::new();
    if written["auth"].is_null() && auth(old) != auth(new) {
        let effect = "clients would need a generated password";
        found.push(of_block("spec.auth", &old["auth"], effect));
    }
    if written["tls"].is_null() {
        found.extend(of_tls(old));
    }
    found.extend(of_network_policy(
        &old["networkPolicy"],
        &new["networkPolicy"],
    ));
    found
}

fn of_tls(old: &Value) -> Option<Impact> {
    let tls = &old["tls"];
    let effect = if tls["clients"] == "Plaintext" {
        "clients would need TLS (plaintext HTTP clients that use a name of your own need it in allowedHosts)"
    } else if !tls["secretName"].is_null() || !tls["certManager"].is_null() {
        "clients would have to trust the operator's CA"
    } else {
        return None;
    };
    Some(of_block("spec.tls", tls, effect))
}

/// An empty block accepts the defaults of its fields.
fn of_block(field: &str, old: &Value, effect: &str) -> Impact {
    let mut old = old.clone();
    if let Some(fields) = old.as_object_mut() {
        fields.retain(|_, value| *value != false && *value != "Tls");
    }
    Impact::of_block(field, &old, &json!({}), effect)
}

fn of_network_policy(old: &Value, new: &Value) -> Vec<Impact> {
    if new["enabled"] == false {
        return Vec::new();
    }
    let clients = of_peers(
        "spec.networkPolicy.clients",
        &old["clients"],
        &new["clients"],
        "any client could reach the members",
    );
    let egress = of_list(
        "spec.networkPolicy.egress",
        &old["egress"],
        &new["egress"],
        &[json!({})],
        "the pods could reach any address",
    );
    clients.into_iter().chain(egress).collect()
}

/// The impact of omitting a list of NetworkPolicy peers.
pub(crate) fn of_peers(field: &str, old: &Value, new: &Value, effect: &str) -> Option<Impact> {
    let anyone = [
        json!({ "namespaceSelector": {} }),
        json!({ "ipBlock": { "cidr": "0.0.0.0/0" } }),
    ];
    of_list(field, old, new, &anyone, effect)
}

/// An allowlist has no default to state, so the entries `open`, which restrict nothing, stand for it.
fn of_list(field: &str, old: &Value, new: &Value, open: &[Value], effect: &str) -> Option<Impact> {
    let entries = old.as_array()?;
    let was_open = open.iter().all(|it| entries.contains(it));
    (new.is_null() && !was_open).then(|| Impact::of_block(field, old, &json!(open), effect))
}

/// A value as one line of YAML.
pub(super) fn flow(value: &Value) -> String {
    let join = |parts: Vec<String>| parts.join(", ");
    match value {
        Value::Object(fields) => {
            let field = |(name, value): (&String, _)| format!("{}: {}", scalar(name), flow(value));
            format!("{{{}}}", join(fields.iter().map(field).collect()))
        }
        Value::Array(items) => format!("[{}]", join(items.iter().map(flow).collect())),
        Value::String(text) => scalar(text),
        other => other.to_string(),
    }
}

/// A string, in quotes unless every version of YAML reads it as one.
fn scalar(text: &str) -> String {
    const KEYWORDS: [&str; 9] = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    let is_word = text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-._/".contains(it));
    if is_word && !KEYWORDS.contains(&text.to_ascii_lowercase().as_str()) {
        text.to_owned()
    } else {
        json!(text).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_back_as_its_value() {
        let value = json!({ "a.b/c": ["name", "no", "10", "User:a, b", "", 1, true], "d": {} });
        let line = flow(&value);
        assert!(line.starts_with(r#"{a.b/c: [name, "no", "10", "#), "{line}");
        assert_eq!(serde_saphyr::from_str::<Value>(&line).unwrap(), value);
    }
}
