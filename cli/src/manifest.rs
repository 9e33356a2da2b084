//! Reads and validates the YAML and JSON manifests that `quorate` commands take with `-f`. See docs/reference/manifests.md.

pub(crate) mod input;
mod yaml;

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use quorate_local::{Schemas, resource_types};
use serde_json::Value;

use crate::tally::{Tally, shorten};

/// The most input that one command reads, over all its files.
const MAX_BYTES: usize = 8 << 20;
/// The most documents that one command reads. Each item of a list counts as one.
const MAX_DOCUMENTS: usize = 5_000;

const LIST_FIELDS: [&str; 4] = ["apiVersion", "items", "kind", "metadata"];

/// The contents of a command's files.
#[derive(Debug, Default)]
pub(crate) struct Manifest {
    /// The valid documents in order, with lists flattened and without Namespaces.
    pub documents: Vec<Value>,
    /// One error for each unreadable file and each invalid document.
    pub errors: Vec<String>,
    /// Defaults that may surprise. They matter only to commands that apply the documents.
    pub warnings: Vec<String>,
}

/// Reads files and directories. An invalid document is recorded as an error, and reading continues.
///
/// # Errors
/// When the input exceeds a limit. The command then uses none of it.
pub(crate) fn read(paths: &[PathBuf]) -> anyhow::Result<Manifest> {
    Reader::default().read(paths)
}

/// Like [`read`], for a command that only inspects the documents and so needs the Namespaces.
pub(crate) fn read_with_namespaces(paths: &[PathBuf]) -> anyhow::Result<Manifest> {
    let reader = Reader {
        keeps_namespaces: true,
        ..Reader::default()
    };
    reader.read(paths)
}

/// KIND/NAME of a document.
pub(crate) fn label(document: &Value) -> String {
    let kind = document["kind"].as_str().unwrap_or_default();
    let kind = resource_types()
        .named(kind)
        .map_or(kind, |resource| resource.singular.as_str());
    match document["metadata"]["name"].as_str() {
        Some(name) => format!("{kind}/{name}"),
        None => kind.to_owned(),
    }
}

impl Manifest {
    /// Prints the warnings.
    pub fn warn(self) -> Self {
        self.warnings.iter().for_each(|text| crate::warn(text));
        self
    }

    /// The documents, and an error tally for them and `others` more requests. It already counts the invalid documents.
    pub fn tallied(self, others: usize) -> (Vec<Value>, Tally) {
        let mut tally = Tally::new(others + self.documents.len() + self.errors.len());
        self.errors
            .into_iter()
            .for_each(|message| tally.record_error(message));
        (self.documents, tally)
    }
}

#[derive(Default)]
struct Reader {
    manifest: Manifest,
    schemas: Schemas,
    keeps_namespaces: bool,
    bytes: usize,
    /// Documents counted against the limit, including empty ones.
    documents: usize,
    /// Valid documents and errors so far.
    found: usize,
}

impl Reader {
    fn read(mut self, paths: &[PathBuf]) -> anyhow::Result<Manifest> {
        for path in paths {
            self.read_path(path)?;
        }
        Ok(self.manifest)
    }

    fn read_path(&mut self, path: &Path) -> anyhow::Result<()> {
        let before = self.found;
        match input::files(path) {
            Ok(files) => files.iter().try_for_each(|file| self.read_file(file))?,
            Err(error) => self.add_error(&format!("{error:#}")),
        }
        if self.found == before {
            self.add_error(&format!("{} holds no resource", input::name(path)));
        }
        Ok(())
    }

    fn read_file(&mut self, file: &Path) -> anyhow::Result<()> {
        let name = input::name(file);
        let bytes = input::read(file, MAX_BYTES - self.bytes + 1);
        self.bytes += bytes.as_ref().map_or(0, Vec::len);
        ensure!(
            self.bytes <= MAX_BYTES,
            "{name}: the input exceeds the limit of {} MiB per command; split it over several commands",
            MAX_BYTES >> 20
        );
        let text = bytes.map_err(anyhow::Error::from);
        match text.and_then(|bytes| input::decode(&bytes)) {
            Ok(text) => self.read_text(&name, &text).context(name),
            Err(error) => {
                self.add_error(&format!("cannot read {name}: {error}"));
                Ok(())
            }
        }
    }

