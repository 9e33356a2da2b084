//! Generates the field reference from the CRDs: a page per kind, and one for what they share.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;

use anyhow::{Context, Result};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinitionVersion, JSONSchemaProps, JSONSchemaPropsOrArray,
};
use quorate_api::Revisions;
use quorate_plan::{AnyKind, forbidden_overrides};

const COMMON_PAGE: &str = "common-fields.md";
/// An entry moves to the common page once it is identical in this many kinds.
const MIN_SHARING_KINDS: usize = 3;
const FIELD_HEADER: &str = "| Field | Type | Default | Description |\n|---|---|---|---|\n";
/// The title and table header of each section.
const SECTIONS: [(&str, &str); 5] = [
    ("Spec", FIELD_HEADER),
    ("Status", FIELD_HEADER),
    ("Validation rules", ""),
    ("Update rules", ""),
    ("Forbidden podOverrides", "| Path | Reason |\n|---|---|\n"),
];

/// A rule, or a top-level field with all its children, so that no field is split over two pages.
#[derive(PartialEq)]
struct Entry {
    field: Option<String>,
    markdown: String,
}

impl Entry {
    fn line(text: &str) -> Self {
        Self {
            field: None,
            markdown: format!("{text}\n"),
        }
    }
}

/// The complete reference of one kind.
struct Reference {
    kind: String,
    introduction: String,
    sections: [Vec<Entry>; SECTIONS.len()],
}

impl Reference {
    fn file(&self) -> String {
        format!("{}.md", self.kind.to_lowercase())
    }
}

/// All pages, by their path from the root.
pub fn all(kinds: &[&dyn AnyKind], notice: &str) -> Result<Vec<(PathBuf, String)>> {
    let references = kinds.iter().map(|kind| reference(*kind));
    let references = references.collect::<Result<Vec<_>>>()?;
    let mut pages = vec![(COMMON_PAGE.to_owned(), common_page(&references)?)];
    for reference in &references {
        pages.push((reference.file(), kind_page(reference, &references)?));
    }
    let files = pages.into_iter().map(|(file, page)| {
        let text = format!("<!-- {notice} -->\n{}\n", page.trim_end());
        (format!("docs/reference/{file}").into(), text)
    });
    Ok(files.collect())
}

/// The kinds that have this entry, if it belongs on the common page.
fn shared_by<'a>(all: &'a [Reference], section: usize, entry: &Entry) -> Option<Vec<&'a str>> {
    let kinds = all.iter().filter(|it| it.sections[section].contains(entry));
    let kinds: Vec<_> = kinds.map(|it| it.kind.as_str()).collect();
    (kinds.len() >= MIN_SHARING_KINDS).then_some(kinds)
}

fn kind_page(reference: &Reference, all: &[Reference]) -> Result<String> {
    let mut page = reference.introduction.clone();
    for (section, (title, header)) in SECTIONS.into_iter().enumerate() {
        let (common, own): (Vec<_>, Vec<_>) = reference.sections[section]
            .iter()
            .partition(|entry| shared_by(all, section, entry).is_some());
        if common.is_empty() && own.is_empty() {
            continue;
        }
        writeln!(page, "## {title}\n")?;
        let link = format!("{COMMON_PAGE}#{}", title.to_lowercase().replace(' ', "-"));
        let fields: Vec<_> = common.iter().filter_map(|it| it.field.as_deref()).collect();
        if !fields.is_empty() {
            writeln!(
                page,
                "[Common fields]({link}): `{}`.\n",
                fields.join("`, `")
            )?;
        } else if !common.is_empty() {
            writeln!(page, "The [common rules]({link}) apply.\n")?;
        }
        if !own.is_empty() {
            let rows: String = own.iter().map(|it| it.markdown.as_str()).collect();
            writeln!(page, "{header}{rows}")?;
        }
    }
    Ok(page)
}

