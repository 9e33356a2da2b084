//! Reads a server's YAML settings file.

use std::collections::BTreeMap;
use std::path::Path;

use clap::Command;

use super::{ConfigErrors, SettingNames, settings};

/// Values by the setting's field name.
pub(super) type Values = BTreeMap<String, String>;

/// What to do with a key that is not a setting.
#[derive(Clone, Copy, PartialEq)]
enum UnknownKeys {
    Refuse,
    Ignore,
}

/// Reads the settings file `NAME.yaml`, over the optional `NAME.defaults.yaml` beside it.
///
/// The operator writes the second file for images of any release, so it may have keys that only a
/// later one knows. Releases up to 0.5.0 do not read it.
pub(super) fn read(path: &Path, command: &Command, errors: &mut ConfigErrors) -> Values {
    let defaults = path.with_extension("defaults.yaml");
    let mut values = Values::new();
    if defaults.exists() {
        values = read_map(&defaults, UnknownKeys::Ignore, command, errors);
    }
    values.extend(read_map(path, UnknownKeys::Refuse, command, errors));
    values
}

/// Reads a flat YAML map of scalars. A key without a value counts as not given.
fn read_map(
    path: &Path,
    unknown: UnknownKeys,
    command: &Command,
    errors: &mut ConfigErrors,
) -> Values {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) => {
            errors.add(
                super::CONFIG,
                format_args!("{} cannot be read: {error}", path.display()),
            );
            return Values::new();
        }
    };
    let values = match serde_saphyr::from_str::<Option<BTreeMap<String, Option<String>>>>(&text) {
        Ok(values) => values.unwrap_or_default(),
        Err(error) => {
            errors.add(
                super::CONFIG,
                format_args!(
                    "{} is not a flat YAML map of settings: {error}",
                    path.display()
                ),
            );
            return Values::new();
        }
    };
    let ids: BTreeMap<String, &str> = settings(command)
        .map(|arg| arg.get_id().as_str())
        .map(|id| (SettingNames::of(id).key, id))
        .collect();
    let mut known = Values::new();
    for (key, value) in values {
        match ids.get(&key) {
            Some(id) => known.extend(value.map(|value| ((*id).to_owned(), value))),
            None if unknown == UnknownKeys::Ignore => {}
            None => errors.add(
                super::CONFIG,
                format_args!(
                    "{} has the unknown key {key}; --help lists the settings",
                    path.display()
                ),
            ),
        }
    }
    known
}