    fn read_text(&mut self, name: &str, text: &str) -> anyhow::Result<()> {
        let chunks = yaml::split(text, MAX_DOCUMENTS + 1);
        self.count(chunks.len())?;
        for chunk in chunks {
            let earlier_errors = self.manifest.errors.len();
            match chunk.parse() {
                Ok(values) => {
                    let location = format!("{name}, document at line {}", chunk.line());
                    self.count(values.len().saturating_sub(1))?;
                    for value in values {
                        self.add(&location, value)?;
                    }
                }
                Err(error) => self.add_error(&format!("{name}:{error}")),
            }
            if let Some(error) = self.manifest.errors.get_mut(earlier_errors)
                && let Some(hint) = chunk.paste_hint()
            {
                *error = format!("{error} ({hint})");
            }
        }
        Ok(())
    }

    /// Adds a document, or the items of a list.
    fn add(&mut self, location: &str, mut value: Value) -> anyhow::Result<()> {
        let is_list = |kind: &str| kind.ends_with("List");
        if !value["kind"].as_str().is_some_and(is_list) {
            self.add_resource(location, value);
            return Ok(());
        }
        let mut fields = value.as_object().into_iter().flat_map(|it| it.keys());
        let unknown = fields.find(|it| !LIST_FIELDS.contains(&it.as_str()));
        match (unknown.cloned(), value["items"].take()) {
            (Some(field), _) => self.add_error(&format!(
                "{location}: {field}: unknown field; a list has {}",
                LIST_FIELDS.join(", ")
            )),
            (None, Value::Array(items)) => {
                self.count(items.len().saturating_sub(1))?;
                for (index, item) in items.into_iter().enumerate() {
                    self.add_resource(&format!("{location}, items[{index}]"), item);
                }
            }
            (None, _) => self.add_error(&format!("{location}: a list must have items")),
        }
        Ok(())
    }

    fn add_resource(&mut self, location: &str, document: Value) {
        if let Err(cause) = check_type(&document) {
            return self.add_error(&format!("{location}: {cause}"));
        }
        let label = label(&document);
        let errors = self.schemas.errors(&document);
        if !errors.is_empty() {
            return self.add_error(&format!("{location}: {label}: {}", errors.join("; ")));
        }
        self.found += 1;
        let is_namespace = document["apiVersion"] == "v1" && document["kind"] == "Namespace";
        if is_namespace && !self.keeps_namespaces {
            return crate::warn(&format!(
                "{label} is skipped: `quorate up` needs no namespaces, and on Kubernetes kubectl creates and deletes them"
            ));
        }
        let warnings = Schemas::warnings(&document).into_iter();
        let warnings = warnings.map(|text| format!("{label}: {text}"));
        self.manifest.warnings.extend(warnings);
        self.manifest.documents.push(document);
    }

    fn count(&mut self, documents: usize) -> anyhow::Result<()> {
        self.documents += documents;
        ensure!(
            self.documents <= MAX_DOCUMENTS,
            "the input exceeds the limit of {MAX_DOCUMENTS} documents per command; split it over several commands"
        );
        Ok(())
    }

    fn add_error(&mut self, text: &str) {
        self.found += 1;
        self.manifest.errors.push(shorten(text));
    }
}

fn check_type(document: &Value) -> Result<(), String> {
    if !document.is_object() {
        let cause = "a resource must be a mapping with apiVersion and kind; put several in a `kind: List`, or `---` between them";
        return Err(cause.to_owned());
    }
    let required = ["apiVersion", "kind"];
    match required.iter().find(|field| !document[field].is_string()) {
        Some(field) => Err(format!("{field} is missing or not a string")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