fn common_page(all: &[Reference]) -> Result<String> {
    let links = all.iter().map(|it| format!("[{}]({})", it.kind, it.file()));
    let mut page = format!(
        "# Common fields\n\nThese fields and rules are identical in several kinds. \
         Each kind's page has the rest: {}.\n\n",
        links.collect::<Vec<_>>().join(", ")
    );
    for (section, (title, header)) in SECTIONS.into_iter().enumerate() {
        writeln!(page, "## {title}\n")?;
        let mut groups = BTreeMap::<_, Vec<&str>>::new();
        for entry in all.iter().flat_map(|it| &it.sections[section]) {
            if let Some(kinds) = shared_by(all, section, entry) {
                let group = groups.entry((Reverse(kinds.len()), kinds)).or_default();
                if !group.contains(&entry.markdown.as_str()) {
                    group.push(&entry.markdown);
                }
            }
        }
        for ((_, kinds), entries) in groups {
            let heading = if kinds.len() == all.len() {
                "All kinds".to_owned()
            } else {
                kinds.join(", ")
            };
            writeln!(page, "### {heading}\n\n{header}{}", entries.concat())?;
        }
    }
    Ok(page)
}

fn reference(kind: &dyn AnyKind) -> Result<Reference> {
    let crd = kind.crd();
    let mut page = String::new();
    let names = &crd.spec.names;
    let version = crd
        .spec
        .versions
        .first()
        .context("the CRD has no version")?;
    let schema = version
        .schema
        .as_ref()
        .and_then(|schema| schema.open_api_v3_schema.as_ref())
        .context("the CRD has no schema")?;
    let short = names
        .short_names
        .iter()
        .flatten()
        .map(|name| format!("`{name}`"))
        .collect::<Vec<_>>()
        .join(", ");
    writeln!(page, "# {}\n", names.kind)?;
    writeln!(
        page,
        "{}\n",
        schema.description.as_deref().unwrap_or_default()
    )?;
    writeln!(
        page,
        "`apiVersion: {}/{}`, plural `{}`, short {short}.\n",
        crd.spec.group, version.name, names.plural
    )?;
    columns(&mut page, version)?;
    let part = |name: &str| {
        let part = schema.properties.as_ref().and_then(|it| it.get(name));
        part.map(|part| fields(name, part))
            .with_context(|| format!("the CRD has no {name}"))
    };
    let (mut always, mut changes) = (Vec::new(), Vec::new());
    collect(schema, &mut always, &mut changes);
    Ok(Reference {
        kind: names.kind.clone(),
        introduction: page,
        sections: [
            part("spec")?,
            part("status")?,
            always,
            changes,
            overrides(kind),
        ],
    })
}

fn columns(page: &mut String, version: &CustomResourceDefinitionVersion) -> Result<()> {
    let column = |wide: bool| {
        let columns = version.additional_printer_columns.iter().flatten();
        columns
            .filter(|column| column.priority.is_some_and(|priority| priority > 0) == wide)
            .map(|column| column.name.clone())
            .collect::<Vec<_>>()
            .join(", ")
    };
    writeln!(
        page,
        "Columns: {}; with `-o wide` also {}.\n",
        column(false),
        column(true)
    )?;
    Ok(())
}

/// An entry per property: its row, then those of its children.
fn fields(path: &str, schema: &JSONSchemaProps) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut properties: Vec<_> = schema.properties.iter().flatten().collect();
    properties.sort_by_key(|(name, _)| *name);
    // The CRDs declare these only so that the status of an earlier release can be read.
    properties.retain(|(name, _)| path != "status" || !Revisions::FIELDS.contains(&name.as_str()));
    for (name, property) in properties {
        let path = format!("{path}.{name}");
        let required = schema
            .required
            .iter()
            .flatten()
            .any(|required| required == name);
        let children = property.properties.is_some();
        let default = match &property.default {
            // An object's default is shown on its fields.
            Some(default) if !children => format!("`{}`", default.0),
            None if required => "required".into(),
            _ => String::new(),
        };
        let mut markdown = format!(
            "| `{path}` | {} | {default} | {} |\n",
            type_of(property),
            describe(property)
        );
        let mut nested = fields(&path, property);
        if let Some(JSONSchemaPropsOrArray::Schema(item)) = &property.items {
            nested.extend(fields(&format!("{path}[]"), item));
        }
        markdown.extend(nested.into_iter().map(|entry| entry.markdown));
        entries.push(Entry {
            field: Some(name.clone()),
            markdown,
        });
    }
    entries
}

