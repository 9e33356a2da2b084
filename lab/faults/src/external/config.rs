//! Validates a plan's nodes, gives them addresses and expands their placeholders.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use quorate_lab_plan::ExternalNode;

type Placeholders = BTreeMap<String, String>;

/// One node.
#[derive(Debug)]
pub(super) struct NodeConfig {
    pub name: String,
    /// Where peers and clients connect.
    pub address: IpAddr,
    /// Where the process listens.
    pub listen: IpAddr,
    pub data: PathBuf,
    /// The plan's entry, with its placeholders expanded.
    pub spec: ExternalNode,
    index: usize,
}

impl NodeConfig {
    /// The nodes of a plan, with their data below `folder`.
    pub fn all(
        specs: &[ExternalNode],
        mut addresses: impl Iterator<Item = Ipv4Addr>,
        has_proxy: bool,
        folder: &Path,
    ) -> Result<Vec<Self>> {
        let mut next_address = || {
            addresses
                .next()
                .map(IpAddr::V4)
                .context("the target has too many nodes")
        };
        let (mut nodes, mut shared) = (Vec::new(), Placeholders::new());
        for spec in specs {
            validate(spec, has_proxy).with_context(|| format!("node {:?}", spec.name))?;
            for (index, name) in spec.names().into_iter().enumerate() {
                let address = next_address()?;
                let listen = if has_proxy { next_address()? } else { address };
                let earlier = shared.insert(format!("address:{name}"), address.to_string());
                ensure!(earlier.is_none(), "two nodes are named {name}");
                nodes.push(Self {
                    data: folder.join(&name),
                    name,
                    address,
                    listen,
                    spec: spec.clone(),
                    index,
                });
            }
        }
        let peers = nodes.iter().filter_map(|node| {
            Some(expand(
                node.spec.peer.as_ref()?,
                &node.placeholders(&shared),
            ))
        });
        let peers = peers.collect::<Result<Vec<_>>>().context("peer")?;
        if !peers.is_empty() {
            shared.insert("peers".to_owned(), peers.join(","));
        }
        for node in &mut nodes {
            let values = node.placeholders(&shared);
            let ExternalNode {
                command,
                env,
                files,
                ..
            } = &mut node.spec;
            for text in command
                .iter_mut()
                .chain(env.values_mut())
                .chain(files.values_mut())
            {
                *text = expand(text, &values).with_context(|| format!("node {}", node.name))?;
            }
        }
        Ok(nodes)
    }

    fn placeholders(&self, shared: &Placeholders) -> Placeholders {
        let own = [
            ("name", self.name.clone()),
            ("index", self.index.to_string()),
            ("address", self.address.to_string()),
            ("listen", self.listen.to_string()),
            ("port", self.spec.port.to_string()),
            ("data", self.data.display().to_string()),
        ];
        let own = own
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value));
        own.chain(shared.clone()).collect()
    }
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "-_.".contains(c)
}

fn validate(spec: &ExternalNode, has_proxy: bool) -> Result<()> {
    // Both become paths.
    for name in spec.files.keys().chain([&spec.name]) {
        ensure!(
            name.chars().all(is_name_char) && !name.trim_matches('.').is_empty(),
            "{name:?} is not a valid name: use letters, digits, `-`, `_` and `.`"
        );
    }
    ensure!(!spec.command.is_empty(), "its command is empty");
    let mut texts = spec
        .command
        .iter()
        .chain(spec.env.values())
        .chain(spec.files.values());
    ensure!(
        !has_proxy || texts.any(|text| text.contains("{listen}")),
        "network faults need a node that binds {{listen}} and advertises {{address}}"
    );
    Ok(())
}

/// Replaces each `{name}`. `{{name}}` gives `{name}`. JSON and a shell's `${name}` stay as they are.
fn expand(mut text: &str, values: &Placeholders) -> Result<String> {
    let mut expanded = String::new();
    while let Some((before, rest)) = text.split_once('{') {
        expanded += before;
        let placeholder = rest.split_once('}').filter(|(name, _)| {
            name.starts_with(char::is_alphabetic)
                && name.chars().all(|c| is_name_char(c) || c == ':')
        });
        let Some((name, after)) = placeholder.filter(|_| !before.ends_with('$')) else {
            expanded.push('{');
            text = rest;
            continue;
        };
        if expanded.ends_with('{') && after.starts_with('}') {
            expanded += name;
        } else {
            expanded += values.get(name).with_context(|| {
                let known: Vec<_> = values.keys().map(String::as_str).collect();
                format!(
                    "unknown placeholder {{{name}}}; the placeholders here are {}",
                    known.join(", ")
                )
            })?;
        }
        text = after;
    }
    Ok(expanded + text)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn nodes(field: &str, value: Value) -> Result<Vec<NodeConfig>> {
        let mut spec = json!({ "name": "n", "count": 2, "port": 7, "command": ["{listen}"], "peer": "{name}={address}" });
        spec[field] = value;
        let addresses = (1..9).map(|host| Ipv4Addr::new(127, 0, 1, host));
        NodeConfig::all(
            &[serde_json::from_value(spec)?],
            addresses,
            true,
            Path::new("/d"),
        )
    }

    #[test]
    fn placeholders_are_expanded_and_other_braces_stay() {
        let cases = [
            ("{listen}:{port}", "127.0.1.4:7"),
            ("{peers}", "n-0=127.0.1.1,n-1=127.0.1.3"),
            ("{address:n-0} {data}", "127.0.1.1 /d/n-1"),
            (
                r#"{"id":{index}} ${name} {{name}} {} {"#,
                r#"{"id":1} ${name} {name} {} {"#,
            ),
        ];
        let nodes = nodes("command", json!(cases.map(|case| case.0))).unwrap();
        assert_eq!(nodes[1].spec.command, cases.map(|case| case.1));
    }

    #[test]
    fn errors_name_their_cause() {
        for (field, value, expected) in [
            (
                "command",
                json!(["{listen}", "{adress}"]),
                "unknown placeholder {adress}",
            ),
            ("command", json!(["{address}"]), "binds {listen}"),
            ("command", json!([]), "command is empty"),
            ("files", json!({ "../f": "" }), "not a valid name"),
            ("count", json!(5), "too many nodes"),
        ] {
            let error = format!("{:#}", nodes(field, value).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