fn type_of(schema: &JSONSchemaProps) -> String {
    if let Some(values) = &schema.enum_ {
        let values = values.iter().filter_map(|value| value.0.as_str());
        return values.collect::<Vec<_>>().join(" \\| ");
    }
    if schema.x_kubernetes_int_or_string == Some(true) {
        return if schema.default.as_ref().is_some_and(|it| it.0 == "http") {
            "port"
        } else {
            "quantity"
        }
        .into();
    }
    let item = match &schema.items {
        Some(JSONSchemaPropsOrArray::Schema(item)) => Some(type_of(item)),
        _ => None,
    };
    let name = schema.type_.as_deref().unwrap_or("any");
    match (name, item) {
        ("array", Some(item)) => format!("list of {item}"),
        ("object", _) if schema.additional_properties.is_some() => "map".into(),
        _ => name.into(),
    }
}

/// The description on one line, with the bounds that the schema itself sets.
fn describe(schema: &JSONSchemaProps) -> String {
    let text = schema.description.as_deref().unwrap_or_default();
    let mut text = text
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .replace('|', "\\|");
    let bounds = [("at least", schema.minimum), ("at most", schema.maximum)];
    let bounds: Vec<_> = bounds
        .iter()
        .filter_map(|(word, bound)| bound.map(|bound| format!("{word} {bound}")))
        .collect();
    if !bounds.is_empty() {
        let _ = write!(text, " ({})", bounds.join(", "));
    }
    text
}

/// Lists the schema's validation rules by their error messages.
fn collect(schema: &JSONSchemaProps, always: &mut Vec<Entry>, changes: &mut Vec<Entry>) {
    for rule in schema.x_kubernetes_validations.iter().flatten() {
        let rules = if rule.rule.contains("oldSelf") {
            &mut *changes
        } else {
            &mut *always
        };
        let message = rule.message.as_ref().unwrap_or(&rule.rule);
        rules.push(Entry::line(&format!("- {message}")));
    }
    let mut properties: Vec<_> = schema.properties.iter().flatten().collect();
    properties.sort_by_key(|(name, _)| *name);
    for (_, property) in properties {
        collect(property, always, changes);
        if let Some(JSONSchemaPropsOrArray::Schema(item)) = &property.items {
            collect(item, always, changes);
        }
    }
}

fn overrides(kind: &dyn AnyKind) -> Vec<Entry> {
    let mut entries = Vec::new();
    if !kind.has_members() {
        return entries;
    }
    for (path, reason) in forbidden_overrides(kind.kind_names()) {
        let path = path.replace(' ', ".");
        entries.push(Entry::line(&format!("| `{path}` | {reason} |")));
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_is_on_its_kinds_page_or_under_that_kind_on_the_common_page() {
        let kinds = quorate_plan::kinds().iter();
        let all: Vec<_> = kinds.map(|kind| reference(*kind).unwrap()).collect();
        let common = common_page(&all).unwrap();
        assert_eq!(common.matches("| `spec.logging.filter` |").count(), 1);
        for reference in &all {
            let own = kind_page(reference, &all).unwrap();
            let groups = common.split("\n### ").filter(|group| {
                let heading = group.lines().next().unwrap();
                heading == "All kinds" || heading.contains(&reference.kind)
            });
            let shared: String = groups.collect();
            for Entry { markdown, .. } in reference.sections.iter().flatten() {
                assert_ne!(
                    own.contains(markdown),
                    shared.contains(markdown),
                    "{markdown}"
                );
            }
        }
    }
}
